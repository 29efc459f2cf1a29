use bko_farm_core::callers::Caller;
use bko_farm_history_core::answer::Figures;
use bko_farm_history_core::report::{Failure, State};
use jiff::Timestamp;

use super::*;

fn running(reference: &str, steps: Vec<Step>) -> Told {
    with_status(Status::Running, changed(built("p", reference, NOW - 5000), |it| it.report.steps = steps))
}

fn routed(routes: &[&str], told: Told) -> Told {
    changed(told, |it| it.origin.routes = routes.iter().map(|&route| route.into()).collect())
}

fn route(id: &str) -> Route {
    Route { id: id.into(), key: "p".into(), routed: time(NOW - HOUR), waited_ms: None, released: None, by: None }
}

#[tokio::test]
async fn savings_count_for_successes_only_and_less_the_wait_even_below_zero() {
    let it = Fixture::new().await;
    let waited = changed(built("p", "waited", NOW - 9000), |it| {
        it.origin.waited_ms = Some(12_000);
        insight(it).coverage_percent = Some(0);
    });
    let failed = changed(built("p", "failed", NOW - HOUR), |it| insight(it).failed = 8);
    it.record([built("p", "good", NOW - 9000), waited, with_status(Status::Failed, failed)]).await;
    let sums = Figures {
        builds: 3,
        failed: 1,
        hit_percent: Some(45),
        saved_ms: 5000 - 7000,
        coverage_percent: Some(50),
        duration_ms: Some(1000),
        waited_ms: Some(12_000),
    };
    let (overview, history) = (it.overview().await, it.history().await);
    assert_eq!([&overview.day, &history.month, &history.total, &history.days[29].figures], [&sums; 4]);
    let hours = Vec::from_iter(overview.hours.iter().map(|hour| (hour.figures.builds, hour.figures.failed)));
    assert_eq!((hours.len(), &hours[21..]), (24, &[(0, 0), (1, 1), (2, 0)][..]));
    assert_eq!(overview.hours[23].start, time(NOW - HOUR / 2));
    assert_eq!(it.build("waited").await.unwrap().summary.insight.unwrap().saved_ms, -7000);
}

#[tokio::test]
async fn the_first_final_report_holds() {
    let it = Fixture::new().await;
    let first = built("p", "a", NOW - HOUR);
    it.record([first.clone(), first.clone()]).await;
    it.record([with_status(Status::Failed, first), running("a", Vec::new())]).await;
    it.store.lose("p", "a").await.unwrap();
    let total = it.history().await.total;
    assert_eq!((total.builds, total.failed, it.held("a").await), (1, 0, Held::Final));
    assert_eq!(it.build("a").await.unwrap().row.status, Status::Succeeded);
}

#[tokio::test]
async fn a_running_build_is_seen_as_it_is_without_further_writes() {
    let it = Fixture::new().await;
    it.record([running("a", Vec::new())]).await;
    let before = it.disk();
    let steps = vec![step("COPY", "cached", 0, None), step("RUN", "running", 9, None)];
    it.record([running("a", steps.clone())]).await;
    it.store.append("p", "a", lines(1..=3)).await.unwrap();
    assert!(it.disk() == before);
    let overview = it.overview().await;
    let row = &overview.running[0];
    assert_eq!((row.steps, row.steps_done, row.step.as_deref(), row.duration_ms), (2, 1, Some("RUN"), None));
    assert_eq!((overview.running_total, overview.day.builds), (1, 0));
    assert_eq!(it.build("a").await.unwrap().steps, steps);

    it.pass(60_000).await;
    it.store.append("p", "a", lines(4..=5)).await.unwrap();
    let it = it.restart(small(), |_| ()).await;
    assert_eq!(it.store.running().await.unwrap(), [("p".to_owned(), "a".to_owned())]);
    assert_eq!((it.build("a").await.unwrap().steps, it.held("a").await), (steps, Held::Open { next_line: 4 }));
}

#[tokio::test]
async fn a_lost_build_keeps_what_it_told_and_gives_way_to_its_real_end() {
    let it = Fixture::new().await;
    let waited = |told| changed(told, |it| it.origin.waited_ms = Some(100));
    it.record([waited(running("a", Vec::new()))]).await;
    it.record([waited(running("a", vec![step("A", "running", 0, None), step("B", "waiting", 0, None)]))]).await;
    it.store.append("p", "a", lines(1..=3)).await.unwrap();
    it.store.lose("p", "a").await.unwrap();
    let lost = it.build("a").await.unwrap();
    assert_eq!((lost.row.status, lost.summary.status), (Status::Lost, Status::Lost));
    assert_eq!(Vec::from_iter(lost.steps.iter().map(|step| step.state)), [State::Canceled, State::Skipped]);
    assert_eq!(it.window("a", Log::default()).await.lines, lines(1..=3));
    assert_eq!((it.overview().await.day.failed, it.held("a").await), (1, Held::Open { next_line: 4 }));
    assert!(it.store.running().await.unwrap().is_empty());

    it.record([built("p", "a", NOW - 5000)]).await;
    let day = it.overview().await.day;
    assert_eq!((day.builds, day.failed, day.saved_ms, day.waited_ms), (1, 0, 5000, None));
    assert_eq!(it.state().await.builds, 1);
}

#[tokio::test]
async fn a_route_leads_to_its_wait_then_to_its_builds() {
    let it = Fixture::new().await;
    it.store.mirror(vec![Project { key: "p".into(), repo: "x/shop".into(), ..Project::default() }]).await.unwrap();
    it.store.note_routes(["r1", "r2", "r3"].map(route).into()).await.unwrap();
    assert!(it.find("r4").await.is_none());
    let waiting = it.find("r1").await.unwrap();
    assert_eq!((waiting.route, waiting.build, waiting.builds.len()), (Some(route("r1")), None, 0));
    assert_eq!(waiting.project.unwrap().repo, "x/shop");

    it.record([running("a", Vec::new())]).await;
    it.record([routed(&["r1"], running("a", Vec::new()))]).await;
    let one = it.find("r1").await.unwrap();
    assert_eq!(one.build.as_ref().unwrap().row.repo, "x/shop");
    assert_eq!(it.find(&id::of_build("p", "a")).await, Some(one));

    it.record([routed(&["r1"], built("p", "b", NOW - 2000)), routed(&["r3", "r2"], built("p", "c", NOW - 2000))]).await;
    for (route, references, is_ambiguous) in [("r1", &["a", "b"][..], false), ("r2", &["c"], true)] {
        let found = it.find(route).await.unwrap();
        let wanted = Vec::from_iter(references.iter().map(|reference| id::of_build("p", reference)));
        assert_eq!(Vec::from_iter(found.builds.into_iter().map(|row| row.id)), wanted);
        assert_eq!((found.build, found.is_ambiguous), (None, is_ambiguous));
    }
    assert_eq!(it.find(&id::of_build("p", "c")).await.unwrap().route, None);
}

#[tokio::test]
async fn a_route_is_kept_as_long_as_its_build() {
    let it = Fixture::new().await;
    it.store.note_routes(vec![route("used"), route("unused")]).await.unwrap();
    it.store.note_routes(vec![Route { released: Some(time(NOW)), ..route("used") }]).await.unwrap();
    assert_eq!(it.store.open_routes().await.unwrap(), [route("unused")]);
    it.record([routed(&["used"], built("p", "a", NOW - HOUR))]).await;
    it.pass(89 * DAY).await;
    assert!(it.find("used").await.unwrap().route.is_some() && it.find("unused").await.is_none());
    it.pass(DAY).await;
    assert!(it.find("used").await.is_none() && it.store.routes("p").await.unwrap().is_empty());
}

#[tokio::test]
async fn builds_are_filtered_and_a_search_stays_text() {
    let it = Fixture::new().await;
    let error = Failure { message: "100% Ärger".into(), step: None, file: None, lines: Vec::new() };
    it.record([
        changed(built("p", "a", NOW - 3 * HOUR), |it| it.report.summary.commit = Some("ABC123".into())),
        changed(built("q", "b", NOW - 2 * HOUR), |it| it.origin.by = Some(Caller::new("github", "Ada"))),
        with_status(Status::Failed, changed(built("p", "c", NOW - HOUR), |it| it.report.summary.error = Some(error))),
    ])
    .await;
    for (asked, wanted) in [
        (json!({"commit": "", "after": "", "sort": ""}), "c b a"),
        (json!({"status": "succeeded"}), "b a"),
        (json!({"status": "succeeded", "project": "p"}), "a"),
        (json!({"commit": "aBc"}), "a"),
        (json!({"commit": "123"}), ""),
        (json!({"who": "ada"}), "b"),
        (json!({"q": "äRGER %"}), "c"),
        (json!({"q": "' OR 1 --"}), ""),
        (json!({"since": time(NOW - 2 * HOUR), "until": time(NOW - HOUR)}), "b"),
    ] {
        assert_eq!(it.listed(bko_base::json::from_value(&asked).unwrap()).await, wanted, "{asked}");
    }
    let long = Builds { q: "x".repeat(257), ..Builds::default() };
    assert!(it.refusal(Question::Builds(long)).await.contains("256 bytes"));
}

#[tokio::test]
async fn a_cursor_gives_each_build_once_in_every_order() {
    let it = Fixture::new().await;
    let saved = |reference, ms| changed(built("p", reference, NOW - HOUR), |it| insight(it).saved_ms = ms);
    let unknown = changed(saved("e", 0), |it| it.report.summary.insight = None);
    it.record([saved("a", 5), saved("b", -9), saved("c", 5), saved("d", 7), unknown]).await;
    let asked = |sort: &str| Builds { sort: Some(sort.into()), limit: Some(1), ..Builds::default() };
    for (sort, wanted) in [("-started", "e d c b a"), ("saved", "e b a c d"), ("-saved", "d c a b e")] {
        assert_eq!(it.listed(asked(sort)).await, wanted);
    }
    let after = it.ask::<BuildList>(Question::Builds(asked("-started"))).await.next;
    it.record([built("p", "newer", NOW - 5000)]).await;
    assert_eq!(it.listed(Builds { after: after.clone(), ..asked("-started") }).await, "d c b a");
    assert!(it.refusal(Question::Builds(Builds { after, ..asked("hit") })).await.contains("not a valid cursor"));
}

#[tokio::test]
async fn absurd_figures_are_unknown_and_leave_the_sums_alone() {
    let it = Fixture::new().await;
    let changes: [fn(&mut Insight); 5] = [
        |it| it.saved_ms = i64::MAX,
        |it| it.saved_ms = i64::MIN,
        |it| it.cached = i32::MAX,
        |it| it.executed = -1,
        |it| it.coverage_percent = Some(101),
    ];
    for (at, change) in changes.into_iter().enumerate() {
        it.record([changed(built("p", &at.to_string(), NOW - HOUR), |it| {
            change(insight(it));
            (it.report.summary.ended, it.origin.waited_ms) = (Some(Timestamp::MAX), Some(i64::MAX));
            it.report.steps = vec![step("RUN", "executed", i64::MAX, None)];
        })])
        .await;
    }
    let history = it.history().await;
    assert_eq!((history.total, history.slowest[0].total_ms), (Figures { builds: 5, ..Figures::default() }, 0));
}

#[tokio::test]
async fn a_build_from_the_future_ages_like_any_other() {
    let it = Fixture::new().await;
    let early = built("p", "early", NOW + 1000 * DAY);
    let ancient = changed(built("p", "ancient", 0), |it| it.report.summary.started = Timestamp::MIN);
    it.record([with_status(Status::Running, early.clone()), ancient]).await;
    it.pass(HOUR).await;
    it.record([early]).await;
    let summary = it.build("early").await.unwrap().summary;
    assert_eq!((summary.started, summary.ended), (time(NOW), Some(time(NOW + 1000))));
    assert_eq!((it.history().await.total.builds, it.held("ancient").await), (1, Held::Final));
    it.pass(90 * DAY).await;
    assert_eq!(it.state().await.builds, 0);
}

#[tokio::test]
async fn a_huge_report_is_cut_and_says_so() {
    let it = Fixture::new().await;
    it.record([changed(built("p", "a", NOW - HOUR), |it| {
        let message = "é".repeat(100_000);
        it.report.summary.error = Some(Failure { message, step: None, file: None, lines: Vec::new() });
        it.report.steps = vec![step("RUN", "cached", 0, None); 10_002];
    })])
    .await;
    let build = it.build("a").await.unwrap();
    assert_eq!((build.steps.len(), build.summary.steps_left_out), (10_000, 2));
    assert_eq!((build.row.error.unwrap().len(), build.summary.error.unwrap().message.len()), (256, 4096));
    assert!(matches!(it.store.record(vec![built("p", &"x".repeat(257), NOW)]).await, Err(Error::Invalid(_))));

    it.record((0..300).map(|at| running(&at.to_string(), Vec::new()))).await;
    let overview = it.overview().await;
    assert_eq!((overview.running_total, overview.running.len()), (256, 100));
}

#[tokio::test]
async fn a_project_names_the_routes_that_wait_for_its_daemon() {
    let it = Fixture::new().await;
    let routes = vec![
        route("waits"),
        Route { waited_ms: Some(0), ..route("answered") },
        Route { released: Some(time(NOW)), ..route("left") },
        Route { key: "q".into(), ..route("foreign") },
    ];
    it.store.note_routes(routes).await.unwrap();
    assert_eq!(it.history().await.waiting, [route("waits")]);
}

#[tokio::test]
async fn callers_are_found_by_the_words_that_pages_have_for_them() {
    let it = Fixture::new().await;
    let by = bko_base::json::from_value(&json!({"provider": "bearer"})).unwrap();
    it.record([built("p", "nobody", NOW - HOUR), changed(built("p", "token", NOW - DAY), |it| it.origin.by = by)])
        .await;
    for (who, wanted) in [("Unattributed", "nobody"), ("the API token", "token")] {
        assert_eq!(it.listed(Builds { who: Some(who.into()), ..Builds::default() }).await, wanted);
    }
}

#[tokio::test]
async fn a_row_names_its_image_or_its_dockerfile_or_its_last_step() {
    let it = Fixture::new().await;
    for (image, file, want) in [
        (Some("acme/api:1"), "api.Dockerfile", "acme/api:1"),
        (None, "api.Dockerfile", "api.Dockerfile"),
        (None, "Dockerfile", "RUN last"),
    ] {
        let mut told = built("p", want, NOW - HOUR);
        let names = [&format!("[internal] load build definition from {file}"), "RUN first", "RUN last"];
        told.report.steps = names.map(|name| step(name, "executed", 1, None)).into();
        told.report.summary.images = bko_base::json::from_value(&json!([{"name": image, "digest": ""}])).unwrap();
        it.record([told]).await;
        assert_eq!(it.build(want).await.unwrap().row.makes.as_deref(), Some(want));
    }
}

#[tokio::test]
async fn a_row_names_the_step_that_failed_and_none_that_never_ran() {
    let it = Fixture::new().await;
    for (state, want) in [("failed", "RUN first"), ("executed", "RUN beside")] {
        let mut told = built("p", state, NOW - HOUR);
        let steps = [("RUN first", state), ("RUN beside", "canceled"), ("RUN never", "skipped")];
        told.report.steps = steps.map(|(name, state)| step(name, state, 1, None)).into();
        told.report.summary.images.clear();
        it.record([told]).await;
        assert_eq!(it.build(state).await.unwrap().row.makes.as_deref(), Some(want));
    }
}

#[tokio::test]
async fn a_build_of_an_app_is_found_by_its_deployer_and_has_its_number() {
    let it = Fixture::new().await;
    let deploy = json!({"app": "shop-pr-3", "number": 2, "by": "Grace@example.com"});
    let deployed = changed(built("p", "deployed", NOW - HOUR), |it| {
        it.origin.by = Some(Caller::new("kubernetes", "system:serviceaccount:app-shop:build-1"));
        it.report.summary.deploy = bko_base::json::from_value(&deploy).unwrap();
    });
    it.record([deployed, built("p", "other", NOW - DAY)]).await;
    for asked in [json!({"who": "grace"}), json!({"who": "kubernetes"}), json!({"q": "shop-pr-3 grace"})] {
        assert_eq!(it.listed(bko_base::json::from_value(&asked).unwrap()).await, "deployed", "{asked}");
    }
    assert_eq!(json!(it.build("deployed").await.unwrap().row.deploy), deploy);
}
