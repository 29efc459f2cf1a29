//! The init container in which a pod waits for its network policies and its add-ons.
//!
//! kube-router learns of a pod only after its first container has started. Until then nothing filters the pod's own
//! connections, and every server with a policy refuses them. In a restore drill the container fails unless the
//! policies apply, so that the app's code never starts with a way to production.

use bko_workload::parts;
use k8s_openapi::api::core::v1::{Container, EnvVar, EnvVarSource, PodSpec, ResourceRequirements, SecretKeySelector};

use crate::api::{Binding, Release};
use crate::bindings::AddonKind;
use crate::config::Config;

/// The container's name, which no process type can have.
pub(crate) const WAIT_CONTAINER: &str = "0-addons";
/// How much later than the pod's own node that of an add-on may learn of the pod. It is short, because an add-on that
/// is down delays each instance by as much.
const ADMISSION_SECONDS: u32 = 5;
/// The least time that a pod of a restore drill gives its policies.
const DRILL_SECONDS: u32 = 30;

/// Whether new pods wait until their network policies apply.
pub(crate) fn awaits_policies(config: &Config) -> bool {
    config.policy_wait_seconds > 0 || config.drill
}

/// Lets the pod of a run wait until its policies apply, and the add-ons of its release accept a connection.
pub fn await_addons(pod: &mut PodSpec, release: &Release, config: &Config) {
    let least = if awaits_policies(config) { ADMISSION_SECONDS } else { 0 };
    add_wait(pod, release, config, config.addons.wait_seconds.max(least));
}

/// Lets an instance wait for its policies, and briefly for its add-ons, on a cluster whose policies apply late.
pub(crate) fn await_policies(pod: &mut PodSpec, release: &Release, config: &Config) {
    if awaits_policies(config) {
        add_wait(pod, release, config, ADMISSION_SECONDS);
    }
}

/// The flags that name a server which accepts every pod, and which only the project's egress rules close.
fn policy_flags(config: &Config) -> Vec<String> {
    let store = crate::config::STORE.trim_start_matches("https://");
    if config.drill {
        // Some networks leave the node open, and with it the API server. A pod is always subject to the policies.
        let seconds = config.policy_wait_seconds.max(DRILL_SECONDS);
        return vec![format!("--closed={store}"), format!("--closed-seconds={seconds}"), "--require-closed".into()];
    }
    if config.policy_wait_seconds == 0 {
        return Vec::new();
    }
    // The API server is the better one, since it is up before any pod after a reboot. But its address may be public,
    // and is then closed only if the installation knows it.
    let closed = if config.server_addresses.is_empty() { store } else { "kubernetes.default.svc:443" };
    vec![format!("--closed={closed}"), format!("--closed-seconds={}", config.policy_wait_seconds)]
}

/// `seconds` limits the wait for add-ons.
fn add_wait(pod: &mut PodSpec, release: &Release, config: &Config, seconds: u32) {
    let (mut addresses, mut env) = (Vec::new(), Vec::new());
    for binding in &release.spec.bindings {
        if let Some([host, port]) = server_variables(binding) {
            addresses.push(format!("$({host}):$({port})"));
            env.extend([host, port].map(|name| of_secret(&release.spec.env_secret, name)));
        } else if binding.addon_kind() == Some(AddonKind::ObjectBucket) {
            addresses.extend(config.garage.iter().map(|it| it.endpoint.trim_start_matches("http://").to_owned()));
        }
    }
    let awaited = [policy_flags(config), addresses].concat();
    let can_wait = !awaited.is_empty() && seconds > 0 && config.network_policy && place(pod, release, config);
    // In a drill, a pod that cannot make the check must not start either.
    if !can_wait && !config.drill {
        return;
    }
    let words = ["app-agent".to_owned(), "await".to_owned(), format!("--seconds={seconds}")];
    let wait = Container {
        args: Some(words.into_iter().chain(awaited).collect()),
        env: Some(env).filter(|env| !env.is_empty()),
        // So the pod takes no more of a quota.
        resources: pod.containers.first().and_then(|run| run.resources.clone()),
        ..parts::restricted_container(WAIT_CONTAINER, &config.image, &ResourceRequirements::default())
    };
    // A filler runs in the process's image, so it waits too.
    pod.init_containers.get_or_insert_default().insert(0, wait);
}

/// The names of the variables with the host and the port of a server.
fn server_variables(binding: &Binding) -> Option<[String; 2]> {
    let named = |wanted: &str| binding.sources().into_iter().find(|(.., key)| *key == wanted).map(|(name, ..)| name);
    Some([named("host")?, named("port")?])
}

fn of_secret(secret: &str, name: String) -> EnvVar {
    let secret_key_ref = Some(SecretKeySelector { name: secret.into(), key: name.clone(), optional: Some(true) });
    EnvVar { name, value: None, value_from: Some(EnvVarSource { secret_key_ref, ..EnvVarSource::default() }) }
}

/// Keeps the pod to nodes that can run both images. Returns whether it could.
pub(super) fn place(pod: &mut PodSpec, release: &Release, config: &Config) -> bool {
    let (ours, theirs) = (&config.addons.wait_architectures, &release.spec.app_image().architectures);
    if ours.is_empty() || (!theirs.is_empty() && theirs.iter().all(|one| ours.contains(one))) {
        return true;
    }
    // Its volume may be on a node of the other kind.
    let has_claim = pod.volumes.iter().flatten().any(|volume| volume.persistent_volume_claim.is_some());
    let common = ours.iter().find(|one| theirs.is_empty() || theirs.contains(one));
    let Some(common) = common.filter(|_| !has_claim) else { return false };
    pod.node_selector.get_or_insert_default().insert("kubernetes.io/arch".into(), common.clone());
    true
}
