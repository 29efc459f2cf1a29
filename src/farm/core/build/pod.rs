//! The pod of a daemon: a stock `buildkitd`, confined as far as it can be, and the companion beside
//! it.
//!
//! In: a valid project, the settings and the cache size. Out: a pod template. IO: none.

mod companion;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Container, ContainerPort, DownwardAPIVolumeFile, DownwardAPIVolumeSource, EmptyDirVolumeSource, EnvFromSource,
    EnvVar, ExecAction, KeyToPath, LocalObjectReference, ObjectFieldSelector, PersistentVolumeClaimVolumeSource,
    PodSpec, PodTemplateSpec, Probe, ResourceRequirements, SecretEnvSource, SecretVolumeSource, Volume, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::config::{self, Base};
use super::profile::{Confinement, is_stock};
use super::room::{Room, quantity};
use super::{UNTRUSTED, labels};
use crate::api::Tier;
use crate::cache_folder::{self, Preparation};
use crate::certificates;
use crate::cold_cache::{self, NO_METADATA};
use crate::config::CacheKind;
use crate::safeguards;
use crate::settings::Settings;
use crate::validate::Valid;
use crate::volume;
pub use companion::{COMPANION, COMPANION_PORT, FEED_PORT};

/// Label of the pod of a fork that builds for an app. No other fork may reach the registry of apps.
const PREVIEW: &str = "buildkit-operator.socialgouv.github.io/preview";
/// Label of such a pod if it builds a branch of the app's own repository. Only that preview has an identity that names
/// its pull request, which no request can claim by itself.
const OWN_BRANCH: &str = "buildkit-operator.socialgouv.github.io/own-branch";

const RUNTIME_DIR: &str = "/run/user/1000";
const SOCKET: &str = "unix:///run/user/1000/buildkit/buildkitd.sock";
const CERTS_DIR: &str = "/certs";
const CONFIG_DIR: &str = "/etc/buildkit";

/// The farm's authority. It is mounted also where a daemon accepts the clients of another one.
const FARM_CA: &str = "/certs/ca.pem";

/// Annotation that carries `buildkitd.toml`; mounted as a file through the
/// downward API. So the configuration is a part of the template: one object
/// and one hash, and no daemon ever runs with half of a change.
pub const CONFIG_ANNOTATION: &str = "buildkit-operator.socialgouv.github.io/buildkitd.toml";

/// Annotation that carries authorities of registries in the same way.
pub(crate) const REGISTRY_CA_ANNOTATION: &str = "buildkit-operator.socialgouv.github.io/registry-ca.pem";

/// Prefix of the annotation for a container's AppArmor profile. Kubernetes 1.29 drops the field, and knows only this.
const APP_ARMOR: &str = "container.apparmor.security.beta.kubernetes.io";

/// Name of the daemon's container.
pub(crate) const DAEMON: &str = "buildkitd";

/// Where the daemon looks for authorities beside its own file of the public
/// ones: where distributions have them, and where ours are mounted.
const CERTIFICATE_DIRS: &str = "/etc/ssl/certs:/etc/buildkit";

/// The grace that a daemon gets beyond its longest build, and the upper limit of its grace.
const GRACE_MARGIN_SECONDS: u64 = 120;
const GRACE_MAX_SECONDS: u64 = 3720;

/// What is left of the grace when the drain has used up its budget: for the
/// daemon to write what it holds, and for the companion to end.
const FLUSH_SECONDS: u64 = 30;

/// Builds the pod template.
pub fn template(project: &Valid<'_>, settings: &Settings, base: &Base, room: Room) -> PodTemplateSpec {
    let mut labels = labels(project);
    if project.key.is_fork() {
        labels.insert(UNTRUSTED.to_owned(), "true".to_owned());
        if project.spec.repo.starts_with("apps/") {
            labels.insert(PREVIEW.to_owned(), "true".to_owned());
            if project.key.pull_request().is_some() {
                labels.insert(OWN_BRANCH.to_owned(), "true".to_owned());
            }
        }
    }
    let completed = base.with_mirror(settings).with_authority(&settings.own_registries, FARM_CA);
    let companion = settings.companion.as_deref();
    // The companion starts first, and must not take the daemon's port.
    let keeps_history = settings.keeps_history && companion.is_some() && settings.port != FEED_PORT;
    let toml = config::buildkitd_toml(&if keeps_history { completed.with_history() } else { completed }, room);
    let snapshotters = base.snapshotters();
    let told = companion::CompanionSettings {
        drain_seconds: drain_seconds(settings),
        snapshotters: &snapshotters,
        history: keeps_history.then(|| (project.key.as_str(), room.spool())),
        keep_free_percent: settings.keep_free_percent,
    };
    let confinement = Confinement::of(project, settings);
    let scheduling = &settings.scheduling;
    let (volume, owners) = (confinement.data_dir(), confinement.owners());
    let preparation = Preparation { volume, root: base.root(), owners, snapshotters: &snapshotters };
    let prepares_itself = prepares_itself(project, settings, confinement);
    let mut daemon = daemon(project, settings, confinement);
    daemon.command = prepares_itself.then(|| preparation.command_of_daemon());
    let preparer = (!prepares_itself).then(|| prepare_cache(project, &daemon, confinement, preparation));
    // The sidecar comes first: it copies its executable for the daemon's hooks while the cache is prepared.
    let sidecar = companion.map(|image| companion::container(image, confinement, &told));
    let init_containers: Vec<_> = sidecar.into_iter().chain(preparer).collect();
    let mut template = PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: Some(labels),
            annotations: Some(annotations(toml, settings, confinement, prepares_itself)),
            ..ObjectMeta::default()
        }),
        spec: Some(PodSpec {
            init_containers: (!init_containers.is_empty()).then_some(init_containers),
            containers: vec![daemon],
            volumes: Some(volumes(project, settings)),
            // Builds run untrusted code: nothing of the cluster is handed to the pod.
            automount_service_account_token: Some(false),
            enable_service_links: Some(false),
            node_selector: Some(scheduling.selector(project.spec.arch)),
            tolerations: (!scheduling.tolerations.is_empty()).then(|| scheduling.tolerations.clone()),
            affinity: scheduling.affinity.clone(),
            image_pull_secrets: pull_secrets(settings),
            host_users: confinement.host_users(),
            runtime_class_name: confinement.runtime_class(),
            priority_class_name: settings.priority_class.clone(),
            termination_grace_period_seconds: Some(i64::try_from(grace_seconds(settings)).unwrap_or(i64::MAX)),
            security_context: Some(confinement.pod_security()),
            ..PodSpec::default()
        }),
    };
    safeguards::note(&mut template);
    template
}

/// Whether the daemon's container prepares its own cache, which saves the kubelet's round for an init container.
fn prepares_itself(project: &Valid<'_>, settings: &Settings, confinement: Confinement<'_>) -> bool {
    // Servers choose the cold cache by the init container's report. A project's policy may change while its pod runs.
    let needs_report = settings.cold_cache.is_some() && cold_cache::is_entitled(&project.key);
    confinement == Confinement::Rootless && is_stock(&settings.daemon_image) && !inherits(project) && !needs_report
}

/// Whether the cache begins as a copy of another project's.
fn inherits(project: &Valid<'_>) -> bool {
    volume::is_copy(project.key.as_str()) && project.spec.restore_from_snapshot.is_some()
}

fn annotations(
    toml: String,
    settings: &Settings,
    confinement: Confinement<'_>,
    prepares_itself: bool,
) -> BTreeMap<String, String> {
    let mut annotations = BTreeMap::from([(CONFIG_ANNOTATION.to_owned(), toml)]);
    if !settings.registry_ca.is_empty() {
        annotations.insert(REGISTRY_CA_ANNOTATION.to_owned(), settings.registry_ca.clone());
    }
    if prepares_itself {
        annotations.insert(cache_folder::PREPARED_BY.to_owned(), DAEMON.to_owned());
    }
    if confinement.container_security().app_armor_profile.is_some() {
        // The API server refuses this annotation for a container that the pod lacks.
        let containers = [DAEMON].into_iter().chain((!prepares_itself).then_some(cache_folder::CONTAINER));
        annotations.extend(containers.map(|name| (format!("{APP_ARMOR}/{name}"), "unconfined".to_owned())));
    }
    annotations
}

fn pull_secrets(settings: &Settings) -> Option<Vec<LocalObjectReference>> {
    let secrets = settings.pull_secrets.iter().map(|name| LocalObjectReference { name: name.clone() });
    (!settings.pull_secrets.is_empty()).then(|| secrets.collect())
}

/// How long a pod may take to end.
fn grace_seconds(settings: &Settings) -> u64 {
    (settings.max_build.as_secs() + GRACE_MARGIN_SECONDS).min(GRACE_MAX_SECONDS)
}

/// How much of that a running build may use.
fn drain_seconds(settings: &Settings) -> u64 {
    grace_seconds(settings) - FLUSH_SECONDS
}

fn daemon(project: &Valid<'_>, settings: &Settings, confinement: Confinement<'_>) -> Container {
    let mut mounts = vec![
        mount("cache", confinement.data_dir(), false),
        mount("run", RUNTIME_DIR, false),
        mount("certs", CERTS_DIR, true),
        mount("config", CONFIG_DIR, true),
    ];
    let resources = resources(project, settings);
    let (startup, [readiness, liveness], lifecycle) = if settings.companion.is_some() {
        mounts.extend(companion::daemon_mounts());
        let limit = settings.memory_limit.as_ref().and_then(|_| quantity(&resources.limits.as_ref()?.get("memory")?.0));
        let guard = companion::guard_flags(confinement, settings.keep_free_percent, limit);
        (None, companion::daemon_probes(), Some(companion::daemon_hooks(guard, drain_seconds(settings))))
    } else {
        (Some(probe(1, 5, 120)), [probe(5, 5, 3), probe(30, 10, 6)], None)
    };
    let bucket = cold_cache::bucket(&project.key, project.spec.s3_cache_policy, settings);
    let bucket = bucket.filter(|s3| !s3.creds_secret.is_empty());
    let no_metadata = bucket.map(|_| variable(NO_METADATA.0, NO_METADATA.1));
    Container {
        name: DAEMON.to_owned(),
        image: Some(confinement.image(settings)),
        args: Some(arguments(settings.port).into_iter().chain(confinement.arguments()).collect()),
        env: Some(variables(settings).into_iter().chain(no_metadata).collect()),
        env_from: bucket.filter(|s3| s3.shared_key).map(|s3| vec![shared_key(&s3.creds_secret)]),
        ports: Some(vec![ContainerPort {
            name: Some("buildkit".to_owned()),
            container_port: i32::from(settings.port),
            protocol: Some("TCP".to_owned()),
            ..ContainerPort::default()
        }]),
        startup_probe: startup,
        readiness_probe: Some(readiness),
        liveness_probe: Some(liveness),
        lifecycle,
        resources: Some(resources),
        // Keep the daemon's last log lines: some causes show nowhere else.
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        volume_mounts: Some(mounts),
        security_context: Some(confinement.container_security()),
        ..Container::default()
    }
}

/// It ends before the daemon starts, so the daemon's resources add nothing to the pod's, and satisfy the same quotas.
fn prepare_cache(
    project: &Valid<'_>,
    daemon: &Container,
    confinement: Confinement<'_>,
    preparation: Preparation<'_>,
) -> Container {
    Container {
        name: cache_folder::CONTAINER.to_owned(),
        image: daemon.image.clone(),
        command: Some(if inherits(project) {
            preparation.command_of_copy(&project.key)
        } else {
            preparation.command()
        }),
        env_from: daemon.env_from.clone(),
        resources: daemon.resources.clone(),
        termination_message_policy: daemon.termination_message_policy.clone(),
        volume_mounts: Some(vec![mount("cache", preparation.volume, false)]),
        // Root needs no privileges to remove files.
        security_context: daemon.security_context.clone().filter(|_| confinement == Confinement::Rootless),
        ..Container::default()
    }
}

/// The Secret is optional: without it a daemon loses its cold cache, and still builds.
fn shared_key(secret: &str) -> EnvFromSource {
    let secret = SecretEnvSource { name: secret.to_owned(), optional: Some(true) };
    EnvFromSource { secret_ref: Some(secret), ..EnvFromSource::default() }
}

fn variables(settings: &Settings) -> Vec<EnvVar> {
    let mut variables = vec![variable("BUILDKIT_HOST", SOCKET), variable("XDG_RUNTIME_DIR", RUNTIME_DIR)];
    if !settings.registry_ca.is_empty() {
        variables.push(variable("SSL_CERT_DIR", CERTIFICATE_DIRS));
    }
    variables.extend(settings.proxy.iter().map(|(name, value)| variable(name, value)));
    variables
}

fn arguments(port: u16) -> Vec<String> {
    [
        "--addr",
        SOCKET,
        "--addr",
        // Without an address, the daemon listens on every IP family of the pod.
        &format!("tcp://:{port}"),
        "--tlscacert",
        FARM_CA,
        "--tlscert",
        "/certs/cert.pem",
        "--tlskey",
        "/certs/key.pem",
        "--config",
        "/etc/buildkit/buildkitd.toml",
    ]
    .map(str::to_owned)
    .to_vec()
}

/// Without a companion: the daemon answers its own API. Generous where a
/// failure would end builds.
fn probe(period: i32, timeout: i32, failures: i32) -> Probe {
    Probe {
        exec: Some(ExecAction { command: Some(["buildctl", "debug", "workers"].map(str::to_owned).to_vec()) }),
        period_seconds: Some(period),
        timeout_seconds: Some(timeout),
        failure_threshold: Some(failures),
        ..Probe::default()
    }
}

/// Always sets requests, so that the scheduler sees a daemon. No memory limit by default: on cgroup
/// v2 a hungry step that outruns the guard ends the whole daemon.
fn resources(project: &Valid<'_>, settings: &Settings) -> ResourceRequirements {
    let asked = &project.spec.resources;
    let (cpu, memory) = match project.spec.tier {
        Tier::Hot => ("500m", "1Gi"),
        Tier::Warm => ("250m", "512Mi"),
    };
    let or = |asked: &Option<String>, tier: &str| Quantity(asked.as_deref().unwrap_or(tier).to_owned());
    let mut requests = BTreeMap::from([
        ("cpu".to_owned(), or(&settings.cpu_request, cpu)),
        ("memory".to_owned(), or(&settings.memory_request, memory)),
    ]);
    // A limit below our default request would be refused by the API server.
    for name in asked.limits.iter().flatten().map(|(name, _)| name) {
        requests.remove(name);
    }
    requests.extend(asked.requests.clone().unwrap_or_default());
    let mut limits = asked.limits.clone();
    if let Some(limit) = &settings.memory_limit {
        let request = requests.get("memory").filter(|request| quantity(&request.0) > quantity(limit));
        let limit = request.cloned().unwrap_or_else(|| Quantity(limit.clone()));
        limits.get_or_insert_default().entry("memory".to_owned()).or_insert(limit);
    }
    ResourceRequirements { requests: Some(requests), limits, ..asked.clone() }
}

/// Keys of cert-manager's Secrets, and the names that the daemon is given.
const CERT_MANAGER_KEYS: [(&str, &str); 3] = [("ca.crt", "ca.pem"), ("tls.crt", "cert.pem"), ("tls.key", "key.pem")];

fn key_to_path((key, path): (&str, &str)) -> KeyToPath {
    KeyToPath { key: key.to_owned(), path: path.to_owned(), mode: None }
}

fn volumes(project: &Valid<'_>, settings: &Settings) -> Vec<Volume> {
    let certs_secret =
        if settings.signs_daemons() { certificates::secret_name(&project.key) } else { settings.certs_secret.clone() };
    let mut volumes = vec![
        empty_dir("run"),
        Volume {
            name: "certs".to_owned(),
            secret: Some(SecretVolumeSource {
                secret_name: Some(certs_secret),
                items: settings.cert_manager_certs.then(|| CERT_MANAGER_KEYS.map(key_to_path).to_vec()),
                default_mode: Some(0o440),
                ..SecretVolumeSource::default()
            }),
            ..Volume::default()
        },
        Volume {
            name: "config".to_owned(),
            downward_api: Some(DownwardAPIVolumeSource {
                items: Some(files(settings)),
                ..DownwardAPIVolumeSource::default()
            }),
            ..Volume::default()
        },
    ];
    if settings.companion.is_some() {
        volumes.extend(companion::VOLUMES.map(empty_dir));
    }
    if settings.cache_kind == CacheKind::EmptyDir {
        volumes.push(bounded_dir("cache", project.spec.cache_volume_gi));
    }
    volumes
}

/// Annotations as files.
fn files(settings: &Settings) -> Vec<DownwardAPIVolumeFile> {
    let file = |path: &str, annotation: &str| DownwardAPIVolumeFile {
        path: path.to_owned(),
        field_ref: Some(ObjectFieldSelector {
            field_path: format!("metadata.annotations['{annotation}']"),
            ..ObjectFieldSelector::default()
        }),
        ..DownwardAPIVolumeFile::default()
    };
    let mut files = vec![file("buildkitd.toml", CONFIG_ANNOTATION)];
    if !settings.registry_ca.is_empty() {
        files.push(file("registry-ca.pem", REGISTRY_CA_ANNOTATION));
    }
    files
}

/// A volume of the pod that is a claim, as the StatefulSet's own controller
/// would add it.
pub fn claimed(name: &str, claim: &str) -> Volume {
    let source = PersistentVolumeClaimVolumeSource { claim_name: claim.to_owned(), ..Default::default() };
    Volume { name: name.to_owned(), persistent_volume_claim: Some(source), ..Volume::default() }
}

/// A size-limited volume on the node's disk. Above the limit the kubelet evicts the pod, before the
/// node fills up.
fn bounded_dir(name: &str, gib: i32) -> Volume {
    let source = EmptyDirVolumeSource { size_limit: Some(Quantity(format!("{gib}Gi"))), ..Default::default() };
    Volume { name: name.to_owned(), empty_dir: Some(source), ..Volume::default() }
}

fn empty_dir(name: &str) -> Volume {
    Volume { name: name.to_owned(), empty_dir: Some(EmptyDirVolumeSource::default()), ..Volume::default() }
}

fn variable(name: &str, value: &str) -> EnvVar {
    EnvVar { name: name.to_owned(), value: Some(value.to_owned()), value_from: None }
}

fn mount(name: &str, path: &str, read_only: bool) -> VolumeMount {
    VolumeMount {
        name: name.to_owned(),
        mount_path: path.to_owned(),
        read_only: read_only.then_some(true),
        ..VolumeMount::default()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::api::SecurityProfile::{Rootless, Userns};
    use crate::config::FarmConfig;
    use crate::lifecycle::tests::project;
    use crate::validate::validate;

    #[test]
    fn cert_managers_keys_are_mounted_under_the_names_that_the_daemon_reads() {
        let project = project("p1", &[], None);
        let items = |cert_manager_certs| {
            let all = volumes(&validate(&project).unwrap(), &Settings { cert_manager_certs, ..Settings::default() });
            all.into_iter().find(|volume| volume.name == "certs").unwrap().secret.unwrap().items
        };
        assert_eq!(items(false), None, "our own keys have those names already");
        let (items, arguments) = (items(true).unwrap(), arguments(1234));
        for (key, flag) in [("ca.crt", "--tlscacert"), ("tls.crt", "--tlscert"), ("tls.key", "--tlskey")] {
            let item = items.iter().find(|item| item.key == key).expect(key);
            let read = arguments.iter().skip_while(|argument| *argument != flag).nth(1);
            assert_eq!(read, Some(&format!("{CERTS_DIR}/{}", item.path)), "{key}");
        }
    }

    #[test]
    fn only_a_farm_that_keeps_history_gives_its_daemons_a_feed() {
        let project = project("p1", &[], None);
        let pod = |keeps_history, port| {
            let settings = Settings { keeps_history, port, companion: Some("image".into()), ..Settings::default() };
            let room = Room::on_volume(1 << 30, None);
            serde_json::to_string(&template(&validate(&project).unwrap(), &settings, &Base::default(), room)).unwrap()
        };
        for part in ["--history-of=p1", "--history-bytes=21474836", "--feed-listen=:9371", "maxEntries = 200"] {
            assert!(pod(true, 1234).contains(part), "{part}");
            assert!(!pod(false, 1234).contains(part) && !pod(true, FEED_PORT).contains(part), "{part}");
        }
    }

    #[test]
    fn a_wake_waits_for_a_second_init_container_only_where_that_is_needed() {
        let bucket = "s3: {bucket: b}";
        for (config, key, profile, snapshot, prepares_itself) in [
            ("{}", "p1", Rootless, None, true),
            ("{}", "p1", Rootless, Some("own"), true),
            ("daemon: {image: 'example.org/hub/moby/buildkit:v1.2.3-rootless'}", "p1", Rootless, None, true),
            (bucket, "forkp1", Rootless, None, true),
            (bucket, "p1", Rootless, None, false),
            ("{}", "forkp1", Rootless, Some("inherited"), false),
            ("{}", "p1", Userns, None, false),
            ("daemon: {image: 'example.org/own:v1'}", "p1", Rootless, None, false),
        ] {
            let row = format!("{config} {key} {profile:?} {snapshot:?}");
            let mut project = project(key, &[], None);
            project.spec.security_profile = profile;
            project.spec.restore_from_snapshot = snapshot.map(str::to_owned);
            let mut settings = Settings::from(&config.parse::<FarmConfig>().unwrap());
            settings.companion = Some("image".into());
            let room = Room::on_volume(1 << 30, None);
            let made = template(&validate(&project).unwrap(), &settings, &Base::default(), room);
            let (annotations, pod) = (made.metadata.unwrap().annotations.unwrap(), made.spec.unwrap());

            let first = pod.init_containers.unwrap();
            let names: Vec<_> = first.iter().map(|container| container.name.as_str()).collect();
            let wanted = if prepares_itself { vec!["companion"] } else { vec!["companion", "prepare-cache"] };
            assert_eq!(names, wanted, "{row}: released servers look for the companion only here");
            assert_eq!(pod.containers[0].command.is_some(), prepares_itself, "{row}");
            assert_eq!(annotations.contains_key(cache_folder::PREPARED_BY), prepares_itself, "{row}");
            for name in annotations.keys().filter_map(|name| name.strip_prefix(APP_ARMOR)?.strip_prefix('/')) {
                assert!(name == DAEMON || names.contains(&name), "{row}: there is no container {name}");
            }
            assert!(first.iter().chain(&pod.containers).all(|container| container.startup_probe.is_none()), "{row}");
            let hook = pod.containers[0].lifecycle.clone().and_then(|hooks| hooks.post_start?.exec?.command).unwrap();
            assert!(hook.windows(2).any(|words| words == ["companion", "started"]), "{hook:?}");
        }
    }

    #[test]
    fn a_drain_ends_well_before_the_pod_is_killed() {
        for max_build in [1, 60, 600, 3600, 7200, 86_400] {
            let settings = Settings { max_build: Duration::from_secs(max_build), ..Settings::default() };
            let (grace, drain) = (grace_seconds(&settings), drain_seconds(&settings));
            assert!(drain < grace - 10, "{drain} of {grace}");
            assert!(grace == max_build + 120 || grace == 3720);
            assert!(drain > max_build || grace == 3720, "a build that may take {max_build} s gets {drain} s");
        }
    }
}
