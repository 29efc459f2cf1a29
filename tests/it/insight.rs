//! The formulas of what a cache saved, on recorded and on constructed streams; and who built.
#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of #[test] functions")]

use std::collections::BTreeMap;

use bko_farm_core::api::{BuildProject, Phase};
use bko_farm_core::callers::{Caller, attribute};
use bko_farm_core::insight::{Insight, Stream, Timings, Verdict, Vertex, appraise, review};
use bko_farm_core::observation::{Build, CompanionReport};
use bko_farm_core::project::{own_builds, remember};
use bko_farm_core::settings::Settings;
use bko_farm_core::status_ops::{Operation, apply};
use jiff::Timestamp;
use serde_json::{Value, from_value, json};

fn at(ms: i64) -> Timestamp {
    Timestamp::from_millisecond(ms).unwrap()
}

fn judge_build(timings: &mut Timings, build: &Build, events: Vec<Vertex>) -> Option<Insight> {
    let mut stream = Stream::default();
    events.into_iter().for_each(|event| stream.update(event));
    appraise(build, stream, timings).map(|appraisal| appraisal.insight)
}

fn judge(timings: &mut Timings, began: i64, events: Vec<Vertex>) -> Insight {
    judge_build(timings, &Build { started: Some(at(began)), ..Build::default() }, events).unwrap()
}

fn announced(digest: &str, name: &str, inputs: &[&str]) -> Vertex {
    let inputs = inputs.iter().map(|input| (*input).to_owned()).collect();
    Vertex { digest: digest.into(), name: name.into(), inputs, ..Vertex::default() }
}

fn ran(vertex: &Vertex, from: i64, to: i64) -> Vertex {
    Vertex { started: Some(at(from)), completed: Some(at(to)), ..vertex.clone() }
}

fn cached(vertex: &Vertex, time: i64) -> Vertex {
    Vertex { cached: true, ..ran(vertex, time, time) }
}

fn reasons(insight: &Insight) -> Vec<&str> {
    insight.misses.iter().map(|miss| miss.reason.as_str()).collect()
}

#[test]
fn recorded_streams_give_their_figures() {
    let vectors: Value = serde_json::from_str(include_str!("../vectors/insight-vectors.json")).unwrap();
    let event = |vertex: &Value| Vertex {
        digest: vertex["digest"].as_str().unwrap().into(),
        name: vertex["name"].as_str().unwrap().into(),
        cached: vertex["cached"] == true,
        started: vertex["started_ms"].as_i64().map(at),
        completed: vertex["completed_ms"].as_i64().map(at),
        inputs: from_value(vertex["inputs"].clone()).unwrap(),
        error: vertex["error"].as_str().unwrap_or_default().into(),
    };
    let beyond: [(_, &[&str]); 4] = [
        (None, &["FirstBuild"; 3]),
        (Some(100), &[]),
        (Some(100), &["Content", "Input", "Input"]),
        (Some(0), &["NewStep"]),
    ];
    let mut timings = Timings::default();
    for (index, (coverage, misses)) in beyond.into_iter().enumerate() {
        let build = &vectors["builds"][index];
        let events = build["vertices"].as_array().unwrap().iter().map(event).collect();
        let got = judge(&mut timings, build["vertices"][0]["started_ms"].as_i64().unwrap(), events);
        let seconds = |ms: i64| ms as f64 / 1000.0;
        let figures = json!({
            "cached": got.cached, "executed": got.executed + got.failed, "shared": got.shared, "failed": got.failed,
            "skipped": got.skipped, "hit": f64::from(got.hit_percent.unwrap()) / 100.0,
            "work_executed_s": seconds(got.executed_ms), "work_avoided_s": seconds(got.avoided_ms),
            "gross_saved_s": seconds(got.saved_ms),
        });
        for (name, value) in figures.as_object().unwrap() {
            assert_eq!(*value, build["expected"][name], "{name} of {}", build["build"]);
        }
        assert_eq!((got.coverage_percent, &reasons(&got)[..]), (coverage, misses));
        assert!(!json!([got, timings]).to_string().contains("busybox"), "a command is kept");
    }
}

#[test]
fn parallel_steps_save_the_longer_one_and_cache_transfers_cost() {
    let (a, b) = (announced("a", "[a 1/1] RUN a", &[]), announced("b", "[b 1/1] RUN b", &[]));
    let mut timings = Timings::default();
    judge(&mut timings, 0, vec![ran(&a, 0, 200), ran(&a, 100, 300), ran(&b, 0, 500)]);
    let mut events = vec![cached(&a, 1000), cached(&announced("c", "[b  1/12] RUN b", &[]), 1000)];
    for (name, from, to) in [
        ("importing cache manifest from x", 1000, 1400),
        ("exporting cache to registry", 1300, 1700),
        ("exporting to image", 1000, 9000),
        ("[linux/arm64 internal] load metadata for x", 1000, 1100),
        ("resolve image config for docker-image://docker.io/docker/dockerfile:1", 1000, 1100),
        ("[c 1/2] FROM x", 1000, 1100),
    ] {
        events.push(ran(&announced(name, name, &[]), from, to));
    }
    let got = judge(&mut timings, 1000, events);
    assert_eq!((got.hit_percent, got.avoided_ms, got.overhead_ms, got.saved_ms), (Some(100), 800, 700, -200));
}

#[test]
fn the_usual_duration_is_the_median_of_five_earlier_runs_of_90_days() {
    let (step, mut timings) = (announced("a", "[app 1/1] RUN a", &[]), Timings::default());
    for (began, took) in [(0, 900), (1000, 10), (2000, 50), (3000, 20), (4000, 800), (5000, 30)] {
        judge(&mut timings, began, vec![ran(&step, began, began + took)]);
    }
    for (began, avoided) in [(6000, 30), (1500, 455), (91 * 86_400_000, 0)] {
        assert_eq!(judge(&mut timings.clone(), began, vec![cached(&step, began)]).avoided_ms, avoided);
    }
    for (stages, reason) in
        [(None, "Unknown"), (Some(""), "NoCache"), (Some("x,app"), "NoCache"), (Some("x"), "Unknown")]
    {
        let build = Build { started: Some(at(7000)), no_cache: stages.map(str::to_owned), ..Build::default() };
        let got = judge_build(&mut timings.clone(), &build, vec![ran(&step, 7000, 7001)]).unwrap();
        assert_eq!(reasons(&got), [reason], "{stages:?}");
    }
}

#[test]
fn a_step_that_mounts_files_misses_for_their_content() {
    for (flags, reason) in [
        ("--mount=type=bind,source=go.sum,target=go.sum", "Content"),
        ("--network=none --mount=type=cache,target=/go --mount=target=.", "Content"),
        ("--mount=target=/go,type=cache --mount=type=secret,id=a", "Unknown"),
        ("docker run --mount=type=bind,target=/a", "Unknown"),
    ] {
        let (step, mut timings) = (announced("a", &format!("[2/2] RUN {flags} make"), &[]), Timings::default());
        judge(&mut timings, 0, vec![ran(&step, 0, 5)]);
        assert_eq!(reasons(&judge(&mut timings, 10, vec![ran(&step, 10, 15)])), [reason], "{flags}");
    }
}

#[test]
fn each_target_of_a_first_bake_is_a_first_build_and_loses_no_time() {
    let (export, mut timings) = (announced("x", "exporting cache to registry", &[]), Timings::default());
    let mut build = |command: &str, began: i64| {
        let step = announced("a", &format!("[1/1] RUN {command}"), &[]);
        let mut got = judge(&mut timings, began, vec![ran(&step, began, began + 5), ran(&export, began, began + 7)]);
        [100, 1300].into_iter().for_each(|waited_ms| got.charge_wait(waited_ms));
        format!("{} {} {}", got.misses[0].reason, got.waited_ms, got.saved_ms)
    };
    let told = [build("good", 0), build("bad", 1), build("later", 20)];
    assert_eq!(told, ["FirstBuild 1300 0", "FirstBuild 1300 0", "NewStep 1300 -1307"]);
}

#[test]
fn no_target_of_a_bake_on_an_imported_cache_is_a_first_build() {
    let base = announced("a", "[1/2] RUN base", &[]);
    let own = |command: &str| ran(&announced("b", &format!("[2/2] RUN {command}"), &["a"]), 5, 9);
    for (first, reason) in [(cached(&base, 2), "NewStep"), (ran(&base, 2, 4), "FirstBuild")] {
        let mut timings = Timings::default();
        judge(&mut timings, 0, vec![first, own("one")]);
        assert_eq!(reasons(&judge(&mut timings, 1, vec![cached(&base, 4), own("two")])), [reason]);
    }
}

#[test]
fn work_of_an_overlapping_build_counts_once() {
    let own = [
        announced("a", "[1/3] RUN make", &[]),
        announced("b", "[2/3] RUN make", &["a"]),
        announced("c", "[3/3] RUN make", &["b"]),
    ];
    let others = [announced("y", "[2/3] RUN make", &["x"]), announced("z", "[3/3] RUN make", &["y"])];
    let failing = |error: &str| Vertex { error: error.into(), ..ran(&own[1], 2, 3) };
    for (case, events, counts) in [
        ("the end is shared", vec![cached(&others[0], 1), ran(&others[1], 1, 9)], [2, 0, 1, 0, 0, 0]),
        ("the middle is", vec![ran(&others[0], 1, 5), cached(&own[1], 5), ran(&own[2], 5, 9)], [1, 1, 1, 0, 0, 0]),
        ("a command is repeated", vec![ran(&own[0], 1, 2), failing("exit code: 1")], [0, 1, 0, 1, 0, 1]),
        ("it is interrupted", vec![ran(&own[0], 1, 2), failing("context canceled")], [0, 1, 0, 0, 1, 1]),
    ] {
        let got = judge(&mut Timings::default(), 0, [own.to_vec(), events].concat());
        assert_eq!([got.cached, got.executed, got.shared, got.failed, got.canceled, got.skipped], counts, "{case}");
    }
    let mut timings = Timings::default();
    let shared = [5, 0, 1].map(|began| judge(&mut timings, began, vec![ran(&own[0], 2, 9)]).shared);
    assert_eq!(shared, [1, 0, 1], "three builds see one vertex under the same digest");
}

/// Names and edges are those of BuildKit 0.34.
#[test]
fn a_download_and_a_link_belong_to_their_steps() {
    let all = [
        announced("context", "[internal] load build context", &[]),
        announced("download", "[1/3] ADD https://example.org/f /a", &[]),
        announced("add", "[1/3] ADD https://example.org/f /a", &["download"]),
        announced("copy", "[2/3] COPY --link f /b", &["context"]),
        announced("link", "[2/3] LINK COPY --link f /b", &["add", "copy"]),
        announced("run", "[3/3] RUN make", &["link"]),
    ];
    let mut timings = Timings::default();
    let mut build = |began: i64, hits: &[&str]| {
        let end = |v: &Vertex| if hits.contains(&&*v.digest) { cached(v, began) } else { ran(v, began, began + 5) };
        judge(&mut timings, began, all.iter().cloned().chain(all.iter().map(end)).collect())
    };
    assert_eq!(build(0, &[]).executed, 3);
    let warm = build(10, &["add", "copy", "link", "run"]);
    assert_eq!((warm.cached, warm.hit_percent, warm.misses.len()), (3, Some(100), 0));
    let changed = build(20, &["add"]);
    assert_eq!((changed.executed, reasons(&changed)), (2, vec!["Content", "Input"]));
    assert_eq!(changed.misses[1].input.as_deref(), Some("[2/3] COPY"));
}

#[test]
fn a_copy_does_not_show_the_builds_of_its_project() {
    let ended =
        |second: i64| Build { reference: second.to_string(), completed: Some(at(second * 1000)), ..Build::default() };
    let told = CompanionReport { finished: vec![ended(101), ended(99)], ..CompanionReport::default() };
    for (key, own) in [("forkp41bd34a2227aca39", 1), ("p41bd34a2227aca39", 2)] {
        let spec = json!({"key": key, "repo": "acme/shop", "arch": "amd64", "restoreFromSnapshot": "snap"});
        let project = from_value(json!({"metadata": {"creationTimestamp": at(100_000)}, "spec": spec})).unwrap();
        assert_eq!(own_builds(&project, &told).count(), own, "{key}");
    }
}

#[test]
fn a_huge_or_circular_graph_is_bounded() {
    let ring = |n: i64| -> Vec<Vertex> {
        (0..n).map(|i| ran(&announced(&i.to_string(), "x", &[&((i + 1) % n).to_string()]), i, i + 1)).collect()
    };
    let (build, mut timings) = (Build { started: Some(at(0)), ..Build::default() }, Timings::default());
    assert_eq!(judge_build(&mut timings, &build, ring(10_001)), None);
    assert_eq!(judge(&mut timings, 0, ring(10_000)).executed, 10_000);
    let mut stored = json!(timings);
    let lineages = stored.as_object_mut().unwrap().remove("lineages.v1").unwrap();
    assert_eq!((stored.as_object().unwrap().len(), lineages.as_array().unwrap().len()), (5000, 10_000));
}

#[test]
fn a_build_is_attributed_to_the_only_caller_in_flight_and_pays_its_wait() {
    let settings = Settings::default();
    let project = &mut BuildProject::new("p1", from_value(json!({"key": "p1", "arch": "amd64"})).unwrap());
    let begin = |project: &mut BuildProject, who: &str, second: i64| {
        let operation = Operation::Begin { id: second.to_string() }.by(Some(&Caller::new("github", who)));
        apply(project, &operation, &settings, at(second * 1000));
    };
    let end = |project: &mut BuildProject, second: i64| {
        apply(project, &Operation::End { id: None }, &settings, at(second * 1000));
    };
    let of = |project: &BuildProject, second: i64| {
        let time = Some(at(second * 1000));
        let build = Build { started: time, completed: time, insight: Some(Box::default()), ..Build::default() };
        let build = attribute(&project.status_or_default().callers, &[], remember(&build).unwrap());
        format!("{} {}", build.by.map_or("nobody".to_owned(), |by| by.subject), build.insight.unwrap().saved_ms)
    };
    begin(project, "ann", 10);
    project.status.as_mut().unwrap().phase = Some(Phase::Warm);
    apply(project, &Operation::Touch, &settings, at(13_000));
    begin(project, "bob", 20);
    end(project, 30);
    end(project, 40);
    let told = [5, 15, 25, 35, 45].map(|second| of(project, second));
    assert_eq!(told, ["nobody 0", "ann -3000", "nobody 0", "bob 0", "nobody 0"]);

    (1000..1050).for_each(|second| begin(project, "matrix", second));
    assert_eq!((project.status_or_default().callers.len(), of(project, 1050).as_str()), (1, "matrix 0"));
    (1060..1080).for_each(|second| begin(project, &second.to_string(), second));
    assert_eq!(project.status_or_default().callers.len(), 8);
    assert!((1060..1090).all(|second| of(project, second) == "nobody 0"));
}

/// Two stages as BuildKit 0.34 announces them: the digest, the name and the inputs of each vertex.
const STAGES: &str = "context|[internal] load build context|
go|[build 1/4] FROM docker.io/library/golang:1@sha256:aa|
mod|[build 2/4] COPY go.mod /|go context
fetch|[build 3/4] RUN fetch v1|mod
make|[build 4/4] RUN --mount=target=. make|fetch context
alpine|[app 1/4] FROM docker.io/library/alpine:3@sha256:bb|
out|[app 2/4] COPY --from=build /out /out|alpine make
conf|[app 3/4] COPY conf /|out context
check|[app 4/4] RUN check|conf";
const ALL_STEPS: &str = "mod fetch make out conf check";

/// Builds a graph in which these steps miss the cache, and returns their causes.
fn causes(timings: &mut Timings, began: i64, graph: &str, missed: &str) -> Vec<String> {
    let mut stream = Stream::default();
    for (line, time) in graph.lines().zip(began + 1..) {
        let fields = Vec::from_iter(line.split('|'));
        let vertex = announced(fields[0], fields[1], &Vec::from_iter(fields[2].split_whitespace()));
        let has_missed = missed.split(' ').any(|digest| digest == fields[0]);
        stream.update(vertex.clone());
        stream.update(if has_missed { ran(&vertex, time, time + 1) } else { cached(&vertex, time) });
    }
    let build = Build { started: Some(at(began)), ..Build::default() };
    let appraisal = appraise(&build, stream.clone(), timings).unwrap();
    let misses = |verdicts: Vec<Verdict>| Vec::from_iter(verdicts.into_iter().filter_map(|verdict| verdict.miss));
    let (first, again) = (misses(appraisal.vertices), misses(review(&build, stream, timings).unwrap().vertices));
    assert_eq!(first, again, "the build was compared with itself");
    first.into_iter().map(|miss| format!("{} {}", miss.reason, miss.input.unwrap_or("-".into()))).collect()
}

fn after_a_first_build() -> Timings {
    let mut timings = Timings::default();
    causes(&mut timings, 0, STAGES, ALL_STEPS);
    timings
}

#[test]
fn a_step_after_a_miss_names_that_step_also_across_stages() {
    let later = ["Input [build 3/4] RUN", "Input [build 4/4] RUN", "Input [app 2/4] COPY", "Input [app 3/4] COPY"];
    for (graph, missed, first) in [
        (STAGES.to_owned(), ALL_STEPS, &["Content -", "Input [build 2/4] COPY"][..]),
        (STAGES.replace("fetch v1", "fetch v2"), "fetch make out conf check", &["NewStep -"][..]),
        (
            STAGES.replace("sha256:aa", "sha256:cc"),
            ALL_STEPS,
            &["BaseImage [build 1/4] FROM", "Input [build 2/4] COPY"][..],
        ),
    ] {
        assert_eq!(causes(&mut after_a_first_build(), 100, &graph, missed), [first, &later[..]].concat(), "{graph}");
    }
}

#[test]
fn only_an_inserted_step_is_new() {
    let graph =
        STAGES.replace("conf|[app 3/4] COPY conf /|out", "new|[app 3/5] RUN new|out\nconf|[app 4/5] COPY conf /|new");
    let told = causes(&mut after_a_first_build(), 100, &graph, "new conf check");
    assert_eq!(told, ["NewStep -", "Input [app 3/5] RUN", "Input [app 4/5] COPY"]);
}

#[test]
fn an_edit_of_another_stage_or_of_a_stage_name_does_not_make_a_step_new() {
    let (mut timings, edited) = (after_a_first_build(), STAGES.replace("make|fetch", "make all|fetch"));
    // The edited stage makes the same file, so the copy from it is cached.
    assert_eq!(causes(&mut timings, 100, &edited, "make"), ["NewStep -"]);
    assert_eq!(causes(&mut timings, 200, &edited, "conf check"), ["Content -", "Input [app 3/4] COPY"]);
    let renamed = edited.replace("[app ", "[final ");
    assert_eq!(causes(&mut timings, 300, &renamed, "conf check"), ["Content -", "Input [final 3/4] COPY"]);
}

#[test]
fn a_copy_from_a_stage_that_missed_can_have_a_cause_of_its_own() {
    for (from, to, want) in
        [("/out /out", "/out /bin", "NewStep -"), ("alpine:3", "debian:13", "BaseImage [app 1/4] FROM")]
    {
        let told = causes(&mut after_a_first_build(), 100, &STAGES.replace(from, to), "make out conf check");
        assert_eq!(told[..3], ["Content -", want, "Input [app 2/4] COPY"]);
    }
}

#[test]
fn timings_of_earlier_releases_serve_as_the_earlier_build_and_those_releases_read_ours() {
    let stored = json!(after_a_first_build());
    assert_eq!(from_value::<Timings>(stored.clone()).unwrap(), after_a_first_build());
    let mut released: BTreeMap<String, Vec<(i64, i64)>> = from_value(stored).unwrap();
    released.remove("lineages.v1").unwrap();
    let timings: Timings = from_value(json!(released)).unwrap();
    assert_eq!(causes(&mut timings.clone(), 100, STAGES, "conf check"), ["Content -", "Input [app 3/4] COPY"]);
    let told =
        causes(&mut timings.clone(), 100, &STAGES.replace("make|fetch", "make all|fetch"), "make out conf check");
    assert_eq!(told[..2], ["NewStep -", "Input [build 4/4] RUN"]);
}
