//! Whole builds: a recorded one, and constructed ones.

use bko_farm_core::insight::{Stream, Timings, Vertex, appraise};
use bko_farm_core::observation::Build;
use jiff::Timestamp;
use serde_json::{Value, from_value, json};

use super::*;
use crate::report::{Image, Kind, Line, Report, State, Status};

const SECRET: &str = "correct-horse-battery";

fn at(ms: i64) -> Timestamp {
    Timestamp::from_millisecond(ms).unwrap()
}

fn build(started: Timestamp) -> Build {
    Build { reference: "ref".to_owned(), started: Some(started), ..Build::default() }
}

fn begin(started: Timestamp) -> Draft {
    let options = [("build-arg:NPM_TOKEN", SECRET), ("build-arg:CODE", "3")];
    let options: Options = options.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    Draft::begin(build(started), &options, &mut Fingerprints::default())
}

fn stored(draft: &mut Draft) -> Vec<Line> {
    let mut all = Vec::new();
    draft.store(|lines| {
        all = lines.to_vec();
        true
    });
    all
}

fn end(draft: Draft, fault: Option<Fault>, images: Vec<Image>) -> Report {
    let appraisal = draft.review(&Timings::default());
    draft.end(Ending { at: at(9000), images, fault, provenance: Provenance::default() }, appraisal)
}

fn states(report: &Report) -> Vec<State> {
    report.steps.iter().filter(|step| step.kind == Kind::Step).map(|step| step.state).collect()
}

fn announced(digest: &str, name: &str, inputs: &[&str]) -> Vertex {
    let inputs = inputs.iter().map(|input| (*input).to_owned()).collect();
    Vertex { digest: digest.into(), name: name.into(), inputs, ..Vertex::default() }
}

fn ran(vertex: &Vertex, from: i64, to: Option<i64>) -> Vertex {
    Vertex { started: Some(at(from)), completed: to.map(at), ..vertex.clone() }
}

struct Recorded(Value);

impl Recorded {
    fn new() -> Self {
        Self(serde_json::from_str(include_str!("../../../../../tests/vectors/failed-build.json")).unwrap())
    }

    fn started(&self) -> Timestamp {
        from_value(self.0["started"].clone()).unwrap()
    }

    /// Up to and with the first event that has this text, or all. Returns what the formulas would get.
    fn play(&self, draft: &mut Draft, until: Option<&str>) -> Stream {
        let mut stream = Stream::default();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let time = |value: &Value| from_value(value.clone()).unwrap();
        for event in self.0["events"].as_array().unwrap() {
            if let Some(told) = event.get("vertex") {
                let vertex = Vertex {
                    digest: text(&told["digest"]),
                    name: text(&told["name"]),
                    cached: told["cached"] == true,
                    started: time(&told["started"]),
                    completed: time(&told["completed"]),
                    inputs: from_value(told["inputs"].clone()).unwrap(),
                    error: text(&told["error"]),
                };
                stream.update(vertex.clone());
                draft.update(vertex);
            } else if let Some(log) = event.get("log") {
                draft.print(&text(&log["vertex"]), log["stream"] == 2, time(&log["at"]), text(&log["text"]).as_bytes());
            } else {
                draft.warn(&text(&event["warning"]["text"]), from_value(event["warning"]["line"].clone()).unwrap());
            }
            if until.is_some_and(|until| event["log"]["text"] == until) {
                break;
            }
        }
        stream
    }

    fn fault(&self) -> Fault {
        let source = ("github.com/moby/buildkit/errdefs.Source+json".to_owned(), self.0["source"].to_string().into());
        Fault { code: 2, message: self.0["message"].as_str().unwrap().to_owned(), details: vec![source] }
    }
}

#[test]
fn a_recorded_failure_has_its_states_its_lines_and_no_secret() {
    let recorded = Recorded::new();
    let mut draft = begin(recorded.started());
    let stream = recorded.play(&mut draft, None);
    let lines = stored(&mut draft);
    let report = end(draft, Some(recorded.fault()), Vec::new());
    assert_eq!(states(&report), [State::Cached, State::Executed, State::Failed, State::Skipped]);
    assert!(report.steps.iter().all(|step| step.kind == Kind::Step || step.state == State::Executed));
    assert_eq!(
        report.summary.insight,
        appraise(&build(recorded.started()), stream, &mut Timings::default()).map(|it| it.insight)
    );
    assert_eq!(Vec::from_iter(lines.iter().map(|line| line.text.as_str())), ["using ***", "warned", "last"]);
    assert!(!json!([report, lines]).to_string().contains("horse"));

    let error = report.summary.error.as_ref().unwrap();
    let failed = report.steps.iter().find(|step| Some(step.number) == error.step).unwrap();
    assert_eq!(
        (failed.name.as_str(), failed.log_lines, failed.is_critical),
        ("[3/4] RUN echo last;     exit 3", 1, true)
    );
    let at_fault: Vec<_> = error.lines.iter().filter(|line| line.is_at_fault).map(|line| line.text.as_str()).collect();
    assert_eq!((error.file.as_deref(), error.lines[0].number), (Some("Dockerfile"), 3));
    assert_eq!(at_fault, ["RUN echo last; \\", "    exit $CODE"]);
    let rules: Vec<_> =
        report.summary.warnings.iter().map(|found| (found.rule.as_deref().unwrap(), found.line)).collect();
    assert_eq!(rules, [("SecretInBuildArg", None), ("FromAsCasing", Some(1)), ("SecretsUsedInArgOrEnv", Some(3))]);
}

#[test]
fn a_running_build_is_resumed_with_its_numbers_or_lost_with_what_was_seen() {
    let (recorded, timings) = (Recorded::new(), Timings::default());
    let mut first = begin(recorded.started());
    recorded.play(&mut first, Some("warned\n"));
    let early = stored(&mut first);
    let tally = first.stored().clone();
    let mut checkpoint = || first.checkpoint(&timings, recorded.started());
    assert_eq!(states(&checkpoint().report), [State::Cached, State::Running, State::Waiting, State::Waiting]);

    let lost = checkpoint().lost(&tally);
    assert_eq!(states(&lost), [State::Cached, State::Canceled, State::Skipped, State::Skipped]);
    assert_eq!((lost.summary.status, lost.summary.log_lines), (Status::Lost, 2));
    assert!(lost.summary.ended > Some(recorded.started()), "it has lasted until its last line");

    let mut second = begin(recorded.started());
    second.resume(Some(checkpoint()), tally);
    second.update(announced("new", "[internal] told first this time", &[]));
    recorded.play(&mut second, None);
    assert_eq!(
        Vec::from_iter(stored(&mut second).into_iter().map(|line| (line.number, line.text))),
        [(3, "last".into())]
    );
    let report = end(second, None, Vec::new());
    assert_eq!(report.steps.iter().find(|step| step.name.starts_with("[2/4]")).unwrap().number, early[0].step);
}

#[test]
fn shared_work_has_its_lines_and_the_longest_chain_is_critical() {
    let short = announced("short", "[linux/arm64 web 1/1] RUN short", &[]);
    let long = announced("long", "[api 1/1] RUN long", &[]);
    let last = announced("last", "[ 1/12] COPY both /", &["short", "long"]);
    let others = Vertex { digest: "others".into(), ..ran(&long, 0, Some(900)) };
    let mut draft = begin(at(0));
    for vertex in [short.clone(), long, last.clone(), ran(&short, 0, Some(100)), others, ran(&last, 900, Some(950))] {
        draft.update(vertex);
    }
    draft.print("others", false, None, b"one\n");
    stored(&mut draft);
    let report = end(draft, None, Vec::new());
    let got = report.steps.iter().map(|step| (step.stage.as_deref(), step.state, step.is_critical, step.log_lines));
    let want = [
        (Some("api"), State::Shared, true, 1),
        (Some("linux/arm64 web"), State::Executed, false, 0),
        (None, State::Executed, true, 0),
    ];
    assert_eq!(Vec::from_iter(got), want);
}

#[test]
fn steps_are_numbered_as_they_are_read_however_they_are_announced() {
    let graph = [
        announced("context", "[internal] load build context", &[]),
        announced("base", "[base 1/1] COPY sh /", &["context"]),
        announced("web1", "[web 1/2] COPY web /", &["base", "context"]),
        announced("web2", "[web 2/2] RUN web", &["web1"]),
        announced("api9", "[api  9/10] RUN api", &["base"]),
        announced("api10", "[api 10/10] COPY --from=web /out /", &["api9", "web2"]),
        announced("export", "exporting to image", &[]),
    ];
    for turn in 0..graph.len() {
        let mut draft = begin(at(0));
        graph.iter().rev().cycle().skip(turn).take(graph.len()).for_each(|vertex| draft.update(vertex.clone()));
        draft.print("api9", false, None, b"own\n");
        draft.update(Vertex { digest: "others".into(), ..ran(&graph[3], 0, None) });
        draft.print("others", false, None, b"shared\n");
        assert_eq!(Vec::from_iter(stored(&mut draft).iter().map(|line| line.step)), [5, 4]);
        let steps = end(draft, None, Vec::new()).steps.into_iter().map(|step| (step.number, step.name));
        assert_eq!(Vec::from_iter(steps), Vec::from_iter((1..).zip(graph.iter().map(|it| it.name.clone()))));
    }
}

#[test]
fn the_key_of_a_step_tells_nothing_of_its_secret() {
    let key = |secret: &str| {
        let options = Options::from_iter([("build-arg:TOKEN".to_owned(), secret.to_owned())]);
        let mut draft = Draft::begin(build(at(0)), &options, &mut Fingerprints::default());
        draft.update(announced("a", &format!("[1/1] RUN login {secret}"), &[]));
        draft.report(&Timings::default(), at(1)).steps.remove(0).key
    };
    assert_eq!(key("hunter2"), key("hunter3"));
}

#[test]
fn a_huge_build_keeps_its_bounds_and_its_secret() {
    let noisy = format!("{}{SECRET}", "\u{1}".repeat(5000));
    let options = (0..500).map(|number| (format!("build-arg:{number}_{}", "A".repeat(300)), String::new()));
    let options: Options = options.chain([("build-arg:TOKEN".to_owned(), SECRET.to_owned())]).collect();
    let mut draft = Draft::begin(build(at(0)), &options, &mut Fingerprints::default());
    for number in 0..5010 {
        draft.update(ran(&announced(&number.to_string(), "[1/1] RUN x", &[]), 0, Some(1)));
    }
    (1..100).for_each(|line| draft.warn(&format!("{SECRET} {noisy}"), Some(line)));
    let image = Image { name: Some(format!("example.org/a:{SECRET}")), digest: "sha256:1".to_owned() };
    let report = end(draft, Some(Fault { code: 2, message: noisy, details: Vec::new() }), vec![image]);
    assert_eq!((report.steps.len(), report.summary.steps_left_out), (5000, 10));
    let summary = json!(report.summary).to_string();
    assert!(summary.len() <= 16_000 && !summary.contains("horse"), "{}", summary.len());
    assert_eq!(report.summary.status, Status::Failed);
    assert!(!report.summary.error.unwrap().message.is_empty());
}

#[test]
fn a_build_that_its_client_has_ended_has_no_error() {
    let fault = Fault { code: 1, message: "context canceled".to_owned(), details: Vec::new() };
    let summary = end(begin(at(0)), Some(fault), Vec::new()).summary;
    assert_eq!((summary.status, summary.error), (Status::Canceled, None));
}

#[test]
fn a_step_that_was_killed_for_memory_says_so() {
    let mut draft = begin(at(0));
    for (digest, cause) in [("a", "cannot allocate memory"), ("b", "exit code: 1")] {
        let vertex = announced(digest, &format!("[{digest} 1/1] RUN x"), &[]);
        let error = format!("process \"x\" did not complete successfully: {cause}");
        draft.update(vertex.clone());
        draft.update(Vertex { error, ..ran(&vertex, 0, Some(1)) });
    }
    let steps = end(draft, None, Vec::new()).steps;
    assert_eq!(Vec::from_iter(steps.iter().map(|step| step.is_out_of_memory)), [true, false]);
}

#[test]
fn a_copy_after_a_miss_names_that_step_and_not_its_own_files() {
    let steps = [announced("a", "[1/2] COPY a /", &[]), announced("b", "[2/2] COPY b /", &["a"])];
    let events = |began: i64| {
        let runs = steps.iter().zip(1..).map(move |(step, n)| ran(step, began + n * 10, Some(began + n * 10 + 5)));
        steps.iter().cloned().chain(runs)
    };
    let (mut first, mut timings) = (Stream::default(), Timings::default());
    events(0).for_each(|vertex| first.update(vertex));
    appraise(&build(at(0)), first, &mut timings).unwrap();
    let mut draft = begin(at(1000));
    events(1000).for_each(|vertex| draft.update(vertex));
    let appraisal = draft.review(&timings);
    let ending = Ending { at: at(2000), images: Vec::new(), fault: None, provenance: Provenance::default() };
    let steps = draft.end(ending, appraisal).steps;
    let misses = Vec::from_iter(steps.iter().map(|step| (step.miss.as_deref(), step.missed_input.as_deref())));
    assert_eq!(misses, [(Some("Content"), None), (Some("Input"), Some("[1/2] COPY"))]);
}

/// The first miss of each of these builds of one step. Each is its name, its script, its variables and a document.
fn causes(builds: &[[&str; 4]]) -> Vec<String> {
    let (mut timings, mut known, mut told) = (Timings::default(), Fingerprints::default(), Vec::new());
    for (&[name, script, variables, document], began) in builds.iter().zip((0..).step_by(100)) {
        let arguments = variables.split(' ').filter_map(|variable| variable.split_once('='));
        let options = arguments.map(|(name, value)| (format!("build-arg:{name}"), value.to_owned()));
        let mut draft = Draft::begin(build(at(began)), &Options::from_iter(options), &mut known);
        let (step, mut stream) = (ran(&announced("a", name, &[]), began, Some(began + 5)), Stream::default());
        stream.update(step.clone());
        draft.update(step);
        let mut appraisal = appraise(&build(at(began)), stream, &mut timings).unwrap();
        // `LATE` is declared below the step.
        let env = Vec::from_iter(variables.split(' ').filter(|variable| !variable.starts_with("LATE=")));
        let graph = json!({"digestMapping": {"a": "step1"}, "llbDefinition": [
            {"id": "step0", "op": {"Op": {"file": {"actions": [{"Action": {"mkfile": {"data": document}}}]}}}},
            {"id": "step1", "inputs": ["step0:0"], "op": {"Op": {"exec": {"meta": {"args": ["sh", script], "env": env}}}}},
            {"id": "step2", "op": {"Op": null}},
        ]});
        let mut provenance = Provenance::default();
        provenance.add(json!({"buildConfig": graph}).to_string().as_bytes());
        draft.explain(&mut appraisal, &provenance, &mut known);
        let report =
            draft.end(Ending { at: at(began + 9), images: Vec::new(), fault: None, provenance }, Some(appraisal));
        let (step, listed) = (&report.steps[0], &report.summary.insight.as_ref().unwrap().misses[0]);
        assert_eq!((step.miss.as_ref(), &step.missed_input), (Some(&listed.reason), &listed.input));
        assert!(!json!(known).to_string().contains(SECRET));
        told.push(format!("{} {}", listed.reason, listed.input.as_deref().unwrap_or("-")));
    }
    told.split_off(1)
}

#[test]
fn a_changed_heredoc_or_variable_is_named_and_the_rest_is_unknown() {
    let (name, token) = ("[1/1] RUN <<EOT (first...)", format!("A=2 TOKEN={SECRET}"));
    let told = causes(&[
        [name, "first second", "A=1 LATE=1", ""],
        [name, "first third", "A=1 LATE=1", ""],
        [name, "first third", "A=1 LATE=1", "YQ=="],
        [name, "first third", "A=1 LATE=2", "YQ=="],
        [name, "first third", &token, "YQ=="],
    ]);
    assert_eq!(told, ["NewStep heredoc", "NewStep heredoc", "Unknown -", "Variable A, TOKEN"]);
}

#[test]
fn an_argument_is_blamed_only_by_a_step_that_has_it() {
    let mount = "[1/1] RUN --mount=target=. make";
    let told = causes(&[
        [mount, "make", "A=1 LATE=1", ""],
        [mount, "make", "A=1 LATE=2", ""],
        [mount, "make", "A=2 LATE=3", ""],
        ["[1/1] RUN echo 3", "echo $A", "A=3 LATE=4", ""],
        ["[1/2] RUN echo 4", "echo $A", "A=4 LATE=5", ""],
        ["[1/3] RUN true", "true", "A=5 LATE=6", ""],
    ]);
    assert_eq!(told, ["Content -", "Variable A", "NewStep -", "Variable A", "NewStep -"]);
}

#[test]
fn a_change_that_shows_in_the_name_of_a_step_is_named() {
    let told = causes(&[
        ["[1/1] RUN echo plain", "echo $A", "A=plain", ""],
        ["[1/1] RUN echo spicy", "echo $A", "A=spicy", ""],
        ["[1/1] RUN <<EOT (one)", "one", "A=spicy", ""],
        ["[1/1] RUN <<EOT (two)", "two", "A=spicy", ""],
        ["[1/2] RUN <<EOT (inserted)", "inserted", "A=spicy", ""],
    ]);
    assert_eq!(told, ["Variable A", "NewStep -", "NewStep heredoc", "NewStep -"]);
}

#[test]
fn of_an_edited_step_and_those_after_it_only_the_first_is_new() {
    let (mut earlier, mut timings) = (Stream::default(), Timings::default());
    earlier.update(ran(&announced("a", "[1/4] RUN old", &[]), 0, Some(5)));
    appraise(&build(at(0)), earlier, &mut timings).unwrap();
    let graph = [
        announced("a", "[1/4] RUN edited", &[]),
        announced("b", "[2/4] RUN same", &["a"]),
        announced("merge", "[3/4] LINK COPY --link c /", &["b"]),
        announced("d", "[4/4] RUN last", &["merge"]),
    ];
    let mut draft = begin(at(1000));
    for (vertex, began) in graph.iter().zip((1010..).step_by(10)) {
        draft.update(vertex.clone());
        draft.update(ran(vertex, began, Some(began + 5)));
    }
    let appraisal = draft.review(&timings);
    let ending = Ending { at: at(2000), images: Vec::new(), fault: None, provenance: Provenance::default() };
    let steps = draft.end(ending, appraisal).steps;
    let misses = steps.iter().filter_map(|step| Some((step.miss.as_deref()?, step.missed_input.as_deref())));
    assert_eq!(Vec::from_iter(misses), [("NewStep", None), ("Input", Some("[1/4] RUN")), ("Input", Some("[2/4] RUN"))]);
}

#[test]
fn a_variable_is_named_after_a_cached_copy_from_a_stage_that_it_has_changed_too() {
    let (mut timings, mut known, mut last) = (Timings::default(), Fingerprints::default(), None);
    for (began, version) in [(0, 1), (100, 2)] {
        let graph = [
            announced("tool", &format!("[tool 1/1] RUN fetch {version}"), &[]),
            announced("copy", "[app 1/2] COPY --from=tool /out /", &["tool"]),
            announced("make", "[app 2/2] RUN make", &["copy"]),
        ];
        let (mut draft, mut stream) = (begin(at(began)), Stream::default());
        for vertex in &graph {
            let cached = version == 2 && vertex.digest == "copy";
            for event in [vertex.clone(), Vertex { cached, ..ran(vertex, began + 1, Some(began + 5)) }] {
                stream.update(event.clone());
                draft.update(event);
            }
        }
        let mut appraisal = appraise(&build(at(began)), stream, &mut timings).unwrap();
        let process = json!({"args": ["make"], "env": [format!("VERSION={version}")]});
        let steps = json!([{"id": "step0", "op": {"Op": {"exec": {"meta": process}}}}]);
        let config = json!({"buildConfig": {"digestMapping": {"make": "step0"}, "llbDefinition": steps}});
        let mut provenance = Provenance::default();
        provenance.add(config.to_string().as_bytes());
        draft.explain(&mut appraisal, &provenance, &mut known);
        last = appraisal.vertices.pop().unwrap().miss;
    }
    let miss = last.unwrap();
    assert_eq!((miss.reason.as_str(), miss.input.as_deref()), ("Variable", Some("VERSION")));
}
