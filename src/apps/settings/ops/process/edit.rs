//! The settings of a process type as a person reads and writes them ↔ those of an App. Pure.

use std::collections::BTreeMap;

use bko_apps_core::api::{Autoscale, HealthCheck, Mount, Process, Protocol, Sleep};
use bko_apps_core::{command, quantity, schedule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Characters of a command, a path and the like.
const LONGEST_TEXT: usize = 4096;
const MOST_INSTANCES: i32 = 1000;

/// What an app asks of one process type. What is absent has its default.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ProcessSettings {
    /// Such as `web`.
    pub(crate) name: String,
    /// A shell's line that replaces that of the Procfile or the image.
    command: Option<String>,
    /// A size of the catalog.
    size: Option<String>,
    /// Whether amounts of its own replace those of the size.
    has_own_resources: bool,
    /// The port that it listens on.
    port: Option<i32>,
    /// What `web` speaks on that port.
    protocol: Option<Protocol>,
    /// A cron expression.
    schedule: Option<String>,
    /// The zone of that expression.
    time_zone: Option<String>,
    /// How long a run may take.
    timeout: Option<String>,
    /// Its time from SIGTERM to SIGKILL.
    stop_timeout: Option<String>,
    /// How an instance shows that it is well.
    health_check: HealthSettings,
    /// Instances by CPU load.
    pub(crate) autoscale: Option<Autoscale>,
    /// When it sleeps.
    sleep: Option<Sleep>,
    /// What it mounts.
    volumes: Vec<Mount>,
    /// Whether all of its settings have their defaults.
    is_default: bool,
}

/// A health check, with at most one of `path`, `tcp`, `command` and `disabled`.
#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct HealthSettings {
    /// An HTTP path on its port.
    path: Option<String>,
    /// The host that `path` is asked for. Default for `web`: the app's own.
    host: Option<String>,
    /// Whether its port is dialled.
    tcp: bool,
    /// A shell's line that exits with 0.
    command: Option<String>,
    /// Whether there is no check.
    disabled: bool,
    /// Default: `10s`.
    interval: Option<String>,
    /// Default: `5s`.
    timeout: Option<String>,
    /// How long an instance may take to start.
    grace_period: Option<String>,
    /// How long it serves on before SIGTERM. Default: `5s`.
    shutdown_delay: Option<String>,
}

/// The range of instances by CPU load. Without any field there is none.
#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct AutoscaleRange {
    /// At least. Default: 1.
    min: Option<i32>,
    /// At most, up to 1000.
    max: Option<i32>,
    /// The load to keep, of the requested CPU. Default: 80.
    cpu_percent: Option<i32>,
}

/// Changes of one process type. What is absent stays, and an empty text or a port of 0 returns to the default.
#[derive(Clone, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ProcessChange {
    /// A shell's line. It adds the type if the app has none of this name.
    pub(super) command: Option<String>,
    /// For a new type: an image of its own, instead of the app's. It then gets no config vars.
    image: Option<String>,
    /// For a new type: another type with its own image, whose image, variables, user, folder and files it gets.
    image_of: Option<String>,
    /// A size of the catalog. Another one than it has also drops its own amounts.
    pub(super) size: Option<String>,
    /// The port that it listens on.
    port: Option<i32>,
    /// What `web` speaks on that port.
    protocol: Option<Protocol>,
    /// A cron expression, to run it at times instead of always. An empty one also drops `timeZone` and `timeout`.
    schedule: Option<String>,
    /// The zone of that expression, such as `Europe/Paris`.
    time_zone: Option<String>,
    /// How long a run may take, such as `20m`.
    timeout: Option<String>,
    /// Its time from SIGTERM to SIGKILL, such as `5m`.
    stop_timeout: Option<String>,
    /// Replaces the whole check.
    health_check: Option<HealthSettings>,
    /// Replaces the whole range.
    autoscale: Option<AutoscaleRange>,
    /// The time without requests after which `web` sleeps, such as `30m`.
    sleep_after: Option<String>,
    /// What a browser gets while it wakes: `wait` or `page`.
    resuming: Option<String>,
    /// A volume or a folder of it to mount, or to move to another path. A read-only mount stays so.
    pub(super) mount: Option<Mount>,
    /// The name of a volume to mount no longer.
    pub(super) unmount: Option<String>,
    /// A note for the release.
    pub(crate) note: Option<String>,
}

impl ProcessSettings {
    pub(crate) fn of(name: &str, process: &Process) -> Self {
        let Process { size, resources, port, schedule, health_check, autoscale, sleep, volumes, .. } = process.clone();
        let HealthCheck { path, host, tcp, command, disabled, interval, timeout, grace_period, shutdown_delay } =
            health_check.unwrap_or_default();
        let command = line(&command);
        let health_check =
            HealthSettings { path, host, tcp, command, disabled, interval, timeout, grace_period, shutdown_delay };
        Self {
            name: name.into(),
            command: line_of(process),
            size,
            has_own_resources: resources.is_some(),
            port,
            protocol: process.protocol,
            schedule,
            time_zone: process.time_zone.clone(),
            timeout: process.timeout.clone(),
            stop_timeout: process.stop_timeout.clone(),
            health_check,
            autoscale,
            sleep,
            volumes,
            is_default: *process == Process::default(),
        }
    }
}

impl ProcessChange {
    /// Whether it gives the type an image of its own.
    pub(super) fn names_image(&self) -> bool {
        [&self.image, &self.image_of].into_iter().flatten().any(|given| !given.trim().is_empty())
    }

    /// Gives a new type its image. `others` are the app's other types.
    pub(super) fn apply_image(&self, process: &mut Process, others: &BTreeMap<String, Process>) -> Result<(), String> {
        let image = text("image", self.image.as_deref().unwrap_or_default())?;
        let Some(name) = text("imageOf", self.image_of.as_deref().unwrap_or_default())? else {
            process.image = image.or(process.image.take());
            return Ok(());
        };
        if image.is_some() {
            return Err("image: expected either an image or the process whose image is used, not both".into());
        }
        let model = others.get(&name).filter(|other| other.has_own_image());
        let model = model.ok_or("imageOf: expected a process type that has its own image")?;
        let Process { image, build, env, user, working_dir, files, .. } = model.clone();
        *process = Process { image, build, env, user, working_dir, files, ..process.clone() };
        Ok(())
    }

    /// What is sent back as it was read changes nothing, so a command that is a list stays one.
    pub(super) fn apply(&self, process: &mut Process) -> Result<(), String> {
        if let Some(wanted) = self.command.as_deref().map(|line| text("command", line)).transpose()?
            && wanted != line_of(process)
        {
            (process.command, process.args) = (wanted.as_deref().map(command::shell).unwrap_or_default(), Vec::new());
        }
        if let Some(wanted) = self.size.as_deref().map(|size| text("size", size)).transpose()?
            && wanted != process.size
        {
            (process.size, process.resources) = (wanted, None);
        }
        if let Some(port) = self.port {
            process.port = within("port", Some(port).filter(|port| *port != 0), u16::MAX.into())?;
        }
        if let Some(wanted) = self.protocol.filter(|wanted| *wanted != process.protocol.unwrap_or_default()) {
            process.protocol = Some(wanted).filter(|wanted| *wanted != Protocol::default());
        }
        if let Some(time) = &self.stop_timeout {
            process.stop_timeout = text("stopTimeout", time)?;
        }
        self.apply_schedule(process)?;
        if let Some(check) = &self.health_check {
            process.health_check = check.replacing(process.health_check.take().unwrap_or_default())?;
        }
        if let Some(range) = &self.autoscale {
            process.autoscale = range.read()?;
        }
        self.apply_sleep(process)?;
        self.apply_mounts(&mut process.volumes)
    }

    fn apply_schedule(&self, process: &mut Process) -> Result<(), String> {
        if let Some(zone) = &self.time_zone {
            process.time_zone = text("timeZone", zone)?;
        }
        if let Some(time) = &self.timeout {
            process.timeout = text("timeout", time)?;
        }
        let Some(given) = &self.schedule else { return Ok(()) };
        let wanted = text("schedule", given)?;
        match &wanted {
            _ if wanted == process.schedule => {}
            Some(cron) => schedule::check(cron).map_err(|fault| format!("schedule: {fault}"))?,
            None => (process.time_zone, process.timeout) = (None, None),
        }
        // `scale` can set a number of instances, but cannot take it away.
        process.replicas = process.replicas.filter(|_| wanted.is_none());
        process.schedule = wanted;
        Ok(())
    }

    fn apply_sleep(&self, process: &mut Process) -> Result<(), String> {
        if let Some(after) = &self.sleep_after {
            let old = process.sleep.take().unwrap_or_default();
            process.sleep = text("sleepAfter", after)?.map(|after| Sleep { after: Some(after), ..old });
        }
        match (&mut process.sleep, self.resuming.as_deref().map(|it| text("resuming", it)).transpose()?) {
            (Some(sleep), Some(resuming)) => sleep.resuming = resuming,
            (None, Some(Some(_))) => {
                return Err("resuming: this process type does not sleep, so set sleepAfter too".into());
            }
            _ => {}
        }
        Ok(())
    }

    fn apply_mounts(&self, mounts: &mut Vec<Mount>) -> Result<(), String> {
        if let Some(name) = &self.unmount {
            if !mounts.iter().any(|mount| mount.name == *name) {
                return Err("unmount: this process type does not mount a volume with that name".into());
            }
            mounts.retain(|mount| mount.name != *name);
        }
        if let Some(wanted) = &self.mount {
            let path = text("mount.path", &wanted.path)?.unwrap_or_default();
            match mounts.iter_mut().find(|mount| mount.name == wanted.name && mount.sub_path == wanted.sub_path) {
                Some(mount) => {
                    mount.path = path;
                    mount.read_only |= wanted.read_only;
                    mount.fill = wanted.fill.or(mount.fill);
                }
                None => mounts.push(Mount { path, ..wanted.clone() }),
            }
        }
        Ok(())
    }
}

impl HealthSettings {
    fn replacing(&self, old: HealthCheck) -> Result<Option<HealthCheck>, String> {
        let read = |field: &str, given: &Option<String>| {
            text(&format!("healthCheck.{field}"), given.as_deref().unwrap_or_default())
        };
        let duration = |field: &str, given: &Option<String>| match read(field, given)? {
            Some(time) if time.contains(' ') || quantity::seconds(Some(&time), -1) < 0 => {
                Err(format!("healthCheck.{field}: expected a duration with its unit, such as 30s or 2m"))
            }
            time => Ok(time),
        };
        let wanted = read("command", &self.command)?;
        let is_same = wanted == line(&old.command);
        let check = HealthCheck {
            path: read("path", &self.path)?,
            host: read("host", &self.host)?,
            tcp: self.tcp,
            command: if is_same { old.command } else { wanted.as_deref().map(command::shell).unwrap_or_default() },
            disabled: self.disabled,
            interval: duration("interval", &self.interval)?,
            timeout: duration("timeout", &self.timeout)?,
            grace_period: duration("gracePeriod", &self.grace_period)?,
            shutdown_delay: duration("shutdownDelay", &self.shutdown_delay)?,
        };
        Ok(Some(check).filter(|check| *check != HealthCheck::default()))
    }
}

impl AutoscaleRange {
    fn read(&self) -> Result<Option<Autoscale>, String> {
        let min = within("autoscale.min", self.min, MOST_INSTANCES)?;
        let cpu_percent = within("autoscale.cpuPercent", self.cpu_percent, i32::MAX)?;
        match within("autoscale.max", self.max, MOST_INSTANCES)? {
            Some(max) => Ok(Some(Autoscale { min: min.unwrap_or(1), max, cpu_percent })),
            None if min.or(cpu_percent).is_none() => Ok(None),
            None => Err("autoscale.max: the maximum number of instances is required too".into()),
        }
    }
}

/// None if it is empty.
pub(crate) fn text(field: &str, given: &str) -> Result<Option<String>, String> {
    if given.chars().count() > LONGEST_TEXT || given.contains('\0') {
        return Err(format!("{field}: expected at most {LONGEST_TEXT} characters, and no null character"));
    }
    Ok(Some(given.trim().to_owned()).filter(|text| !text.is_empty()))
}

fn within(field: &str, number: Option<i32>, most: i32) -> Result<Option<i32>, String> {
    let is_within = number.is_none_or(|it| (1..=most).contains(&it));
    if is_within { Ok(number) } else { Err(format!("{field}: expected 1 to {most}")) }
}

fn line_of(process: &Process) -> Option<String> {
    line(&[&process.command[..], &process.args[..]].concat())
}

/// The line that [`command::shell`] has made these words of, or else the words as a shell would take them.
fn line(words: &[String]) -> Option<String> {
    let own = words.last()?.replace("$$", "$");
    let line = if command::shell(&own) == words { own } else { bko_base::shell::command_line(words) };
    Some(line.trim().into())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn after(process: &Value, change: Value) -> Result<Value, String> {
        let mut process: Process = bko_base::json::from_value(process).unwrap();
        bko_base::json::from_value::<ProcessChange>(&change).unwrap().apply(&mut process).map(|()| json!(process))
    }

    #[test]
    fn what_is_sent_back_as_it_was_read_changes_nothing() {
        for command in [json!(["serve", "$(HOST)", "a b"]), json!(command::shell("echo $(date) $$ $PORT\nserve"))] {
            let process = json!({
                "command": command, "size": "small", "resources": {"limits": {"cpu": "2"}},
                "healthCheck": {"command": command, "timeout": "2s"},
            });
            let read = json!(ProcessSettings::of("web", &bko_base::json::from_value(&process).unwrap()));
            let change = json!({"command": read["command"], "size": read["size"], "healthCheck": read["healthCheck"]});
            assert_eq!(after(&process, change).unwrap(), process);
        }
    }

    #[test]
    fn a_change_sets_what_it_names_and_an_empty_one_is_the_default() {
        let old = json!({"args": ["-v"], "replicas": 2, "volumes": [{"name": "a", "path": "/a"}]});
        let change = json!({"command": " report ", "schedule": "@daily", "mount": {"name": "a", "path": "/b"}});
        let want = json!({
            "command": ["/bin/sh", "-c", "report"], "schedule": "@daily", "volumes": [{"name": "a", "path": "/b"}],
        });
        assert_eq!(after(&old, change).unwrap(), want);
        let change = json!({"port": 80, "sleepAfter": "1h", "resuming": "page", "autoscale": {"max": 3}});
        let web = json!({"port": 80, "sleep": {"after": "1h", "resuming": "page"}, "autoscale": {"min": 1, "max": 3}});
        assert_eq!(after(&json!({}), change).unwrap(), web);
        let empty = json!({"port": 0, "sleepAfter": "", "resuming": "", "autoscale": {}, "healthCheck": {}});
        assert_eq!(after(&web, empty).unwrap(), json!({}));
        let grpc = json!({"protocol": "h2c"});
        assert_eq!(after(&json!({}), grpc.clone()).unwrap(), grpc);
        assert_eq!(after(&grpc, json!({"protocol": "http"})).unwrap(), json!({}));
        assert_eq!(after(&want, json!({"command": "", "schedule": "", "unmount": "a"})).unwrap(), json!({}));
    }

    #[test]
    fn a_new_type_gets_an_image_or_what_another_needs_to_run_its_own() {
        let api = json!({"image": "shop:1", "env": {"KEY": "${KEY}"}, "user": "33", "port": 80, "replicas": 2});
        let others: BTreeMap<String, Process> = bko_base::json::from_value(&json!({"api": api, "web": {}})).unwrap();
        let added = |change: Value| {
            let (change, mut new) = (bko_base::json::from_value::<ProcessChange>(&change).unwrap(), Process::default());
            change.apply_image(&mut new, &others).map(|()| json!(new))
        };
        let want = json!({"image": "shop:1", "env": {"KEY": "${KEY}"}, "user": "33"});
        assert_eq!(added(json!({"imageOf": "api"})).unwrap(), want);
        assert_eq!(added(json!({"image": " curl:8 ", "imageOf": ""})).unwrap(), json!({"image": "curl:8"}));
        assert!(added(json!({"imageOf": "web"})).unwrap_err().starts_with("imageOf: expected"));
        assert!(added(json!({"image": "curl:8", "imageOf": "api"})).unwrap_err().ends_with("not both"));
    }

    #[test]
    fn zone_and_timeout_go_with_their_schedule() {
        let all = json!({"schedule": "0 9 * * 7", "timeZone": "Asia/Tokyo", "timeout": "20m", "stopTimeout": "5m"});
        assert_eq!(after(&json!({}), all.clone()).unwrap(), all);
        let form = json!({"schedule": "", "timeZone": "Asia/Tokyo", "timeout": "20m"});
        assert_eq!(after(&all, form).unwrap(), json!({"stopTimeout": "5m"}));
    }

    #[test]
    fn a_fault_names_its_field() {
        for (change, want) in [
            (json!({"port": 65536}), "port: expected 1 to 65535"),
            (json!({"command": "x".repeat(LONGEST_TEXT + 1)}), "command: expected at most"),
            (json!({"healthCheck": {"timeout": "soon"}}), "healthCheck.timeout: expected a duration"),
            (json!({"schedule": "0 9 30 2 *"}), "schedule: that date never occurs"),
            (json!({"autoscale": {"min": 2}}), "autoscale.max: the maximum"),
            (json!({"resuming": "page"}), "resuming: this process type does not sleep"),
            (json!({"unmount": "a"}), "unmount: this process type"),
        ] {
            let fault = after(&json!({}), change).unwrap_err();
            assert!(fault.starts_with(want), "{fault}");
        }
    }

    #[test]
    fn a_change_keeps_the_settings_of_a_stack() {
        let mount = json!({"name": "a", "path": "/a", "readOnly": true, "fill": false});
        let mut process = json!({"image": "mongo", "env": {"A": "a"}, "after": ["web"], "volumes": [mount]});
        let moved = after(&process, json!({"port": 81, "mount": {"name": "a", "path": "/b"}})).unwrap();
        (process["port"], process["volumes"][0]["path"]) = (json!(81), json!("/b"));
        assert_eq!(moved, process);
        let folder = json!({"name": "a", "path": "/c", "subPath": "c"});
        let both = after(&process, json!({"mount": folder})).unwrap();
        assert_eq!(both["volumes"], json!([process["volumes"][0], folder]));
    }
}
