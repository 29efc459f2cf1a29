//! What works before an upgrade, and whether all of it works afterwards. IO: the API server, and `cluster verify`.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use bko_backup_cluster::Installation;
use bko_core::upgrade::{Journal, Setback};
use bko_engine::cli::exit::Failure;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::ListParams;
use serde_json::Value;
use tokio::time::{sleep, sleep_until};

use super::apps::{self, Silent};
use super::{POLL_INTERVAL, Run, clock};
use crate::installer::verify::sign_in::{self, Route};

/// The names of the checks in the journal.
const SIGN_INS: [(&str, Route); 2] = [("sign-in", Route::PortForward), ("public-sign-in", Route::PublicAddress)];
const VERIFY_PREFIX: &str = "verify/";

/// A new controller takes over only when the old one has stopped and given up its Lease, and may break the routes then.
const TAKEOVER_TIME: Duration = Duration::from_secs(20);
/// After a reboot, pods count as ready until their kubelet has said otherwise.
const READY_TIME: Duration = Duration::from_secs(6);
/// If the number of pods that are not ready stays the same for this long, waiting does not help.
const STUCK_TIME: Duration = Duration::from_secs(30);
const PODS_TIMEOUT: Duration = Duration::from_secs(300);

/// Why the apps do not answer as before.
struct Outage {
    cause: String,
    /// The UIDs of the apps, if the fault may be their own. Empty if it is the platform's.
    apps: BTreeSet<String>,
}

/// Notes in the journal whether people can sign in, and which apps answer.
pub(super) async fn note(run: &Run<'_>, installation: &Installation, journal: &mut Journal) -> Result<(), Failure> {
    run.say("checking which apps answer, and whether sign-in works");
    for (name, route) in SIGN_INS {
        match Box::pin(sign_in::check(&run.client, route)).await {
            Ok(passed) => journal.working.extend(passed.map(|_| name.to_owned())),
            Err(failure) => run.say(&format!("  not checked, as it fails already: {}", failure.into_problem().error)),
        }
    }
    if installation.rendered.families.contains("apps") {
        journal.answering = apps::answering(&run.client).await?;
    }
    Ok(())
}

/// The names of the steps of `cluster verify` that pass.
pub(super) async fn verified(run: &Run<'_>, executable: &Path) -> Result<Vec<String>, Setback> {
    let steps = verify(run, executable, Setback::Other).await?;
    for step in steps.iter().filter(|step| step["verdict"] == "fail") {
        let [step, message] = ["step", "message"].map(|field| step[field].as_str().unwrap_or_default());
        run.say(&format!("  not checked, as it fails already: {step}: {message}"));
    }
    Ok(steps.iter().filter(|step| matches!(step["verdict"].as_str(), Some("ok" | "warn"))).map(name).collect())
}

async fn verify(run: &Run<'_>, executable: &Path, blame: fn(String) -> Setback) -> Result<Vec<Value>, Setback> {
    let ended = run.verb(executable, &["verify"]).await;
    match ended.result()["steps"].as_array() {
        _ if ended.is_interrupted => Err(Setback::Interrupted),
        Some(steps) => Ok(steps.clone()),
        None => Err(blame(format!("`cluster verify` printed no report: {}", ended.error()))),
    }
}

fn name(step: &Value) -> String {
    format!("{VERIFY_PREFIX}{}", step["step"].as_str().unwrap_or_default())
}

/// Requires of the release everything that worked before. The quick checks come first, since apps may be down.
pub(super) async fn require_all(run: &Run<'_>, journal: &mut Journal, release: &Path) -> Result<(), Setback> {
    let taken_over = clock() + TAKEOVER_TIME;
    require_apps(run, journal).await?;
    require_sign_ins(run, journal).await.map_err(Setback::Release)?;
    if !journal.skips_verify {
        run.say("  running `cluster verify`");
        // It builds and deploys, so a single failure may be that of a registry or a busy node.
        match require_verified(run, journal, release).await {
            Err(Setback::Release(cause)) => {
                run.say(&format!("  trying once more, because {cause}"));
                require_verified(run, journal, release).await?;
            }
            result => result?,
        }
    }
    if !journal.answering.is_empty() {
        sleep_until(taken_over).await;
    }
    require_apps(run, journal).await
}

async fn require_apps(run: &Run<'_>, journal: &mut Journal) -> Result<(), Setback> {
    let Err(Outage { cause, apps }) = wait_for_apps(run, journal, run.args.check_timeout).await else { return Ok(()) };
    journal.failing_apps = apps;
    Err(Setback::Release(cause))
}

async fn require_verified(run: &Run<'_>, journal: &Journal, release: &Path) -> Result<(), Setback> {
    let steps = verify(run, release, Setback::Release).await?;
    let Some(step) = steps.iter().find(|step| step["verdict"] == "fail" && journal.working.contains(&name(step)))
    else {
        return Ok(());
    };
    let [step, message] = ["step", "message"].map(|field| step[field].as_str().unwrap_or_default());
    Err(Setback::Release(format!("the step {step} of `cluster verify` fails now: {message}")))
}

/// Requires after a return that the platform works as before. An app that has broken by itself is only noted.
pub(super) async fn require_old_version(run: &Run<'_>, journal: &mut Journal) -> Result<(), String> {
    // The old controller repairs the routes only once it has taken over.
    let outage = wait_for_apps(run, journal, run.args.check_timeout + TAKEOVER_TIME).await.err();
    match outage {
        Some(Outage { cause, apps }) if apps.is_empty() => return Err(cause),
        Some(Outage { cause, apps }) => journal.note_lasting_outage(&apps, &cause),
        None => {}
    }
    require_sign_ins(run, journal).await
}

async fn require_sign_ins(run: &Run<'_>, journal: &Journal) -> Result<(), String> {
    for (_, route) in SIGN_INS.into_iter().filter(|(name, _)| journal.working.contains(*name)) {
        let checked = Box::pin(sign_in::check(&run.client, route)).await;
        checked.map_err(|failure| failure.into_problem().error)?.ok_or("signing in is no longer offered")?;
    }
    Ok(())
}

async fn wait_for_apps(run: &Run<'_>, journal: &Journal, limit: Duration) -> Result<(), Outage> {
    let (start, mut awaited) = (clock(), journal.answering.clone());
    let checked = BTreeSet::from_iter(journal.answering.iter().map(|entry| &entry.uid)).len();
    while !awaited.is_empty() {
        let found = apps::silent(&run.client, &awaited).await;
        let outage = match found {
            Ok(silent) => {
                let Some(outage) = outage(&silent, checked) else { break };
                awaited = silent.into_iter().map(|silent| silent.entry).collect();
                outage
            }
            Err(error) => Outage { cause: format!("{error:#}"), apps: BTreeSet::new() },
        };
        if start.elapsed() >= limit {
            return Err(outage);
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// `checked` is the number of apps that answered before. Several of them do not all break by themselves.
fn outage(silent: &[Silent], checked: usize) -> Option<Outage> {
    let cause = match silent {
        [] => return None,
        [only] => only.cause.clone(),
        [first, more @ ..] => format!("{}, and {} more hosts or apps fail", first.cause, more.len()),
    };
    let apps = BTreeSet::from_iter(silent.iter().map(|silent| silent.entry.uid.clone()));
    let is_platform_at_fault = silent.iter().any(|silent| silent.is_unrouted) || (checked > 1 && apps.len() == checked);
    Some(Outage { cause, apps: if is_platform_at_fault { BTreeSet::new() } else { apps } })
}

/// Waits while the cluster's pods are starting, as they are after a reboot. Pods that never get ready do not stop a run.
pub(super) async fn wait_for_pods(run: &Run<'_>) {
    let pods = Api::<Pod>::all(run.client.clone());
    let unfinished = ListParams::default().fields("status.phase!=Succeeded,status.phase!=Failed");
    let (start, mut last) = (clock(), (None, clock()));
    while start.elapsed() < PODS_TIMEOUT {
        let listed = pods.list(&unfinished).await.ok();
        let starting = listed.map(|pods| pods.iter().filter(|pod| !is_ready(pod)).count());
        if starting != last.0 {
            last = (starting, clock());
        }
        if last.1.elapsed() >= if starting == Some(0) { READY_TIME } else { STUCK_TIME } {
            return;
        }
        sleep(POLL_INTERVAL).await;
    }
}

pub(super) fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

#[cfg(test)]
mod tests {
    use bko_core::upgrade::Answering;

    use super::*;

    #[test]
    fn a_missing_route_or_the_failure_of_all_apps_is_the_fault_of_the_platform() {
        for (uids, is_unrouted, checked, suspects) in [
            ("", false, 2, None),
            ("a", false, 1, Some(1)),
            ("aab", false, 3, Some(2)),
            ("a", true, 3, Some(0)),
            ("ab", false, 2, Some(0)),
        ] {
            let silent = Vec::from_iter(uids.chars().map(|uid| Silent {
                entry: Answering { uid: uid.into(), generation: 1, host: None },
                cause: String::new(),
                is_unrouted,
            }));
            assert_eq!(outage(&silent, checked).map(|outage| outage.apps.len()), suspects, "{uids} of {checked}");
        }
    }
}
