use bko_farm_core::provisioner::project::Phase;
use bko_farm_history_core::answer::{ProjectList, StepRow};
use bko_farm_history_core::question::Projects;

use super::*;

fn project(key: &str, phase: Phase) -> Project {
    Project { key: key.into(), repo: format!("x/{key}"), arch: "amd64".into(), phase, ..Project::default() }
}

async fn list(it: &Fixture, asked: serde_json::Value) -> (String, ProjectList) {
    let list: ProjectList = it.ask(Question::Projects(bko_base::json::from_value(&asked).unwrap())).await;
    (Vec::from_iter(list.rows.iter().map(|row| row.project.key.as_str())).join(" "), list)
}

#[tokio::test]
async fn projects_are_sorted_by_each_column_in_both_directions() {
    let it = Fixture::new().await;
    let a = Project { name: "Z".into(), arch: "arm64".into(), cache_used: Some(u64::MAX), ..project("a", Phase::Warm) };
    let b = Project { name: "y".into(), cache_used: Some(0), ..project("b", Phase::Failed) };
    // Some builds are there before their project.
    it.record([changed(built("a", "1", NOW - HOUR), |it| (insight(it).saved_ms, insight(it).cached) = (-1, 0))]).await;
    it.store.mirror(vec![project("c", Phase::Idle), b, a]).await.unwrap();
    it.record([built("b", "1", NOW - DAY), with_status(Status::Failed, built("b", "2", NOW - 2 * DAY))]).await;
    for (sort, wanted) in [
        ("repo", "a b c"),
        ("name", "c b a"),
        ("arch", "b c a"),
        ("phase", "c a b"),
        ("builds", "c a b"),
        ("failed", "a c b"),
        ("hit", "c a b"),
        ("saved", "a c b"),
        ("cache", "c b a"),
        ("last", "c b a"),
    ] {
        assert_eq!(list(&it, json!({"sort": sort})).await.0, wanted, "{sort}");
        let turned = String::from_iter(wanted.chars().rev());
        assert_eq!(list(&it, json!({"sort": format!("-{sort}")})).await.0, turned, "-{sort}");
    }
    let unknown = Projects { sort: Some("key; DROP".into()), ..Projects::default() };
    assert!(it.refusal(Question::Projects(unknown)).await.contains("use one of repo, name"));
}

#[tokio::test]
async fn pages_hold_every_match_once() {
    let it = Fixture::new().await;
    let keys = Vec::from_iter((0..350).map(|at| format!("k{at:03}")));
    let phase = |key: &str| if key.ends_with('7') { Phase::Warm } else { Phase::Idle };
    it.store.mirror(keys.iter().map(|key| project(key, phase(key))).collect()).await.unwrap();
    for (sort, wanted) in [("builds", keys.clone()), ("-repo", keys.iter().rev().cloned().collect())] {
        for (page, wanted) in (1..).zip(wanted.chunks(100)) {
            assert_eq!(list(&it, json!({"sort": sort, "page": page})).await.0, wanted.join(" "));
        }
    }
    let beyond = list(&it, json!({"page": u32::MAX})).await.1;
    assert_eq!((beyond.total, beyond.page, beyond.pages, beyond.rows.len()), (350, 4, 4, 50));
    assert_eq!(list(&it, json!({"q": "AMD x/K3", "phase": "Warm"})).await.0, "k307 k317 k327 k337 k347");
    let none = list(&it, json!({"q": "%"})).await.1;
    assert_eq!((none.total, none.page, none.pages, none.rows.len()), (0, 1, 1, 0));
}

#[tokio::test]
async fn a_week_ends_and_builds_outlive_their_project() {
    let it = Fixture::new().await;
    it.store.mirror(vec![project("p", Phase::Idle)]).await.unwrap();
    it.record([built("p", "new", NOW - HOUR), built("p", "old", NOW - 6 * DAY)]).await;
    for builds in [2, 1] {
        let row = list(&it, json!({})).await.1.rows.remove(0);
        assert_eq!((row.week.builds, row.last_build.unwrap().id), (builds, id::of_build("p", "new")));
        it.pass(DAY).await;
    }
    it.store.mirror(Vec::new()).await.unwrap();
    let history = it.history().await;
    assert_eq!((list(&it, json!({})).await.1.total, history.project), (0, None));
    assert_eq!((history.builds.len(), history.builds[0].repo.as_str()), (2, "x/p"));
    assert_eq!(it.ask::<ProjectHistory>(Question::Project(String::new())).await, ProjectHistory::default());
}

#[tokio::test]
async fn the_overview_has_the_queue_and_what_needs_a_person() {
    let it = Fixture::new().await;
    let scaling =
        |key, minutes: i64| Project { since: Some(time(NOW - minutes * 60_000)), ..project(key, Phase::Scaling) };
    let all = vec![
        Project { position: Some(2), ..scaling("a-second", 60) },
        Project { position: Some(1), ..scaling("b-first", 60) },
        Project { in_flight: 1, ..scaling("c-starts", 9) },
        project("d-fails", Phase::Idle),
        Project { cache_used: Some(95), cache_size: Some(100), ..project("e-full", Phase::Warm) },
        scaling("f-stuck", 11),
        Project { message: Some("no such image".into()), ..project("g-broken", Phase::Failed) },
        Project { fork: true, ..project("h-fork", Phase::Idle) },
        project("i-mended", Phase::Idle),
    ];
    it.store.mirror(all).await.unwrap();
    for key in ["d-fails", "h-fork", "i-mended"] {
        it.record(["1", "2", "3"].map(|reference| with_status(Status::Failed, built(key, reference, NOW - DAY)))).await;
    }
    it.record([built("i-mended", "4", NOW - HOUR)]).await;
    let overview = it.overview().await;
    assert_eq!(Vec::from_iter(overview.queued.iter().map(|it| &it.key)), ["c-starts", "b-first", "a-second"]);
    assert_eq!(Vec::from_iter(overview.phases.iter().map(|it| it.count)), [0, 3, 4, 1, 1]);
    let needs = Vec::from_iter(overview.attention.iter().map(|it| format!("{} {}", it.project.key, it.reason)));
    assert_eq!(needs, ["g-broken Failed", "f-stuck Stuck", "e-full CacheFull", "d-fails Failing"]);
    assert_eq!(overview.attention[0].message, "the project's daemon cannot start: no such image");
    assert_eq!(overview.recent[0].id, id::of_build("i-mended", "4"));
}

#[tokio::test]
async fn steps_are_ranked_by_their_time_and_by_their_misses() {
    let it = Fixture::new().await;
    for (at, (took, reason)) in (1..).zip([(10, "Evicted"), (90, "Content"), (20, "Content"), (30, "NewStep")]) {
        let slow = if at == 2 { step("RUN", "executed", 900, Some("Input")) } else { step("RUN", "cached", 0, None) };
        let steps = vec![step("COPY", "executed", took, Some(reason)), slow, step("WORKDIR", "cached", 0, None)];
        it.record([changed(built("p", &at.to_string(), NOW - at * HOUR), |it| it.report.steps = steps)]).await;
    }
    let shared = vec![step("COPY", "shared", 90, Some("Content"))];
    it.record([changed(built("p", "twin", NOW - 2 * HOUR), |it| it.report.steps = shared)]).await;
    let row = |name: &str, misses, median_ms, total_ms, reason: &str| StepRow {
        name: name.into(),
        builds: 4,
        misses,
        median_ms,
        total_ms,
        reason: Some(reason.into()),
        input: None,
    };
    let (copy, run) = (row("COPY", 4, 30, 150, "Content"), row("RUN", 1, 900, 900, "Input"));
    let history = it.history().await;
    assert_eq!((history.slowest, history.most_missed), (vec![run.clone(), copy.clone()], vec![copy, run]));
}

#[tokio::test]
async fn a_step_has_one_row_whatever_has_changed_before_it() {
    let it = Fixture::new().await;
    let builds = [["[app 1/2] RUN make", "[app 2/2] RUN make"], ["[app 2/3] RUN make", "[app 3/3] RUN make"]];
    for (at, [first, second]) in (1..).zip(builds) {
        let steps = vec![step(first, "executed", 9, Some("Input")), step(second, "executed", 1, Some("Input"))];
        it.record([changed(built("p", &at.to_string(), NOW - at * HOUR), |it| it.report.steps = steps)]).await;
    }
    let history = it.history().await;
    let rows = Vec::from_iter(history.slowest.iter().map(|row| (row.name.as_str(), row.misses, row.builds)));
    assert_eq!(rows, [("[app 1/2] RUN make", 2, 2), ("[app 2/2] RUN make", 2, 2)]);
}
