//! The companion in the daemon's pod: a native sidecar that knows whether a
//! build runs, so that probes and the end of the pod can ask it. Pure.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Capabilities, Container, ContainerPort, ExecAction, HTTPGetAction, Lifecycle, LifecycleHandler, Probe,
    ResourceRequirements, SeccompProfile, SecurityContext, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::{CERTS_DIR, RUNTIME_DIR, SOCKET, mount};
use crate::build::profile::Confinement;
use crate::names::EXECUTABLE;

/// Name of the sidecar.
pub const COMPANION: &str = "companion";

/// Port of its read-only HTTP.
pub const COMPANION_PORT: u16 = 8080;

/// Port of its feed of builds. Steps share the pod's network, so it is none that they would want.
pub const FEED_PORT: u16 = 9371;

/// Its own volumes: the control socket, and the executable for the hooks. Build
/// steps have neither.
pub(super) const VOLUMES: [&str; 2] = [COMPANION, "companion-bin"];

const CONTROL_DIR: &str = "/run/companion";
const CONTROL_SOCKET: &str = "--control-socket=/run/companion/control.sock";
const BIN_DIR: &str = "/run/companion-bin";

/// Repeats a command until it succeeds, for two minutes at most. The sidecar may still be copying its executable.
const UNTIL_IT_SUCCEEDS: &str =
    r#"end=$(($(date +%s) + 120)); until "$@"; do [ "$(date +%s)" -lt "$end" ] || exit 1; sleep 0.05; done"#;

/// The daemon's settings that the sidecar needs.
pub(super) struct CompanionSettings<'a> {
    /// How long a drain may take.
    pub(super) drain_seconds: u64,
    /// Snapshotters that the daemon may use.
    pub(super) snapshotters: &'a [&'a str],
    /// The project whose history it keeps, and the bytes of the spool.
    pub(super) history: Option<(&'a str, u64)>,
    /// Share of a shared disk that builds leave free; none when zero.
    pub(super) keep_free_percent: u8,
}

/// The sidecar. It has no startup probe: the daemon need not wait for it.
pub(super) fn container(image: &str, confinement: Confinement<'_>, told: &CompanionSettings<'_>) -> Container {
    let user = confinement.user();
    let mut container = Container {
        name: COMPANION.to_owned(),
        image: Some(image.to_owned()),
        image_pull_policy: Some("IfNotPresent".to_owned()),
        restart_policy: Some("Always".to_owned()),
        args: Some(vec![
            "companion".to_owned(),
            format!("--buildkit-addr={SOCKET}"),
            format!("--cache-dir={}", confinement.data_dir()),
            format!("--listen=:{COMPANION_PORT}"),
            CONTROL_SOCKET.to_owned(),
            format!("--install-to={BIN_DIR}"),
            format!("--drain-seconds={}", told.drain_seconds),
            format!("--expect-snapshotter={}", told.snapshotters.join(",")),
            "--log-format=json".to_owned(),
        ]),
        ports: Some(vec![port(COMPANION, COMPANION_PORT)]),
        liveness_probe: Some(probe("/healthz", 30, 10, 6)),
        resources: Some(ResourceRequirements {
            requests: Some(BTreeMap::from([
                ("cpu".to_owned(), Quantity("10m".to_owned())),
                ("memory".to_owned(), Quantity("32Mi".to_owned())),
            ])),
            ..ResourceRequirements::default()
        }),
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        // As the daemon's user, whose socket and files it reads.
        security_context: Some(SecurityContext {
            run_as_user: Some(user),
            run_as_group: Some(user),
            run_as_non_root: (user != 0).then_some(true),
            allow_privilege_escalation: Some(false),
            read_only_root_filesystem: Some(true),
            capabilities: Some(Capabilities { drop: Some(vec!["ALL".to_owned()]), ..Capabilities::default() }),
            seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".to_owned(), ..SeccompProfile::default() }),
            ..SecurityContext::default()
        }),
        volume_mounts: Some(vec![
            mount("run", RUNTIME_DIR, false),
            mount("cache", confinement.data_dir(), false),
            mount(VOLUMES[0], CONTROL_DIR, false),
            mount(VOLUMES[1], BIN_DIR, false),
        ]),
        ..Container::default()
    };
    if let Some((key, bytes)) = told.history {
        add_feed(&mut container, key, bytes);
    }
    container.args.get_or_insert_default().extend(keep_free(told.keep_free_percent));
    container
}

fn keep_free(percent: u8) -> Option<String> {
    (percent > 0).then(|| format!("--keep-free-pct={percent}"))
}

/// The limits for the guard that the `postStart` hook leaves in the daemon's container.
pub(super) fn guard_flags(confinement: Confinement<'_>, keep_free_percent: u8, memory: Option<u64>) -> Vec<String> {
    let disk = keep_free(keep_free_percent).map(|flag| [flag, format!("--cache-dir={}", confinement.data_dir())]);
    disk.into_iter().flatten().chain(memory.map(|bytes| format!("--memory-limit={bytes}"))).collect()
}

/// The feed is served with the daemon's certificate.
fn add_feed(container: &mut Container, key: &str, bytes: u64) {
    container.args.get_or_insert_default().extend([
        format!("--history-of={key}"),
        format!("--history-bytes={bytes}"),
        format!("--feed-listen=:{FEED_PORT}"),
        format!("--feed-certs={CERTS_DIR}"),
    ]);
    container.ports.get_or_insert_default().push(port("feed", FEED_PORT));
    container.volume_mounts.get_or_insert_default().push(mount("certs", CERTS_DIR, true));
}

fn port(name: &str, number: u16) -> ContainerPort {
    ContainerPort {
        name: Some(name.to_owned()),
        container_port: i32::from(number),
        protocol: Some("TCP".to_owned()),
        ..ContainerPort::default()
    }
}

/// What the daemon's container needs for its hooks.
pub(super) fn daemon_mounts() -> [VolumeMount; 2] {
    [mount(VOLUMES[0], CONTROL_DIR, true), mount(VOLUMES[1], BIN_DIR, true)]
}

/// Readiness and liveness of the daemon, asked of the companion, which
/// answers at once however busy the daemon is. Liveness never fails while a
/// build is active.
pub(super) fn daemon_probes() -> [Probe; 2] {
    [probe("/readyz", 1, 5, 12), probe("/livez", 30, 10, 6)]
}

/// The daemon's container counts as running once it has its guard, and ends when no build runs in it any more.
///
/// A startup probe could do the first, but the kubelet acts on its success only in its next round, a second later.
pub(super) fn daemon_hooks(guard: Vec<String>, drain_seconds: u64) -> Lifecycle {
    let (executable, daemon) = (format!("{BIN_DIR}/{EXECUTABLE}"), format!("--buildkit-addr={SOCKET}"));
    let hook = |words: &[&str], flags: Vec<String>| {
        let command =
            words.iter().chain(&[CONTROL_SOCKET, &daemon]).map(|word| (*word).to_owned()).chain(flags).collect();
        LifecycleHandler { exec: Some(ExecAction { command: Some(command) }), ..LifecycleHandler::default() }
    };
    let drain = vec![format!("--drain-seconds={drain_seconds}")];
    Lifecycle {
        post_start: Some(hook(&["sh", "-c", UNTIL_IT_SUCCEEDS, "sh", &executable, "companion", "started"], guard)),
        pre_stop: Some(hook(&[&executable, "companion", "wait-idle"], drain)),
        ..Lifecycle::default()
    }
}

fn probe(path: &str, period: i32, timeout: i32, failures: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.to_owned()),
            port: IntOrString::Int(i32::from(COMPANION_PORT)),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period),
        timeout_seconds: Some(timeout),
        failure_threshold: Some(failures),
        ..Probe::default()
    }
}
