//! The plan of a restore. What is printed and what is carried out are one list.

use std::io::IsTerminal as _;

use bko_base::error::{self, Failure};
use bko_base::printable::printable;
use bko_engine::cli::{Global, Output, report};
use futures::future::LocalBoxFuture;
use serde_json::{Value, json};

use super::args::RestoreArgs;
use crate::contract::Step;
use crate::failpoint::Countdown;
use crate::layout::Opened;

/// Steps in their order, and what a person should know before the first.
pub(super) struct Plan<'a> {
    /// The archive's name in its place.
    pub(super) name: String,
    location: String,
    created: String,
    pub(super) notes: Vec<String>,
    /// What a person must repeat afterwards. It is printed with the plan, and again at the end.
    pub(super) warnings: Vec<String>,
    steps: Vec<(String, Work<'a>)>,
}

enum Work<'a> {
    /// It needs all that came before, and all that follows needs it.
    InOrder(LocalBoxFuture<'a, Result<(), Failure>>),
    /// It needs none of its independent neighbours.
    Independent(LocalBoxFuture<'a, anyhow::Result<()>>),
}

impl<'a> Plan<'a> {
    pub(super) fn new(name: String, location: String, opened: &Opened) -> Self {
        let notes = opened.manifest.not_held.iter().map(|what| format!("the archive does not hold {what}")).collect();
        Self { name, location, created: opened.id.clone(), notes, warnings: Vec::new(), steps: Vec::new() }
    }

    pub(super) fn add(&mut self, line: impl Into<String>, run: impl Future<Output = Result<(), Failure>> + 'a) {
        self.steps.push((line.into(), Work::InOrder(Box::pin(run))));
    }

    /// One that fails keeps none of the others from bringing its data back.
    pub(super) fn add_independent(&mut self, steps: Vec<Step<'a>>) {
        self.steps.extend(steps.into_iter().map(|step| (step.line, Work::Independent(step.run))));
    }

    /// Prints it, asks, and runs its steps.
    pub(super) async fn carry_out(
        self,
        args: &RestoreArgs,
        global: &Global,
        countdown: &Countdown,
    ) -> Result<(), Failure> {
        let Self { location, created, notes, warnings, steps, .. } = self;
        let lines: Vec<String> = steps.iter().map(|(line, _)| line.clone()).collect();
        // A reader that has gone away does not end a run that writes to a cluster.
        let tell = |text: &str, event: Value| match args.output() {
            Output::Json => drop(report::print_json(&event)),
            Output::Text if global.quiet && args.yes => {}
            Output::Text => drop(report::print(&printable(text))),
        };
        let mut text = format!("{location} of {created} is whole; the plan:\n");
        text.extend((1..).zip(&lines).map(|(number, line)| format!("{number:>3}. {line}\n")));
        text.extend(notes.iter().map(|note| format!("note: {note}\n")));
        let warned: String = warnings.iter().map(|warning| format!("warning: {warning}\n")).collect();
        text += &warned;
        let archive = json!({"location": location, "created": created});
        tell(
            &text,
            json!({"event": "restorePlan", "archive": archive, "steps": lines, "notes": notes, "warnings": warnings}),
        );
        if args.dry_run {
            return Ok(());
        }
        if !args.yes {
            confirm().await?;
        }
        let announce = |number: usize, line: &str| {
            let event = json!({"event": "restoreStep", "number": number, "step": line});
            tell(&format!("[{number}/{}] {line}", lines.len()), event);
        };
        run(steps, announce, countdown).await.map_err(unfinished)?;
        tell(
            &format!("{warned}restored {location}"),
            json!({"event": "restored", "archive": archive, "warnings": warnings}),
        );
        Ok(())
    }
}

async fn run(
    steps: Vec<(String, Work<'_>)>,
    announce: impl Fn(usize, &str),
    countdown: &Countdown,
) -> Result<(), Failure> {
    let mut failed = Vec::new();
    for (number, (line, work)) in (1..).zip(steps) {
        if matches!(work, Work::InOrder(_)) && !failed.is_empty() {
            break;
        }
        announce(number, &line);
        match work {
            Work::InOrder(work) => work.await.map_err(|failure| Failure {
                error: failure.error.map(|error| error.context(format!("cannot {line}"))),
                ..failure
            })?,
            Work::Independent(work) => failed.extend(work.await.err().map(|error| format!("cannot {line}: {error:#}"))),
        }
        countdown.tick();
    }
    if failed.is_empty() { Ok(()) } else { Err(error::failed(failed.join("\n"))) }
}

fn unfinished(failure: Failure) -> Failure {
    let again = "the restore has not ended, and controllers may be paused: the same command goes on from here";
    Failure { hint: Some(failure.hint.map_or(again.to_owned(), |hint| format!("{hint}\n      {again}"))), ..failure }
}

async fn confirm() -> Result<(), Failure> {
    let refused = || error::refused("nothing was written").hint("carry the plan out with --yes");
    if !std::io::stdin().is_terminal() {
        return Err(refused());
    }
    report::complain("Carry this out? Type yes.");
    let answer = tokio::task::spawn_blocking(|| std::io::stdin().lines().next().transpose()).await??;
    if answer.is_some_and(|answer| matches!(answer.trim(), "y" | "yes")) { Ok(()) } else { Err(refused()) }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use anyhow::anyhow;

    use super::*;

    #[tokio::test]
    async fn a_step_that_fails_spares_its_neighbours_and_keeps_the_controllers_paused() {
        let step = |line: &str, result| (line.to_owned(), Work::Independent(Box::pin(async { result })));
        let steps = vec![
            step("load one", Err(anyhow!("no volume"))),
            step("load two", Ok(())),
            step("load three", Err(anyhow!("no key"))),
            ("let the controllers act".to_owned(), Work::InOrder(Box::pin(async { Ok(()) }))),
            step("wait", Ok(())),
        ];
        let begun = RefCell::new(Vec::new());
        let failure = run(steps, |number, _| begun.borrow_mut().push(number), &Countdown::new(None)).await.unwrap_err();
        assert_eq!(begun.into_inner(), [1, 2, 3]);
        assert_eq!(failure.error.unwrap().to_string(), "cannot load one: no volume\ncannot load three: no key");
    }
}
