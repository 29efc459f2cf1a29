//! The step `sandbox` of `cluster verify`: an untrusted build, which must not run on its node's kernel.
//!
//! In: the installation's RuntimeClass. Out: the step. IO: two builds through the gateway, and reads of the API server.
#![expect(clippy::disallowed_methods, reason = "it writes Dockerfiles")]

use std::cell::Cell;
use std::convert::Infallible;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bko_base::error::failed;
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::api::node::v1::RuntimeClass;

use super::isolation::{self, Evidence, Kernel};
use super::obstacles::Watched;
use super::scratch::Scratch;
use super::trial::Trial;
use super::{Outcome, api, farm};

const STEP: &str = "sandbox";
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// By default a fork reaches no registry. So a trusted build exports BusyBox from the daemon's image, and the fork
/// gets it with its context.
const TOOLS_STAGES: &str = "AS daemon
FROM scratch
COPY --from=daemon /bin/busybox /bin/
COPY --from=daemon /lib/ld-musl-* /lib/
";
const FORK_DOCKERFILE: &str = r#"FROM scratch
ADD tools.tar /
COPY kernel.sh /
RUN ["/bin/busybox", "sh", "/kernel.sh"]
"#;

pub(super) async fn verify(trial: &Trial<'_>, scratch: &Scratch) {
    let class = trial.installation.text("forks.sandbox.runtimeClass");
    if class.is_empty() || !trial.tries("farm") {
        return;
    }
    if !farm::has_gateway(trial) {
        return trial.skip(STEP, "the farm has no gateway, so this machine cannot run an untrusted build", None);
    }
    if trial.needs(STEP, &[farm::STEP]) {
        let daemons = Watched::Daemons(trial.installation.text("namespaces.builds").into(), scratch.repo());
        trial.step(STEP, &[daemons], check(trial, scratch, class)).await;
    }
}

async fn check(trial: &Trial<'_>, scratch: &Scratch, class: &str) -> Outcome<String> {
    // A fork is deleted when it is idle, so its pod is read while it builds.
    let seen = Cell::new(None);
    let progress = tokio::select! {
        built = build_in_fork(trial, scratch, class) => built?,
        never = watch_fork(trial, scratch, &seen) => match never {},
    };
    let Some(pod) = fork_pod(trial, scratch).await?.or_else(|| seen.take()) else {
        let failure = failed("the untrusted build succeeded, but no pod of a fork was found");
        return Err(failure.hint("check that the gateway's domain leads to this cluster"));
    };
    isolation::check_pod(&pod, class)?;
    let path = format!("/api/v1/nodes/{}", node_name(&pod).unwrap_or_default());
    let node = api::get(&trial.client, &path).await?.object::<Node>()?.unwrap_or_default();
    if isolation::compare(&Kernel::of_build(&progress), &Kernel::of_node(&node), class)? == Evidence::OtherBootId {
        let doubt = failed("the fork's kernel has its node's release, and differs only in its boot ID");
        trial.warn(STEP, doubt.hint("if the node is a container, check that the RuntimeClass starts virtual machines"));
    }
    Ok(format!("a fork's build ran in the RuntimeClass \"{class}\", on another kernel than its node's"))
}

/// Runs the untrusted build, and returns its progress.
async fn build_in_fork(trial: &Trial<'_>, scratch: &Scratch, class: &str) -> Outcome<String> {
    let path = format!("/apis/node.k8s.io/v1/runtimeclasses/{class}");
    let Some(runtime) = api::get(&trial.client, &path).await?.object::<RuntimeClass>()? else {
        let failure = failed(format!("the RuntimeClass \"{class}\" does not exist"));
        return Err(failure.hint("install the runtime, or name another class in forks.sandbox.runtimeClass"));
    };
    let node_labels = runtime.scheduling.and_then(|scheduling| scheduling.node_selector).unwrap_or_default();
    let arch = farm::arch_flag(trial, &node_labels).await?;
    let (credentials, folder) = (farm::handover(trial).await?.credentials, tempfile::tempdir()?);

    let image = trial.installation.text("daemon.image");
    let tools = build_context(folder.path(), "tools", &format!("FROM {image} {TOOLS_STAGES}"))?;
    let fork = build_context(folder.path(), "fork", FORK_DOCKERFILE)?;
    std::fs::write(fork.join("kernel.sh"), isolation::SCRIPT)?;

    let with_arch = |flag: &str| [arch.clone(), vec![flag.to_owned()]].concat();
    farm::build(scratch, &credentials, &tools, &with_arch("--output=type=tar,dest=../fork/tools.tar")).await?;
    farm::build(scratch, &credentials, &fork, &with_arch("--untrusted")).await
}

/// Creates a folder with a Dockerfile.
fn build_context(parent: &Path, name: &str, dockerfile: &str) -> std::io::Result<PathBuf> {
    let folder = parent.join(name);
    std::fs::create_dir(&folder)?;
    std::fs::write(folder.join("Dockerfile"), dockerfile)?;
    Ok(folder)
}

/// Keeps the newest state of the fork's pod in `seen`.
async fn watch_fork(trial: &Trial<'_>, scratch: &Scratch, seen: &Cell<Option<Pod>>) -> Infallible {
    loop {
        // The read after the build reports an API server that does not answer.
        if let Ok(Some(pod)) = fork_pod(trial, scratch).await {
            seen.set(Some(pod));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The pod of this run's fork, once it has a node.
async fn fork_pod(trial: &Trial<'_>, scratch: &Scratch) -> Outcome<Option<Pod>> {
    let namespace = trial.installation.text("namespaces.builds");
    let keys = farm::keys(&trial.client, namespace, &scratch.repo()).await?;
    let Some(key) = keys.iter().find(|key| key.starts_with("fork")) else { return Ok(None) };
    let path = format!("/api/v1/namespaces/{namespace}/pods/buildkitd-{key}-0");
    let pod = api::get(&trial.client, &path).await?.object::<Pod>()?;
    Ok(pod.filter(|pod| node_name(pod).is_some()))
}

fn node_name(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.node_name.as_deref()
}
