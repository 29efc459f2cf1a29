//! One build from its begin to its end. Pure.

use bko_base::mask::{Masker, head};
use bko_farm_core::insight::{self, Appraisal, Miss, Stream, Timings, Vertex};
use bko_farm_core::observation::Build;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::arguments::Fingerprints;
use super::failure::Fault;
use super::log::{Log, Tally};
use super::options::Options;
use super::provenance::Provenance;
use super::recipes::{Change, Recipe};
use super::steps::{Moment, Names};
use crate::report::{Image, Line, Report, State, Status, Summary, Warning};

/// The bytes of a summary as JSON.
const SUMMARY: usize = 16_000;

/// The most warnings and images, and the bytes of each.
const LISTED: usize = 30;
const TEXT: usize = 400;

/// A build that is being read.
pub struct Draft {
    build: Build,
    masker: Masker,
    summary: Summary,
    stream: Stream,
    names: Names,
    log: Log,
}

/// What BuildKit knows of a build only once that has ended. It is not masked yet.
pub struct Ending {
    /// When it ended.
    pub at: Timestamp,
    /// What it has exported.
    pub images: Vec<Image>,
    /// Why it has made no result.
    pub fault: Option<Fault>,
    /// What BuildKit has recorded of a success.
    pub provenance: Provenance,
}

/// What is stored of a running build, for the case that its reader or its daemon ends.
#[derive(Debug, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The build as it was.
    pub report: Report,
    /// The digests of its vertices, in the order of their numbers.
    pub digests: Vec<String>,
    at: Timestamp,
}

impl Draft {
    /// A build of which nothing was read yet.
    pub fn begin(build: Build, options: &Options, known: &mut Fingerprints) -> Self {
        let (masker, started) = (options.masker(), build.started.unwrap_or_default());
        let summary = Summary {
            reference: build.reference.clone(),
            status: Status::Running,
            started,
            ended: None,
            commit: options.commit(),
            branch: options.branch(&masker),
            deploy: options.deploy(&masker),
            target: options.target(&masker),
            platforms: options.platforms(&masker),
            images: Vec::new(),
            error: None,
            insight: None,
            arguments: options.arguments(&masker, known, started),
            warnings: options.leaks(&masker),
            log_lines: 0,
            lines_left_out: 0,
            steps_left_out: 0,
        };
        Self { build, masker, summary, stream: Stream::default(), names: Names::default(), log: Log::default() }
    }

    /// Goes on where an earlier reader has stopped. BuildKit repeats the stream, and steps and lines keep their numbers.
    pub fn resume(&mut self, checkpoint: Option<Checkpoint>, stored: Tally) {
        self.log = Log::after(stored);
        if let Some(Checkpoint { report, digests, .. }) = checkpoint {
            (self.summary.arguments, self.names) = (report.summary.arguments, Names::with(digests));
        }
    }

    /// Takes news of a vertex.
    pub fn update(&mut self, vertex: Vertex) {
        self.names.note(&self.masker, &vertex);
        self.stream.update(vertex);
    }

    /// Takes output of a vertex.
    pub fn print(&mut self, digest: &str, is_stderr: bool, at: Option<Timestamp>, output: &[u8]) {
        let at_ms = at.map_or(0, |at| self.moment(None).since_begin_ms(at.as_microsecond()));
        if self.names.has_new && self.names.known(digest).is_none() {
            let verdicts = self.review(&Timings::default()).map(|appraisal| appraisal.vertices);
            self.names.number_all(&verdicts.unwrap_or_default());
        }
        self.log.print(&self.masker, self.names.number(digest), is_stderr, at_ms, output);
    }

    /// Ends the last line of a vertex that has ended.
    pub fn end_output(&mut self, digest: &str) {
        if let Some(number) = self.names.known(digest) {
            self.log.end_step(&self.masker, number);
        }
    }

    /// Takes a warning, such as `FromAsCasing: … (line 1)`.
    pub fn warn(&mut self, text: &str, line: Option<u32>) {
        let text = line.and_then(|line| text.strip_suffix(&format!(" (line {line})"))).unwrap_or(text);
        let text = self.masker.short(text, TEXT);
        let ruled = text.split_once(": ").filter(|(rule, _)| rule.bytes().all(|byte| byte.is_ascii_alphabetic()));
        let message = ruled.map_or(text.as_str(), |(_, message)| message).to_owned();
        let warning = Warning { rule: ruled.map(|(rule, _)| rule.to_owned()), message, line };
        if self.summary.warnings.len() < LISTED && !self.summary.warnings.contains(&warning) {
            self.summary.warnings.push(warning);
        }
    }

    /// How many vertices have a number.
    pub fn vertices(&self) -> usize {
        self.names.count()
    }

    /// About the memory of the lines that wait to be stored.
    pub fn waiting(&self) -> usize {
        self.log.waiting_weight
    }

    /// Hands the waiting lines to `store`, which says whether it has kept them.
    pub fn store(&mut self, store: impl FnOnce(&[Line]) -> bool) {
        self.log.store(store);
    }

    /// Makes all lines wait that were held back, because no more output follows.
    pub fn end_log(&mut self) {
        self.log.end(&self.masker);
    }

    /// Judges what was read, without recording it.
    pub fn review(&self, timings: &Timings) -> Option<Appraisal> {
        insight::review(&self.build, self.stream.clone(), timings)
    }

    /// The report of the running build.
    pub fn report(&mut self, timings: &Timings, now: Timestamp) -> Report {
        let appraisal = self.review(timings);
        fitted(self.assemble(appraisal.as_ref(), Some(now), &Provenance::default()))
    }

    /// The same, and what a later reader needs.
    pub fn checkpoint(&mut self, timings: &Timings, now: Timestamp) -> Checkpoint {
        Checkpoint { report: self.report(timings, now), digests: self.names.digests(), at: now }
    }

    /// Names the causes of misses that only the provenance shows, and notes each step's recipe for later builds.
    pub fn explain(&self, appraisal: &mut Appraisal, provenance: &Provenance, known: &mut Fingerprints) {
        let Appraisal { insight, vertices } = appraisal;
        let (keys, slots) = (self.names.keys(vertices), self.names.slots(vertices));
        for (place, key) in keys.iter().enumerate() {
            let verdict = &vertices[place];
            let Some(recipe) = provenance.recipes.get(&verdict.digest) else { continue };
            let change = known.note_step(key, &slots[place], recipe);
            let is_open = |miss: &&Miss| ["NewStep", "Content", "Unknown"].contains(&miss.reason.as_str());
            let Some(miss) = verdict.miss.as_ref().filter(is_open) else { continue };
            let Some((reason, input)) = self.cause(&verdict.digest, recipe, change) else { continue };
            let exact = Miss { step: miss.step.clone(), reason: reason.to_owned(), input };
            if let Some(listed) = insight.misses.iter_mut().find(|listed| **listed == *miss) {
                listed.clone_from(&exact);
            }
            vertices[place].miss = Some(exact);
        }
    }

    /// The reason of a miss, and what it names.
    fn cause(&self, digest: &str, recipe: &Recipe, change: Change) -> Option<(&'static str, Option<String>)> {
        let names = match change {
            Change::Same => return None,
            Change::Script => return Some(("NewStep", self.names.has_heredoc(digest).then(|| "heredoc".to_owned()))),
            Change::Variables(names) => names,
            // With another value of an argument that it expands, a step that has also moved seems new.
            Change::Unseen => {
                let changed = self.summary.arguments.iter().filter(|argument| argument.has_changed == Some(true));
                let names = changed.map(|argument| argument.name.clone()).filter(|name| recipe.expands(name));
                Some(Vec::from_iter(names)).filter(|names| !names.is_empty())?
            }
        };
        Some(("Variable", (!names.is_empty()).then(|| self.masker.short(&names.join(", "), TEXT))))
    }

    /// The final report.
    pub fn end(mut self, ending: Ending, appraisal: Option<Appraisal>) -> Report {
        let Report { mut summary, steps } = self.assemble(appraisal.as_ref(), None, &ending.provenance);
        let short = |text: &str| self.masker.short(text, TEXT);
        let image = |image: &Image| Image { name: image.name.as_deref().map(short), digest: short(&image.digest) };
        summary.status = ending.fault.as_ref().map_or(Status::Succeeded, Fault::status);
        summary.ended = Some(ending.at);
        summary.commit = summary.commit.or(ending.provenance.commit);
        summary.images = ending.images.iter().take(LISTED).map(image).collect();
        let fault = ending.fault.filter(|_| summary.status == Status::Failed);
        summary.error = fault.map(|fault| fault.failure(&self.masker, &steps));
        summary.insight = appraisal.map(|appraisal| appraisal.insight);
        fitted(Report { summary, steps })
    }

    /// The lines that are stored.
    pub fn stored(&self) -> &Tally {
        &self.log.stored
    }

    fn moment(&self, now: Option<Timestamp>) -> Moment {
        Moment { began: self.summary.started.as_microsecond(), now: now.map(Timestamp::as_microsecond) }
    }

    fn assemble(&mut self, appraisal: Option<&Appraisal>, now: Option<Timestamp>, provenance: &Provenance) -> Report {
        let verdicts = appraisal.map_or(&[][..], |appraisal| &appraisal.vertices);
        self.names.number_all(verdicts);
        let steps = self.names.steps(verdicts, self.moment(now), provenance);
        // A graph that is too large has no verdicts, and is not counted beyond what has a name.
        let left_out = if appraisal.is_some() { verdicts.len() - steps.len() } else { self.names.named() };
        let steps_left_out = u32::try_from(left_out).unwrap_or(u32::MAX);
        let summary = Summary { lines_left_out: self.log.left_out, steps_left_out, ..self.summary.clone() };
        counted(Report { summary, steps }, &self.log.stored)
    }
}

impl Checkpoint {
    /// The final report of a build whose daemon has ended under it. It ends when it was last seen.
    pub fn lost(self, stored: &Tally) -> Report {
        let Report { mut summary, mut steps } = counted(self.report, stored);
        let last_line = summary.started.checked_add(SignedDuration::from_millis(stored.last_ms));
        let ended = last_line.map_or(self.at, |last_line| last_line.max(self.at));
        let ended_ms = ended.as_millisecond() - summary.started.as_millisecond();
        (summary.status, summary.ended) = (Status::Lost, Some(ended));
        for step in &mut steps {
            // Lines are stored more often than checkpoints.
            if step.state == State::Running || (step.state == State::Waiting && step.log_lines > 0) {
                let took_ms = step.started_ms.map_or(0, |started_ms| ended_ms.saturating_sub(started_ms).max(0));
                (step.state, step.ended_ms, step.took_ms) = (State::Canceled, Some(ended_ms), took_ms);
            } else if step.state == State::Waiting {
                step.state = State::Skipped;
            }
        }
        Report { summary, steps }
    }
}

fn counted(mut report: Report, stored: &Tally) -> Report {
    report.summary.log_lines = stored.lines;
    for step in &mut report.steps {
        step.log_lines = stored.by_step.get(&step.number).copied().unwrap_or(0);
    }
    report
}

/// Shortens the longest list of the summary until that fits, and then its error.
fn fitted(mut report: Report) -> Report {
    fn bytes(value: &impl Serialize) -> usize {
        serde_json::to_vec(value).map_or(0, |json| json.len())
    }
    let summary = &mut report.summary;
    while bytes(summary) > SUMMARY {
        let Summary { warnings, arguments, images, platforms, error, .. } = &mut *summary;
        let sizes = [bytes(warnings), bytes(arguments), bytes(images), bytes(platforms), bytes(error) / 4];
        match (0..sizes.len()).max_by_key(|part| sizes[*part]) {
            Some(0) if warnings.pop().is_some() => {}
            Some(1) if arguments.pop().is_some() => {}
            Some(2) if images.pop().is_some() => {}
            Some(3) if platforms.pop().is_some() => {}
            _ => match error {
                Some(error) if !error.lines.is_empty() => error.lines.clear(),
                Some(error) if !error.message.is_empty() => {
                    error.message = head(&error.message, error.message.len() / 2).to_owned();
                }
                _ => break,
            },
        }
    }
    report
}
