//! What Fly says of its Machines → the memory, the volumes and the stop time of each process. Pure.

use super::super::amounts::{self, GIB, MIB};
use super::super::{Node, Plan, Volume};
use super::{Group, SECOND, chosen};

pub(super) fn read(top: &Node<'_>, groups: &[Group], plan: &mut Plan) {
    let timeout = [top.get("kill_timeout"), top.get("experimental").get("kill_timeout")];
    if let Some((from, time)) = timeout.iter().find_map(|from| Some((from, from.text()?))) {
        for group in groups {
            amounts::set_time(plan, from, &["processes", &group.process, "stopTimeout"], Some(time.clone()), SECOND);
        }
    }
    let signal = top.get("kill_signal");
    if signal.peek() == "SIGTERM" {
        signal.needless("a process gets SIGTERM");
    } else {
        signal.leave("a process gets SIGTERM; if it needs this signal, set it as STOPSIGNAL in the Dockerfile");
    }
    for restart in top.get("restart").items() {
        if restart.get("policy").peek() == "never" {
            restart
                .leave("a process that exits is always restarted; give it a `schedule`, or use `bko-install app run`");
        } else {
            restart.needless("a process that exits is always restarted");
        }
    }
    for mount in [top.get("mounts").items(), top.get("mount").items()].concat() {
        volume(&mount, groups, plan);
    }
    sizes(&[top.get("vm").items(), top.get("compute").items()].concat(), groups, plan);
}

fn volume(mount: &Node<'_>, groups: &[Group], plan: &mut Plan) {
    let (source, initial) = (mount.get("source"), mount.get("initial_size"));
    let (Some(name), Some(path)) = (source.text(), mount.get("destination").text()) else {
        return mount.leave("expected a source and a destination");
    };
    let size = initial.text().and_then(|text| amounts::size(&text, GIB));
    if size.is_none() {
        initial.leave("expected a size, such as 10gb");
    }
    let users = chosen(mount, groups);
    if users.is_empty() {
        return mount.leave("no process that is carried over mounts it");
    }
    for (at, group) in users.into_iter().enumerate() {
        // At Fly each Machine has a disk of its own, also where they share its name.
        let name = if at == 0 { name.clone() } else { format!("{name}-{}", group.process) };
        let identity = format!("{} {path}", group.process);
        let volume = Volume { identity: &identity, name: &name, size: size.as_deref() };
        plan.volume(&source, &group.process, &volume, &path);
        plan.root_for_volume(&mount.get("destination"), &path);
    }
    source.remark("the volume starts empty; copy its files over");
    let (grow, copy) =
        ("enlarge the volume with `bko-install app volumes resize`", "no snapshots of a volume are taken");
    mount.leave_all(&[
        ("auto_extend_size_threshold", grow),
        ("auto_extend_size_increment", grow),
        ("auto_extend_size_limit", grow),
        ("snapshot_retention", copy),
        ("scheduled_snapshots", copy),
    ]);
}

/// A section that names a group wins over one for all.
fn sizes(sections: &[Node<'_>], groups: &[Group], plan: &mut Plan) {
    let mut sections = sections.to_vec();
    sections.sort_by_key(|vm| vm.get("processes").items().is_empty());
    let mut sized: Vec<&str> = Vec::new();
    for vm in sections {
        let users = chosen(&vm, groups).into_iter().map(|group| group.process.as_str());
        let users = Vec::from_iter(users.filter(|process| !sized.contains(process)));
        if users.is_empty() {
            vm.needless("every process that this applies to already has a size");
            continue;
        }
        if let Some((from, memory)) = memory(&vm) {
            for process in &users {
                plan.set(&from, &["processes", process, "memory"], memory.as_str());
            }
        }
        sized.extend(users);
        processors(&vm);
        let none = "a process has no GPU";
        vm.leave_all(&[
            ("gpus", none),
            ("gpu_kind", none),
            ("persist_rootfs", "only files in a volume survive a restart"),
        ]);
    }
}

/// They are not carried over: `cpu` would reserve what Fly only lends.
fn processors(vm: &Node<'_>) {
    for (key, default) in [("cpus", "1"), ("cpu_kind", "shared"), ("size", "shared-cpu-1x")] {
        let from = vm.get(key);
        let is_for_memory = key == "size" && !vm.get("memory").exists() && !vm.get("memory_mb").exists();
        match from.text() {
            Some(text) if text != default => {
                from.remark("a process may use one shared CPU; set its `cpu` or `size` for more");
            }
            Some(_) if !is_for_memory => from.needless("a process may use one shared CPU"),
            _ => {}
        }
    }
}

/// Its own, or that of its preset.
fn memory<'a>(vm: &Node<'a>) -> Option<(Node<'a>, String)> {
    let (own, old, preset) = (vm.get("memory"), vm.get("memory_mb"), vm.get("size"));
    let amount = |from: &Node<'_>| amounts::size(&from.text()?, MIB);
    if own.exists() && amount(&own) == amount(&old) {
        old.needless("`memory` has the same value");
    } else if own.exists() {
        old.leave("`memory` has a different value, which is used instead");
    }
    if let Some(from) = [own, old].into_iter().find(Node::exists) {
        let size = amount(&from);
        if size.is_none() {
            from.leave("expected a size, such as 512mb");
        }
        return Some((from, size?));
    }
    let name = preset.text()?;
    let (kind, cpus) = name.strip_suffix('x')?.rsplit_once('-')?;
    let each = match kind {
        "shared-cpu" => 256 * MIB,
        "performance" => 2 * GIB,
        _ => return None,
    };
    Some((preset, amounts::size(cpus, each)?))
}
