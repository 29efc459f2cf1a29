//! The order in which the processes of a stack start, and what is wrong with its order, host names and mounts. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::printable;

use super::processes::{RELEASE, WEB};
use super::{Problem, invalid, short_label};
use crate::api::{Binding, Mount, Process};
use crate::bindings::AddonKind;
use crate::project;

type Processes = BTreeMap<String, Process>;

/// The start of the name of a Service that gives a proxy a stable address. No workload's name can start so.
pub(crate) const STABLE_PREFIX: &str = "stable--";
const MAX_AFTER: usize = 64;
const MAX_HOST_NAMES: usize = 16;
const LONGEST_HOST_NAME: usize = 63;
const LONGEST_SUB_PATH: usize = 1024;

/// Whether these processes are services that find each other by name.
pub(crate) fn is_stack(processes: &Processes) -> bool {
    processes.values().any(|one| one.has_own_image() || !one.host_names.is_empty() || !one.after.is_empty() || one.once)
}

/// The names by which a process of a stack is reached.
pub(crate) fn host_names<'a>(name: &'a str, process: &'a Process) -> BTreeSet<&'a str> {
    if name == RELEASE || process.schedule.is_some() {
        return BTreeSet::new();
    }
    process.host_names.iter().map(String::as_str).chain([name]).collect()
}

/// The processes that `name` starts after, directly or through others.
pub(crate) fn needed<'a>(processes: &'a Processes, name: &str) -> BTreeSet<&'a str> {
    let direct = |name: &str| processes.get(name).map_or(&[][..], |process| process.after.as_slice());
    let (mut found, mut open) = (BTreeSet::new(), Vec::from_iter(direct(name)));
    while let Some(next) = open.pop() {
        if found.insert(next.as_str()) {
            open.extend(direct(next.as_str()));
        }
    }
    found
}

/// For each process, the length of the longest chain of processes that start before it.
pub(crate) fn stages(processes: &Processes) -> BTreeMap<&str, u32> {
    let mut sorted = Vec::from_iter(processes);
    // A process needs more processes than any of those that it needs.
    sorted.sort_by_cached_key(|(name, _)| needed(processes, name).len());
    let mut stages: BTreeMap<&str, u32> = BTreeMap::new();
    for (name, process) in sorted {
        let before = process.after.iter().filter_map(|other| stages.get(other.as_str()).copied()).max();
        stages.insert(name, before.map_or(0, |stage| stage + 1));
    }
    stages
}

/// Whether a process and all that it needs depend on no migration. A built image is the team's code, and may, unless
/// the release command itself waits for it.
fn can_start_early(processes: &Processes, name: &str) -> bool {
    let of_command = needed(processes, RELEASE);
    let has_image = |name: &str| {
        let is_early = |one: &Process| one.image.is_some() || (one.build.is_some() && of_command.contains(name));
        name != RELEASE && processes.get(name).is_some_and(is_early)
    };
    has_image(name) && needed(processes, name).into_iter().all(has_image)
}

/// The processes that start before the release command: those that it needs, and those that the app's own code needs.
pub(crate) fn early(processes: &Processes) -> BTreeSet<&str> {
    let clients = processes.iter().filter(|(name, process)| *name == RELEASE || process.image.is_none());
    clients.flat_map(|(name, _)| needed(processes, name)).filter(|name| can_start_early(processes, name)).collect()
}

/// Checks the settings of an App, whose image may declare further process types.
pub(super) fn check(processes: &Processes) -> Result<(), Problem> {
    for (name, process) in processes {
        let wrong = |fault: String| invalid::<()>(format!("processes.{name}.{fault}"));
        check_order(processes, name, process).or_else(wrong)?;
        check_host_names(name, process).or_else(wrong)?;
        process.volumes.iter().try_for_each(check_mount).or_else(wrong)?;
    }
    Ok(())
}

fn check_order(processes: &Processes, name: &str, process: &Process) -> Result<(), String> {
    if process.after.len() > MAX_AFTER {
        return Err(format!("after: expected at most {MAX_AFTER} process types"));
    }
    process.after.iter().try_for_each(|other| super::process_type(other)).map_err(|fault| format!("after: {fault}"))?;
    let closes_circle = |other: &&String| *other == name || needed(processes, other).contains(name);
    if let Some(other) = process.after.iter().find(closes_circle) {
        return Err(format!("after: {name} would wait for itself by waiting for {other}; remove one entry of `after`"));
    }
    let is_scheduled = |other: &&String| processes.get(*other).is_some_and(|other| other.schedule.is_some());
    if let Some(other) = process.after.iter().find(is_scheduled) {
        return Err(format!("after: {other} runs on a schedule, so nothing can wait for it; remove it from the list"));
    }
    let is_public = !process.sites.is_empty() || !process.public_ports.is_empty();
    let is_scaled = process.autoscale.is_some() || process.replicas.is_some_and(|count| count > 1);
    let faults = [
        (process.schedule.is_some() && !process.after.is_empty(), "after: a scheduled process cannot wait for others"),
        (process.once && [WEB, RELEASE].contains(&name), "once: this process type cannot have it; choose another name"),
        (process.once && process.schedule.is_some(), "once: set only one of once and schedule"),
        (process.once && is_scaled, "once: such a process has one instance; remove replicas and autoscale"),
        (process.once && is_public, "once: such a process cannot have sites or publicPorts"),
    ];
    faults.into_iter().find(|(is_wrong, _)| *is_wrong).map_or(Ok(()), |(_, fault)| Err(fault.to_owned()))
}

fn check_host_names(name: &str, process: &Process) -> Result<(), String> {
    if process.host_names.len() > MAX_HOST_NAMES {
        return Err(format!("hostNames: expected at most {MAX_HOST_NAMES}"));
    }
    if !process.host_names.is_empty() && (name == RELEASE || process.schedule.is_some()) {
        return Err("hostNames: a scheduled or release process cannot be reached by name".into());
    }
    for host in &process.host_names {
        short_label(host, LONGEST_HOST_NAME, "a host").map_err(|fault| format!("hostNames: {fault}"))?;
    }
    Ok(())
}

fn check_mount(mount: &Mount) -> Result<(), String> {
    let is_plain = |path: &str| {
        path.len() <= LONGEST_SUB_PATH
            && !path.contains(char::is_control)
            && path.split('/').all(|part| !["", ".", ".."].contains(&part))
    };
    if let Some(path) = mount.sub_path.as_deref().filter(|path| !is_plain(path)) {
        let found = printable::line(path, 64);
        return Err(format!(
            "volumes: subPath: expected a path inside the volume such as uploads/images, without . and .. and without \
             a / at either end, found \"{found}\""
        ));
    }
    if mount.path.starts_with('/') && mount.path.split('/').all(str::is_empty) {
        return Err("volumes: a volume cannot be mounted at /; choose a folder such as /data".into());
    }
    Ok(())
}

/// Checks all process types and bindings of a new release of the app `app`.
pub(crate) fn check_release(app: &str, processes: &Processes, bindings: &[Binding]) -> Result<(), Problem> {
    if !is_stack(processes) {
        return Ok(());
    }
    for (name, process) in processes {
        if let Some(other) = process.after.iter().find(|other| !processes.contains_key(*other)) {
            let all = Vec::from_iter(processes.keys().map(String::as_str)).join(", ");
            let mut message = format!("processes.{name}.after: there is no process type {other}; the types are {all}");
            if bindings.iter().any(|binding| binding.name == *other) {
                message.push_str(". Add-ons are ready before any process starts, so they need no `after`");
            }
            return Err(Problem::new("UnknownProcess", message));
        }
    }
    let mut of_command = processes.get(RELEASE).into_iter().flat_map(|command| &command.after);
    if let Some(other) = of_command.find(|other| !can_start_early(processes, other)) {
        return invalid(format!(
            "processes.{RELEASE}.after: {other}, or a process that it waits for, runs the app's image, which starts \
             only after the release command; remove {other} from the list"
        ));
    }
    check_clashes(app, processes, bindings)
}

/// Each name in a project is one Service, and so leads to one thing.
fn check_clashes(app: &str, processes: &Processes, bindings: &[Binding]) -> Result<(), Problem> {
    let mut claims: Vec<(String, String)> = Vec::new();
    for (name, process) in processes {
        let workload = process.port.map(|_| project::workload(app, name));
        let names = host_names(name, process).into_iter().map(str::to_owned).chain(workload);
        claims.extend(names.map(|host| (host, format!("the process {name}"))));
    }
    for binding in bindings {
        let Some(kind) = binding.addon_kind().filter(|kind| kind.has_server()) else { continue };
        let name = &binding.name;
        let mut names = vec![name.clone(), kind.server(name)];
        if kind == AddonKind::Postgres {
            names.extend(["rw", "ro", "r"].map(|suffix| format!("{name}-{suffix}")));
        }
        claims.extend(names.into_iter().map(|host| (host, format!("the add-on {binding}"))));
    }
    let mut owners = BTreeMap::new();
    for (host, owner) in &claims {
        if host.starts_with(STABLE_PREFIX) {
            return invalid(format!("the host name {host} of {owner} is reserved: choose another name"));
        }
        if let Some(other) = owners.insert(host, owner).filter(|other| *other != owner) {
            return invalid(format!(
                "the host name {host} would lead to both {other} and {owner}: rename one of them, or change hostNames"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use bko_base::json;
    use serde_json::{Value, json};

    use super::*;

    fn processes(raw: &Value) -> Processes {
        json::from_value(raw).unwrap()
    }

    #[test]
    fn a_wrong_order_host_name_or_mount_is_refused_with_its_place() {
        let mount = |path: &str, sub: &str| json!({"a": {"volumes": [{"name": "v", "path": path, "subPath": sub}]}});
        for (raw, want) in [
            (json!({"a": {"after": ["a"]}}), "a.after: a would wait for itself by waiting for a"),
            (json!({"a": {"after": ["b"]}, "b": {"after": ["c"]}, "c": {"after": ["a"]}}), "a.after: a would wait"),
            (json!({"a": {"after": ["b"]}, "b": {"schedule": "@daily"}}), "a.after: b runs on a schedule"),
            (json!({"a": {"after": ["B_"]}}), "a.after: \"B_\" is not a valid name"),
            (json!({"web": {"once": true}}), "web.once: this process type"),
            (json!({"a": {"once": true, "replicas": 2}}), "a.once: such a process has one instance"),
            (json!({"a": {"hostNames": ["my.db"]}}), "a.hostNames: \"my.db\" is not a valid name"),
            (mount("/data", "x/../.."), "a.volumes: subPath"),
            (mount("/data", "/x"), "a.volumes: subPath"),
            (mount("/", "x"), "a.volumes: a volume cannot be mounted at /"),
        ] {
            let said = check(&processes(&raw)).unwrap_err().message;
            assert!(said.starts_with(&format!("processes.{want}")), "{said}");
        }
        assert_eq!(check(&processes(&mount("/data", "x/y"))), Ok(()));
    }

    #[test]
    fn a_release_needs_known_processes_and_one_owner_for_each_name() {
        let bindings = [Binding { kind: "Postgres".into(), name: "db".into(), prefix: None, version: None }];
        let checked = |raw: Value| check_release("shop", &processes(&raw), &bindings);
        for (raw, want) in [
            (json!({"a": {"after": ["b"]}}), "there is no process type b"),
            (json!({"a": {"after": ["db"]}}), "no process type db; the types are a. Add-ons are ready before any"),
            (json!({"release": {"after": ["web"]}, "web": {}}), "runs the app's image"),
            (json!({"db": {"image": "i"}}), "db would lead to both the process db and the add-on Postgres db"),
            (json!({"a": {"hostNames": ["db-rw"]}}), "db-rw would lead to both"),
            (json!({"a": {"hostNames": ["shop-web"]}, "web": {"port": 80}}), "shop-web would lead to both"),
        ] {
            let said = checked(raw).unwrap_err().message;
            assert!(said.contains(want), "{said}");
        }
        assert!(!checked(json!({"a": {"after": ["b"]}})).unwrap_err().message.contains("Add-ons"));
        assert_eq!(checked(json!({"web": {"port": 80, "hostNames": ["shop-web"]}})), Ok(()));
        assert_eq!(checked(json!({"db": {}})), Ok(()), "an app that is no stack has no such names");
    }

    #[test]
    fn only_services_that_need_no_migration_start_before_the_release_command() {
        let all = processes(&json!({
            "db": {"image": "i", "after": ["init"]}, "init": {"image": "i", "once": true}, "mail": {"image": "i"},
            "search": {"image": "i", "after": ["release"]}, "proxy": {"image": "i", "after": ["web"]},
            "release": {}, "web": {"after": ["db", "search"]},
        }));
        assert_eq!(Vec::from_iter(early(&all)), ["db", "init"]);
        assert_eq!(["init", "db", "web", "proxy"].map(|name| stages(&all)[name]), [0, 1, 2, 3]);
    }
}
