//! The image that the App asks for: built, or pinned.

use std::collections::BTreeMap;

use bko_base::json;

use super::context::{Pass, State, Step, Stop, ask, hash};
use super::{
    ImageQuery, Observed, Question, Unavailable, Write, connection, openness, process_builds, source_file, support,
};
use crate::api::{
    App, AppPhase, Basis, Build, BuildPhase, BuildSpec, Git, Image, Pinned, ProcessBuilds, ReadySubject, ReleaseSpec,
    Source, annotation, label,
};
use crate::config::{Config, REGISTRY, STORE};
use crate::connection::{SOURCE, follows, is_held};
use crate::credentials::{self, CredentialKind, Login};
use crate::project::{self, User};
use crate::rehearsal_request::is_rehearsal_build;
use crate::validate::{ARCHITECTURES, Problem};
use crate::{image, no_cache, promotion, render, static_site};

/// Before an image that is missing or unusable is looked at again, in seconds.
pub(super) const RECHECK: u64 = 300;
/// Before a registry or a Git server that failed is asked again.
pub(super) const RETRY: u64 = 15;
/// What follows the request in `basis.image`: see [`rolled_back`] and [`returned`].
const ROLLBACK: &str = "/rollback";
const RETURNED: &str = "/returned/";

/// An image, and where it is from.
#[derive(Clone, PartialEq)]
pub(super) struct Origin {
    pub(super) image: Image,
    pub(super) build: Option<u32>,
    pub(super) revision: Option<String>,
    pub(super) pull_secret: Option<String>,
    /// The images that the same build has made for process types.
    pub(super) built: process_builds::Built,
}

impl Origin {
    /// The origin of an image that `build` has made.
    pub(super) fn built(build: &Build, image: Image) -> Self {
        let (number, revision) = (build.spec.number, build.spec.revision.clone());
        Self { image, build: Some(number), revision, pull_secret: None, built: process_builds::of(build) }
    }

    /// The origin of an image that a registry has.
    pub(super) fn pulled(image: Image, revision: Option<String>, pull_secret: Option<String>) -> Self {
        Self { image, build: None, revision, pull_secret, built: process_builds::Built::new() }
    }
}

/// What came of the App's request for an image. The text is for `basis.image`.
pub(super) enum Answer {
    Ready(String, Box<Origin>),
    /// The latest release has answered it.
    Released,
    Waiting(State),
    Failed(String, State),
}

/// A hash of all that asks for an image.
pub(super) fn request(pass: &Pass<'_>) -> String {
    let (spec, asked) =
        (&pass.app.spec, [annotation::DEPLOYED_AT, annotation::REBUILD_AT].map(|name| pass.annotation(name)));
    let settings = spec.source.as_ref().map(|_| &spec.build);
    let of_app = json::to_value(&(&spec.source, settings, &spec.image, &spec.image_pull_secret, asked));
    // Stored hashes have no part for the builds of processes.
    match spec.source.is_some() && spec.has_process_builds() {
        true => hash(&json::to_value(&(of_app, ProcessBuilds::of(spec)))),
        false => hash(&of_app),
    }
}

/// The `basis.image` of a rollback. It holds until the request changes, whatever is built or pushed.
pub(super) fn rolled_back(pass: &Pass<'_>) -> String {
    format!("{}{ROLLBACK}", request(pass))
}

/// Whether a release has the image of a rollback.
pub(super) fn is_rollback(basis: &Basis) -> bool {
    basis.image.ends_with(ROLLBACK)
}

/// The `basis.image` of an App whose settings have returned to those of `release`. It names the last build and the
/// last commit of the source, so that neither is tried again, and a later commit is.
pub(super) fn returned(pass: &Pass<'_>, release: &ReleaseSpec) -> String {
    let branch = |source: &Source| source.git.as_ref().map(|git| (git.url.clone(), git.revision.clone()));
    let followed = pass.app.spec.source.as_ref().and_then(branch);
    let is_of_branch = |build: &&Build| branch(&build.spec.source) == followed && !is_rehearsal_build(build);
    let built = pass.builds.iter().copied().rfind(is_of_branch).map(|build| &build.spec.revision);
    let commit = built.unwrap_or(&release.revision).as_deref().filter(|_| followed.is_some()).unwrap_or_default();
    let last = source_file::last_build(pass).map_or(0, |build| build.spec.number);
    format!("{}{RETURNED}{last}/{commit}", request(pass))
}

/// The build and the commit in such a text.
fn given_up(released: &str, request: &str) -> Option<(u32, Option<String>)> {
    let (build, commit) = released.strip_prefix(request)?.strip_prefix(RETURNED)?.split_once('/')?;
    Some((build.parse().ok()?, (!commit.is_empty()).then(|| commit.to_owned())))
}

/// Whether a rollback, or a return of the App's settings, has answered its request with an earlier image.
pub(super) fn is_settled(pass: &Pass<'_>) -> bool {
    let (request, released) = (request(pass), pass.base().map_or("", |base| base.basis.image.as_str()));
    released.strip_prefix(&request).is_some_and(|rest| rest == ROLLBACK || rest.starts_with(RETURNED))
}

/// Whether the App asks for no image beyond those that were released or given up.
pub(super) fn is_answered(pass: &Pass<'_>) -> bool {
    let (request, released) = (request(pass), pass.base().map_or("", |base| base.basis.image.as_str()));
    let built = source_file::last_build(pass).filter(|build| build.spec.basis == request).map(|it| it.spec.number);
    let has_build = |rest: &str| built <= rest.split('/').find_map(|word| word.parse::<u32>().ok());
    released.strip_prefix(&request).is_some_and(|rest| rest == ROLLBACK || has_build(rest))
}

pub(super) fn inspect(pass: &Pass<'_>, reference: &str, secret: Option<&String>) -> Step<Result<Image, Unavailable>> {
    if let Some(answer) = pass.observed.answers.images.get(reference) {
        return Ok(answer.clone());
    }
    let ImageQuery { reference, credentials, .. } = query(pass, reference, secret);
    ask(Question::Image { reference, credentials })
}

/// The question about an image, with the logins that may open it.
pub(super) fn query(pass: &Pass<'_>, reference: &str, secret: Option<&String>) -> ImageQuery {
    let named = secret.and_then(|name| pass.secret_text(name, support::DOCKER_CONFIG));
    let mut logins =
        Vec::from_iter([support::credentials(pass, &User::Pull(pass.id.clone()))].into_iter().chain(named));
    // The installation's own images may be on the same host, under a login that opens no others.
    if secret.is_some_and(|name| name == credentials::SECRET) {
        logins.reverse();
    }
    ImageQuery { reference: reference.to_owned(), user: None, credentials: logins }
}

/// Inspects an image that a person has named.
pub(super) fn look_up(pass: &Pass<'_>, reference: &str, secret: Option<&String>) -> Step<Result<Image, Unavailable>> {
    refusal(pass, reference).map_or_else(|| inspect(pass, reference, secret), |why| Ok(Err(why)))
}

/// The same for several images, in one question. The answers are in the order of the queries.
pub(super) fn look_up_all(pass: &Pass<'_>, queries: &[ImageQuery]) -> Step<Vec<Result<Image, Unavailable>>> {
    let (mut answers, mut open) = (Vec::new(), BTreeMap::new());
    for query in queries {
        let known = pass.observed.answers.images.get(&query.key()).cloned();
        match refusal(pass, &query.reference).map(Err).or(known) {
            Some(answer) => answers.push(answer),
            None => drop(open.insert(query.key(), query.clone())),
        }
    }
    if open.is_empty() { Ok(answers) } else { ask(Question::Images(open.into_values().collect())) }
}

/// A node that has another project's image would run it without asking the registry. And the relay, which has the
/// address of the source store, gives the platform's private images to any node.
fn refusal(pass: &Pass<'_>, reference: &str) -> Option<Unavailable> {
    if pass.preview.is_some() && credentials::registry_of(reference) == STORE.trim_start_matches("https://") {
        return Some(Unavailable::Missing("a preview cannot run a private image of the platform".into()));
    }
    let path = reference.strip_prefix(REGISTRY).and_then(|rest| rest.strip_prefix('/')?.split([':', '@']).next());
    let is_foreign = path.is_some_and(|path| !User::Pull(pass.id.clone()).may("pull", path));
    is_foreign.then(|| Unavailable::Missing("the image belongs to another project".into()))
}

fn stored(pass: &Pass<'_>, kind: CredentialKind) -> impl Iterator<Item = Login> + use<> {
    let all = pass.secret(credentials::SECRET).map(credentials::read).unwrap_or_default();
    all.into_iter().filter(move |login| login.kind == kind)
}

/// The Secret that the App names, or else the project's if that has a login for this image. A build names no image,
/// since it may begin with any.
pub(super) fn pull_secret(pass: &Pass<'_>, image: Option<&str>) -> Option<String> {
    let opens = |login: Login| image.is_none_or(|image| login.server == credentials::registry_of(image));
    let own = || stored(pass, CredentialKind::Registry).any(opens).then(|| credentials::SECRET.into());
    pass.app.spec.image_pull_secret.clone().or_else(own)
}

/// The project's token for a repository, unless the App names a Secret.
fn git_login(pass: &Pass<'_>, git: &Git) -> Option<Login> {
    let mut all = stored(pass, CredentialKind::Git).filter(|_| git.credentials_secret.is_none());
    all.find(|login| login.server == credentials::origin(&git.url))
}

pub(super) fn answer(pass: &mut Pass<'_>) -> Step<Answer> {
    pass.status.conditions.retain(|condition| condition.type_ != SOURCE);
    let released = pass.base().map_or("", |base| base.basis.image.as_str());
    let request = request(pass);
    match (&pass.app.spec.source, &pass.app.spec.image) {
        _ if released == rolled_back(pass) => {
            connection::pause(pass, "automatic deploys are paused after a rollback");
            Ok(Answer::Released)
        }
        (Some(source), _) => built(pass, source, request, released),
        (None, Some(_)) if given_up(released, &request).is_some() => Ok(Answer::Released),
        (None, Some(reference)) => pinned(pass, reference, request, released),
        (None, None) if !released.is_empty() => Ok(Answer::Released),
        (None, None) => Ok(Answer::Waiting(State::new(AppPhase::Pending, "NoSource", "nothing is deployed yet"))),
    }
}

fn pinned(pass: &mut Pass<'_>, reference: &str, request: String, released: &str) -> Step<Answer> {
    let pull_secret = pull_secret(pass, Some(reference));
    if let Some(Pinned { image, .. }) = pass.status.image.clone().filter(|pinned| pinned.basis == request) {
        let revision = promotion::revision(pass.app);
        return Ok(Answer::Ready(request, Box::new(Origin::pulled(image, revision, pull_secret))));
    }
    if released == request {
        return Ok(Answer::Released);
    }
    if let Some(problem) = earlier_refusal(pass.app) {
        return Ok(Answer::Failed(request, problem.into()));
    }
    let answer = look_up(pass, reference, pull_secret.as_ref())?;
    let problem = match answer.map(|found| image::check(&found, &pass.observed.architectures).map(|()| found)) {
        Ok(Ok(image)) => {
            pass.status.image = Some(Pinned { basis: request, image: promotion::completed(pass.app, image) });
            return Err(Stop::Commit);
        }
        Ok(Err(problem)) => problem,
        Err(Unavailable::Missing(why)) => Problem::new("ImageNotFound", format!("image {reference}: {why}")),
        Err(Unavailable::Away(why) | Unavailable::RateLimited(why)) => {
            pass.again(RETRY);
            let message = format!("image {reference}: {why}");
            return Ok(Answer::Waiting(State::new(AppPhase::Pending, "RegistryUnavailable", message)));
        }
    };
    pass.again(RECHECK);
    Ok(Answer::Failed(request, problem.into()))
}

/// The release 6ca6f3f refused an image without a numeric user. That stands until the next request, so that an upgrade
/// does not replace what runs. The English text that is matched is stored data: that release wrote it into the status,
/// so it must stay as it is here, however today's messages are worded.
fn earlier_refusal(app: &App) -> Option<Problem> {
    let status = app.status.as_ref().filter(|status| status.live_release.is_some())?;
    let request = app.metadata.annotations.as_ref().and_then(|all| all.get(annotation::REQUEST));
    let is_answer =
        status.observed_generation == app.metadata.generation && status.observed_request.as_ref() == request;
    let ready = status.conditions.first().filter(|ready| is_answer && ready.reason == "RootImage")?;
    ready.message.ends_with("`USER 1000`").then(|| Problem::new("RootImage", ready.message.clone()))
}

fn head(pass: &mut Pass<'_>, git: &Git, request: &str) -> Step<Result<String, Unavailable>> {
    let token = git.credentials_secret.as_ref().map(|name| pass.secret_text(name, "token").ok_or(name)).transpose();
    let answer = match (token, &pass.observed.answers.head) {
        (Err(name), _) => {
            Err(Unavailable::Missing(format!("Secret \"{name}\" does not exist or has no key \"token\"")))
        }
        (Ok(_), Some(answer)) => answer.clone(),
        (Ok(token), None) => {
            let token = token.map(|token| token.trim().to_owned());
            let username = git.credentials_secret.as_ref().and_then(|name| pass.secret_text(name, "username"));
            let own = git_login(pass, git).map(|login| (Some(login.token), Some(login.username)));
            let (token, username) = own.unwrap_or((token, username));
            let basis = format!("{request}{}", pass.annotation(annotation::NOTIFIED_AT));
            return ask(Question::Head { git: git.clone(), token, username, basis });
        }
    };
    let poll = pass.config.git_poll_seconds;
    pass.again(if matches!(answer, Err(Unavailable::Away(_) | Unavailable::RateLimited(_))) {
        RETRY.min(poll)
    } else {
        poll
    });
    Ok(answer)
}

/// The commit of a Git source that is to run. `built` has answered this request.
fn commit(pass: &mut Pass<'_>, git: &Git, request: &str, built: Option<&str>) -> Step<Result<String, Unavailable>> {
    let fixed = match built {
        Some(built) => (is_held(pass.app) || pass.config.drill).then(|| built.to_owned()),
        // The branch may have moved on to a commit that has yet to pass its checks.
        None if follows(pass.app) && source_file::repeats_automatic_build(pass) => {
            source_file::last_build(pass).and_then(|last| last.spec.revision.clone())
        }
        None => None,
    };
    if let Some(commit) = fixed {
        return Ok(Ok(commit));
    }
    match head(pass, git, request)? {
        Ok(head) => connection::choose(pass, built, head).map(Ok),
        Err(why) => {
            connection::unread(pass, &why);
            Ok(Err(why))
        }
    }
}

fn built(pass: &mut Pass<'_>, source: &Source, request: String, released: &str) -> Step<Answer> {
    let given_up = given_up(released, &request);
    let is_open = |build: &&Build| given_up.as_ref().is_none_or(|(last, _)| build.spec.number > *last);
    let latest = source_file::last_build(pass).filter(|build| build.spec.basis == request).filter(is_open);
    let release = pass.base().filter(|_| released.starts_with(&request));
    // The revision that has answered this request, if any has.
    let known = latest.map(|build| &build.spec.revision).or(given_up.as_ref().map(|(_, commit)| commit));
    let known = known.or(release.map(|release| &release.revision));
    let last = known.and_then(Option::as_deref);
    let revision = match source.git.as_ref().map(|git| commit(pass, git, &request, last)).transpose()? {
        None => source.blob.as_ref().and_then(|blob| blob.r#ref.clone()),
        Some(Ok(commit)) => Some(commit),
        Some(Err(why)) if known.is_some() => {
            connection::stalled(pass, &why);
            known.cloned().flatten()
        }
        Some(Err(Unavailable::Away(why) | Unavailable::RateLimited(why))) => {
            return Ok(Answer::Waiting(State::new(AppPhase::Pending, "SourceUnavailable", why)));
        }
        Some(Err(Unavailable::Missing(why))) => {
            return Ok(Answer::Failed(request, State::new(AppPhase::Failed, "SourceUnavailable", why)));
        }
    };
    if known.is_none_or(|known| source.git.is_some() && *known != revision) {
        let automatic = known.is_some() || source_file::repeats_automatic_build(pass);
        let spec = BuildSpec { basis: request, source: source.clone(), revision, automatic, ..BuildSpec::default() };
        return Ok(Answer::Waiting(under_way(create(pass, spec), BuildPhase::Queued, "")));
    }
    let Some(build) = latest else { return Ok(Answer::Released) };
    let (number, status) = (build.spec.number, build.status.clone().unwrap_or_default());
    let basis = format!("{request}/{number}");
    if let Some(state) = source_file::apply(pass, build)? {
        // The request stays open, so that the deploy goes on once what is in its way has gone.
        return Ok(Answer::Failed(released.to_owned(), state));
    }
    let unreleased = status.image.as_ref().filter(|_| released != basis);
    if let Some(Err(problem)) = unreleased.map(|image| openness::check_build(pass, number, image)) {
        // The request stays open, so that closing the app alone lets it go on.
        return Ok(Answer::Failed(released.to_owned(), problem.into()));
    }
    Ok(match (build.phase(), status.image) {
        (phase, _) if !phase.has_ended() => Answer::Waiting(without_image(build)),
        (BuildPhase::Succeeded, Some(image)) => Answer::Ready(basis, Box::new(Origin::built(build, image))),
        _ if released == basis => Answer::Released,
        _ => Answer::Failed(basis, without_image(build)),
    })
}

/// Why a build has no image: it is under way, or has failed.
pub(super) fn without_image(build: &Build) -> State {
    let (number, ready) = (build.spec.number, build.status.as_ref().and_then(|status| status.conditions.first()));
    if !build.phase().has_ended() {
        return under_way(number, build.phase(), ready.map_or("", |ready| &ready.message));
    }
    let (reason, why) = (ready.map_or("BuildFailed", |ready| ready.reason.as_str()), build.why_no_image());
    let subject = ReadySubject { build: Some(number), ..ReadySubject::default() };
    State::new(AppPhase::Failed, reason, format!("build {number}: {why}")).about(subject)
}

/// `obstacle` is what the Build says is in its way.
pub(super) fn under_way(number: u32, phase: BuildPhase, obstacle: &str) -> State {
    let reason = if phase == BuildPhase::Queued { "Queued" } else { "Building" };
    let (message, detail) = match (obstacle, phase) {
        ("", BuildPhase::Queued) => (format!("build {number} is about to start"), Some("about to start".into())),
        ("", _) => (format!("build {number} runs"), None),
        _ => (format!("build {number}: {obstacle}"), Some(obstacle.into())),
    };
    let subject = ReadySubject { build: Some(number), detail, ..ReadySubject::default() };
    State::new(AppPhase::Building, reason, message).about(subject)
}

/// The build that this pass makes, if it makes one.
pub(super) fn new_build(pass: &Pass<'_>) -> Option<Build> {
    pass.plan.writes.iter().find_map(|write| match write {
        Write::Create(object) if write.kind() == "Build" => json::from_value(object).ok(),
        _ => None,
    })
}

/// The status counts no build of `app rehearse`, but the newest of those is always kept.
pub(super) fn next_build(pass: &Pass<'_>) -> u32 {
    pass.status.latest_build.max(pass.builds.last().map(|last| last.spec.number)).unwrap_or(0) + 1
}

/// Those on whose nodes a daemon can start. Its pod has our own image too.
pub(super) fn open_architectures(observed: &Observed, config: &Config) -> Vec<String> {
    let ours = &config.addons.wait_architectures;
    let is_built = |arch: &&String| ARCHITECTURES.contains(&arch.as_str()) && (ours.is_empty() || ours.contains(arch));
    observed.open_architectures.iter().filter(is_built).cloned().collect()
}

/// What a build is for unless its App says otherwise: all of those, else that of most nodes.
pub(super) fn architectures(observed: &Observed, config: &Config) -> Vec<String> {
    let open = open_architectures(observed, config);
    if config.all_architectures && !open.is_empty() {
        return open;
    }
    vec![observed.architectures.first().map_or("amd64", String::as_str).to_owned()]
}

pub(super) fn create(pass: &mut Pass<'_>, mut spec: BuildSpec) -> u32 {
    if let Some(git) = spec.source.git.as_mut().filter(|git| git_login(pass, git).is_some()) {
        git.credentials_secret = Some(credentials::SECRET.into());
    }
    let (number, mut settings) = (next_build(pass), pass.app.spec.build.clone());
    if settings.arch.is_empty() {
        settings.arch = architectures(pass.observed, pass.config);
    }
    let mut metadata = render::labelled(pass.metadata(project::build(pass.name, number)), label::BUILD, number);
    if let Some(blob) = spec.source.blob.as_ref().filter(|it| it.sha256 == pass.annotation(annotation::SETTINGS_OF)) {
        metadata.annotations.get_or_insert_default().insert(annotation::SETTINGS_OF.into(), blob.sha256.clone());
    }
    if let Some(actor) = Some(pass.annotation(annotation::ACTOR)).filter(|actor| !actor.is_empty() && !spec.automatic) {
        metadata.annotations.get_or_insert_default().insert(annotation::ACTOR.into(), actor.into());
    }
    if let Some(folder) = source_file::folder(pass, spec.automatic) {
        metadata.annotations.get_or_insert_default().insert(annotation::SETTINGS_FROM_SOURCE.into(), folder);
    }
    let spec = BuildSpec { app: pass.name.into(), number, settings, pull_secret: pull_secret(pass, None), ..spec };
    let build = process_builds::complete(pass, Build { metadata, spec, status: None });
    let mut build = no_cache::mark(pass.app, &pass.builds, build);
    static_site::mark(&mut build.metadata, static_site::needs_mark(pass.app, &pass.builds));
    pass.write(Write::create(&build));
    number
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_build_is_for_each_architecture_on_which_a_daemon_can_start() {
        let list = |names: &str| Vec::from_iter(names.split_whitespace().map(str::to_owned));
        for (nodes, open, ours, want) in [
            ("", "", "", "amd64"),
            ("arm64", "arm64", "arm64", "arm64"),
            ("arm64", "", "amd64 arm64", "arm64"),
            ("arm64 amd64", "arm64 amd64", "amd64 arm64", "arm64 amd64"),
            ("arm64 amd64", "amd64", "amd64 arm64", "amd64"),
            ("arm64 amd64", "arm64 amd64", "amd64", "amd64"),
            ("s390x amd64 arm64", "s390x amd64 arm64", "", "amd64 arm64"),
        ] {
            let observed =
                Observed { architectures: list(nodes), open_architectures: list(open), ..Observed::default() };
            let mut config = Config::default();
            config.addons.wait_architectures = list(ours);
            assert_eq!(
                architectures(&observed, &config),
                [nodes.split(' ').find(|it| !it.is_empty()).unwrap_or("amd64")]
            );
            config.all_architectures = true;
            assert_eq!(architectures(&observed, &config), list(want), "{nodes}; {open}; {ours}");
        }
    }

    #[test]
    fn an_image_that_an_earlier_version_refused_waits_for_a_request() {
        let stands = |generation: i64, request: &str, message: &str| {
            let ready = json!({
                "type": "Ready", "status": "False", "reason": "RootImage", "message": message,
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            });
            let app = json!({
                "metadata": {"generation": generation, "annotations": {annotation::REQUEST: request}}, "spec": {},
                "status": {"liveRelease": 1, "observedGeneration": 2, "observedRequest": "a", "conditions": [ready]},
            });
            earlier_refusal(&json::from_value(&app).unwrap()).is_some()
        };
        let stored = "the image runs as root: end its Dockerfile with `USER 1000`";
        assert!(stands(2, "a", stored));
        assert!(!stands(3, "a", stored) && !stands(2, "b", stored) && !stands(2, "a", "the image needs root"));
    }
}
