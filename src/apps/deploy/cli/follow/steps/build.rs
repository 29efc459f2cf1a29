//! The log of a build → its steps. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bko_apps_core::api::BuildPhase;
use bko_apps_core::job;
use bko_engine::cli::screen::line::Mark;

use super::step::{CACHED, Step};

const FETCH: &str = "Fetching the source";
const PUSH: &str = "Pushing the image";

#[derive(Default)]
pub(super) struct BuildLog {
    pub(super) has_pushed: bool,
    /// For each image and `#N` of the log, where its step is. What BuildKit does of its own accord has none.
    numbers: BTreeMap<(Option<String>, u32), Option<usize>>,
    /// Where the steps are that the log has named more than once, as the second build of buildpacks does.
    repeated: BTreeSet<usize>,
}

impl BuildLog {
    /// Whether it is a line of such a log.
    pub(super) fn has(line: &str) -> bool {
        split(line).is_some()
    }

    /// Returns a warning or a hint, which has to stay on the screen.
    pub(super) fn read(&mut self, line: &str, head: &mut Step, steps: &mut Vec<Step>, at: Duration) -> Option<String> {
        let (phase, whole) = split(line).unwrap_or((BuildPhase::Building, line));
        let (image, text) = job::split_image(whole);
        if text.starts_with("warning: ") || text.starts_with("hint: ") {
            return Some(whole.into());
        }
        if !self.has_pushed {
            head.note.clear();
        }
        let own = enter(phase, head, steps, at);
        if let Some(cached) = text.strip_prefix(job::IMAGE_PUSHED) {
            (self.has_pushed, head.note) = (true, cached.into());
            steps.iter_mut().for_each(|step| step.finish(Mark::Ready, at));
            return None;
        }
        let Some((number, said)) = numbered(text) else {
            own.map_or(head, |own| &mut steps[own]).print(whole);
            return None;
        };
        // Each run of BuildKit counts from one.
        if number == 1 && !job::is_step(said) {
            self.numbers.retain(|(other, _), _| other.as_deref() != image);
        }
        let key = (image.map(str::to_owned), number);
        match self.numbers.get(&key) {
            // The cache has what an earlier run has made, and that run's time counts.
            Some(Some(index)) if self.repeated.contains(index) && confirms(&steps[*index], said) => {}
            Some(Some(index)) => hear(&mut steps[*index], said, at),
            None if phase != BuildPhase::Fetching && job::is_step(said) => {
                head.forget_output();
                let index =
                    self.begin(&image.map_or_else(|| said.to_owned(), |image| format!("{image} {said}")), steps, at);
                self.numbers.insert(key, Some(index));
            }
            _ => {
                self.numbers.insert(key, None);
                if ending(said).is_none() {
                    own.map_or(head, |own| &mut steps[own]).print(said);
                }
            }
        }
        None
    }

    /// Returns where the step of this title is.
    fn begin(&mut self, title: &str, steps: &mut Vec<Step>, at: Duration) -> usize {
        let Some(index) = steps.iter().position(|step| step.title == title) else {
            steps.push(Step::new(title, at));
            return steps.len() - 1;
        };
        self.repeated.insert(index);
        if !steps[index].is(Mark::Ready) {
            steps[index].end = None;
        }
        index
    }
}

/// Whether a line only says that a step has ended well, which it has already.
fn confirms(step: &Step, said: &str) -> bool {
    step.is(Mark::Ready) && matches!(ending(said), Some((Mark::Ready, _)))
}

/// Fetching and pushing are one step each. Returns where that of this phase is.
fn enter(phase: BuildPhase, head: &mut Step, steps: &mut Vec<Step>, at: Duration) -> Option<usize> {
    if let Some(fetch) = steps.first_mut().filter(|step| step.title == FETCH && phase != BuildPhase::Fetching) {
        fetch.finish(Mark::Ready, at);
    }
    let title = match phase {
        BuildPhase::Fetching => FETCH,
        BuildPhase::Pushing => PUSH,
        _ => return None,
    };
    steps.iter().position(|step| step.title == title).or_else(|| {
        head.forget_output();
        steps.push(Step::new(title, at));
        Some(steps.len() - 1)
    })
}

fn hear(step: &mut Step, said: &str, at: Duration) {
    // A program may have printed a word that looks like the step's end.
    step.end = None;
    step.note = if said == "CACHED" { CACHED.into() } else { String::new() };
    match ending(said) {
        Some((mark, Some(time))) => step.end = Some((mark, time)),
        Some((mark, None)) => step.finish(mark, at),
        None => step.print(said),
    }
}

/// How a step has ended, and after what time, if that is what the line says.
fn ending(said: &str) -> Option<(Mark, Option<Duration>)> {
    match said {
        "CACHED" => Some((Mark::Ready, Some(Duration::ZERO))),
        "FAILED" => Some((Mark::Failed, None)),
        "CANCELED" => Some((Mark::Later, None)),
        _ => {
            let seconds: f64 = said.strip_prefix("DONE ")?.strip_suffix('s')?.parse().ok()?;
            Some((Mark::Ready, Some(Duration::try_from_secs_f64(seconds).ok()?)))
        }
    }
}

fn split(line: &str) -> Option<(BuildPhase, &str)> {
    let phases = [BuildPhase::Fetching, BuildPhase::Building, BuildPhase::Pushing];
    phases.into_iter().find_map(|phase| Some((phase, line.strip_prefix(job::prefix(phase))?)))
}

fn numbered(text: &str) -> Option<(u32, &str)> {
    let (number, said) = text.strip_prefix('#')?.split_once(' ')?;
    Some((number.parse().ok()?, said))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_steps_of_images_that_are_built_at_once_are_kept_apart() {
        let (mut log, mut head, mut steps) = (BuildLog::default(), Step::new("Build 1", Duration::ZERO), Vec::new());
        let lines = [
            "[api] #2 [1/1] RUN a",
            "[web] #1 [internal] load",
            "[web] #2 [1/1] RUN a",
            "[api] #2 CACHED",
            "[web] #2 FAILED",
        ];
        for line in lines {
            log.read(&format!("build | {line}"), &mut head, &mut steps, Duration::ZERO);
        }
        let ends = Vec::from_iter(steps.iter().map(|step| (step.title.as_str(), step.is(Mark::Ready))));
        assert_eq!(ends, [("api [1/1] RUN a", true), ("web [1/1] RUN a", false)]);
    }
}
