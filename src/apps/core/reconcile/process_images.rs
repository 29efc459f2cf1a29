//! The images of the processes that have their own: which digest each runs.
//!
//! A process keeps the digest of its last release while its `image` reads the same. Only the annotation
//! `shpyrd.io/pinned-images` moves it. A process with its own `build` gets the image of the release's build, or that
//! of a promotion.

use std::collections::BTreeMap;

use bko_base::json;
use serde::Deserialize;

use super::Unavailable;
use super::context::{Pass, State, Step, Stop, hash};
use super::images::{self, Answer, Origin};
use super::process_builds::{self, Built};
use crate::api::{AppPhase, Image, Pinned, Process, ProcessImage, ReleaseSpec, ResolvedProcess, annotation};
use crate::promotion::Promotion;
use crate::validate::{self, Problem};
use crate::{history, image};

/// How many images the status remembers: those of a deploy and of a rehearsal, twice over.
const MOST_PENDING: usize = 4 * image::MOST_PROCESSES;

/// An entry of the annotation.
#[derive(Deserialize)]
struct Update {
    image: String,
    digest: String,
}

/// The image that the App asks for in one process.
struct Wanted<'a> {
    process: &'a str,
    /// What the registry is asked for, unless the image is known.
    reference: String,
    pull_secret: Option<String>,
    known: Option<Image>,
}

/// The `basis.pins` of the App.
pub(super) fn basis(pass: &Pass<'_>) -> String {
    match pass.annotation(annotation::PINNED_IMAGES) {
        "" => String::new(),
        text => hash(&json::to_value(text)),
    }
}

/// Whether the annotation asks for digests, and the latest release has not answered that.
pub(super) fn is_update(pass: &Pass<'_>) -> bool {
    let asked = basis(pass);
    !asked.is_empty() && pass.base().is_none_or(|latest| latest.basis.pins != asked)
}

fn updates(pass: &Pass<'_>) -> Result<BTreeMap<String, Update>, Problem> {
    if !is_update(pass) {
        return Ok(BTreeMap::new());
    }
    let is_pinned = |update: &Update| format!("image@{}", update.digest).parse::<bko_workload::pod::Image>().is_ok();
    let read = json::from_slice::<BTreeMap<String, Update>>(pass.annotation(annotation::PINNED_IMAGES).as_bytes());
    read.ok().filter(|all| all.values().all(is_pinned)).ok_or_else(|| {
        let expected = r#"{"PROCESS": {"image": "IMAGE", "digest": "sha256:…"}}"#;
        let message = format!("annotation {}: expected {expected}; correct or remove it", annotation::PINNED_IMAGES);
        Problem::new("InvalidSpec", message)
    })
}

/// A reference without its tag and its digest.
fn repository(reference: &str) -> &str {
    let name = reference.split('@').next().unwrap_or_default();
    name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(name, |(repository, _)| repository)
}

/// Names an answer in the status. It holds for one request.
fn pending_key(pass: &Pass<'_>, reference: &str) -> String {
    hash(&json::to_value(&(images::request(pass), reference)))
}

fn wanted<'a>(pass: &Pass<'a>) -> Result<Vec<Wanted<'a>>, Problem> {
    let (app, updates, mut all) = (pass.app, updates(pass)?, promoted(pass));
    for (process, settings) in &app.spec.processes {
        let Some(written) = &settings.image else { continue };
        let digest = updates.get(process).filter(|update| update.image == *written).map(|update| &update.digest);
        let reference = digest.map_or_else(|| written.clone(), |digest| format!("{}@{digest}", repository(written)));
        let has_digest = |image: &&Image| digest.is_none_or(|digest| image.reference.ends_with(digest.as_str()));
        let key = pending_key(pass, &reference);
        let pending = pass.status.pending_images.iter().find(|pinned| pinned.basis == key);
        let released = history::pinned(&pass.releases, pass.returned, process, written);
        let known = released.filter(has_digest).or(pending.map(|it| &it.image)).cloned();
        all.push(Wanted { process, reference, pull_secret: images::pull_secret(pass, Some(written.as_str())), known });
    }
    Ok(all)
}

/// The built images that a promotion has brought, unless a rollback has replaced them since.
fn promoted<'a>(pass: &Pass<'a>) -> Vec<Wanted<'a>> {
    let (app, latest) = (pass.app, pass.base());
    let mut references = Promotion::of(app).filter(|_| !images::is_settled(pass)).unwrap_or_default().built;
    let mut all = Vec::new();
    for (process, _) in app.spec.processes.iter().filter(|(_, settings)| settings.build.is_some()) {
        let Some(reference) = references.remove(process) else { continue };
        let key = pending_key(pass, &reference);
        let pending = pass.status.pending_images.iter().find(|pinned| pinned.basis == key).map(|it| &it.image);
        let released = latest.into_iter().flat_map(ReleaseSpec::built_images).map(|(_, image)| image);
        let known = released.filter(|image| image.reference == reference).chain(pending).next().cloned();
        all.push(Wanted { process, reference, pull_secret: None, known });
    }
    all
}

/// Resolves all images that are not known yet, in one question. Returns why one cannot run.
///
/// The answers are stored in the status, because a release may wait for long and registries limit their requests.
pub(super) fn look_up(pass: &mut Pass<'_>) -> Step<Result<(), State>> {
    let mut open = match wanted(pass) {
        Ok(all) => all,
        Err(problem) => return Ok(Err(problem.into())),
    };
    open.retain(|one| one.known.is_none());
    let queries = Vec::from_iter(open.iter().map(|one| images::query(pass, &one.reference, one.pull_secret.as_ref())));
    let (answers, mut found, mut faults) = (images::look_up_all(pass, &queries)?, Vec::new(), Vec::new());
    for (Wanted { process, reference, .. }, answer) in open.iter().zip(answers) {
        let (phase, reason, why) = match answer {
            Ok(image) => match image::check(&image, &pass.observed.architectures) {
                Ok(()) => {
                    found.push(Pinned { basis: pending_key(pass, reference), image });
                    continue;
                }
                Err(problem) => (AppPhase::Failed, problem.reason, problem.message),
            },
            Err(Unavailable::Missing(why)) => (AppPhase::Failed, "ImageNotFound", why),
            Err(Unavailable::Away(why) | Unavailable::RateLimited(why)) => {
                (AppPhase::Pending, "RegistryUnavailable", why)
            }
        };
        faults.push(State::new(phase, reason, format!("processes.{process}: image {reference}: {why}")));
    }
    if !found.is_empty() {
        let pending = &mut pass.status.pending_images;
        pending.extend(found);
        pending.drain(..pending.len().saturating_sub(MOST_PENDING));
        return Err(Stop::Commit);
    }
    // What has failed comes first, since a person must act on it.
    let Some(state) = faults.into_iter().min_by_key(|state| state.phase != AppPhase::Failed) else { return Ok(Ok(())) };
    pass.again(if state.phase == AppPhase::Failed { images::RECHECK } else { images::RETRY });
    Ok(Err(state))
}

/// The images by process, once [`look_up`] has succeeded. `built` are those of a new build.
fn pins(pass: &Pass<'_>, built: &Built) -> Result<BTreeMap<String, ProcessImage>, Problem> {
    let mut all = BTreeMap::new();
    for Wanted { process, reference, pull_secret, known } in wanted(pass)? {
        let unknown = || Problem::new("ImageNotFound", format!("processes.{process}: image {reference} is not pinned"));
        all.insert(process.to_owned(), ProcessImage { image: known.ok_or_else(unknown)?, pull_secret });
    }
    for (name, process) in &pass.app.spec.processes {
        if process.build.is_some() && !all.contains_key(name) {
            let image = built.get(name).cloned().map_or_else(|| process_builds::released(pass, name, process), Ok)?;
            all.insert(name.clone(), ProcessImage { image, pull_secret: None });
        }
    }
    Ok(all)
}

/// What came of the App's request for an image. For an app without one of its own, that of its main process answers.
pub(super) fn answer(pass: &mut Pass<'_>) -> Step<Answer> {
    let answer = images::answer(pass)?;
    let released = pass.base().map(|latest| latest.basis.image.clone()).unwrap_or_default();
    let promotion = Promotion::of(pass.app);
    let awaits_source = pass.app.spec.has_process_builds() && promotion.is_none() && pass.releases.is_empty();
    if !pass.app.spec.is_imageless() || awaits_source || images::is_settled(pass) {
        return Ok(answer);
    }
    let mut all = match look_up(pass)?.and_then(|()| pins(pass, &Built::new()).map_err(State::from)) {
        Ok(all) => all,
        Err(state) if state.phase == AppPhase::Pending => return Ok(Answer::Waiting(state)),
        // The request stays open, so that the deploy goes on once the image can be read.
        Err(state) => return Ok(Answer::Failed(released, state)),
    };
    let main = all.remove(validate::WEB).or_else(|| all.into_values().next());
    let Some(ProcessImage { image, pull_secret }) = main else { return Ok(answer) };
    let (request, Promotion { revision, declared, .. }) = (images::request(pass), promotion.unwrap_or_default());
    let image = Image { declared, ..image };
    pass.status.image = Some(Pinned { basis: request.clone(), image: image.clone() });
    Ok(Answer::Ready(request, Box::new(Origin::pulled(image, revision, pull_secret))))
}

/// The App's processes with their own image, with every default resolved.
pub(super) fn processes(
    pass: &Pass<'_>,
    built: &Built,
    is_sparing: bool,
) -> Result<BTreeMap<String, Process>, Problem> {
    let mut all = BTreeMap::new();
    for (name, pinned) in pins(pass, built)? {
        let Some(given) = pass.app.spec.processes.get(&name) else { continue };
        let process = validate::with_image_defaults(&name, given, &pinned.image);
        let process = validate::sized(&name, process, pass.config, is_sparing)?;
        all.insert(name, process);
    }
    Ok(all)
}

/// Gives a new release the images of those processes. Their users and Secrets follow later.
pub(super) fn pin(pass: &Pass<'_>, built: &Built, spec: &mut ReleaseSpec) -> Result<(), Problem> {
    let resolved = |pinned| ResolvedProcess { pinned: Some(pinned), ..ResolvedProcess::default() };
    spec.resolved = pins(pass, built)?.into_iter().map(|(name, pinned)| (name, resolved(pinned))).collect();
    if pass.app.spec.lacks_app_image() {
        spec.repeat_main_process();
    }
    Ok(())
}
