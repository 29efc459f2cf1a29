//! Runs the steps of a journal to its end. IO: the API server, child processes, and the executable's file.

use bko_base::VERSION;
use bko_base::error::refused;
use bko_core::upgrade::{Event, Journal, Kind, Next, Observed, Setback, Step};
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::commands::cluster::{WhereArgs, return_to};

use super::folder::Folder;
use super::outcome::{Idle, Outcome};
use super::{Run, child, now, working};

const TRIAL_FAILED: &str = "trying the migrations on a copy of the console's database failed";

/// Ends the upgrade that an earlier run has begun.
pub(super) async fn resume(run: &Run<'_>, folder: &Folder) -> Result<Outcome, Failure> {
    let Some(mut journal) = run.store.load().await?.running else {
        return Ok(Outcome::idle(Idle::Waiting, "another run has just ended its upgrade"));
    };
    run.say(&format!("the upgrade from {} to {} was interrupted while {}", journal.from, journal.to, journal.step));
    journal.resumes = journal.resumes.saturating_add(1);
    if matches!(journal.step, Step::Prepare | Step::Apply | Step::Check) {
        working::wait_for_pods(run).await;
    }
    drive(run, folder, journal).await
}

pub(super) async fn drive(run: &Run<'_>, folder: &Folder, mut journal: Journal) -> Result<Outcome, Failure> {
    let has_release = folder.release_sha256().is_ok_and(|sha256| sha256 == journal.sha256);
    let ending = loop {
        let observed = Observed { executable: VERSION, installed: run.installed().await?, has_release };
        match journal.next(&observed) {
            Next::Run(step) => journal.step = step,
            Next::End(ending) => break ending,
            Next::Refuse => {
                let Journal { from, to, .. } = &journal;
                return Err(refused(format!(
                    "the upgrade from {from} to {to} has not finished, and this is {VERSION}"
                ))
                .hint(format!("run `bko-install cluster upgrade` with the executable of {from}")));
            }
        }
        run.store.update(|state| state.running = Some(journal.clone())).await?;
        run.say(&journal.step.to_string());
        let result = match journal.step {
            Step::Prepare => prepare(run, folder, &mut journal).await,
            Step::Apply => apply(run, folder).await,
            Step::Check => working::require_all(run, &mut journal, &folder.release()).await,
            Step::Replace => folder.replace(&run.executable).map_err(|error| {
                Setback::Other(format!("cannot replace the executable {:?}: {error}", run.executable))
            }),
            Step::Rollback => roll_back(run, folder, &mut journal, &observed).await,
        };
        // No rollback follows the preparation, so its cause is in the very next line.
        if journal.step != Step::Prepare
            && let Err(Setback::Release(cause) | Setback::Other(cause)) = &result
        {
            run.say(cause);
        }
        if let Some(ending) = journal.advance(result) {
            break ending;
        }
    };
    let time = now();
    let ended = run.store.update(|state| {
        if state.running.is_some() {
            state.end(&journal, &ending, time);
            if let Some(event) = state.events.last_mut() {
                advise_on_trial(event);
            }
        }
    });
    ended.await?;
    let mut event = journal.event(&ending, time);
    advise_on_trial(&mut event);
    Ok(event.into())
}

/// The same migrations fail on the same data again, so the usual hint to try again would lead nowhere.
fn advise_on_trial(event: &mut Event) {
    if event.kind == Kind::Failed && event.message.contains(TRIAL_FAILED) {
        event.hint = Some(format!(
            "nothing was changed; you need a later release, unless you repair the cause and then run \
             `bko-install cluster upgrade {}`",
            event.version
        ));
    }
}

async fn prepare(run: &Run<'_>, folder: &Folder, journal: &mut Journal) -> Result<(), Setback> {
    if !journal.skips_verify {
        run.say("  running `cluster verify`, to learn what works now");
        journal.working.extend(working::verified(run, &run.executable).await?);
    }
    if !journal.skips_backup {
        run.say("  backing up");
        run.verb(&run.executable, &["backup"]).await.require(Setback::Other, "the backup failed")?;
    }
    run.say("  trying the migrations on a copy of the console's database");
    let rehearsal = child::run(&mut run.command(&folder.release(), &["database", "rehearse", "--json"])).await;
    rehearsal.require(Setback::Release, TRIAL_FAILED)
}

async fn apply(run: &Run<'_>, folder: &Folder) -> Result<(), Setback> {
    let flags = folder.flags().map_err(|error| Setback::Other(format!("cannot read the saved flags: {error}")))?;
    let timeout = format!("--timeout={}ms", run.args.timeout.as_millis());
    let words = ["init", "--keep-failed", "--wait-dns=false", "--json", timeout.as_str()];
    let init = run.install_verb(&folder.release(), &words, &flags).await;
    // Another installer is running, or the cluster has changed since the plan and now needs a consent.
    let is_hindered = init.result()["reason"] == "TooMany" || init.has_code(Code::Refused);
    let blame: fn(String) -> Setback = if is_hindered { Setback::Other } else { Setback::Release };
    init.require(blame, "the new version could not be installed")
}

async fn roll_back(
    run: &Run<'_>,
    folder: &Folder,
    journal: &mut Journal,
    observed: &Observed<'_>,
) -> Result<(), Setback> {
    match &observed.installed {
        // An earlier run has done this much, or a person has, whose later changes must stay.
        Some(installed) if installed.is_complete && installed.version == journal.from => {}
        None if observed.has_release => {
            let revision = journal.revision.to_string();
            let rollback = run.verb(&folder.release(), &["rollback", &revision]).await;
            rollback.require(Setback::Other, "the new version's `cluster rollback` failed")?;
        }
        _ => {
            let place = WhereArgs { namespace: Some(run.namespace.clone()) };
            let returned = Box::pin(return_to(&run.cluster(), run.global, &place, journal.revision)).await;
            returned.map_err(|failure| Setback::Other(failure.into_problem().error))?;
        }
    }
    working::require_old_version(run, journal).await.map_err(Setback::Other)
}

#[cfg(test)]
mod tests {
    use super::super::outcome::event;
    use super::*;

    #[test]
    fn only_a_failed_trial_asks_for_a_later_release() {
        for (kind, cause, is_advised) in [
            (Kind::Failed, TRIAL_FAILED, true),
            (Kind::Interrupted, TRIAL_FAILED, false),
            (Kind::Failed, "no pod", false),
        ] {
            let mut ended = event(kind, "0.3.5", &format!("0.3.3 still runs: {cause}: why"), Some("try again"));
            advise_on_trial(&mut ended);
            assert_eq!(ended.hint.unwrap().starts_with("nothing was changed; you need a later release"), is_advised);
        }
    }
}
