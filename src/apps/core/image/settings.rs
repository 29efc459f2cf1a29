//! `EXPOSE`, `VOLUME`, `ENTRYPOINT`, `CMD` and `HEALTHCHECK` in an image's configuration.

use bko_base::printable;
use bko_workload::image_config::{Healthcheck, RunConfig};

use crate::api::{HealthCheck, ImageConfig};
use crate::command::{self, SHELL};

/// An image can expose a range of thousands, and they go into a status.
const MOST_PORTS: usize = 64;
const MOST_VOLUMES: usize = 16;
const LONGEST_FOLDER: usize = 200;
/// These hold no data, and are left to the container runtime.
const RUNTIME_FOLDERS: [&str; 4] = ["/run", "/var/run", "/dev/shm", "/sys/fs/cgroup"];

pub(super) fn read(config: &RunConfig) -> ImageConfig {
    let port = |text: &str| text.parse::<u16>().ok().filter(|port| *port > 0).map(i32::from);
    let names = config.exposed_ports.keys();
    let mut exposed: Vec<_> = names.filter_map(|name| port(name.strip_suffix("/tcp").unwrap_or(name))).collect();
    exposed.sort_unstable();
    exposed.truncate(MOST_PORTS);
    ImageConfig {
        port: config.variable("PORT").and_then(port),
        sets_forwarded_allow_ips: config.variable("FORWARDED_ALLOW_IPS").is_some(),
        exposed,
        volumes: volumes(config),
        // `ENTRYPOINT [""]` clears that of the base image.
        entrypoint: Some(config.entrypoint.clone()).filter(|words| *words != [""]).unwrap_or_default(),
        cmd: config.cmd.clone(),
        health_check: health_check(&config.healthcheck),
        ..ImageConfig::default()
    }
}

fn volumes(config: &RunConfig) -> Vec<String> {
    let declared = config.volumes.keys();
    let folders = declared.map(|folder| format!("/{}", printable::line(folder, LONGEST_FOLDER).trim_matches('/')));
    folders.filter(|folder| !RUNTIME_FOLDERS.contains(&folder.as_str())).take(MOST_VOLUMES).collect()
}

/// Times are in nanoseconds, and 0 means Docker's default. A start may take as long as Docker needs to say `unhealthy`.
fn health_check(check: &Healthcheck) -> Option<HealthCheck> {
    let command = match check.test.split_first()? {
        (_, []) => return None,
        (kind, words) if kind == "CMD" => words.to_vec(),
        (kind, words) if kind == "CMD-SHELL" => vec![SHELL.into(), "-c".into(), words.join(" ")],
        _ => return None,
    };
    let given = |number: u64| (number > 0).then_some(number);
    let seconds = |time, default| given(time).map_or(default, |nanos| nanos.div_ceil(1_000_000_000).min(3600));
    let (interval, retries) = (seconds(check.interval, 30), given(check.retries).unwrap_or(3).min(100));
    let text = |seconds: u64| Some(format!("{seconds}s"));
    Some(HealthCheck {
        command: command::literal(&command),
        interval: text(interval.min(30)),
        timeout: text(seconds(check.timeout, 30)),
        grace_period: text((seconds(check.start_period, 0) + retries * interval).max(30)),
        ..HealthCheck::default()
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(config: &Value) -> ImageConfig {
        super::read(&RunConfig::of(&json!({"config": config})))
    }

    fn health_check(check: &Value) -> Option<HealthCheck> {
        read(&json!({"Healthcheck": check})).health_check
    }

    #[test]
    fn only_tcp_ports_count() {
        let found =
            read(&json!({"ExposedPorts": {"53/udp": {}, "3000/tcp": {}, "80": {}, "0/tcp": {}}, "Env": ["PORTS=1"]}));
        assert_eq!((found.exposed, found.port), (vec![80, 3000], None));
    }

    #[test]
    fn an_entrypoint_of_one_empty_word_is_none() {
        assert!(read(&json!({"Entrypoint": [""]})).entrypoint.is_empty());
    }

    #[test]
    fn a_healthcheck_has_the_times_of_docker() {
        let check = json!({"Test": ["CMD-SHELL", "get :$PORT"], "Interval": 20_000_000_000u64, "StartPeriod": 5_000_000_000u64});
        let want = json!({"command": ["/bin/sh", "-c", "get :$$PORT"], "interval": "20s", "timeout": "30s", "gracePeriod": "65s"});
        assert_eq!(json!(health_check(&check)), want);
        assert_eq!(health_check(&json!({"Test": ["CMD", "/ok", "-q"]})).unwrap().command, ["/ok", "-q"]);
        assert_eq!([health_check(&json!({"Test": ["NONE"]})), health_check(&json!(null))], [None, None]);
    }
}
