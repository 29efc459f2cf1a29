//! Two specs of an App → the changes that a limited caller may not make. Pure.
//!
//! The types that hold a protection are taken apart without `..`, so a new field does not compile until it has a rule
//! here, or a `_` that says that anybody who deploys may set it.

use std::collections::BTreeSet;
use std::path::Path;

use crate::api::{
    AppSpec, Binding, BuildSettings, EdgeSettings, Exposure, Git, Globals, Mount, OnFailure, PathRoute, Process,
    RehearsalSettings, Rollout, Site, Source, VolumeRequest,
};
use crate::image::user;
use crate::quantity::seconds;
use crate::sites;
use crate::validate::{WEB, is_run_by_hand};

pub(super) const REMOVES_SERVER: &str = "removes a process that serves requests";
const STOPS: &str = "scales to zero";
const RAISES: &str = "raises the limit";
const SWITCHES_OFF: &str = "switches it off";
const DIFFERS: &str = "differs from the app's";
/// What an absent `rollout.watch` counts as. It is the default of an installation.
const USUAL_WATCH_SECONDS: i32 = 7;

/// One change that needs the role `developer`.
pub(super) struct Excess {
    /// The setting, as `shpyrd.yaml` spells it.
    pub(super) key: String,
    /// What the change does. It quotes no value of a variable.
    pub(super) effect: String,
}

struct Comparison<'a> {
    before: &'a AppSpec,
    found: Vec<Excess>,
}

pub(super) fn compare(before: &AppSpec, after: &AppSpec) -> Vec<Excess> {
    let AppSpec {
        id,
        source,
        connection,
        build,
        processes,
        globals,
        rollout,
        rehearsal,
        domains,
        tls,
        edge,
        allow,
        exposure,
        access,
        bindings,
        volumes,
        review,
        maintenance,
        image: _,
        image_pull_secret: _,
        env: _,
        config: _,
        compatibility: _,
        updates: _,
        switched_off: _,
    } = after;
    let mut all = Comparison { before, found: Vec::new() };
    all.add_if(*id != before.id, "id", DIFFERS);
    all.add_if(*connection != before.connection, "connection", DIFFERS);
    all.add_if(*review != before.review, "review", DIFFERS);
    all.add_if(*maintenance && !before.maintenance, "maintenance", "stops serving requests");
    all.source(source.as_ref());
    all.build("build", &before.build, build);
    all.globals(globals);
    all.rollout(rollout);
    all.rehearsal(rehearsal);
    all.edge(*edge);

    let is_published = before.exposure == Some(Exposure::Internal) && *exposure != Some(Exposure::Internal);
    all.add_if(is_published, "exposure", "publishes an internal app");
    let is_opened = access.unwrap_or_default().is_more_open_than(before.access.unwrap_or_default());
    all.add_if(is_opened, "access", "opens the app");
    for (name, _) in sites::opened(before, after) {
        all.add(format!("sites.{name}.access"), "opens the site");
    }
    all.domains("domains", &before.domains, domains);
    all.add_if(tls.len() != before.tls.len() || tls.iter().any(|one| !before.tls.contains(one)), "tls", DIFFERS);
    for project in allow.iter().filter(|project| !before.allow.contains(project)) {
        all.add("allow", format!("lets {project} connect"));
    }

    all.bindings(bindings);
    for name in BTreeSet::from_iter(before.volumes.keys().chain(volumes.keys())) {
        all.volume(name, volumes.get(name));
    }
    for name in BTreeSet::from_iter(before.processes.keys().chain(processes.keys())) {
        all.process(name, processes.get(name));
    }
    all.found
}

impl Comparison<'_> {
    fn add(&mut self, key: impl Into<String>, effect: impl Into<String>) {
        self.found.push(Excess { key: key.into(), effect: effect.into() });
    }

    fn add_if(&mut self, is_excess: bool, key: impl Into<String>, effect: &str) {
        if is_excess {
            self.add(key, effect);
        }
    }

    /// The token of a named Secret is sent to the source's URL.
    fn source(&mut self, source: Option<&Source>) {
        let Some(Source { git: Some(git), blob: _, sub_path: _, app_path: _ }) = source else { return };
        let Git { url, credentials_secret, revision: _ } = git;
        let old = self.before.source.as_ref().and_then(|source| source.git.as_ref());
        let is_known = old.is_some_and(|old| old.url == *url && old.credentials_secret == *credentials_secret);
        self.add_if(credentials_secret.is_some() && !is_known, "git.credentialsSecret", "sends a Secret to that URL");
    }

    fn build(&mut self, key: &str, old: &BuildSettings, new: &BuildSettings) {
        let BuildSettings {
            root,
            strategy: _,
            env: _,
            builder: _,
            buildpacks: _,
            dockerfile: _,
            dockerfile_inline: _,
            target: _,
            r#static: _,
            secrets: _,
            arch: _,
            timeout: _,
        } = new;
        let is_weaker = matches!((old.root, *root), (Some(false), None) | (Some(false) | None, Some(true)));
        self.add_if(is_weaker, format!("{key}.root"), "lets the image run as root");
    }

    fn globals(&mut self, Globals { disabled, exclude }: &Globals) {
        let old = &self.before.globals;
        let gets_more = !disabled && (old.disabled || old.exclude.iter().any(|name| !exclude.contains(name)));
        self.add_if(gets_more, "globals", "gives the app variables that it was denied");
    }

    fn rollout(&mut self, Rollout { on_failure, backup, deadline: _, watch }: &Rollout) {
        let old = &self.before.rollout;
        let holds = *on_failure == Some(OnFailure::Hold) && old.on_failure != *on_failure;
        self.add_if(holds, "rollout.onFailure", "ends the automatic return");
        self.add_if(*backup == Some(false) && old.backup != *backup, "rollout.backup", "switches restore points off");
        let is_shorter =
            seconds(watch.as_ref(), USUAL_WATCH_SECONDS) < seconds(old.watch.as_ref(), USUAL_WATCH_SECONDS);
        self.add_if(is_shorter, "rollout.watch", "shortens the time in which a crash returns the release");
    }

    fn rehearsal(&mut self, new: &RehearsalSettings) {
        let RehearsalSettings {
            enabled,
            command,
            max_deleted_rows,
            max_changed_values,
            allow_drops,
            // These two are compared as durations.
            timeout: _,
            max_lock: _,
        } = new;
        let old = &self.before.rehearsal;
        self.add_if(old.enabled && !enabled, "rehearsal.enabled", SWITCHES_OFF);
        // Even a first command is a person's to choose, since one that passes lifts the hold of a renamed column.
        self.add_if(*command != old.command, "rehearsal.command", DIFFERS);
        self.add_if(new.timeout_seconds() > old.timeout_seconds(), "rehearsal.timeout", RAISES);
        self.add_if(new.max_lock_millis() > old.max_lock_millis(), "rehearsal.maxLock", RAISES);
        self.add_if(*max_deleted_rows > old.max_deleted_rows, "rehearsal.maxDeletedRows", RAISES);
        self.add_if(*max_changed_values > old.max_changed_values, "rehearsal.maxChangedValues", RAISES);
        self.add_if(*allow_drops && !old.allow_drops, "rehearsal.allowDrops", "lets a release drop data");
    }

    fn edge(&mut self, new: EdgeSettings) {
        let EdgeSettings { hsts, hsts_subdomains, affinity: _, redirect: _, compress: _, cdn: _, request_headers: _ } =
            new;
        let old = self.before.edge;
        self.add_if(old.hsts && !hsts, "edge.hsts", SWITCHES_OFF);
        self.add_if(old.hsts_subdomains && !hsts_subdomains, "edge.hstsSubdomains", SWITCHES_OFF);
    }

    /// A domain that is left out is offline, and the caller could not add it again.
    fn domains(&mut self, key: &str, old: &[String], new: &[String]) {
        for (verb, these, others) in [("adds", new, old), ("removes", old, new)] {
            for host in these.iter().filter(|host| !others.contains(host)) {
                self.add(key, format!("{verb} {host}"));
            }
        }
    }

    fn bindings(&mut self, new: &[Binding]) {
        let before = self.before;
        for old in &before.bindings {
            // The prefix counts by the variables that it gives.
            let Binding { kind, name, prefix: _, version: _ } = old;
            let is_same = |one: &Binding| one.kind == *kind && one.name == *name && one.variables() == old.variables();
            self.add_if(!new.iter().any(is_same), "bindings", &format!("detaches {old}"));
        }
    }

    fn volume(&mut self, name: &str, new: Option<&VolumeRequest>) {
        let old = self.before.volumes.get(name).cloned().unwrap_or_default();
        let VolumeRequest { backups, stop_for_backup, size: _, storage_class: _, shared: _ } =
            new.cloned().unwrap_or_default();
        self.add_if(backups == Some(false) && old.backups != backups, format!("volumes.{name}.backups"), SWITCHES_OFF);
        self.add_if(old.stop_for_backup && !stop_for_backup, format!("volumes.{name}.stopForBackup"), SWITCHES_OFF);
    }

    /// A process type that a spec does not name has the default settings, if the image defines it.
    fn process(&mut self, name: &str, new: Option<&Process>) {
        let (before, unnamed) = (self.before, Process::default());
        let old = before.processes.get(name).unwrap_or(&unnamed);
        let Process {
            replicas,
            autoscale,
            sleep,
            schedule,
            once,
            volumes,
            env,
            user,
            build,
            sites,
            paths,
            public_ports,
            health_check,
            command: _,
            args: _,
            port: _,
            protocol: _,
            size: _,
            resources: _,
            time_zone: _,
            timeout: _,
            stop_timeout: _,
            image: _,
            working_dir: _,
            files: _,
            shared_memory: _,
            temporary_folders: _,
            temporary_size: _,
            hostname: _,
            host_names: _,
            after: _,
        } = new.unwrap_or(&unnamed);
        let key = |field: &str| format!("processes.{name}.{field}");

        let was_stopped = old.replicas.map_or(is_run_by_hand(name) && old.autoscale.is_none(), |count| count < 1);
        self.add_if(replicas.is_some_and(|count| count < 1) && !was_stopped, key("replicas"), STOPS);
        self.add_if(autoscale.as_ref().is_some_and(|scale| scale.min < 1), key("autoscale"), STOPS);
        self.add_if(sleep.is_some() && old.sleep.is_none(), key("sleep"), STOPS);
        let has_entrance = !old.sites.is_empty() || !old.paths.is_empty() || !old.public_ports.is_empty();
        let is_removed = new.is_none() && (has_entrance || (name == WEB && old.has_own_image()));
        let ends = (schedule.is_some() || *once) && old.schedule.is_none() && !old.once;
        self.add_if(is_removed || (ends && (has_entrance || name == WEB)), format!("processes.{name}"), REMOVES_SERVER);

        // Without settings of its own, a process has the default check.
        let is_unchecked = health_check.as_ref().is_some_and(|check| check.disabled);
        let was_unchecked = old.health_check.as_ref().is_some_and(|check| check.disabled);
        self.add_if(is_unchecked && !was_unchecked, key("healthCheck"), SWITCHES_OFF);

        self.mounts(&key("volumes"), &old.volumes, volumes);
        // These win over the variables of add-ons, which config vars and the app's `env` do not.
        for variable in before.bindings.iter().flat_map(Binding::variables) {
            let changed = env.get(&variable).filter(|value| old.env.get(&variable) != Some(*value));
            let is_hidden = changed.is_some_and(|value| !value.starts_with(&format!("${{{variable}}}")));
            self.add_if(is_hidden, key(&format!("env.{variable}")), "hides the variable of an add-on");
        }

        self.add_if(is_root(user.as_deref()) && !is_root(old.user.as_deref()), key("user"), "runs as root");
        if let Some(build) = build {
            let earlier = old.build.clone().unwrap_or_default();
            self.build(&key("build"), &earlier.settings, &build.settings);
        }

        for site in BTreeSet::from_iter(old.sites.keys().chain(sites.keys())) {
            self.site(&key(&format!("sites.{site}")), old.sites.get(site), sites.get(site));
        }
        for PathRoute { path, port, site, strip: _, protocol: _ } in paths {
            let is_known = old.paths.iter().any(|one| one.path == *path && one.port == *port && one.site == *site);
            self.add_if(!is_known, key("paths"), &format!("publishes {path}"));
        }
        for public in public_ports.iter().filter(|public| !old.public_ports.contains(public)) {
            self.add(key("publicPorts"), format!("publishes port {}", public.port));
        }
    }

    fn mounts(&mut self, key: &str, old: &[Mount], new: &[Mount]) {
        for mount in old.iter().filter(|mount| !new.iter().any(|other| is_same_mount(mount, other))) {
            self.add(key, format!("unmounts {} from {}", mount.name, mount.path));
        }
        let before = self.before;
        for mount in new {
            let earlier = old.iter().find(|other| is_same_mount(mount, other));
            let mut anywhere = before.processes.values().flat_map(|process| &process.volumes);
            let was_read_only = match earlier {
                Some(earlier) => earlier.read_only,
                None => {
                    anywhere.clone().any(|other| other.name == mount.name)
                        && anywhere.all(|other| other.name != mount.name || other.read_only)
                }
            };
            self.add_if(was_read_only && !mount.read_only, key, &format!("makes {} writable", mount.name));
            let is_below = |other: &&Mount| other.path != mount.path && Path::new(&mount.path).starts_with(&other.path);
            if let Some(outer) = old.iter().find(is_below).filter(|_| earlier.is_none()) {
                self.add(key, format!("hides the files of {} in {}", outer.name, mount.path));
            }
        }
    }

    fn site(&mut self, key: &str, old: Option<&Site>, new: Option<&Site>) {
        // `access` depends on the app's, so it is compared for all sites together.
        let Site { port, domains, access: _, protocol: _ } = new.cloned().unwrap_or_default();
        self.add_if(new.is_some() && old.is_none_or(|old| old.port != port), key, "publishes a port of the process");
        self.domains(&format!("{key}.domains"), old.map_or(&[][..], |old| &old.domains[..]), &domains);
    }
}

/// Whether both show the same files at the same place.
fn is_same_mount(Mount { name, path, sub_path, read_only: _, fill: _ }: &Mount, other: &Mount) -> bool {
    *name == other.name && Path::new(path) == Path::new(&other.path) && *sub_path == other.sub_path
}

fn is_root(name: Option<&str>) -> bool {
    name.is_some_and(|name| user::numbers(name).0 == Some(0))
}
