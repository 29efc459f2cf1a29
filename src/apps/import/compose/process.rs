//! The services of one image → process types. Pure.

use std::time::Duration;

use bko_apps_core::validate::{RELEASE, WEB};
use serde_json::json;

use super::super::{Folder, Node, Plan, amounts, words};
use super::interpolation::Dotenv;
use super::jobs::{self, Role};
use super::merged::Merged;
use super::service::Service;
use super::user::{self, Carried};
use super::{build, exposure, hosts, ports, probe, volumes};

pub(super) const SECRETS: &str = "secrets are not mounted as files; change the app to read a config var";
pub(super) const CONFIGS: &str = "copy the file into the image";
const SECOND: Duration = Duration::from_secs(1);

const NEEDLESS: [(&str, &str); 7] = [
    ("restart", "a process that exits is always restarted"),
    ("container_name hostname", "the platform names its instances"),
    ("depends_on links", "add-ons are ready, and the release command has finished, before a process starts"),
    ("networks", "each app has a network of its own"),
    ("logging", "`bko-install app logs` shows the output, and a drain can send it elsewhere"),
    ("stdin_open tty develop pull_policy", "this applies only to Docker on your machine"),
    ("profiles", "the service is already selected"),
];
const LEFT: [(&str, &str); 12] = [
    ("group_add", "add the user to the group in the Dockerfile"),
    ("working_dir", "set the folder in the Dockerfile, with WORKDIR"),
    ("stop_signal", "set the signal in the Dockerfile, with STOPSIGNAL"),
    ("init", "use an init such as tini as the image's ENTRYPOINT"),
    ("platform", "set it in `build.arch`, if it differs from the nodes' architecture"),
    ("labels", "labels have no effect; list hosts under `domains`, and jobs as processes with a `schedule`"),
    ("secrets", SECRETS),
    ("configs", CONFIGS),
    ("tmpfs shm_size read_only", "a process has a writable file system, which is deleted with its instance"),
    ("extra_hosts dns dns_search network_mode", "a process has the cluster's network and DNS"),
    ("volumes_from", "processes share files through a bucket, or a volume created with --shared"),
    (
        "privileged cap_add cap_drop devices gpus ipc pid runtime security_opt sysctls ulimits",
        "the platform decides what a process may do on its node",
    ),
];

/// Returns the services that have become processes, with `web` first.
pub(super) fn read<'s, 'a>(
    services: &[&'s Service<'a>],
    all: &[Service<'a>],
    folder: &Folder<'_>,
    dotenv: &Dotenv,
    plan: &mut Plan,
) -> Vec<&'s Service<'a>> {
    let mut services = services.to_vec();
    services.sort_by_key(|one| {
        (
            jobs::role(one, all, dotenv) != Role::Lasting,
            jobs::is_off(one, dotenv),
            !ports::serves(one, dotenv),
            exposure::reach(one, dotenv),
            one.is_guarded(),
            !one.has_usual_name(),
            !ports::is_implied(one),
            one.keys.get("command").exists(),
            // Of several jobs, a migration is the release command.
            jobs::is_named_migration(one) == (jobs::role(one, all, dotenv) == Role::Lasting),
        )
    });
    build::read(&services, folder, dotenv, plan);
    let (mut carried, mut web_port, mut has_release) = (Vec::new(), None, false);
    for (at, service) in services.into_iter().enumerate() {
        let process =
            if at == 0 { Some(WEB.to_owned()) } else { process_type(service, has_release, all, dotenv, plan) };
        let Some(process) = process else { continue };
        has_release |= process == RELEASE;
        let command = command(service, &process, all, dotenv, plan);
        if command.is_none() && process != WEB {
            service.keys.leave(
                "this service has no command that can be imported, and only web runs the image's default command",
            );
            continue;
        }
        if [WEB, RELEASE].contains(&process.as_str()) && process != service.name {
            service.node.remark(&format!("runs as {process}"));
        }
        if process != RELEASE {
            let command = command.unwrap_or_default();
            if process == WEB {
                web_port = listen(service, &command, dotenv, plan);
            } else if let Some((from, port)) = ports::of_other(service, &command, dotenv) {
                plan.private_port(&from, &process, port, web_port);
            }
            // Another process may listen only on the loopback address, which a check by path does not reach.
            let port = web_port.filter(|_| process == WEB);
            health(&service.keys.get("healthcheck"), &process, port, all, dotenv, plan);
        }
        let mounts = volumes::read(service, &process, dotenv, plan);
        resources(&service.keys, &process, dotenv, plan);
        for (keys, why) in NEEDLESS {
            keys.split(' ').for_each(|key| service.keys.get(key).needless(why));
        }
        for (keys, advice) in LEFT {
            keys.split(' ').for_each(|key| service.keys.get(key).leave(advice));
        }
        carried.push(Carried { service, mounts });
    }
    if let Some(web) = carried.first() {
        exposure::write(web.service, web_port, all, dotenv, plan);
    }
    user::read(&carried, dotenv, plan);
    carried.into_iter().map(|process| process.service).collect()
}

/// The process type of a service other than `web`. None if it is left out.
fn process_type(
    service: &Service<'_>,
    has_release: bool,
    all: &[Service<'_>],
    dotenv: &Dotenv,
    plan: &mut Plan,
) -> Option<String> {
    let advice = match jobs::role(service, all, dotenv) {
        Role::Lasting => {
            if jobs::is_named_migration(service) {
                let remark =
                    "this service seems to keep running; if it is a migration that exits, name its process `release`";
                service.node.remark(remark);
            }
            return Some(words::other_type(plan, &service.node, &service.name));
        }
        Role::Release if !has_release => return Some(RELEASE.to_owned()),
        _ if jobs::is_off(service, dotenv) => "this service is disabled; to run it once, use `bko-install app run`",
        _ => "this service runs once; add it to the release command, or run it with `bko-install app run`",
    };
    service.keys.leave(advice);
    None
}

/// A list, or a line that no shell reads.
fn words_of(from: &Node<'_>, dotenv: &Dotenv) -> Option<Vec<String>> {
    match from.words() {
        Some(words) => words.iter().map(|word| dotenv.plain(from, word)).collect(),
        None => words::split(from, &dotenv.text(from)?),
    }
}

/// Returns the words that it has carried over.
fn command(
    service: &Service<'_>,
    process: &str,
    all: &[Service<'_>],
    dotenv: &Dotenv,
    plan: &mut Plan,
) -> Option<Vec<String>> {
    let (entrypoint, command) = (service.keys.get("entrypoint").last(), service.keys.get("command").last());
    let parts =
        Vec::from_iter([&entrypoint, &command].into_iter().flatten().map(|from| (from, words_of(from, dotenv))));
    let is_whole = parts.iter().all(|(from, words)| words.as_ref().is_some_and(|words| words::is_public(from, words)));
    if !is_whole {
        for (from, _) in parts.iter().filter(|(_, words)| words.is_some() && parts.len() > 1) {
            from.leave("`entrypoint` and `command` are carried over only together");
        }
        return None;
    }
    let from = parts.last()?.0;
    let words = Vec::from_iter(parts.iter().filter_map(|(_, words)| words.clone()).flatten());
    let carry_over = if entrypoint.is_some() { words::entrypoint } else { words::command };
    let is_set = carry_over(plan, from, process, &words);
    for other in reached(&words, all) {
        from.remark(&format!(
            "this refers to the host {other}, which does not exist here; use a variable, or remove the wait"
        ));
    }
    is_set.then_some(words)
}

/// The services whose hosts a command names.
fn reached<'s>(words: &[String], all: &'s [Service<'_>]) -> Vec<&'s str> {
    let line = words.join(" ");
    let mut hosts = hosts::in_text(&line);
    // As in `nc -z db 5432`.
    let parts = Vec::from_iter(line.split([' ', ';', '\n']));
    hosts.extend(parts.windows(2).filter(|pair| amounts::port(pair[1]).is_some()).map(|pair| pair[0]));
    all.iter().filter(|other| other.answers_to(&hosts)).map(|other| other.name.as_str()).collect()
}

/// Writes the port of `web` into the plan, and returns that port.
fn listen(service: &Service<'_>, command: &[String], dotenv: &Dotenv, plan: &mut Plan) -> Option<u16> {
    let web_port = ports::of_web(service, command, dotenv);
    plan.assume(&["processes", WEB], web_port.map_or_else(|| json!({}), |port| json!({"port": port})));
    if web_port.is_none() {
        service.node.remark(
            "this service declares no HTTP port, so it must listen on the image's port or on PORT; if it does not \
             listen, set `healthCheck.disabled`",
        );
    }
    web_port
}

fn health(check: &Merged<'_>, process: &str, port: Option<u16>, all: &[Service<'_>], dotenv: &Dotenv, plan: &mut Plan) {
    let at = |key| ["processes", process, "healthCheck", key];
    let test = check.get("test").last();
    let is_none = test.as_ref().is_some_and(|test| test.peek()[0] == "NONE");
    if is_none || check.get("disable").last().and_then(|flag| flag.flag()) == Some(true) {
        if let Some(from) = check.nodes().last().filter(|_| process == WEB) {
            // It replaces the image's own check.
            plan.set(from, &at("tcp"), true);
        }
        return check.take();
    }
    if let Some(test) = &test {
        let words = if test.peek().is_array() {
            words_of(test, dotenv)
        } else {
            dotenv.text(test).map(|line| vec!["CMD-SHELL".into(), line])
        };
        let hosts = reached(words.as_deref().unwrap_or_default(), all).join(", ");
        let path = words.as_deref().zip(port).and_then(|(words, port)| probe::path(words, port));
        match words.as_deref().filter(|words| words::is_public(test, words)) {
            Some(_) if !hosts.is_empty() => test.leave(&format!(
                "this check refers to the host {hosts}, which does not exist here, and would always fail; write \
                     `healthCheck` with localhost"
            )),
            Some(_) if path.is_some() => plan.set(test, &at("path"), path),
            Some([form, line @ ..]) if form == "CMD-SHELL" => plan.set(test, &at("command"), line.join(" ")),
            Some([form, words @ ..]) if form == "CMD" => plan.set(test, &at("command"), words::literal(words)),
            Some(_) => test.leave("expected a list that begins with CMD, CMD-SHELL or NONE"),
            None => {}
        }
    }
    for key in ["interval", "timeout"] {
        if let Some((from, time)) = dotenv.read(&check.get(key)) {
            amounts::set_time(plan, &from, &at(key), Some(time), SECOND);
        }
    }
    // `gracePeriod` would end a process that starts more slowly, which Docker does not.
    for key in ["start_period", "start_interval"] {
        check.get(key).needless("a process can take up to `rollout.deadline` to start");
    }
    check.get("retries").needless("an instance that keeps failing its check is restarted");
}

pub(super) fn resources(keys: &Merged<'_>, process: &str, dotenv: &Dotenv, plan: &mut Plan) {
    let at = |key| ["processes", process, key];
    let deploy = keys.get("deploy");
    let limits = deploy.get("resources").get("limits");
    for (from, count) in [deploy.get("replicas"), keys.get("scale")].iter().filter_map(|key| dotenv.read(key)) {
        match count.parse::<u32>() {
            Ok(count) => plan.set(&from, &at("replicas"), count),
            Err(_) => from.leave("expected a number"),
        }
    }
    for (from, size) in [limits.get("memory"), keys.get("mem_limit")].iter().filter_map(|key| dotenv.read(key)) {
        match amounts::size(&size, 1) {
            Some(size) => plan.set(&from, &at("memory"), size),
            None => from.leave("expected a size, such as 512m"),
        }
    }
    for (from, cpus) in [limits.get("cpus"), keys.get("cpus")].iter().filter_map(|key| dotenv.read(key)) {
        plan.set(&from, &at("cpu"), cpus);
        from.remark("the same amount is also reserved");
    }
    if let Some((from, time)) = dotenv.read(&keys.get("stop_grace_period")) {
        amounts::set_time(plan, &from, &at("stopTimeout"), Some(time), SECOND);
    }
    for key in [deploy.get("resources").get("reservations"), keys.get("mem_reservation")] {
        key.leave("a process reserves its limits, unless it has `resources.requests`");
    }
    for key in ["restart_policy", "update_config", "rollback_config", "placement", "labels"] {
        deploy.get(key).needless("the platform schedules, restarts and replaces instances");
    }
    deploy.get("mode").leave("a process has a number of instances; set its `replicas`");
}
