//! Process types: what is wrong with their settings, and what a Release holds of them.

use std::collections::BTreeMap;

use super::{Problem, invalid, process_type, short_label};
use crate::api::{Process, Resources};
use crate::config::{Config, named_size};
use crate::quantity::{self, Amounts};
use crate::schedule;

/// The process type that gets requests.
pub const WEB: &str = "web";
/// The process type that runs once before a rollout.
pub const RELEASE: &str = "release";

pub(super) fn check(name: &str, process: &Process, config: &Config) -> Result<(), Problem> {
    process_type(name).or_else(|fault| invalid(format!("processes: {fault}")))?;
    resources(name, process, config, false)?;
    super::own_settings::check(process).or_else(|fault| invalid(format!("processes.{name}.{fault}")))?;
    super::builds::check_process(name, process)?;
    let health = process.health_check.clone().unwrap_or_default();
    super::health_host::check(&health)
        .or_else(|fault| invalid(format!("processes.{name}: healthCheck.host {fault}")))?;
    let checks = [health.path.is_some(), health.tcp, !health.command.is_empty(), health.disabled];
    let ends = name == RELEASE || process.schedule.is_some();
    let is_scaled = process.replicas.is_some() || process.autoscale.is_some();
    let serves = process.port.is_some() || process.health_check.is_some();
    let is_cron = |cron: &String| cron.starts_with('@') || cron.split_whitespace().count() == 5;
    let is_taken = |(at, path): (usize, &String)| process.volumes[..at].iter().any(|other| other.path == *path);
    let is_within = |time: &Option<String>, hours: u64| {
        let seconds = |time: &String| schedule::duration(time).filter(|_| !time.contains('.'));
        time.iter().all(|time| seconds(time).is_some_and(|seconds| (1..=hours * 3600).contains(&seconds)))
    };
    let faults = [
        (ends && is_scaled, "replicas and autoscale have no effect on a scheduled or release process"),
        (ends && serves, "a scheduled or release process cannot have a port or a healthCheck"),
        (process.schedule.is_some() && [WEB, RELEASE].contains(&name), "this process type cannot have a schedule"),
        (!process.schedule.iter().all(is_cron), "schedule: expected five fields, such as \"0 3 * * *\""),
        (process.schedule.is_none() && process.time_zone.is_some(), "timeZone needs a schedule"),
        (process.schedule.is_none() && process.timeout.is_some(), "timeout needs a schedule; see also stopTimeout"),
        (
            !is_within(&process.timeout, 168),
            "timeout: expected 1s to 168h in the units s, m and h, such as 20m or 1h30m",
        ),
        (
            !is_within(&process.stop_timeout, 24),
            "stopTimeout: expected 1s to 24h in the units s, m and h, such as 90s or 5m",
        ),
        (process.autoscale.as_ref().is_some_and(|scale| scale.min > scale.max), "autoscale.min is greater than max"),
        (
            checks.iter().filter(|is_set| **is_set).count() > 1,
            "healthCheck: set only one of path, tcp, command, disabled",
        ),
        ((checks[0] || checks[1]) && name != WEB && process.port.is_none(), "healthCheck needs a port"),
        (health.path.is_some_and(|path| !path.starts_with('/')), "healthCheck.path must begin with /"),
        (process.volumes.iter().any(|mount| !mount.path.starts_with('/')), "volumes: a path must begin with /"),
        (process.volumes.iter().map(|mount| &mount.path).enumerate().any(is_taken), "volumes: a path is used twice"),
    ];
    if let Some((_, fault)) = faults.into_iter().find(|(is_wrong, _)| *is_wrong) {
        return invalid(format!("processes.{name}: {fault}"));
    }
    if let Some(Err(fault)) = process.time_zone.as_deref().map(schedule::zone) {
        return invalid(format!("processes.{name}.timeZone: {fault}"));
    }
    let mut names = process.volumes.iter().map(|mount| short_label(&mount.name, 59, "a volume"));
    names.try_for_each(|checked| checked.or_else(|fault| invalid(format!("processes.{name}.volumes: {fault}"))))
}

/// With `is_sparing`, a process that says nothing about its CPU or its memory reserves only a part of it.
fn resources(name: &str, process: &Process, config: &Config, is_sparing: bool) -> Result<Resources, Problem> {
    let named = named_size(process.size.as_ref(), config);
    let wanted = named.unwrap_or(&config.default_size);
    let Some(size) = config.sizes.get(wanted) else {
        let all = config.sizes.keys().cloned().collect::<Vec<_>>().join(", ");
        let message = format!("processes.{name}.size: unknown size \"{wanted}\"; the sizes are {all}");
        return Err(Problem::new("UnknownSize", message));
    };
    let given = process.resources.clone().unwrap_or_default();
    let wrong = |fault: String| Problem::new("InvalidSpec", format!("processes.{name}.resources: {fault}"));
    let mut keys = given.limits.keys().chain(given.requests.keys());
    if let Some(other) = keys.find(|key| !["cpu", "memory"].contains(&key.as_str())) {
        return Err(wrong(format!("expected cpu and memory, found \"{other}\"")));
    }
    let read = |list: &BTreeMap<_, _>, cpu: String, memory: String| {
        let one = |key: &str, default| list.get(key).map_or(default, quantity::text);
        Amounts::parse(&one("cpu", cpu), &one("memory", memory)).map_err(wrong)
    };
    let limits = read(&given.limits, size.cpu.clone(), size.memory.clone())?;
    let reserved = match size.cpu_request.as_deref().and_then(quantity::millis) {
        Some(cpu) => cpu.min(limits.cpu),
        None if is_sparing && named.is_none() && !given.limits.contains_key("cpu") => {
            (limits.cpu * i128::from(config.default_cpu_percent) / 100).max(1)
        }
        None => limits.cpu,
    };
    let is_unsized = is_sparing && named.is_none() && !given.limits.contains_key("memory");
    let memory = match i128::from(config.default_memory_percent) {
        // In thousandths, of which whole bytes are reserved.
        percent if is_unsized && percent < 100 => (limits.memory / 1000 * percent / 100).max(1) * 1000,
        _ => limits.memory,
    };
    let requests = read(&given.requests, quantity::show("cpu", reserved), quantity::show("memory", memory))?;
    if requests.cpu > limits.cpu || requests.memory > limits.memory {
        return Err(wrong("a request is greater than its limit: set both".into()));
    }
    Ok(Resources::of(requests, limits))
}

/// A process with its resources resolved, and with the name of its size if they are that size's.
pub(crate) fn sized(name: &str, given: Process, config: &Config, is_sparing: bool) -> Result<Process, Problem> {
    let given = super::own_image::with_default_resources(given, config);
    let named = named_size(given.size.as_ref(), config);
    let size = given.resources.is_none().then(|| named.unwrap_or(&config.default_size).clone());
    Ok(Process { size, resources: Some(resources(name, &given, config, is_sparing)?), ..given })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn only_a_process_that_says_nothing_of_its_memory_reserves_a_part_of_it() {
        for (percent, given, want) in [
            (25, json!({}), "128Mi"),
            (100, json!({}), "512Mi"),
            (25, json!({"size": "default"}), "128Mi"),
            (25, json!({"size": "standard"}), "512Mi"),
            (25, json!({"resources": {"limits": {"memory": "1Gi"}}}), "1Gi"),
        ] {
            let config = Config { default_memory_percent: percent, ..Config::default() };
            let found = resources("web", &bko_base::json::from_value(&given).unwrap(), &config, true).unwrap();
            assert_eq!(json!(found)["requests"]["memory"], want, "{percent} {given}");
        }
    }

    #[test]
    fn the_keys_beside_a_schedule_have_limits() {
        let checked = |given: Value| check("report", &bko_base::json::from_value(&given).unwrap(), &Config::default());
        let most = json!({"schedule": "@daily", "timeZone": "Asia/Tokyo", "timeout": "168h", "stopTimeout": "24h"});
        assert_eq!([checked(most), checked(json!({"stopTimeout": "1m30s"}))], [Ok(()), Ok(())]);
        for (given, want) in [
            (json!({"timeZone": "UTC"}), ": timeZone needs a schedule"),
            (json!({"timeout": "1h"}), ": timeout needs a schedule"),
            (json!({"schedule": "@daily", "timeZone": "Tokyo"}), ".timeZone: unknown time zone \"Tokyo\""),
            (json!({"schedule": "@daily", "timeout": "169h"}), ": timeout: expected 1s to 168h"),
            (json!({"schedule": "@daily", "timeout": "1d"}), ": timeout: expected 1s to 168h in the units s, m and h"),
            (json!({"stopTimeout": "0s"}), ": stopTimeout: expected 1s to 24h"),
            (json!({"stopTimeout": "90"}), ": stopTimeout: expected"),
        ] {
            let said = checked(given).unwrap_err().message;
            assert!(said.starts_with(&format!("processes.report{want}")), "{said}");
        }
    }

    #[test]
    fn a_shared_size_and_the_default_reserve_a_part_of_its_cpu() {
        let amounts = |given: Value| {
            let found = resources(WEB, &bko_base::json::from_value(&given).unwrap(), &Config::default(), true).unwrap();
            [&found.requests["cpu"], &found.limits["cpu"], &found.requests["memory"]].map(quantity::text)
        };
        assert_eq!(amounts(json!({"size": "shared-xl"})), ["250m", "2", "1Gi"]);
        assert_eq!(
            amounts(json!({"size": "shared-l", "resources": {"limits": {"cpu": "50m"}}})),
            ["50m", "50m", "512Mi"]
        );
        assert_eq!(amounts(json!({"size": "standard"})), ["1", "1", "512Mi"]);
        assert_eq!(amounts(json!({})), ["100m", "1", "512Mi"]);
        assert_eq!(amounts(json!({"resources": {"limits": {"cpu": "2"}}})), ["2", "2", "512Mi"]);
        let over = r#"{"sizes": {"standard": {"cpu": "1", "memory": "1Gi", "cpuRequest": "2"}}}"#;
        assert!(over.parse::<Config>().unwrap_err().starts_with("sizes.standard.cpuRequest: expected 1m to 1"));
    }
}
