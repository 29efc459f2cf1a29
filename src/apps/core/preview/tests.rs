//! Passes over the parent `shop`, whose plans are carried out in memory.

mod data;
mod making;

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use serde_json::{Value, json};

use super::*;
use crate::api::{Access, PreviewState};
use crate::config::Config;
use crate::connection::Progress;

const HOUR: i64 = 3600;

struct World {
    observed: Observed,
    config: Config,
    second: i64,
    open: Result<Vec<Request>, String>,
    /// The requests whose name another project has, and those that change no path of the parent.
    taken: Vec<u32>,
    unrelated: Vec<u32>,
}

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn commit(digit: char) -> String {
    digit.to_string().repeat(40)
}

fn config() -> Config {
    json!({"routing": {"mode": "edge", "domain": "apps.example"}, "edge": {"signIn": true}})
        .to_string()
        .parse()
        .unwrap()
}

fn shop(mut spec: Value) -> App {
    spec["connection"] = json!({"forge": "gitea", "url": "https://git.example/a/shop.git"});
    spec["review"]["enabled"] = json!(true);
    bko_base::json::from_value(
        &json!({"metadata": {"name": "shop", "namespace": "app-shop", "uid": "1"}, "spec": spec}),
    )
    .unwrap()
}

impl World {
    fn new(review: Value) -> Self {
        let observed = Observed { parent: Some(shop(json!({"review": review}))), ..Observed::default() };
        Self { observed, config: config(), second: 0, open: Ok(Vec::new()), taken: Vec::new(), unrelated: Vec::new() }
    }

    fn parent(&mut self) -> &mut App {
        self.observed.parent.as_mut().unwrap()
    }

    fn push(&mut self, number: u32, digit: char, from_fork: bool) {
        self.close(number);
        let (head, updated, text) = (commit(digit), at(self.second), "<b>$(id)</b> @all".to_owned());
        let request =
            Request { number, head, from_fork, updated, title: text.clone(), branch: text, ..Request::default() };
        self.open.as_mut().unwrap().push(request);
    }

    fn close(&mut self, number: u32) {
        self.open.as_mut().unwrap().retain(|request| request.number != number);
    }

    fn approve(&mut self, number: u32, digit: char) {
        let approval = Approval { commit: commit(digit), by: None, at: Some(Time(at(self.second))) };
        approve(self.parent(), number, approval);
    }

    fn plan(&self) -> Plan {
        let mut observed = self.observed.clone();
        loop {
            match plan(&observed, &self.config, at(self.second)) {
                Ok(plan) => return plan,
                Err(Question::Requests(_)) => observed.requests = Some(self.open.clone()),
                Err(Question::Paths(it)) => _ = observed.concerns.insert(it, !self.unrelated.contains(&it)),
                Err(Question::Taken(it)) => _ = observed.taken.insert(it, self.taken.contains(&it)),
            }
        }
    }

    /// Returns each preview with the first digit of its commit, once passes change nothing.
    fn settle(&mut self) -> Vec<String> {
        for _ in 0..4 {
            let Plan { status, remove, previews, messages, .. } = self.plan();
            let Observed { parent, namespaces, apps, told, .. } = &mut self.observed;
            parent.iter_mut().for_each(|app| app.status.get_or_insert_default().previews.clone_from(&status));
            namespaces.retain(|namespace| !remove.contains(namespace));
            apps.retain(|app| namespaces.iter().any(|namespace| namespace.name == app.metadata.namespace));
            told.extend(messages.into_iter().map(|message| (message.number, message)));
            previews.iter().for_each(|preview| self.deploy(preview));
        }
        assert_eq!((self.plan().remove, self.plan().messages), (Vec::new(), Vec::new()));
        let shown =
            |app: &App| format!("{} {}", app.metadata.name.as_ref().unwrap(), &Terms::of(app).unwrap().commit[..1]);
        let mut all = Vec::from_iter(self.observed.apps.iter().map(shown));
        all.sort();
        all
    }

    fn deploy(&mut self, preview: &Preview) {
        let (parent, live) = (self.parent().clone(), self.observed.app(&preview.name).cloned());
        let Some(commit) = preview.commit.clone() else { return };
        if live.as_ref().and_then(Terms::of).is_some_and(|terms| terms.commit == commit) {
            return;
        }
        let mut app = live.unwrap_or_else(|| {
            let objects = preview.objects(&parent, &ObjectMeta::default(), &[], &self.config);
            let namespace: ObjectMeta = bko_base::json::from_value(&objects[0]["metadata"]).unwrap();
            self.observed.namespaces.push(namespace.clone());
            preview.app(&parent, &namespace)
        });
        preview.deploy(&mut app, &preview.terms(commit, String::new()), "a".repeat(64), at(self.second));
        self.observed.apps.retain(|other| other.metadata.name != app.metadata.name);
        self.observed.apps.push(app);
    }

    fn states(&self) -> Vec<PreviewState> {
        self.plan().status.unwrap().requests.iter().map(|request| request.state).collect()
    }

    fn comment(&self, number: u32) -> &str {
        &self.observed.told[&number].comment
    }
}

const NONE: [&str; 0] = [];

#[test]
fn a_comment_has_the_report_of_its_own_commit_and_no_earlier_one() {
    let mut world = World::new(json!({}));
    world.push(7, 'a', false);
    world.settle();
    world.observed.reports.insert("app-shop-pr-7".into(), "REPORT".into());
    for (phase, reason, verdict, words, state) in [
        ("Pending", "WaitingForAcceptance", "Held", "rehearsals accept r2 -a shop-pr-7`", Progress::Pending),
        ("Failed", "RehearsalFailed", "Failed", "failed its rehearsal", Progress::Failure),
        ("Running", "Running", "Passed", "is ready", Progress::Success),
        ("Building", "Building", "Passed", "is being deployed", Progress::Pending),
    ] {
        let ready = bko_base::condition::new("Ready", false, reason, "", None, at(0));
        let rehearsal = json!({"number": 2, "release": 1, "phase": verdict});
        let status = json!({"phase": phase, "conditions": [ready], "rehearsal": rehearsal});
        world.observed.apps[0].status = bko_base::json::from_value(&status).unwrap();
        world.settle();
        let comment = world.comment(7);
        assert!(comment.contains(words) && comment.ends_with("\n\nREPORT") == (phase != "Building"), "{comment}");
        assert_eq!(world.observed.told[&7].notice.as_ref().unwrap().state, state);
    }
}

#[test]
fn a_preview_appears_changes_and_goes_with_its_request() {
    let mut world = World::new(json!({}));
    world.push(7, 'a', false);
    assert_eq!(world.settle(), ["shop-pr-7 a"]);
    assert_eq!(world.comment(7), "**Preview of `shop`:** `aaaaaaa` is being deployed.");
    let url = "https://shop-pr-7.apps.example";
    for phase in ["Running", "Sleeping"] {
        world.observed.apps[0].status =
            bko_base::json::from_value(&json!({"phase": phase, "liveRelease": 1, "url": url})).ok();
        world.settle();
        assert_eq!(world.comment(7), format!("**Preview of `shop`:** `aaaaaaa` is ready at <{url}>."));
    }
    assert_eq!(world.observed.told[&7].notice.as_ref().unwrap().state, Progress::Success);
    world.push(7, 'b', false);
    let notice = world.plan().messages.remove(0).notice.unwrap();
    assert_eq!((notice.commit, notice.state), (commit('b'), Progress::Pending), "the old release is not the commit's");
    world.observed.apps[0].status = None;
    assert_eq!(world.settle(), ["shop-pr-7 b"]);
    world.close(7);
    assert_eq!(world.states(), [PreviewState::Closed]);
    assert_eq!(world.settle(), NONE);
    assert!(world.comment(7).contains("was removed") && world.states().is_empty());
    let last = world.observed.told[&7].notice.clone().unwrap();
    assert_eq!((last.state, last.url), (Progress::Cancelled, None));
}

#[test]
fn without_the_forge_a_preview_expires_after_twice_its_time_and_a_new_commit_brings_it_back() {
    let mut world = World::new(json!({}));
    world.push(1, 'a', false);
    world.settle();
    let open = std::mem::replace(&mut world.open, Err("the token is refused".into()));
    world.second = 240 * HOUR;
    assert_eq!(world.settle(), NONE);
    assert_eq!(world.states(), [PreviewState::Expired]);
    world.open = open;
    assert_eq!(world.settle(), NONE);
    world.push(1, 'b', false);
    assert_eq!(world.settle(), ["shop-pr-1 b"]);
}

#[test]
fn a_silent_forge_removes_nothing_and_a_wrong_setting_only_what_is_closed() {
    let mut world = World::new(json!({"access": "public"}));
    world.push(1, 'a', false);
    world.settle();
    (world.open, world.second) = (Err("no answer".into()), 239 * HOUR);
    assert_eq!(world.settle(), ["shop-pr-1 a"]);
    assert_eq!(world.plan().status.unwrap().problem.as_deref(), Some("no answer"));
    world.parent().spec.access = Some(Access::Authenticated);
    assert_eq!(world.plan().previews[0].limits.access, Access::Authenticated, "closing it needs no forge");
    world.open = Ok(vec![Request { number: 1, ..Request::default() }]);
    world.parent().spec.review.as_mut().unwrap().ttl = Some("5".into());
    assert_eq!(world.settle(), ["shop-pr-1 a"]);
    assert!(world.plan().status.unwrap().problem.unwrap().starts_with("review.ttl: expected 10s to 2160h"));
    world.close(1);
    assert_eq!(world.settle(), NONE);
    assert!(world.comment(1).contains("was removed"));
}

#[test]
fn previews_go_with_their_parent_also_while_the_forge_is_silent() {
    let ends: [fn(&mut World); 6] = [
        |world| world.observed.parent = None,
        |world| world.parent().metadata.uid = Some("another".into()),
        |world| world.parent().spec.connection = None,
        |world| world.parent().spec.connection.as_mut().unwrap().url.push('2'),
        |world| world.parent().spec.review = None,
        |world| world.config.max_previews = 0,
    ];
    for end in ends {
        let mut world = World::new(json!({}));
        world.push(1, 'a', false);
        world.settle();
        world.open = Err("no answer".into());
        end(&mut world);
        assert_eq!(world.settle(), NONE);
    }
}

#[test]
fn a_fork_runs_only_the_very_commit_that_is_approved() {
    let mut world = World::new(json!({}));
    world.push(3, 'a', true);
    world.approve(3, 'b');
    assert_eq!(world.settle(), NONE);
    assert!(world.comment(3).contains(&format!("approve 3 --commit {} -a shop", commit('a'))));
    assert_eq!(world.observed.told[&3].notice.as_ref().unwrap().state, Progress::Pending);
    world.approve(3, 'a');
    assert_eq!(world.settle(), ["shop-pr-3 a"]);
    world.second = 119 * HOUR;
    world.push(3, 'b', true);
    assert_eq!(world.settle(), ["shop-pr-3 a"]);
    assert_eq!(world.states(), [PreviewState::WaitingForApproval]);
    world.second = 120 * HOUR;
    assert_eq!(world.settle(), NONE, "a push that nobody approved has not renewed it");
    world.approve(3, 'b');
    assert_eq!(world.settle(), ["shop-pr-3 b"]);
}

#[test]
fn a_namespace_that_has_had_secrets_is_not_given_to_a_fork() {
    let mut world = World::new(json!({}));
    world.push(1, 'a', false);
    world.settle();
    world.push(1, 'b', true);
    world.approve(1, 'b');
    let plan = world.plan();
    assert_eq!((plan.remove.len(), plan.previews.len(), plan.again), (1, 0, Some(Duration::from_secs(3))));
}

#[test]
fn a_preview_keeps_its_place_and_the_newest_request_gets_the_next() {
    let mut world = World::new(json!({"max": 2}));
    for number in 1..=4 {
        world.second += 1;
        world.push(number, 'a', false);
        world.settle();
    }
    assert_eq!(world.settle(), ["shop-pr-1 a", "shop-pr-2 a"]);
    assert!(world.comment(3).contains("is queued"));
    world.close(1);
    assert_eq!(world.settle(), ["shop-pr-2 a", "shop-pr-4 a"]);
    world.config.max_previews = 1;
    assert_eq!(world.settle(), ["shop-pr-4 a"]);
}

#[test]
fn age_counts_from_the_last_commit_and_not_from_our_comment() {
    let mut world = World::new(json!({"ttl": "100s"}));
    world.push(1, 'a', false);
    world.second = 100;
    world.push(2, 'a', false);
    assert_eq!(world.settle(), ["shop-pr-2 a"]);
    assert!(!world.observed.told.contains_key(&1), "a request that was old at first sight gets no comment");
    world.second = 160;
    world.push(2, 'a', false);
    assert_eq!(world.plan().again, Some(Duration::from_secs(40)));
    world.second = 200;
    assert_eq!(world.settle(), NONE);
    assert!(world.comment(2).contains("was removed") && world.states() == [PreviewState::Expired; 2]);
    world.push(2, 'b', false);
    assert_eq!(world.settle(), ["shop-pr-2 b"]);
}

#[test]
fn the_project_of_somebody_else_is_neither_taken_nor_removed_and_holds_no_place() {
    let mut world = World::new(json!({"max": 1}));
    world.taken = vec![2];
    (1..=2).for_each(|number| world.push(number, 'a', false));
    assert_eq!(world.settle(), ["shop-pr-1 a"]);
    world.close(1);
    assert_eq!(world.settle(), NONE);
    assert_eq!(world.states(), [PreviewState::Blocked]);
    // A label alone makes no preview.
    world.observed.namespaces.push(ObjectMeta { name: Some("app-shop-pr-9".into()), ..ObjectMeta::default() });
    assert!(world.plan().remove.is_empty());
}

#[test]
fn a_request_for_another_app_of_the_repository_gets_nothing() {
    let mut world = World::new(json!({}));
    world.parent().spec.connection.as_mut().unwrap().path = Some("web".into());
    world.unrelated = vec![1];
    (1..=2).for_each(|number| world.push(number, 'a', false));
    assert_eq!(world.settle(), ["shop-pr-2 a"]);
    assert!(!world.observed.told.contains_key(&1));
    world.unrelated.clear();
    assert_eq!(world.settle(), ["shop-pr-2 a"], "each commit is judged once");
    world.push(1, 'b', false);
    assert_eq!(world.settle(), ["shop-pr-1 b", "shop-pr-2 a"]);
}

#[test]
fn a_flood_of_requests_neither_fills_the_status_nor_hides_a_preview() {
    let mut world = World::new(json!({}));
    world.push(1, 'a', false);
    world.settle();
    world.second = 1;
    (2..300).for_each(|number| world.push(number, 'a', true));
    assert_eq!((world.settle(), world.states().len()), (vec!["shop-pr-1 a".to_owned()], 101));
    assert!(world.observed.told.values().all(|message| !message.comment.contains(['$', '@'])));
}

#[test]
fn a_name_fits_and_tells_long_parents_apart() {
    assert_eq!(name("shop", 7), "shop-pr-7");
    let [one, other] = ["x", "y"].map(|end| name(&format!("{}-{}{end}", "a".repeat(8), "b".repeat(20)), u32::MAX));
    assert!(one != other && one.starts_with("aaaaaaaa-") && one.ends_with("-pr-4294967295"), "{one}");
    assert_eq!(crate::validate::name(&one), Ok(()));
}

#[test]
fn each_wrong_setting_is_named() {
    for (review, want) in [
        (json!({"max": 0}), "review.max: expected at least 1"),
        (json!({"max": 21}), "review.max: expected at most 20"),
        (json!({"ttl": "1y"}), "review.ttl: expected"),
        (json!({"sleepAfter": "1s"}), "review.sleepAfter: expected 10s"),
        (json!({"inherit": ["KEY"]}), "review.inherit: previews cannot inherit config vars"),
        (json!({"addons": "shared"}), "review.addons: expected fresh"),
        (json!({"env": [{"name": "PORT"}]}), "review.env: PORT is set"),
    ] {
        let said = check(&shop(json!({"review": review})).spec, &config()).unwrap_err();
        assert!(said.starts_with(want), "{said}");
    }
    assert!(check(&shop(json!({})).spec, &Config::default()).unwrap_err().contains("need the platform's edge"));
}
