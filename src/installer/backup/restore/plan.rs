//! The plan of a restore. What is printed and what is carried out are one list.

use std::io::IsTerminal as _;

use bko_base::error::{self, Failure, one_line};
use bko_base::printable::printable;
use bko_engine::cli::{Global, Output, report};
use futures::future::LocalBoxFuture;
use futures::{StreamExt as _, stream};
use serde::Serialize;

use super::args::RestoreArgs;
use crate::contract::{Closing, Step, Verdict};
use crate::failpoint::Countdown;
use crate::layout::{Manifest, Opened};

/// How many independent steps run at once.
const STEPS_AT_ONCE: usize = 4;

/// Steps in their order, and what a person should know before the first.
pub(super) struct Plan<'a> {
    /// The archive's name in its place.
    pub(super) name: String,
    location: String,
    created: String,
    pub(super) notes: Vec<String>,
    /// What a person must repeat afterwards. It is printed with the plan, and again at the end.
    pub(super) warnings: Vec<String>,
    /// Runs after the confirmation and before the first step. If it fails, no restore has begun.
    pub(super) precondition: Option<LocalBoxFuture<'a, Result<(), Failure>>>,
    steps: Vec<(String, Work<'a>)>,
}

enum Work<'a> {
    /// It needs all that came before, and all that follows needs it.
    InOrder(LocalBoxFuture<'a, Result<(), Failure>>),
    /// It needs none of its independent neighbours, and runs side by side with them.
    Independent(LocalBoxFuture<'a, anyhow::Result<()>>),
    /// It says how things stand, and also runs after a failure.
    Closing(LocalBoxFuture<'a, anyhow::Result<Vec<Verdict>>>),
}

/// A line of the JSON output of a restore.
#[derive(Serialize)]
#[serde(tag = "event")]
enum Event<'a> {
    #[serde(rename = "restorePlan")]
    Plan { archive: &'a ArchiveId<'a>, steps: &'a [String], notes: &'a [String], warnings: &'a [String] },
    #[serde(rename = "restoreStep")]
    Step { number: usize, step: &'a str },
    #[serde(rename = "restoreVerdict")]
    Verdict { name: &'a str, up: bool, message: &'a str },
    #[serde(rename = "restored")]
    Restored { archive: &'a ArchiveId<'a>, warnings: &'a [String] },
}

/// The archive that is restored, as the JSON output names it.
#[derive(Serialize)]
struct ArchiveId<'a> {
    location: &'a str,
    created: &'a str,
}

impl<'a> Plan<'a> {
    pub(super) fn new(name: String, location: String, opened: &Opened, projects: &[String]) -> Self {
        let Manifest { beside, not_held, .. } = &opened.manifest;
        let is_shown = |what: &&String| opened.manifest.concerns(what, projects);
        let beside = beside.iter().filter(is_shown).map(|what| format!("the backup location contained {what}"));
        let notes =
            beside.chain(not_held.iter().filter(is_shown).map(|what| format!("the archive does not contain {what}")));
        let notes = notes.collect();
        Self {
            name,
            location,
            created: opened.id.clone(),
            notes,
            warnings: Vec::new(),
            precondition: None,
            steps: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, line: impl Into<String>, run: impl Future<Output = Result<(), Failure>> + 'a) {
        self.steps.push((line.into(), Work::InOrder(Box::pin(run))));
    }

    /// One that fails keeps none of the others from bringing its data back.
    pub(super) fn add_independent(&mut self, steps: Vec<Step<'a>>) {
        self.steps.extend(steps.into_iter().map(|step| (step.line, Work::Independent(step.run))));
    }

    pub(super) fn add_closings(&mut self, closings: Vec<Closing<'a>>) {
        self.steps.extend(closings.into_iter().map(|closing| (closing.line, Work::Closing(closing.run))));
    }

    /// Prints it, asks, and runs its steps.
    pub(super) async fn carry_out(
        self,
        args: &RestoreArgs,
        global: &Global,
        countdown: &Countdown,
    ) -> Result<(), Failure> {
        let Self { location, created, notes, warnings, precondition, steps, .. } = self;
        let lines: Vec<String> = steps.iter().map(|(line, _)| line.clone()).collect();
        // A reader that has gone away does not end a run that writes to a cluster.
        let print_text = |text: &str| {
            if !(global.quiet && args.yes) {
                drop(report::print(&printable(text)));
            }
        };
        let print = |text: &str, event: Event<'_>| match args.output() {
            Output::Json => drop(report::print_json(&event)),
            Output::Text => print_text(text),
        };
        let mut text = format!("{location} of {created} is intact; the plan:\n");
        text.extend((1..).zip(&lines).map(|(number, line)| format!("{number:>3}. {line}\n")));
        text.extend(notes.iter().map(|note| format!("note: {note}\n")));
        let warned: String = warnings.iter().map(|warning| format!("warning: {warning}\n")).collect();
        text += &warned;
        let archive = &ArchiveId { location: &location, created: &created };
        print(&text, Event::Plan { archive, steps: &lines, notes: &notes, warnings: &warnings });
        if args.dry_run {
            return Ok(());
        }
        if !args.yes {
            confirm().await?;
        }
        if let Some(precondition) = precondition {
            precondition.await?;
        }
        let announce = |number: usize, line: &str| {
            let event = Event::Step { number, step: line };
            print(&format!("[{number}/{}] {line}", lines.len()), event);
        };
        let mut verdicts = Vec::new();
        let ended = run(steps, announce, &mut verdicts, countdown).await;
        if ended.is_ok() && !warned.is_empty() && matches!(args.output(), Output::Text) {
            print_text(&warned);
        }
        for Verdict { name, up, message } in &verdicts {
            let text = format!("{name}{}: {message}", if *up { "" } else { " is not restored" });
            print(&text, Event::Verdict { name, up: *up, message });
        }
        ended.map_err(unfinished)?;
        print(&format!("restored {location}"), Event::Restored { archive, warnings: &warnings });
        verdicts.retain(|verdict| !args.no_wait || verdict.is_unknown());
        require_all(&verdicts)
    }
}

fn require_all(verdicts: &[Verdict]) -> Result<(), Failure> {
    let down: Vec<_> = verdicts.iter().filter(|verdict| !verdict.up).map(|verdict| &*verdict.name).collect();
    if down.is_empty() {
        return Ok(());
    }
    let hint = "do not restore again: the controllers continue automatically once you have followed the instructions \
         above, and `bko-install app list` shows the progress";
    Err(error::not_ready(format!("the restore has finished, but these are not restored: {}", down.join(", ")))
        .hint(hint))
}

async fn run(
    steps: Vec<(String, Work<'_>)>,
    announce: impl Fn(usize, &str),
    verdicts: &mut Vec<Verdict>,
    countdown: &Countdown,
) -> Result<(), Failure> {
    let (mut failed, mut neighbours) = (Vec::new(), Vec::new());
    let mut steps = (1..).zip(steps).peekable();
    while let Some((number, (line, work))) = steps.next() {
        match work {
            Work::InOrder(_) if !failed.is_empty() => break,
            Work::InOrder(work) => {
                announce(number, &line);
                work.await.map_err(|failure| Failure {
                    error: failure.error.map(|error| error.context(format!("cannot {line}"))),
                    ..failure
                })?;
                countdown.tick();
            }
            Work::Independent(work) => {
                neighbours.push((number, line, work));
                if !matches!(steps.peek(), Some((_, (_, Work::Independent(_))))) {
                    failed.extend(run_side_by_side(std::mem::take(&mut neighbours), &announce, countdown).await);
                }
            }
            Work::Closing(work) => {
                announce(number, &line);
                match work.await {
                    Ok(found) => verdicts.extend(found),
                    Err(error) => failed.push(format!("cannot determine what was restored: {}", one_line(&error))),
                }
                countdown.tick();
            }
        }
    }
    if failed.is_empty() { Ok(()) } else { Err(error::failed(failed.join("\n"))) }
}

/// Begins the steps in their order, and waits for all of them. Returns their failures in that order too.
async fn run_side_by_side(
    steps: Vec<(usize, String, LocalBoxFuture<'_, anyhow::Result<()>>)>,
    announce: &impl Fn(usize, &str),
    countdown: &Countdown,
) -> Vec<String> {
    let begun = stream::iter(steps).map(|(number, line, work)| {
        announce(number, &line);
        async move { work.await.map_err(|error| (number, format!("cannot {line}: {}", one_line(&error)))) }
    });
    let (mut running, mut failed) = (begun.buffer_unordered(STEPS_AT_ONCE), Vec::new());
    while let Some(outcome) = running.next().await {
        failed.extend(outcome.err());
        countdown.tick();
    }
    failed.sort();
    failed.into_iter().map(|(_, message)| message).collect()
}

fn unfinished(failure: Failure) -> Failure {
    let again = "the restore has not finished, and controllers may be paused: run the same command again to continue";
    Failure { hint: Some(failure.hint.map_or(again.to_owned(), |hint| format!("{hint}\n      {again}"))), ..failure }
}

async fn confirm() -> Result<(), Failure> {
    let refused = || error::refused("nothing was written").hint("apply the plan with --yes");
    if !std::io::stdin().is_terminal() {
        return Err(refused());
    }
    report::complain("Apply this plan? Type yes.");
    let answer = tokio::task::spawn_blocking(|| std::io::stdin().lines().next().transpose()).await??;
    if answer.is_some_and(|answer| matches!(answer.trim(), "y" | "yes")) { Ok(()) } else { Err(refused()) }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::time::Duration;

    use anyhow::anyhow;
    use futures::FutureExt as _;
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_step_that_fails_spares_its_neighbours_and_keeps_the_controllers_paused() {
        let step = |line: &str, result| (line.to_owned(), Work::Independent(Box::pin(async { result })));
        let steps = vec![
            step("load one", Err(anyhow!("no volume"))),
            step("load two", Ok(())),
            step("load three", Err(anyhow!("no key"))),
            ("resume the controllers".to_owned(), Work::InOrder(Box::pin(async { Ok(()) }))),
            step("wait", Ok(())),
        ];
        let begun = RefCell::new(Vec::new());
        let announce = |number: usize, _: &str| begun.borrow_mut().push(number);
        let failure = run(steps, announce, &mut Vec::new(), &Countdown::new(None)).await.unwrap_err();
        assert_eq!(begun.into_inner(), [1, 2, 3]);
        assert_eq!(failure.error.unwrap().to_string(), "cannot load one: no volume\ncannot load three: no key");
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_step_holds_back_no_neighbour_and_failures_keep_the_order_of_the_plan() {
        let (sender, receiver) = oneshot::channel();
        let slow = receiver.map(|_| Err(anyhow!("no volume")));
        let last = async move {
            sender.send(()).unwrap();
            Err(anyhow!("no key"))
        };
        let mut steps = vec![("load first".to_owned(), Work::Independent(Box::pin(slow)))];
        for _ in 0..STEPS_AT_ONCE {
            steps.push(("load".to_owned(), Work::Independent(Box::pin(async { Ok(()) }))));
        }
        steps.push(("load last".to_owned(), Work::Independent(Box::pin(last))));
        let (begun, mut verdicts, countdown) = (RefCell::new(Vec::new()), Vec::new(), Countdown::new(None));
        let all = run(steps, |number, _| begun.borrow_mut().push(number), &mut verdicts, &countdown);
        let failure = tokio::time::timeout(Duration::from_secs(1), all).await.unwrap().unwrap_err();
        assert_eq!(begun.into_inner(), Vec::from_iter(1..=STEPS_AT_ONCE + 2));
        assert_eq!(failure.error.unwrap().to_string(), "cannot load first: no volume\ncannot load last: no key");
    }

    #[tokio::test]
    async fn an_app_that_is_down_fails_the_command_and_not_the_restore() {
        let verdict = |name: &str, up| Verdict { name: name.into(), up, message: String::new() };
        let found = vec![verdict("app shop", true), verdict("app blog", false)];
        let steps = vec![
            ("wait".to_owned(), Work::Closing(Box::pin(async { Ok(found) }))),
            ("allow backups again".to_owned(), Work::InOrder(Box::pin(async { Ok(()) }))),
        ];
        let mut verdicts = Vec::new();
        assert!(run(steps, |_, _| {}, &mut verdicts, &Countdown::new(None)).await.is_ok());
        assert!(require_all(&verdicts[..1]).is_ok());
        let failure = require_all(&verdicts).unwrap_err();
        assert!(matches!(failure.code, error::Code::NotReady));
        assert_eq!(
            failure.error.unwrap().to_string(),
            "the restore has finished, but these are not restored: app blog"
        );
    }

    #[test]
    fn a_restore_of_one_project_is_told_nothing_of_the_others() {
        let (note, shop) = ("the volume a of the project shop-2, which is empty", ["shop".to_owned()]);
        let mut saved = crate::Contribution::default();
        saved.append("shop-2", crate::Contribution { not_held: vec![note.into()], ..Default::default() });
        let (mut new, old) = (Manifest::default(), Manifest::default());
        new.add_gaps("apps", &saved);
        for manifest in [&new, &old] {
            assert!(manifest.concerns(note, &[]) && manifest.concerns(note, &["shop-2".into()]));
            assert!(!manifest.concerns(note, &shop) && manifest.concerns("the previews", &shop));
        }
        assert!(old.concerns("the log of the database a of the project shop", &shop));
        assert!(new.concerns("any words of the project blog", &shop), "a new archive's words are not read");
    }
}
