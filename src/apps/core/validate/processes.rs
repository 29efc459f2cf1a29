//! Process types: what is wrong with their settings, and what a Release holds of them.

use std::collections::BTreeMap;

use bko_core::value::did_you_mean;

use super::{Problem, invalid, process_type, short_label};
use crate::api::{Image, Process, Resources};
use crate::config::Config;
use crate::quantity::{self, Amounts};

/// The process type that gets requests.
pub const WEB: &str = "web";
/// The process type that runs once before a rollout.
pub const RELEASE: &str = "release";
const WEB_PORT: i32 = 8080;

pub(super) fn check(name: &str, process: &Process, config: &Config) -> Result<(), Problem> {
    process_type(name).or_else(|fault| invalid(format!("processes: {fault}")))?;
    resources(name, process, config)?;
    let health = process.health_check.clone().unwrap_or_default();
    let checks = [health.path.is_some(), health.tcp, !health.command.is_empty(), health.disabled];
    let ends = name == RELEASE || process.schedule.is_some();
    let is_scaled = process.replicas.is_some() || process.autoscale.is_some();
    let is_cron = |cron: &String| cron.starts_with('@') || cron.split_whitespace().count() == 5;
    let is_taken = |(at, path): (usize, &String)| process.volumes[..at].iter().any(|other| other.path == *path);
    let faults = [
        (ends && is_scaled, "replicas and autoscale have no effect on a process that ends"),
        (
            ends && (process.port.is_some() || process.health_check.is_some()),
            "a process that ends has no port and no healthCheck",
        ),
        (process.schedule.is_some() && [WEB, RELEASE].contains(&name), "this type cannot have a schedule"),
        (!process.schedule.iter().all(is_cron), "schedule: want five fields, such as \"0 3 * * *\""),
        (process.autoscale.as_ref().is_some_and(|scale| scale.min > scale.max), "autoscale.min is above max"),
        (checks.iter().filter(|is_set| **is_set).count() > 1, "healthCheck: set one of path, tcp, command, disabled"),
        ((checks[0] || checks[1]) && name != WEB && process.port.is_none(), "healthCheck needs a port"),
        (health.path.is_some_and(|path| !path.starts_with('/')), "healthCheck.path begins with /"),
        (process.volumes.iter().any(|mount| !mount.path.starts_with('/')), "volumes: a path begins with /"),
        (process.volumes.iter().map(|mount| &mount.path).enumerate().any(is_taken), "volumes: a path is used twice"),
    ];
    if let Some((_, fault)) = faults.into_iter().find(|(is_wrong, _)| *is_wrong) {
        return invalid(format!("processes.{name}: {fault}"));
    }
    let mut names = process.volumes.iter().map(|mount| short_label(&mount.name, 59, "a volume"));
    names.try_for_each(|checked| checked.or_else(|fault| invalid(format!("processes.{name}.volumes: {fault}"))))
}

fn resources(name: &str, process: &Process, config: &Config) -> Result<Resources, Problem> {
    let wanted = process.size.as_ref().unwrap_or(&config.default_size);
    let Some(size) = config.sizes.get(wanted) else {
        let all = config.sizes.keys().cloned().collect::<Vec<_>>().join(", ");
        return Err(Problem::new(
            "UnknownSize",
            format!("processes.{name}.size: there is no size \"{wanted}\", only {all}"),
        ));
    };
    let given = process.resources.clone().unwrap_or_default();
    let wrong = |fault: String| Problem::new("InvalidSpec", format!("processes.{name}.resources: {fault}"));
    if let Some(other) =
        given.limits.keys().chain(given.requests.keys()).find(|key| !["cpu", "memory"].contains(&key.as_str()))
    {
        return Err(wrong(format!("want cpu and memory, found \"{other}\"")));
    }
    let read = |list: &BTreeMap<_, _>, cpu: String, memory: String| {
        let one = |key: &str, default| list.get(key).map_or(default, quantity::text);
        Amounts::parse(&one("cpu", cpu), &one("memory", memory)).map_err(wrong)
    };
    let limits = read(&given.limits, size.cpu.clone(), size.memory.clone())?;
    let reserved = size.cpu_request.as_deref().and_then(quantity::millis).map_or(limits.cpu, |cpu| cpu.min(limits.cpu));
    let requests = read(&given.requests, quantity::show("cpu", reserved), quantity::show("memory", limits.memory))?;
    if requests.cpu > limits.cpu || requests.memory > limits.memory {
        return Err(wrong("a request is above its limit: set both".into()));
    }
    Ok(Resources::of(requests, limits))
}

/// A process with its resources resolved, and with the name of its size if they are that size's.
pub(crate) fn sized(name: &str, given: Process, config: &Config) -> Result<Process, Problem> {
    let size = given.resources.is_none().then(|| given.size.clone().unwrap_or_else(|| config.default_size.clone()));
    Ok(Process { size, resources: Some(resources(name, &given, config)?), ..given })
}

/// The process types of a release: those of the image, and those of the App that have a command.
/// Where neither has any that lasts, the image's own command is `web`.
///
/// # Errors
/// `UnknownProcess`, `TwoWebPorts`, or a size that is wrong.
pub fn resolve(
    settings: &BTreeMap<String, Process>,
    image: &Image,
    config: &Config,
) -> Result<BTreeMap<String, Process>, Problem> {
    let mut commands = image.processes.clone();
    let has_own = |process: &Process| !process.command.is_empty() || !process.args.is_empty();
    let is_bare = commands.keys().all(|name| name == RELEASE);
    if is_bare && (settings.contains_key(WEB) || !settings.iter().any(|(name, one)| name != RELEASE && has_own(one))) {
        commands.insert(WEB.into(), Vec::new());
    }
    for (name, process) in settings {
        if has_own(process) {
            commands.insert(name.clone(), process.command.clone());
        } else if !commands.contains_key(name) {
            let known = commands.keys().map(String::as_str);
            let (all, near) = (known.clone().collect::<Vec<_>>().join(", "), did_you_mean(name, known));
            let message = format!(
                "processes.{name}: the image has only {all}; add it to the Procfile or give it a command{near}"
            );
            return Err(Problem::new("UnknownProcess", message));
        }
    }
    let mut all = BTreeMap::new();
    for (name, command) in commands {
        let given = settings.get(&name).cloned().unwrap_or_default();
        let port = given.port.or((name == WEB).then_some(WEB_PORT));
        let process = sized(&name, Process { command, port, replicas: None, autoscale: None, ..given }, config)?;
        all.insert(name, process);
    }
    let web = all.get(WEB).and_then(|web| web.port);
    match all.iter().find(|(name, process)| *name != WEB && process.port.is_some() && process.port == web) {
        Some((name, _)) => Err(Problem::new(
            "TwoWebPorts",
            format!(
                "processes.{name}.port: {} is the port of web, and only web gets requests; choose another",
                web.unwrap_or(WEB_PORT)
            ),
        )),
        None => Ok(all),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn types(settings: Value, of_image: &[&str]) -> String {
        let processes = of_image.iter().map(|name| ((*name).to_owned(), vec!["run".into()])).collect();
        match resolve(
            &serde_json::from_value(settings).unwrap(),
            &Image { processes, ..Image::default() },
            &Config::default(),
        ) {
            Ok(all) => all.into_keys().collect::<Vec<_>>().join(" "),
            Err(problem) => problem.reason.into(),
        }
    }

    #[test]
    fn a_shared_size_reserves_a_part_of_its_cpu() {
        let amounts = |given: Value| {
            let found = resources(WEB, &serde_json::from_value(given).unwrap(), &Config::default()).unwrap();
            [&found.requests["cpu"], &found.limits["cpu"], &found.requests["memory"]].map(quantity::text)
        };
        assert_eq!(amounts(json!({"size": "shared-xl"})), ["250m", "2", "1Gi"]);
        assert_eq!(
            amounts(json!({"size": "shared-l", "resources": {"limits": {"cpu": "50m"}}})),
            ["50m", "50m", "512Mi"]
        );
        assert_eq!(amounts(json!({"size": "standard"})), ["1", "1", "512Mi"]);
        let over = r#"{"sizes": {"standard": {"cpu": "1", "memory": "1Gi", "cpuRequest": "2"}}}"#;
        assert!(over.parse::<Config>().unwrap_err().starts_with("sizes.standard.cpuRequest: want 1m to 1"));
    }

    #[test]
    fn the_command_of_the_image_is_web_unless_something_else_runs() {
        assert_eq!(types(json!({}), &[]), "web");
        assert_eq!(types(json!({}), &["release"]), "release web");
        assert_eq!(types(json!({}), &["worker"]), "worker");
        assert_eq!(types(json!({"worker": {"command": ["x"]}}), &[]), "worker");
        assert_eq!(types(json!({"worker": {"command": ["x"]}, "web": {}}), &[]), "web worker");
        assert_eq!(types(json!({"wroker": {"replicas": 2}}), &["worker"]), "UnknownProcess");
        assert_eq!(types(json!({"admin": {"port": 8080}}), &["web", "admin"]), "TwoWebPorts");
    }
}
