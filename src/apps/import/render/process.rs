//! The services of one image → process types. Pure.

use std::time::Duration;

use bko_apps_core::validate::{RELEASE, WEB};
use serde_json::json;

use super::super::{Node, Plan, Volume, amounts, words};
use super::paths::Paths;
use super::{ANYWHERE, PREVIEWS, runtime, text};

/// All that these do, buildpacks do too.
const INSTALLS: [&str; 7] = [
    "npm ci",
    "npm install",
    "yarn",
    "yarn install",
    "pnpm install",
    "bundle install",
    "pip install -r requirements.txt",
];
/// After this time Render ends the run of a cron job.
const LONGEST_RUN: &str = "12h";

/// Returns the services that have become processes.
pub(super) fn read<'s, 'a>(services: &[&'s Node<'a>], paths: &Paths, plan: &mut Plan) -> Vec<&'s Node<'a>> {
    let web = ["web", "pserv"].iter().find_map(|kind| services.iter().position(|one| text(one, "type") == *kind));
    let mut web_port = None;
    let mut carried = Vec::new();
    for (at, service) in services.iter().enumerate() {
        let name = service.get("name");
        let process = match name.text() {
            _ if Some(at) == web => WEB.to_owned(),
            own => words::other_type(plan, &name, &own.unwrap_or_else(|| text(service, "type").into())),
        };
        let keys = ["dockerCommand", "startCommand"].map(|key| service.get(key));
        let command = keys.iter().find_map(|from| Some((from, words::in_shell(&paths.rewrite(from, &from.text()?)))));
        let has_command = command.as_ref().is_some_and(|(from, line)| words::command(plan, from, &process, line));
        if !has_command && process != WEB && (web.is_some() || at > 0 || text(service, "type") == "cron") {
            service.leave("only web runs the image's default command; write out the command under `processes`");
            continue;
        }
        // A worker that runs the image's own command can only do that as web.
        let process = if has_command { process } else { WEB.to_owned() };
        let kind = service.get("type");
        match kind.text().unwrap_or_default().as_str() {
            "cron" => schedule(service, &process, plan),
            "worker" if process == WEB => {
                plan.set(&kind, &["processes", WEB, "healthCheck", "disabled"], true);
                kind.remark("runs as web, without a route");
            }
            "worker" => {}
            _ => listen(service, &process, command.and_then(|(_, line)| words::port(&line)), &mut web_port, plan),
        }
        instances(service, &process, plan);
        settings(service, &process, paths, plan);
        disk(service, &process, paths, plan);
        carried.push((process, *service));
    }
    if web.is_none_or(|at| text(services[at], "type") != "web") {
        plan.assume(&["exposure"], "internal");
    } else if let Some(list) = web.map(|at| services[at].get("ipAllowList")).filter(is_restrictive) {
        plan.keep_private(&list, "only some addresses may reach it");
    }
    if !carried.iter().any(|(process, _)| process == WEB) {
        // The image's own command would run as web.
        plan.assume(&["processes", WEB, "replicas"], 0);
    }
    carried.into_iter().map(|(_, service)| service).collect()
}

/// Whether an `ipAllowList` keeps anybody out. An empty one admits nobody.
fn is_restrictive(list: &Node<'_>) -> bool {
    list.exists() && !list.items().iter().any(|rule| text(rule, "source") == "0.0.0.0/0")
}

fn schedule(service: &Node<'_>, process: &str, plan: &mut Plan) {
    let from = service.get("schedule");
    if let Some(schedule) = from.text() {
        plan.set(&from, &["processes", process, "schedule"], schedule);
        plan.set(&from, &["processes", process, "timeout"], LONGEST_RUN);
    } else {
        service.get("type").leave("it has no schedule, so it would always run; give it one");
    }
}

/// Render looks for the port that a service opens. Here its variable or its command must tell.
fn listen(service: &Node<'_>, process: &str, in_command: Option<u16>, web_port: &mut Option<u16>, plan: &mut Plan) {
    let kind = service.get("type");
    let variable = service.get("envVars").items().into_iter().find(|one| text(one, "key") == "PORT");
    let in_variable = variable.and_then(|one| amounts::port(&one.get("value").text()?));
    let port = in_command.or(in_variable);
    if process == WEB {
        *web_port = port;
        plan.set(&kind, &["processes", WEB], port.map_or_else(|| json!({}), |port| json!({"port": port})));
    } else if !plan.private_port(&kind, process, port.unwrap_or(10000), *web_port) {
        return;
    }
    let check = service.get("healthCheckPath");
    if let Some(path) = check.text().filter(|path| !path.is_empty()) {
        plan.set(&check, &["processes", process, "healthCheck", "path"], path);
    }
}

fn instances(service: &Node<'_>, process: &str, plan: &mut Plan) {
    let (count, scaling) = (service.get("numInstances"), service.get("scaling"));
    let (least, most) = (scaling.get("minInstances"), scaling.get("maxInstances"));
    if let (Some(min), Some(max)) = (least.number(), most.number()) {
        let mut autoscale = json!({"min": min, "max": max});
        if let Some(percent) = scaling.get("targetCPUPercent").number() {
            autoscale["cpuPercent"] = percent.into();
        }
        plan.set(&most, &["processes", process, "autoscale"], autoscale);
        scaling.leave_all(&[("targetMemoryPercent", "autoscaling uses only the CPU load")]);
        count.needless("scaling replaces it");
    } else {
        scaling.leave("expected minInstances and maxInstances");
        if let Some(replicas) = count.number() {
            plan.set(&count, &["processes", process, "replicas"], replicas);
        }
    }
}

fn disk(service: &Node<'_>, process: &str, paths: &Paths, plan: &mut Plan) {
    let disk = service.get("disk");
    let from = disk.get("mountPath");
    let Some(path) = from.text().map(|path| paths.of_disk(service, &from, &path)) else { return };
    // Render's default.
    let size = format!("{}Gi", disk.get("sizeGB").number().unwrap_or(10));
    let name = disk.get("name").text().unwrap_or_else(|| process.to_owned());
    // Each service has a disk of its own, even if their names are the same.
    plan.volume(&from, process, &Volume { identity: process, name: &name, size: Some(&size) }, &path);
    plan.root_for_volume(&from, &path);
    from.remark("the volume starts empty; copy its files over");
}

fn settings(service: &Node<'_>, process: &str, paths: &Paths, plan: &mut Plan) {
    let release = service.get("preDeployCommand");
    if let Some(line) = release.text().filter(|line| !line.trim().is_empty()) {
        words::command(plan, &release, RELEASE, &words::in_shell(&paths.rewrite(&release, &line)));
    }
    let delay = service.get("maxShutdownDelaySeconds");
    amounts::set_time(plan, &delay, &["processes", process, "stopTimeout"], delay.text(), Duration::from_secs(1));
    let build = service.get("buildCommand");
    if INSTALLS.contains(&text(service, "buildCommand").trim()) {
        build.needless("the build installs the dependencies");
    } else {
        build.leave(
            "the build does not run this command; put its steps into a Dockerfile or the package's script `build`, \
             and a migration into the process `release`",
        );
    }
    let size = service.get("plan");
    if matches!(text(service, "plan"), "free" | "starter") {
        size.needless("the default size has at least as much memory");
    } else {
        size.leave("a process has 512Mi and one shared CPU; set its `size` or `memory` for more");
    }
    // They are the same for all these services, and the first has been read.
    runtime(service).take();
    service.get("image").get("url").take();
    for key in ["rootDir", "dockerContext", "dockerfilePath"] {
        service.get(key).take();
    }
    let (git, login) =
        ("`bko-install app deploy --git URL` follows a branch", "store it with `bko-install app credentials`");
    service.needless_all(&[("region", ANYWHERE)]);
    service.get("image").leave_all(&[("creds", login)]);
    service.leave_all(&[
        ("repo", "a deploy builds this folder; `bko-install app deploy --git URL` builds a repository"),
        ("branch", git),
        ("autoDeploy", git),
        ("autoDeployTrigger", git),
        ("buildFilter", "path filters are not imported, so every commit is built"),
        ("domains", "add each with `bko-install app domains add`, which shows what to change in DNS"),
        ("initialDeployHook", "run it with `bko-install app run` after the first deploy"),
        ("afterFirstDeployCommand", "run it with `bko-install app run` after the first deploy"),
        ("registryCredential", login),
        ("ipAllowList", "the edge proxy does not filter by IP address; `access` can require visitors to sign in"),
        ("maintenanceMode", "use `bko-install app maintenance on`"),
        ("previews", PREVIEWS),
        ("previewPlan", PREVIEWS),
        ("pullRequestPreviewsEnabled", PREVIEWS),
    ]);
}
