//! The keys that Dokku has added to `app.json`: schedules, health checks and a release command.

use bko_apps_core::validate::{RELEASE, WEB};
use serde_json::json;

use super::Types;
use crate::import::{Node, Plan, duration};

pub(super) fn read(top: &Node<'_>, types: &mut Types, plan: &mut Plan) {
    let scripts = top.get("scripts").get("dokku");
    let predeploy = scripts.get("predeploy");
    match predeploy.text() {
        Some(line) if types.insert(RELEASE.into()) => {
            plan.set(&predeploy, &["processes", RELEASE, "command"], line);
            predeploy.remark("it is the release command, so files that it writes do not reach the image");
        }
        Some(_) => predeploy.leave("there is already a release command; combine the two in the Procfile"),
        None => {}
    }
    let postdeploy = scripts.get("postdeploy");
    postdeploy.leave("nothing runs after a release; add it to the release command, or run it from your CI");
    top.get("healthchecks").entries().iter().for_each(|checks| health_check(checks, types, plan));
    for (job, number) in top.get("cron").items().iter().zip(1..) {
        cron(job, &format!("cron-{number}"), types, plan);
    }
}

fn cron(job: &Node<'_>, name: &str, types: &Types, plan: &mut Plan) {
    let (command, schedule) = (job.get("command"), job.get("schedule"));
    let Some((line, times)) = command.text().zip(schedule.text()) else {
        return job.leave("expected a command and a schedule; add the job to processes");
    };
    if job.peek()["maintenance"] == true {
        return job.leave("this job is disabled; add it to processes when you want it to run");
    }
    if types.contains(line.trim()) {
        return job
            .leave("this job refers to a process type in the Procfile; give that type the schedule in processes");
    }
    if types.contains(WEB) {
        // Beside a type with a command of its own, the image's command runs only if it is asked for.
        plan.assume(&["processes", WEB], json!({}));
    }
    plan.set(&command, &["processes", name, "command"], line);
    plan.set(&schedule, &["processes", name, "schedule"], times);
    job.get("maintenance").needless("the job is enabled");
    match job.get("concurrency_policy") {
        policy if policy.peek() == "forbid" => policy.needless("runs never overlap"),
        policy => policy.leave("runs never overlap: a run is skipped while the previous one is still running"),
    }
}

fn health_check(checks: &Node<'_>, types: &Types, plan: &mut Plan) {
    let name = plan.process(checks, checks.key());
    if !types.contains(&name) {
        return checks.leave("no Procfile gives this process type a command; add it there, or to processes");
    }
    let mut has_one = false;
    for check in checks.items() {
        let key = |key| ["processes", name.as_str(), "healthCheck", key];
        let (path, command) = (check.get("path"), check.get("command"));
        if has_one {
            check.leave("a process type has one health check, and an earlier one is used");
            continue;
        } else if let Some(text) = path.text() {
            plan.set(&path, &key("path"), text);
        } else if let Some(words) = command.words() {
            plan.set(&command, &key("command"), words);
        } else {
            check.leave("a health check has a path or a command; without one, the check connects to the port of web");
            continue;
        }
        has_one = true;
        for (theirs, ours) in [("timeout", "timeout"), ("wait", "interval")] {
            let from = check.get(theirs);
            match from.number().map(u64::try_from) {
                Some(Ok(seconds @ 1..=86_400)) => plan.set(&from, &key(ours), duration(seconds)),
                Some(_) => from.leave("expected 1 to 86400 seconds; set it in healthCheck"),
                None => {}
            }
        }
        check.needless_all(&["name", "description"].map(|key| (key, "it only describes the check")));
        let why = "one health check covers all phases, and an instance has until rollout.deadline to pass it";
        check.needless_all(&["type", "attempts", "initialDelay"].map(|key| (key, why)));
    }
}
