//! Reads what `buildctl --progress rawjson` prints. In: its lines. Out: lines for people, steps, errors. Pure.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_apps_core::api::Step;
use bko_apps_core::job;
use bko_base::buildkit::Kind;
use bko_base::stopped_step;
use jiff::Timestamp;
use serde::Deserialize;

/// Output without a line break is shown in pieces of about so many bytes.
const LONGEST_LINE: usize = 8192;
/// So many of a step's last lines explain its failure.
const TAIL: usize = 5;
const EXPORT: &str = "exporting to ";
/// The client's reason for a daemon that it cannot dial.
pub(crate) const DAEMON_UNREACHABLE: &str = "DaemonUnreachable";
/// What that means before a build has begun: this node learns later than the farm that a daemon's Service has a pod.
pub(crate) const STARTING: &str = "the daemon is starting";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Status {
    vertexes: Vec<Update>,
    logs: Vec<Output>,
    warnings: Vec<Warning>,
    notice: Option<Notice>,
}

/// A message of the farm's client, among the builder's.
#[derive(Deserialize)]
struct Notice {
    reason: String,
    message: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Update {
    digest: String,
    inputs: Vec<String>,
    name: String,
    started: Option<Timestamp>,
    completed: Option<Timestamp>,
    cached: bool,
    error: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Output {
    vertex: String,
    data: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Warning {
    short: String,
}

/// Something that BuildKit does.
#[derive(Debug, Default)]
pub(crate) struct Vertex {
    pub(crate) name: String,
    pub(crate) error: String,
    /// The end of its output.
    pub(crate) tail: VecDeque<String>,
    /// Why the farm has ended it, if it has.
    pub(crate) ended: Option<String>,
    digest: String,
    /// It may run several times: their starts and milliseconds.
    runs: BTreeMap<Timestamp, u32>,
    cached: bool,
    /// Whether the log has said how it ended.
    is_told: bool,
    partial: Vec<u8>,
}

impl Vertex {
    /// Whether the project asked for it, and not BuildKit itself.
    pub(crate) fn is_step(&self) -> bool {
        job::is_step(&self.name)
    }

    /// BuildKit runs a `FROM` once to find the image, and again for its layers when a later step needs them.
    fn is_base_image(&self) -> bool {
        self.name.split_once("] ").is_some_and(|(_, instruction)| instruction.starts_with("FROM "))
    }

    fn tell_done(&mut self, number: usize, lines: &mut Vec<String>) {
        if !std::mem::replace(&mut self.is_told, true) {
            lines.push(format!("#{number} DONE {:.1}s", f64::from(self.millis()) / 1000.0));
        }
    }

    fn millis(&self) -> u32 {
        self.runs.values().fold(0, |sum, run| sum.saturating_add(*run))
    }

    /// Before BuildKit fetches a commit, it asks its `git` whether the clone has it. This line is the answer no.
    fn is_probe(&self, line: &str) -> bool {
        self.name.starts_with("[internal] load git source ")
            && line.starts_with("fatal: Not a valid object name ")
            && line.ends_with("^{commit}")
    }

    fn flush(&mut self, number: usize, lines: &mut Vec<String>) {
        let line = String::from_utf8_lossy(&std::mem::take(&mut self.partial)).trim_end().to_owned();
        if !line.is_empty() && !self.is_probe(&line) {
            lines.push(format!("#{number} {line}"));
            self.ended = line.strip_prefix(stopped_step::PREFIX).map(str::to_owned).or(self.ended.take());
            self.tail.push_back(line);
            self.tail.drain(..self.tail.len().saturating_sub(TAIL));
        }
    }
}

/// What a build has shown so far.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// In the order in which they began.
    pub(crate) vertexes: Vec<Vertex>,
    /// The last error of the builder or of our client.
    pub(crate) error: String,
    /// The line of the Dockerfile that the builder has marked.
    pub(crate) line: Option<u32>,
    /// What the name of each step begins with.
    prefix: String,
    indexes: HashMap<String, usize>,
    /// The inputs of every vertex that was named, whether it has begun or not.
    inputs: HashMap<String, Vec<String>>,
    /// Whether the next line of text belongs to the error.
    in_error: bool,
}

impl Progress {
    /// Of a build for one of several architectures, whose steps would else have the names of the others'.
    pub(crate) fn of(arch: &str) -> Self {
        Self { prefix: format!("{arch} "), ..Self::default() }
    }

    /// Reads one line, and returns what to show.
    pub(crate) fn read(&mut self, line: &str) -> Vec<String> {
        let Some(status) = line.starts_with('{').then(|| serde_json::from_str::<Status>(line).ok()).flatten() else {
            return self.text(line).map(str::to_owned).into_iter().collect();
        };
        if let Some(notice) = status.notice {
            return self.notice(notice).into_iter().collect();
        }
        if !self.error.is_empty() {
            // The client has lost its daemon and begins again.
            *self = Self { prefix: std::mem::take(&mut self.prefix), ..Self::default() };
        }
        let mut lines = Vec::new();
        status.vertexes.iter().for_each(|update| self.begin(update, &mut lines));
        status.logs.iter().for_each(|output| self.output(output, &mut lines));
        status.vertexes.iter().for_each(|update| self.end(update, &mut lines));
        let have_run = status.vertexes.iter().filter(|update| update.completed.is_some() && !update.cached);
        have_run.for_each(|update| self.end_base_images(update, &mut lines));
        let warnings = status.warnings.iter().filter_map(|warning| BASE64_STANDARD.decode(&warning.short).ok());
        lines.extend(warnings.map(|text| format!("warning: {}", String::from_utf8_lossy(&text))));
        lines
    }

    fn notice(&mut self, Notice { reason, message }: Notice) -> Option<String> {
        self.in_error = false;
        let has_begun = !self.vertexes.is_empty();
        match reason.as_str() {
            // The farm's pages are not for the developers of an app.
            "Connecting" | "Dashboard" => None,
            DAEMON_UNREACHABLE if !has_begun => Some(STARTING.to_owned()),
            // Until then a hint names flags of the client, which nobody here can set.
            "Hint" => has_begun.then(|| format!("hint: {message}")),
            "Warning" => Some(format!("warning: {message}")),
            _ => Some(message),
        }
    }

    /// The builder's error is kept and not shown: it may pass, and if it does not, the report tells it.
    fn text<'a>(&mut self, line: &'a str) -> Option<&'a str> {
        if let Some(error) = line.strip_prefix("error: ") {
            (self.error, self.in_error) = (error.to_owned(), true);
            return None;
        }
        if self.in_error && !line.trim().is_empty() && self.error.len() < LONGEST_LINE {
            self.error = format!("{}; {}", self.error, line.trim());
        } else if let Some((number, _)) = line.split_once(" | >>>") {
            self.line = self.line.or(number.trim().parse().ok());
        }
        (!self.in_error && !line.trim().is_empty()).then_some(line)
    }

    fn begin(&mut self, update: &Update, lines: &mut Vec<String>) {
        self.inputs.entry(update.digest.clone()).or_insert_with(|| update.inputs.clone());
        if update.started.is_some() && !update.name.starts_with("[auth]") && !self.indexes.contains_key(&update.digest)
        {
            self.indexes.insert(update.digest.clone(), self.vertexes.len());
            let name = format!("{}{}", if job::is_step(&update.name) { self.prefix.as_str() } else { "" }, update.name);
            lines.push(format!("#{} {name}", self.vertexes.len() + 1));
            self.vertexes.push(Vertex { name, digest: update.digest.clone(), ..Vertex::default() });
        }
    }

    fn vertex(&mut self, digest: &str) -> Option<(usize, &mut Vertex)> {
        let index = *self.indexes.get(digest)?;
        Some((index + 1, self.vertexes.get_mut(index)?))
    }

    fn output(&mut self, output: &Output, lines: &mut Vec<String>) {
        let Some((number, vertex)) = self.vertex(&output.vertex) else { return };
        for byte in BASE64_STANDARD.decode(&output.data).unwrap_or_default() {
            let ends = matches!(byte, b'\n' | b'\r');
            if ends || (vertex.partial.len() >= LONGEST_LINE && !(0x80..0xc0).contains(&byte)) {
                vertex.flush(number, lines);
            }
            if !ends && vertex.partial.len() < 2 * LONGEST_LINE {
                vertex.partial.push(byte);
            }
        }
    }

    fn end(&mut self, update: &Update, lines: &mut Vec<String>) {
        let Some((number, vertex)) = self.vertex(&update.digest) else { return };
        let Some((started, completed)) = update.started.zip(update.completed) else { return };
        let millis = u32::try_from(completed.duration_since(started).as_millis()).unwrap_or_default();
        vertex.runs.insert(started, millis);
        vertex.flush(number, lines);
        if !update.error.is_empty() && update.error != vertex.error {
            vertex.error.clone_from(&update.error);
            vertex.is_told = true;
            lines.push(format!("#{number} {}", if is_cancelled(&update.error) { "CANCELED" } else { "FAILED" }));
        } else if update.cached && !vertex.cached {
            vertex.cached = true;
            if !std::mem::replace(&mut vertex.is_told, true) {
                lines.push(format!("#{number} CACHED"));
            }
        } else if !update.cached && !vertex.is_base_image() && (millis >= 50 || vertex.is_step()) {
            vertex.tell_done(number, lines);
        }
    }

    /// Ends the base images that a vertex has needed. The export has needed all that are left.
    fn end_base_images(&mut self, update: &Update, lines: &mut Vec<String>) {
        let (mut needed, mut next) = (HashSet::new(), Vec::from_iter(&update.inputs));
        while let Some(digest) = next.pop() {
            if needed.insert(digest) {
                next.extend(self.inputs.get(digest).into_iter().flatten());
            }
        }
        for (vertex, number) in self.vertexes.iter_mut().zip(1..) {
            let is_needed = needed.contains(&vertex.digest) || update.name.starts_with(EXPORT);
            if is_needed && vertex.is_base_image() && !vertex.runs.is_empty() {
                vertex.tell_done(number, lines);
            }
        }
    }

    /// Whether all steps are done, and the result is on its way.
    pub(crate) fn exports(&self) -> bool {
        self.vertexes.iter().any(|vertex| vertex.name.starts_with(EXPORT))
    }

    /// What failed by itself, and not because something else did.
    pub(crate) fn culprit(&self) -> Option<&Vertex> {
        self.vertexes.iter().find(|vertex| !vertex.error.is_empty() && !is_cancelled(&vertex.error))
    }

    /// What a timeline shows, which includes base images.
    pub(crate) fn steps(&self) -> Vec<Step> {
        self.steps_where(Vertex::is_step)
    }

    /// The steps that count in the figures, by the farm's rule.
    pub(crate) fn counted_steps(&self) -> Vec<Step> {
        self.steps_where(|vertex| {
            let name = vertex.name.strip_prefix(&self.prefix).unwrap_or(&vertex.name);
            let has_inputs = self.inputs.get(&vertex.digest).is_some_and(|inputs| !inputs.is_empty());
            Kind::of(name, has_inputs) == Kind::Step
        })
    }

    fn steps_where(&self, is_wanted: impl Fn(&Vertex) -> bool) -> Vec<Step> {
        let own = self.own();
        let steps = self.vertexes.iter().filter(|vertex| is_wanted(vertex) && own.contains(&vertex.digest));
        let began = |vertex: &Vertex| vertex.runs.keys().next().copied();
        let first = steps.clone().filter_map(began).min();
        let start = |vertex: &Vertex| began(vertex)?.duration_since(first?).as_millis().try_into().ok();
        let step = |vertex: &Vertex| Step {
            name: vertex.name.clone(),
            start: start(vertex),
            millis: vertex.millis(),
            cached: vertex.cached,
        };
        steps.map(step).collect()
    }

    /// The vertexes of this build. BuildKit merges a step with an equal one of another build on the daemon, and then
    /// reports both, but the other's without what it descends from.
    fn own(&self) -> HashSet<&String> {
        let mut own = HashSet::new();
        loop {
            let before = own.len();
            for (digest, inputs) in &self.inputs {
                if inputs.iter().all(|input| own.contains(input)) {
                    own.insert(digest);
                }
            }
            if own.len() == before {
                return own;
            }
        }
    }
}

fn is_cancelled(error: &str) -> bool {
    error.ends_with("context canceled")
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Recorded from BuildKit 0.34, without the lines that hold only `statuses`.
    pub(crate) const FAILED_STEP: &str = include_str!("progress/failed-step.txt");
    pub(crate) const FAILED_PUSH: &str = include_str!("progress/failed-push.txt");

    pub(crate) fn after(text: &str) -> (Progress, String) {
        let mut progress = Progress::default();
        let lines: Vec<_> = text.lines().flat_map(|line| progress.read(line)).collect();
        (progress, lines.join("\n"))
    }

    #[test]
    fn steps_are_shown_with_their_output_and_times() {
        let (progress, shown) = after(FAILED_STEP);
        assert!(
            shown.contains("#5 [2/3] RUN [\"/bin/busybox\",\"echo\",\"hello\"]\n#5 hello\n#5 DONE 0.6s\n"),
            "{shown}"
        );
        assert!(shown.contains("#6 no such module\n#6 FAILED\nDockerfile:5\n"), "{shown}");
        assert!(!shown.contains("error: ") && progress.error.starts_with("failed to solve"), "{shown}");
        assert_eq!(progress.steps().iter().map(|step| step.millis).collect::<Vec<_>>(), [79, 552, 419]);
        let starts = Vec::from_iter(progress.steps().iter().map(|step| step.start.unwrap()));
        assert!(starts[0] == 0 && starts[2] >= starts[1] + 552, "{starts:?}");
        assert!(!progress.exports());
    }

    #[test]
    fn steps_name_their_architecture_also_in_a_second_run() {
        let mut progress = Progress::of("arm64");
        let shown = Vec::from_iter([FAILED_STEP, FAILED_PUSH].concat().lines().flat_map(|line| progress.read(line)));
        assert!(shown.iter().any(|line| line.starts_with("#5 arm64 [2/3] RUN ")), "{shown:?}");
        assert_eq!(progress.steps().iter().filter(|step| step.name.starts_with("arm64 [")).count(), 2);
        assert!(progress.exports());
    }

    #[test]
    fn steps_of_another_build_are_not_counted_and_equal_ones_of_this_build_are() {
        let (at, mut progress) = ("2026-01-01T00:00:00Z", Progress::default());
        let graph = [
            ("other-copy", "[1/5] COPY a /", vec!["other-context"]),
            ("other-run", "[2/5] RUN x", vec!["other-copy"]),
            ("again", "[3/3] RUN x", vec!["run"]),
            ("run", "[2/3] RUN x", vec!["copy"]),
            ("copy", "[1/3] COPY a /", vec!["context"]),
            ("context", "[internal] load build context", vec![]),
        ];
        for (digest, name, inputs) in graph {
            let vertex = serde_json::json!({
                "digest": digest, "name": name, "inputs": inputs, "started": at, "completed": at, "cached": true,
            });
            progress.read(&serde_json::json!({"vertexes": [vertex]}).to_string());
        }
        let names: Vec<_> = progress.steps().into_iter().map(|step| step.name).collect();
        assert_eq!(names, ["[3/3] RUN x", "[2/3] RUN x", "[1/3] COPY a /"]);
    }

    #[test]
    fn a_base_image_is_on_the_timeline_and_counts_as_no_step() {
        let (at, mut progress) = ("2026-01-01T00:00:00Z", Progress::of("arm64"));
        for (digest, name, inputs, cached) in [
            ("base", "[1/3] FROM python", vec![], false),
            ("copy", "[2/3] COPY a /", vec!["base"], true),
            ("run", "[3/3] RUN make", vec!["copy"], false),
        ] {
            let vertex = serde_json::json!({
                "digest": digest, "name": name, "inputs": inputs, "started": at, "completed": at, "cached": cached,
            });
            progress.read(&serde_json::json!({"vertexes": [vertex]}).to_string());
        }
        let mut report = job::Report::default();
        crate::push::count(&mut report, &progress);
        assert_eq!((report.cached_steps, report.total_steps, report.steps.len()), (1, 2, 3));
    }

    #[test]
    fn cached_steps_are_told_once_and_a_second_run_replaces_the_first() {
        let (progress, shown) = after(&format!("{FAILED_STEP}{FAILED_PUSH}"));
        assert_eq!(shown.matches("CACHED").count(), 2, "{shown}");
        assert_eq!(progress.steps().iter().map(|step| step.cached).collect::<Vec<_>>(), [true, true]);
        assert!(progress.exports() && progress.line.is_none());
    }

    #[test]
    fn calm_logs_end_a_base_image_once_with_the_time_of_all_its_runs() {
        let run = |digest: &str, name: &str, inputs: &[&str], from: u32, to: u32| {
            let [started, completed] = [from, to].map(|second| format!("2026-01-01T00:00:{second:02}Z"));
            let vertex = serde_json::json!({
                "digest": digest, "name": name, "inputs": inputs, "started": started, "completed": completed,
            });
            serde_json::json!({"vertexes": [vertex]}).to_string()
        };
        let base = |from, to| run("base", "[1/2] FROM python", &[], from, to);
        let step = |from, to| run("step", "[2/2] RUN make", &["base"], from, to);
        let (_, shown) = after(&[base(0, 0), base(0, 5), base(5, 33), step(33, 35), step(36, 37)].join("\n"));
        assert_eq!(shown, "#1 [1/2] FROM python\n#2 [2/2] RUN make\n#2 DONE 2.0s\n#1 DONE 33.0s");
        let (_, alone) = after(&[base(0, 1), run("out", "exporting to image", &[], 1, 2)].join("\n"));
        assert!(alone.ends_with("#1 DONE 1.0s"), "{alone}");
    }

    #[test]
    fn output_is_joined_into_lines_and_cannot_pass_for_an_error() {
        let begin = r#"{"vertexes":[{"digest":"a","name":"RUN","started":"2026-01-01T00:00:00Z"}]}"#;
        let log = |text: &str| format!(r#"{{"logs":[{{"vertex":"a","data":"{}"}}]}}"#, BASE64_STANDARD.encode(text));
        let (progress, shown) = after(&[begin.into(), log("err"), log("or: x\r\n1%\r2%\n")].join("\n"));
        assert_eq!((shown.as_str(), progress.error.as_str()), ("#1 RUN\n#1 error: x\n#1 1%\n#1 2%", ""));
    }

    #[test]
    fn a_commit_that_is_yet_to_be_fetched_is_no_fault_in_the_log() {
        let (probe, refusal) = ("fatal: Not a valid object name 0a1b^{commit}", "fatal: remote error: not our ref");
        let shown = |name: &str| {
            let vertex = serde_json::json!({"digest": "a", "name": name, "started": "2026-01-01T00:00:00Z"});
            let log =
                serde_json::json!({"vertex": "a", "data": BASE64_STANDARD.encode(format!("{probe}\n{refusal}\n"))});
            after(&serde_json::json!({"vertexes": [vertex], "logs": [log]}).to_string()).1
        };
        let source = "[internal] load git source https://git.example/shop.git#0a1b";
        assert_eq!(shown(source), format!("#1 {source}\n#1 {refusal}"));
        assert!(shown("[2/2] RUN git show 0a1b").contains(probe));
    }
}
