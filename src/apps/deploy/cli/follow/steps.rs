//! The events of a request → what a terminal shows: each stage once, with its steps and their times. Pure.
//!
//! Only the stage that is under way is drawn over. One that has ended scrolls by, and so do warnings.

mod build;
mod step;

use std::time::Duration;

use bko_base::printable::printable;
use bko_engine::cli::screen::Size;
use bko_engine::cli::screen::line::{Line, Mark};

use self::build::BuildLog;
use self::step::{Look, Step};
use crate::ops::{self, Event, StageKind};

pub(super) struct Steps {
    colour: bool,
    /// Finished output that has not been printed yet. Once printed, it is never redrawn.
    past: Vec<Past>,
    stage: Option<Stage>,
}

enum Past {
    Text(String),
    Stage(Box<Stage>),
}

/// A build, a rehearsal, a release command, a rollout or a wait.
struct Stage {
    kind: Kind,
    head: Step,
    steps: Vec<Step>,
    /// The process type that the last detail was about.
    delayed: Option<String>,
}

enum Kind {
    Build(BuildLog),
    /// A rollout. Its details say what delays it, and each replaces the previous one.
    Rollout,
    /// A rollout back to the live release. The request has failed, even if this rollout succeeds.
    Return,
    /// A rehearsal, which ends with its report.
    Rehearsal,
    /// Any other stage. Its details are its output.
    Other,
}

impl Steps {
    pub(super) fn new(colour: bool) -> Self {
        Self { colour, past: Vec::new(), stage: None }
    }

    pub(super) fn take(&mut self, event: Event, at: Duration) {
        match event {
            Event::Stage { stage, .. } => self.begin(stage, at),
            Event::Step(news) => self.released(&news, at),
            Event::Detail(line) => self.detail(&line, None, at),
            Event::Obstacle { process, detail } => self.detail(&detail, Some(process), at),
            Event::Rehearsed { passed, notice } => {
                // A report belongs below its rehearsal.
                if self.stage.as_ref().is_some_and(|stage| matches!(stage.kind, Kind::Rehearsal)) {
                    self.end(if passed { Mark::Ready } else { Mark::Failed }, at);
                }
                self.take(Event::Notice(notice), at);
            }
            Event::Ready { process, ready, desired, only_new } => {
                let stage = self.stage.get_or_insert_with(|| Stage::new(Kind::Rollout, "Instances", at));
                let count = format!("{ready} of {desired} {}instances ready", if only_new { "new " } else { "" });
                stage.count(&process, count, ready >= desired, at);
            }
            Event::TypesAdded { .. } | Event::TypesRemoved { .. } => self.released(&event.to_string(), at),
            Event::Notice(_) | Event::Warning(_) | Event::CacheWarning(_) => {
                // What is said after the last instance is ready belongs below it.
                if matches!(event, Event::Notice(_)) && self.stage.as_ref().is_some_and(Stage::has_all_instances) {
                    self.end(Mark::Ready, at);
                }
                self.past.push(Past::Text(event.to_string()));
            }
        }
    }

    /// Adds a message about the release, and ends the build stage if one is running.
    fn released(&mut self, news: &str, at: Duration) {
        if self.stage.as_ref().is_some_and(|stage| matches!(stage.kind, Kind::Build(_))) {
            self.end(Mark::Ready, at);
        }
        self.past.push(Past::Text(news.trim_start_matches("==> ").into()));
    }

    /// Adds a line of output, or what delays the instances of `process`.
    fn detail(&mut self, line: &str, process: Option<String>, at: Duration) {
        // A stage may begin and end between two looks, and `scale` names none.
        let stage = self.stage.get_or_insert_with(|| match BuildLog::has(line) {
            true => Stage::new(Kind::Build(BuildLog::default()), "Build", at),
            false => Stage::new(Kind::Rollout, "Instances", at),
        });
        stage.delayed = process;
        self.past.extend(stage.detail(line, at).map(Past::Text));
    }

    fn begin(&mut self, ops::Stage { kind, title, note }: ops::Stage, at: Duration) {
        let kind = match kind {
            StageKind::News => return self.released(&title, at),
            StageKind::Build => Kind::Build(BuildLog::default()),
            StageKind::Rehearsal => Kind::Rehearsal,
            StageKind::Rollout => Kind::Rollout,
            StageKind::Return => Kind::Return,
            StageKind::Other => Kind::Other,
        };
        if self.stage.as_ref().is_some_and(|stage| stage.head.title != title) {
            self.end(if matches!(kind, Kind::Return) { Mark::Failed } else { Mark::Ready }, at);
        }
        self.stage.get_or_insert_with(|| Stage::new(kind, &title, at)).head.note = note;
    }

    /// Ends the stage that is under way.
    pub(super) fn end(&mut self, mark: Mark, at: Duration) {
        self.past.extend(self.stage.take().map(|stage| Past::Stage(Box::new(stage.ended(mark, at)))));
    }

    /// Returns the finished lines since the last frame, and the lines to redraw, which are cut to fit the terminal.
    pub(super) fn frame(&mut self, size: Size, at: Duration) -> (Vec<String>, Vec<String>) {
        let look = Look { width: size.columns.into(), colour: self.colour, at };
        let past = self.past.drain(..).flat_map(|past| match past {
            Past::Text(text) => vec![printable(&text)],
            Past::Stage(stage) => stage.lines(look, usize::MAX),
        });
        // The cursor has a row of its own.
        let max_lines = usize::from(size.rows).saturating_sub(1);
        (past.collect(), self.stage.iter().flat_map(|stage| stage.lines(look, max_lines)).collect())
    }
}

impl Stage {
    fn new(kind: Kind, title: &str, at: Duration) -> Self {
        Self { kind, head: Step::new(title, at), steps: Vec::new(), delayed: None }
    }

    /// Adds a detail to the stage. Returns a line that must stay on the screen, if there is one.
    fn detail(&mut self, line: &str, at: Duration) -> Option<String> {
        match &mut self.kind {
            Kind::Build(log) => return log.read(line, &mut self.head, &mut self.steps, at),
            Kind::Rollout | Kind::Return => line.clone_into(&mut self.head.note),
            Kind::Rehearsal | Kind::Other => self.head.print(line),
        }
        None
    }

    fn count(&mut self, process: &str, count: String, is_complete: bool, at: Duration) {
        if self.steps.iter().all(|step| step.title != process) {
            self.steps.push(Step::new(process, self.head.began));
        }
        if self.delayed.as_deref() == Some(process) {
            self.head.note.clear();
        }
        if let Some(step) = self.steps.iter_mut().find(|step| step.title == process) {
            (step.note, step.end) = (count, None);
            if is_complete {
                step.finish(Mark::Ready, at);
            }
        }
    }

    fn has_all_instances(&self) -> bool {
        let are_ready = !self.steps.is_empty() && self.steps.iter().all(|step| step.is(Mark::Ready));
        matches!(self.kind, Kind::Rollout) && are_ready
    }

    fn ended(mut self, mark: Mark, at: Duration) -> Self {
        let has_failed_step = self.steps.iter().any(|step| step.is(Mark::Failed));
        let mark = match &self.kind {
            Kind::Build(log) if log.has_pushed => Mark::Ready,
            Kind::Build(_) if has_failed_step => Mark::Failed,
            Kind::Return if mark == Mark::Failed => Mark::Ready,
            _ => mark,
        };
        // What held it up has passed, or the error tells it.
        if mark != Mark::Waiting && !matches!(&self.kind, Kind::Build(log) if log.has_pushed) {
            self.head.note.clear();
        }
        let rest = if has_failed_step && mark == Mark::Failed { Mark::Later } else { mark };
        self.steps.iter_mut().for_each(|step| step.finish(rest, at));
        self.head.finish(mark, at);
        self
    }

    /// Renders the stage in at most `max_lines` lines. The earliest finished steps are omitted first.
    fn lines(&self, look: Look, max_lines: usize) -> Vec<String> {
        let (mut lines, output) = (self.head.line(Line::head, look), self.head.output(look));
        let drawn = |step: &Step| [step.line(Line::entry, look), step.output(look)].concat();
        let steps = Vec::from_iter(self.steps.iter().map(|step| (step.end.is_some(), drawn(step))));
        let mut count = lines.len() + output.len() + steps.iter().map(|(_, own)| own.len()).sum::<usize>();
        for (has_ended, own) in steps {
            if has_ended && count > max_lines {
                count -= own.len();
            } else {
                lines.extend(own);
            }
        }
        lines.extend(output);
        lines.truncate(max_lines);
        lines
    }
}

#[cfg(test)]
mod tests;
