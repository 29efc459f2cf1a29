//! As whom the processes run that have their own image or `user`.

use super::context::{Pass, Step, ask};
use super::{ImageQuery, Question, Unavailable, images};
use crate::api::{Process, ReleaseSpec, RunAs};
use crate::image::user;
use crate::root;
use crate::validate::Problem;

/// The reason of a problem that may pass by itself.
pub(super) const REGISTRY_UNAVAILABLE: &str = "RegistryUnavailable";

/// A user and, if it is known, a group.
type Ids = (u32, Option<u32>);

/// Sets the user of each such process. Consent to root is looked at for each release.
pub(super) fn decide(pass: &Pass<'_>, mut spec: ReleaseSpec) -> Step<Result<ReleaseSpec, Problem>> {
    let (mut users, mut named) = (Vec::new(), Vec::new());
    for (name, process) in spec.processes.iter().filter(|(_, one)| one.has_own_image() || one.user.is_some()) {
        match known_ids(pass, &spec, name, process) {
            Some(ids) => users.push((name.clone(), ids)),
            None => named.push((name.clone(), query(pass, &spec, name, process))),
        }
    }
    // The registry is not asked again and again while the release waits for consent.
    if let Err(problem) = consent(pass, &users)? {
        return Ok(Err(problem));
    }
    match look_up(pass, named)? {
        Ok(found) => users.extend(found),
        Err(problem) => return Ok(Err(problem)),
    }
    let root = match consent(pass, &users)? {
        Ok(root) => root,
        Err(problem) => return Ok(Err(problem)),
    };
    for (name, (uid, gid)) in users {
        let rights = if uid == 0 { root.clone() } else { RunAs::default() };
        spec.resolved.entry(name).or_default().run_as = Some(RunAs { uid, gid, ..rights });
    }
    if spec.is_imageless() {
        spec.run_as = spec.main_process().and_then(|main| spec.run_as_of(main)).cloned();
    }
    Ok(Ok(spec))
}

/// The numbers, unless a name must be looked up in the image. An image without a user runs as root, as in Docker.
fn known_ids(pass: &Pass<'_>, spec: &ReleaseSpec, name: &str, process: &Process) -> Option<Ids> {
    let image = spec.image_of(name);
    let Some(given) = &process.user else {
        let is_root = process.build.as_ref().is_some_and(|build| build.settings.root == Some(true));
        let config = image.config.as_ref().filter(|_| !is_root);
        return Some((config.and_then(|it| it.uid).unwrap_or(0), config.and_then(|it| it.gid)));
    };
    if let (Some(uid), gid) = user::numbers(given)
        && (gid.is_some() || !given.contains(':'))
    {
        return Some((uid, gid));
    }
    let is_same = |old: &&ReleaseSpec| {
        old.image_of(name).reference == image.reference
            && old.processes.get(name).is_some_and(|earlier| earlier.user == process.user)
    };
    let earlier = pass.releases.iter().map(|release| &release.spec).rfind(is_same)?;
    earlier.run_as_of(name).map(|user| (user.uid, user.gid))
}

fn query(pass: &Pass<'_>, spec: &ReleaseSpec, name: &str, process: &Process) -> ImageQuery {
    let query = images::query(pass, &spec.image_of(name).reference, spec.pull_secret_of(name));
    ImageQuery { user: process.user.clone(), ..query }
}

fn look_up(pass: &Pass<'_>, named: Vec<(String, ImageQuery)>) -> Step<Result<Vec<(String, Ids)>, Problem>> {
    let (names, queries): (Vec<_>, Vec<_>) = named.into_iter().unzip();
    let mut users = Vec::new();
    for (name, answer) in names.into_iter().zip(images::look_up_all(pass, &queries)?) {
        let (reason, why) = match answer {
            Ok(image) => match (user::unknown(&image), &image.config) {
                (Some((unknown, file)), _) => {
                    ("UnknownUser", format!("\"{unknown}\" is not in the image's {file}: use a numeric ID"))
                }
                (None, config) => {
                    let (uid, gid) = config.as_ref().map_or((None, None), |config| (config.uid, config.gid));
                    users.push((name, (uid.unwrap_or(0), gid)));
                    continue;
                }
            },
            Err(Unavailable::Missing(why)) => ("UnknownUser", why),
            Err(Unavailable::Away(why) | Unavailable::RateLimited(why)) => (REGISTRY_UNAVAILABLE, why),
        };
        return Ok(Err(Problem::new(reason, format!("processes.{name}.user: {why}"))));
    }
    Ok(Ok(users))
}

/// What root may do, or the refusal that names the processes which need it.
fn consent(pass: &Pass<'_>, users: &[(String, Ids)]) -> Step<Result<RunAs, Problem>> {
    let names = Vec::from_iter(users.iter().filter(|(_, (uid, _))| *uid == 0).map(|(name, _)| name.as_str()));
    if names.is_empty() {
        return Ok(Ok(RunAs::default()));
    }
    let Some(offer) = pass.observed.answers.root else { return ask(Question::Root) };
    Ok(root::grant_to_processes(pass.name, &names, offer))
}
