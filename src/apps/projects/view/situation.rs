//! How an app is, in plain words. Pure.

use bko_apps_core::api::{App, AppPhase, AppStatus, WAITING_FOR_ACCEPTANCE, annotation};
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::Serialize;

use crate::ops::ready;
use crate::routing::ops::domains::trouble;

/// Why an app is as it is, and what to do.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "AppSituation")]
pub(crate) struct Situation {
    /// What goes on, what is waited for, or what is wrong.
    pub why: String,
    /// What to do, where the cause has no hint.
    pub advice: Option<&'static str>,
    /// Whether it stays so until somebody acts.
    pub needs_person: bool,
}

impl Situation {
    pub(crate) fn of(app: &App) -> Self {
        let none = AppStatus::default();
        let status = app.status.as_ref().unwrap_or(&none);
        let (reason, message) = ready(&status.conditions);
        let is_seen = status.observed_request.as_ref() == app.annotations().get(annotation::REQUEST)
            && status.observed_generation >= app.metadata.generation;
        if reason.is_empty() || (!is_seen && reason != "NoAccess") {
            let advice =
                Some("if this takes more than a minute, ask an administrator to run `bko-install cluster check`");
            return Self { why: "waiting for the last change to start".into(), advice, needs_person: false };
        }
        let phase = status.phase.unwrap_or_default();
        let is_stuck = phase == AppPhase::Failed
            || (phase == AppPhase::Pending && !["NoSource", "WaitingForAddon"].contains(&reason));
        let host =
            status.domains.iter().filter(|host| host.reason.is_some()).find_map(|host| Some((host, trouble(host)?)));
        let runs = matches!(phase, AppPhase::Running | AppPhase::Sleeping);
        if let Some(why) = trouble_of_schedules(status).filter(|_| runs && host.is_none()) {
            let advice =
                Some("see the job's logs for the cause; start a new run to try again, or stop a run that hangs");
            return Self { why, advice, needs_person: true };
        }
        match host.filter(|_| runs) {
            Some((host, why)) => {
                let why = if why.contains(&host.host) { why } else { format!("{}: {why}", host.host) };
                Self { why, advice: Some("the app is running; see its domains for what to fix"), needs_person: true }
            }
            None => Self { why: message.into(), advice: advice(reason), needs_person: is_stuck },
        }
    }
}

fn trouble_of_schedules(status: &AppStatus) -> Option<String> {
    status.processes.iter().find_map(|(name, process)| {
        let schedule = process.schedule.as_ref()?;
        schedule.skip_message(name).or_else(|| schedule.failure_message(name))
    })
}

fn advice(reason: &str) -> Option<&'static str> {
    Some(match reason {
        "Queued" => "the build is queued, and starts automatically",
        "WaitingForAddon" => "the deploy continues automatically when the add-on is ready",
        "RegistryUnavailable" => {
            "this is retried automatically; check the image's name, because the registry in that name is \
                 contacted directly and not through a mirror, or ask an administrator to run `bko-install cluster \
                 check`"
        }
        "SourceUnavailable" => {
            "check the repository's address, the revision, and the Secret that gives access to the repository"
        }
        "QuotaExceeded" => "run fewer or smaller instances, or ask an administrator for a larger quota",
        "NoAccess" => "ask an administrator to repair the app by running `bko-install app create` for it again",
        "AccessTooOpen" | "AccessNotChosen" => {
            "ask an admin of the project to choose who can open the app, under Access"
        }
        "AccessForbidden" => {
            "remove that key from shpyrd.yaml, or ask an admin of the project to set it: `access` under Access, and \
             `exposure` with `bko-install app exposure`"
        }
        "SettingsForbidden" => {
            "keep those settings as the app has them, or ask a person with the role that the message names to deploy \
             this once"
        }
        "SwitchRefused" => {
            "in shpyrd.yaml, name the add-ons and volumes that the app uses now, or switch to the others with \
             `bko-install app deploy --switch-to NAME` or `git push -o switch-to=NAME`"
        }
        "VolumeMissing" => {
            "a new volume is empty, so if this one was deleted, restore its backup under Deleted data, or mount \
             another volume"
        }
        WAITING_FOR_ACCEPTANCE => "read the rehearsal's report, and then accept it or cancel the change",
        "Cancelled" => "try the change again, or deploy another version",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::api::view::snapshot;
    use crate::ops::not_ready_for;

    fn app(phase: &str, reason: &str, domains: Value) -> App {
        let ready = not_ready_for(reason, "as it says");
        snapshot(json!({"status": {"phase": phase, "conditions": [ready], "domains": domains}})).app
    }

    #[test]
    fn only_what_does_not_pass_by_itself_needs_a_person() {
        for (phase, reason, want) in [
            ("Failed", "CrashLoop", true),
            ("Pending", "SourceUnavailable", true),
            ("Pending", WAITING_FOR_ACCEPTANCE, true),
            ("Pending", "NoSource", false),
            ("Building", "Queued", false),
            ("Sleeping", "Sleeping", false),
        ] {
            let found = Situation::of(&app(phase, reason, json!([])));
            assert_eq!((found.needs_person, &*found.why), (want, "as it says"), "{reason}");
        }
    }

    #[test]
    fn a_host_in_trouble_is_told_while_the_app_runs() {
        let hosts = json!([{"host": "a.test", "served": true}, {"host": "b.test", "reason": "DnsWrong"}]);
        let found = Situation::of(&app("Running", "Running", hosts.clone()));
        assert_eq!((found.needs_person, &*found.why), (true, "b.test: DnsWrong"));
        assert_eq!(Situation::of(&app("Failed", "CrashLoop", hosts)).why, "as it says");
    }

    #[test]
    fn a_schedule_that_fails_or_skips_is_told_while_the_app_runs() {
        let told = |result: &str, skipped: u32| {
            let last = json!({"name": "a", "result": result, "message": "ended so"});
            let schedule = json!({"cron": "@daily", "timeZone": "UTC", "last": last, "skipped": skipped});
            let mut app = app("Running", "Running", json!([]));
            app.status.as_mut().unwrap().processes =
                bko_base::json::from_value(&json!({"tick": {"schedule": schedule}})).unwrap();
            Some(Situation::of(&app)).filter(|found| found.needs_person).map(|found| found.why)
        };
        assert_eq!(told("TimedOut", 0).unwrap(), "the last run of tick ended so");
        assert_eq!(told("Succeeded", 2).unwrap(), "tick has skipped 2 runs");
        assert_eq!([told("Succeeded", 0), told("Stopped", 0)], [None, None]);
    }

    #[test]
    fn an_old_failure_is_not_that_of_a_new_request() {
        let mut app = app("Failed", "CrashLoop", json!([]));
        app.annotations_mut().insert(annotation::REQUEST.into(), "new".into());
        let found = Situation::of(&app);
        assert!(!found.needs_person && found.why.contains("waiting for the last change"), "{found:?}");
    }
}
