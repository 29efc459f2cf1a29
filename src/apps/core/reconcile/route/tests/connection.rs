//! An app that is connected to a forge. A question whose answer a test has not given fails it.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

use super::{World, image};
use crate::api::{HeadState, annotation};
use crate::connection::{self, Check, Progress};
use crate::credentials::{self, CredentialKind, Login};
use crate::reconcile::{Question, Unavailable, notices, plan};
use crate::settings_file::parse;
use crate::settings_file::source::{Following, SourceFile};

const URL: &str = "https://git.example/a/b.git";

fn commit(digit: &str) -> String {
    digit.repeat(40)
}

impl World {
    /// It runs the commit `a` of its folder `web`.
    fn connected(mut fields: Value) -> Self {
        (fields["forge"], fields["url"], fields["branch"]) = (json!("gitea"), json!(URL), json!("main"));
        let source = json!({"git": {"url": URL, "revision": "main"}, "subPath": "web"});
        let mut world = Self::new("edge", json!({"image": null, "source": source, "connection": fields}));
        let (kind, server, mut secret) = (CredentialKind::Git, credentials::origin(URL), Secret::default());
        let login = Login { kind, server, username: "u".into(), token: "t".into(), set_at: None, set_by: None };
        credentials::write(&mut secret, &[login]);
        secret.metadata.name = Some(credentials::SECRET.into());
        world.observed.secrets.push(secret);
        world.observed.answers.head = Some(Ok(commit("a")));
        world.mark(annotation::DEPLOYED_AT, "1");
        world.settle();
        world.end_build("Succeeded");
        assert_eq!(world.status().live_release, Some(1), "{:?}", world.status());
        world
    }

    fn mark(&mut self, name: &str, value: &str) {
        self.observed.app.metadata.annotations.get_or_insert_default().insert(name.into(), value.into());
    }

    fn push(&mut self, digit: &str, path: &str) {
        self.observed.answers.head = Some(Ok(commit(digit)));
        self.observed.answers.changed = Some(Ok(Some(vec![path.into()])));
        self.settle();
    }

    fn report(&mut self, state: Progress) {
        self.observed.answers.checks = Some(Ok(vec![Check { name: "test".into(), state }]));
    }

    fn end_build(&mut self, phase: &str) {
        let build = self.observed.builds.iter_mut().max_by_key(|build| build.spec.number).unwrap();
        let built =
            json!({"reference": image(&build.spec.number.to_string()), "user": "1000", "config": {"uid": 1000}});
        let status = json!({"phase": phase, "image": (phase == "Succeeded").then_some(built)});
        build.status = bko_base::json::from_value(&status).unwrap();
        self.run();
    }

    /// The first digits of the commits that have a build, and what has become of the newest commit.
    fn built(&self) -> (String, Option<HeadState>) {
        let mut builds = Vec::from_iter(&self.observed.builds);
        builds.sort_by_key(|build| build.spec.number);
        let digits = builds.iter().filter_map(|build| build.spec.revision.as_ref()?.chars().next()).collect();
        (digits, self.status().connection.as_ref().map(|status| status.state))
    }

    fn question(&self) -> Question {
        *plan(&self.observed, &self.settings, Timestamp::UNIX_EPOCH).unwrap_err()
    }

    fn told(&self) -> Vec<(String, Progress)> {
        let (_, all) = notices(&self.observed, &self.settings, Timestamp::UNIX_EPOCH).unwrap();
        all.into_iter().map(|notice| (notice.commit[..1].to_owned(), notice.state)).collect()
    }
}

#[test]
fn a_connection_builds_only_what_changes_its_folder() {
    let mut world = World::connected(json!({}));
    world.push("b", "api/main.go");
    assert_eq!(world.built(), ("a".into(), Some(HeadState::Unchanged)));
    world.observed.answers.changed = None;
    assert!(world.settle().is_empty());
    world.observed.answers.head = Some(Ok(commit("c")));
    assert!(matches!(world.question(), Question::Changed { from, to, .. } if from == commit("b") && to == commit("c")));
    world.push("c", "web/index.js");
    assert_eq!(world.built(), ("ac".into(), Some(HeadState::Taken)));
    for (digit, unknown) in [("d", Ok(None)), ("e", Err(Unavailable::Away("it is away".into())))] {
        (world.observed.answers.head, world.observed.answers.changed) = (Some(Ok(commit(digit))), Some(unknown));
        world.settle();
    }
    assert_eq!(world.built().0, "acde");
}

#[test]
fn a_failed_commit_is_given_up_and_the_next_push_is_deployed() {
    let mut world = World::connected(json!({}));
    super::attempts::manage(&mut world, "bko-console");
    world.push("b", "web/index.js");
    world.end_build("Failed");
    assert_eq!((world.built().0.as_str(), world.status().returned_to), ("ab", Some(1)));
    world.mark(annotation::REQUEST, "config");
    world.configure("KEY", Some("rotated"));
    assert_eq!((world.built().0.as_str(), world.outcome()), ("ab", ("Running", 2)));
    world.push("c", "web/index.js");
    world.end_build("Succeeded");
    assert_eq!((world.built().0.as_str(), world.status().live_release), ("abc", Some(3)));
}

#[test]
fn a_comparison_that_a_rate_limit_refuses_is_repeated_from_the_same_commit() {
    let mut world = World::connected(json!({}));
    world.push("b", "api/main.go");
    world.observed.answers.head = Some(Ok(commit("c")));
    world.observed.answers.changed = Some(Err(Unavailable::RateLimited("until noon".into())));
    world.settle();
    assert_eq!(world.built(), ("a".into(), Some(HeadState::Unknown)));
    assert_eq!(world.plan().again.unwrap().as_secs(), 15);
    world.observed.answers.changed = None;
    assert!(matches!(world.question(), Question::Changed { from, .. } if from == commit("b")));
    world.push("c", "web/index.js");
    assert_eq!(world.built(), ("ac".into(), Some(HeadState::Taken)));
}

#[test]
fn a_connection_builds_a_commit_once_its_checks_have_passed() {
    let mut world = World::connected(json!({"waitForChecks": true}));
    world.observed.answers.checks = Some(Err(Unavailable::Away("it is away".into())));
    world.push("b", "web/index.js");
    assert_eq!(
        (world.built(), world.plan().again.unwrap().as_secs()),
        (("a".into(), Some(HeadState::WaitingForChecks)), 15)
    );
    for (state, built, head) in [
        (Progress::Pending, "a", HeadState::WaitingForChecks),
        (Progress::Failure, "a", HeadState::ChecksFailed),
        (Progress::Success, "ab", HeadState::Taken),
    ] {
        world.report(state);
        world.settle();
        assert_eq!(world.built(), (built.into(), Some(head)));
    }
    world.report(Progress::Failure);
    world.push("c", "web/index.js");
    world.mark(annotation::REBUILD_AT, "1");
    world.settle();
    assert_eq!(world.built().0, "abc");
}

#[test]
fn a_connection_lets_no_unchecked_commit_into_the_build_that_new_settings_ask_for() {
    let mut world = World::connected(json!({"waitForChecks": true}));
    Following { deploy: "1".into(), folder: "web".into(), ..Following::default() }.write(&mut world.observed.app);
    world.report(Progress::Success);
    world.push("b", "web/shpyrd.yaml");
    let file = SourceFile::new("web", parse("shpyrd.yaml", "build: {target: web}").unwrap()).unwrap();
    let build = world.observed.builds.iter_mut().find(|build| build.spec.number == 2).unwrap();
    build.status =
        bko_base::json::from_value(&json!({"phase": "Superseded", "sourceFile": json!(file).to_string()})).unwrap();
    world.report(Progress::Pending);
    world.push("c", "web/index.js");
    assert_eq!(world.built(), ("abb".into(), Some(HeadState::WaitingForChecks)));
}

#[test]
fn a_connection_reads_its_branch_again_after_a_webhook_and_does_nothing_else() {
    let mut world = World::connected(json!({}));
    let known = world.observed.answers.head.take();
    let before = world.question();
    world.mark(annotation::NOTIFIED_AT, "now");
    assert_ne!(world.question(), before);
    world.observed.answers.head = known;
    assert!(world.settle().is_empty());
}

#[test]
fn a_connection_that_ends_makes_no_release_and_its_branch_is_not_read() {
    let mut world = World::connected(json!({}));
    connection::hold(&mut world.observed.app);
    world.observed.answers.head = None;
    world.settle();
    assert_eq!(world.built(), ("a".into(), Some(HeadState::Paused)));
    world.edit(json!({"connection": null}));
    world.settle();
    assert_eq!((world.built(), world.status().latest_release), (("a".into(), None), Some(1)));
    world.mark(annotation::DEPLOYED_AT, "2");
    world.push("b", "api/main.go");
    assert_eq!(world.built().0, "ab");
}

#[test]
fn a_connection_tells_each_commit_what_became_of_it() {
    use Progress::{Cancelled, Failure, Pending, Success};
    let mut world = World::connected(json!({}));
    world.push("b", "web/index.js");
    assert_eq!(world.told(), [("b".into(), Pending), ("a".into(), Success)]);
    world.push("c", "web/index.js");
    world.end_build("Failed");
    assert_eq!(world.told(), [("c".into(), Failure), ("b".into(), Cancelled), ("a".into(), Success)]);
    world.mark(annotation::REBUILD_AT, "1");
    world.settle();
    world.end_build("Succeeded");
    assert_eq!(world.told(), [("c".into(), Success), ("b".into(), Cancelled), ("a".into(), Success)]);
}

#[test]
fn a_connection_tells_a_commit_the_verdict_of_its_rehearsal() {
    let mut world = World::connected(json!({}));
    let told = |world: &mut World, release: Value, rehearsal: &str| {
        let own = &mut world.observed.releases[0];
        own.status = bko_base::json::from_value(&release).unwrap();
        own.metadata.annotations.get_or_insert_default().insert(annotation::REHEARSE.into(), "enabled".into());
        let status = world.observed.app.status.as_mut().unwrap();
        status.live_release = None;
        status.rehearsal = bko_base::json::from_value(&json!({"number": 1, "release": 1, "phase": rehearsal})).unwrap();
        let (_, mut all) = notices(&world.observed, &world.settings, Timestamp::UNIX_EPOCH).unwrap();
        all.pop().map(|notice| (notice.state, notice.description)).unwrap()
    };
    let failed = bko_base::condition::new("Ready", false, "RehearsalFailed", "", None, Timestamp::UNIX_EPOCH);
    for (release, rehearsal, state, words) in [
        (json!({"phase": "Pending"}), "Running", Progress::Pending, "is being rehearsed"),
        (json!({"phase": "Pending"}), "Held", Progress::Pending, "is on hold until"),
        (json!({"phase": "Pending"}), "Passed", Progress::Pending, "is being released"),
        (json!({"phase": "Failed", "conditions": [failed]}), "Failed", Progress::Failure, "failed its rehearsal"),
        (json!({"phase": "Live", "liveAt": "2026-01-01T00:00:00Z"}), "Passed", Progress::Success, "was rehearsed"),
    ] {
        let (found, description) = told(&mut world, release, rehearsal);
        assert!(found == state && description.contains(words), "{found:?} {description}");
    }
}

#[test]
fn a_drill_deploys_no_push() {
    let mut world = World::connected(json!({}));
    world.settings.config.drill = true;
    world.push("b", "web/main.go");
    assert_eq!(world.built().0, "a");
}
