//! The steps of a report: the verdicts of the formulas, under masked names. Pure.

use std::collections::HashMap;

use bko_base::mask::{Masker, head};
use bko_farm_core::insight::{self, Verdict, Vertex};

use super::provenance::Provenance;
use crate::report::{Kind, State, Step};

/// The most vertices of a report, and the bytes of a name.
const VERTICES: usize = 5000;
const NAME: usize = 1024;

/// What BuildKit says in place of the exit code if the kernel has killed a process of the step.
const OUT_OF_MEMORY: &str = "did not complete successfully: cannot allocate memory";

/// A longer digest is none.
const DIGEST: usize = 200;

/// The vertices of a build, by their digests. BuildKit announces them in any order, so they are numbered only when a
/// line or a report needs that.
#[derive(Default)]
pub(super) struct Names {
    numbers: HashMap<String, u32>,
    names: HashMap<String, Name>,
    /// Whether vertices were named since the last numbering.
    pub(super) has_new: bool,
}

struct Name {
    shown: String,
    /// Of the whole masked name. That of the clear one would let a viewer try guesses at a secret.
    hash: String,
    is_out_of_memory: bool,
}

/// What the times and states of steps refer to. Times are microseconds since the epoch.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    pub(super) began: i64,
    /// The present, if the build still runs.
    pub(super) now: Option<i64>,
}

impl Moment {
    pub(super) fn since_begin_ms(self, time: i64) -> i64 {
        (time.saturating_sub(self.began) / 1000).max(0)
    }
}

impl Names {
    /// Gives these digests the numbers that they had.
    pub(super) fn with(digests: Vec<String>) -> Self {
        Self { numbers: digests.into_iter().zip(1..).collect(), ..Self::default() }
    }

    /// In the order of their numbers.
    pub(super) fn digests(&self) -> Vec<String> {
        let mut digests: Vec<_> = self.numbers.keys().cloned().collect();
        digests.sort_by_key(|digest| self.numbers[digest]);
        digests
    }

    pub(super) fn count(&self) -> usize {
        self.numbers.len()
    }

    /// The number of a vertex; 0 beyond the limit.
    pub(super) fn number(&mut self, digest: &str) -> u32 {
        if !self.numbers.contains_key(digest) && self.count() < VERTICES && digest.len() <= DIGEST {
            self.numbers.insert(digest.to_owned(), u32::try_from(self.count() + 1).unwrap_or(0));
        }
        self.numbers.get(digest).copied().unwrap_or(0)
    }

    /// The number that a vertex has already.
    pub(super) fn known(&self, digest: &str) -> Option<u32> {
        self.numbers.get(digest).copied()
    }

    /// Notes the name of a vertex, and whether it has failed for lack of memory.
    pub(super) fn note(&mut self, masker: &Masker, vertex: &Vertex) {
        if !self.names.contains_key(&vertex.digest) && self.named() < VERTICES && vertex.digest.len() <= DIGEST {
            let masked = masker.text(&vertex.name);
            let (shown, hash) = (head(&masked, NAME).to_owned(), insight::key(&masked, []));
            self.names.insert(vertex.digest.clone(), Name { shown, hash, is_out_of_memory: false });
            self.has_new = true;
        }
        if let Some(name) = self.names.get_mut(&vertex.digest) {
            name.is_out_of_memory |= vertex.error.ends_with(OUT_OF_MEMORY);
        }
    }

    pub(super) fn named(&self) -> usize {
        self.names.len()
    }

    /// Numbers the vertices that have come since the last time.
    pub(super) fn number_all(&mut self, verdicts: &[Verdict]) {
        if !std::mem::take(&mut self.has_new) {
            return;
        }
        for place in self.reading_order(verdicts) {
            self.number(&verdicts[place].digest);
        }
        // The lines of shared work come from the vertex that has done it, so that takes the step's number.
        for (own, twin) in verdicts.iter().filter_map(|verdict| Some((&verdict.digest, verdict.twin.as_ref()?))) {
            if let (Some(number), None) = (self.known(own), self.known(twin))
                && let spare @ 1.. = self.number(twin)
            {
                self.numbers.extend([(twin.clone(), number), (own.clone(), spare)]);
            }
        }
    }

    /// The places of the named vertices: BuildKit's own, imports, stages and exports. A stage ends deeper in the graph
    /// than each that it needs, and so comes after it.
    fn reading_order(&self, verdicts: &[Verdict]) -> Vec<usize> {
        let (mut depths, mut stages, mut named) = (Vec::<usize>::new(), HashMap::new(), Vec::new());
        for (place, verdict) in verdicts.iter().enumerate() {
            let depth = verdict.inputs.iter().filter_map(|input| depths.get(*input)).max().map_or(0, |most| most + 1);
            depths.push(depth);
            let Some(Name { shown, .. }) = self.names.get(&verdict.digest) else { continue };
            let part = match kind(shown, verdict.is_step) {
                Kind::Internal => 0,
                Kind::Import => 1,
                Kind::Step | Kind::Base => 2,
                Kind::Export => 3,
            };
            let group = (part, stage(shown));
            let deepest = stages.entry(group.clone()).or_insert(depth);
            *deepest = depth.max(*deepest);
            // Positions are padded, so labels sort by them.
            named.push((group, insight::label(shown), depth, shown, place));
        }
        named.sort_by_cached_key(|it| (it.0.0, stages[&it.0], it.clone()));
        named.into_iter().map(|(.., place)| place).collect()
    }

    /// Whether a step's name shows that it has a heredoc.
    pub(super) fn has_heredoc(&self, digest: &str) -> bool {
        self.names.get(digest).is_some_and(|name| name.shown.contains("<<"))
    }

    /// What stays of each step when an argument or a heredoc changes its name: its position, its instruction, what
    /// opens its heredoc, and the steps that it is added to. It is empty for a step without a position.
    pub(super) fn slots(&self, verdicts: &[Verdict]) -> Vec<String> {
        let (mut keys, mut slots) = (Vec::<String>::new(), Vec::new());
        for verdict in verdicts {
            let name = self.names.get(&verdict.digest);
            let (shown, hash) = name.map_or(("", ""), |name| (name.shown.as_str(), name.hash.as_str()));
            let label = insight::label(shown);
            // Only the files of another stage count for the cache, so an edit of its steps must not move this one.
            let has_parent = verdict.inputs.len() > 1 || !label.as_ref().is_some_and(|label| label.ends_with("] COPY"));
            let is_built =
                |place: usize| verdicts.get(place).is_some_and(|input| input.is_step || !input.inputs.is_empty());
            let own = verdict
                .inputs
                .iter()
                .enumerate()
                .filter(|(nth, place)| (*nth == 0 && has_parent) || !is_built(**place));
            let inputs = Vec::from_iter(own.filter_map(|(_, place)| keys.get(*place)).map(String::as_str));
            // BuildKit adds the first line of a heredoc in brackets.
            let opening = shown.split(" (").next().filter(|_| self.has_heredoc(&verdict.digest)).unwrap_or_default();
            // A key leaves out a position with which the name begins.
            let slot = label.map(|label| insight::key(&format!("at {label} {opening}"), inputs.iter().copied()));
            let key = insight::key(hash, inputs);
            slots.push(slot.unwrap_or_default());
            keys.push(key);
        }
        slots
    }

    /// What identifies each vertex across builds.
    pub(super) fn keys(&self, verdicts: &[Verdict]) -> Vec<String> {
        let mut keys = Vec::<String>::new();
        for verdict in verdicts {
            let inputs = verdict.inputs.iter().filter_map(|place| keys.get(*place)).map(String::as_str);
            let key = insight::key(self.names.get(&verdict.digest).map_or("", |name| name.hash.as_str()), inputs);
            keys.push(key);
        }
        keys
    }

    /// Those of the vertices that have a number, as they are read. Their lines are not counted here.
    pub(super) fn steps(&self, verdicts: &[Verdict], moment: Moment, provenance: &Provenance) -> Vec<Step> {
        let keys = self.keys(verdicts);
        let at = |place: usize| {
            let verdict = &verdicts[place];
            let ran = verdict.twin.as_ref().filter(|twin| self.known(twin).is_some()).unwrap_or(&verdict.digest);
            let name = &self.names.get(&verdict.digest)?.shown;
            let step = step(self.known(ran)?, keys[place].clone(), name, verdict, moment);
            let usage = provenance.usage.get(&verdict.digest).copied().unwrap_or_default();
            let is_out_of_memory =
                usage.is_out_of_memory || self.names.get(ran).is_some_and(|ran| ran.is_out_of_memory);
            Some(Step { cpu_ms: usage.cpu_ms, memory_bytes: usage.memory_bytes, is_out_of_memory, ..step })
        };
        self.reading_order(verdicts).into_iter().filter_map(at).collect()
    }
}

fn step(number: u32, key: String, name: &str, verdict: &Verdict, moment: Moment) -> Step {
    let state = state(verdict, moment.now.is_some());
    let running = moment.now.zip(verdict.started).filter(|_| state == State::Running);
    let took = running.map_or(verdict.took, |(now, started)| now.saturating_sub(started).max(0));
    Step {
        number,
        key,
        name: name.to_owned(),
        stage: stage(name),
        kind: kind(name, verdict.is_step),
        state,
        started_ms: verdict.started.map(|time| moment.since_begin_ms(time)),
        ended_ms: verdict.completed.map(|time| moment.since_begin_ms(time)),
        took_ms: took / 1000,
        usual_ms: verdict.usual.map(|usual| usual / 1000),
        is_critical: verdict.is_critical && moment.now.is_none(),
        miss: verdict.miss.as_ref().map(|miss| miss.reason.clone()),
        missed_input: verdict.miss.as_ref().and_then(|miss| miss.input.clone()),
        cpu_ms: None,
        memory_bytes: None,
        is_out_of_memory: false,
        log_lines: 0,
    }
}

fn state(verdict: &Verdict, is_running: bool) -> State {
    match verdict.state {
        insight::State::Skipped if is_running => State::Waiting,
        insight::State::Canceled if is_running && verdict.completed.is_none() => State::Running,
        insight::State::Cached => State::Cached,
        insight::State::Executed => State::Executed,
        // BuildKit's own work can begin a moment before it dates the build.
        insight::State::Shared if !verdict.is_step => State::Executed,
        insight::State::Shared => State::Shared,
        insight::State::Failed => State::Failed,
        insight::State::Canceled => State::Canceled,
        insight::State::Skipped => State::Skipped,
    }
}

/// What stands before the position, as in `[linux/arm64 build 2/5] RUN`.
fn stage(name: &str) -> Option<String> {
    let label = insight::label(name)?;
    let (stage, _) = label.strip_prefix('[')?.split_once(']')?.0.rsplit_once(' ')?;
    Some(stage.trim().to_owned()).filter(|stage| !stage.is_empty())
}

fn kind(name: &str, is_step: bool) -> Kind {
    if is_step {
        Kind::Step
    } else if name.starts_with("importing ") {
        Kind::Import
    } else if name.starts_with("exporting ") || name.starts_with("preparing layers") {
        Kind::Export
    } else if name.split_once("] ").is_some_and(|(_, command)| command.starts_with("FROM ")) {
        Kind::Base
    } else {
        Kind::Internal
    }
}
