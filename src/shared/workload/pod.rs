//! One unprivileged container, and why a pod does not run.

use bko_base::readiness::{self, Trouble};
use bko_base::value::syntax::is_digest;
use k8s_openapi::api::core::v1::{
    Capabilities, Container, ContainerStateTerminated, EnvVar, LocalObjectReference, Pod, PodSecurityContext, PodSpec,
    Probe, ResourceRequirements, SeccompProfile, SecurityContext,
};

/// An image that is named by its digest. No pod is built from any other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Image(String);

/// An image reference without a digest.
#[derive(Debug, thiserror::Error)]
#[error("image {0:?} is not pinned by a sha256 digest")]
pub struct Unpinned(String);

impl std::str::FromStr for Image {
    type Err = Unpinned;

    fn from_str(text: &str) -> Result<Self, Unpinned> {
        match text.split_once('@') {
            Some((name, digest)) if !name.is_empty() && is_digest(digest) => Ok(Self(text.to_owned())),
            _ => Err(Unpinned(text.to_owned())),
        }
    }
}

/// How an image is run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Process {
    /// The container's name.
    pub name: String,
    /// Replaces the image's entrypoint, unless empty.
    pub command: Vec<String>,
    /// The environment.
    pub env: Vec<EnvVar>,
    /// Requests and limits.
    pub resources: Option<ResourceRequirements>,
    /// Ends the container when it fails.
    pub liveness: Option<Probe>,
    /// Tells whether the pod is ready.
    pub readiness: Option<Probe>,
    /// Seconds between the deletion of the pod and SIGKILL.
    pub grace_seconds: i64,
    /// Without an account the pod gets no token.
    pub account: Option<String>,
    /// Names of the Secrets that the kubelet pulls with.
    pub pull_secrets: Vec<String>,
    /// Whether the kubelet must refuse to start it as root.
    pub non_root: bool,
}

/// A pod that Pod Security `baseline` admits, and `restricted` too with [`Process::non_root`].
pub fn spec(image: Image, process: Process) -> PodSpec {
    let container = Container {
        name: process.name,
        image: Some(image.0),
        command: unless_empty(process.command),
        env: unless_empty(process.env),
        resources: process.resources,
        liveness_probe: process.liveness,
        readiness_probe: process.readiness,
        security_context: Some(SecurityContext {
            allow_privilege_escalation: Some(false),
            capabilities: Some(Capabilities { add: None, drop: Some(vec!["ALL".into()]) }),
            ..SecurityContext::default()
        }),
        ..Container::default()
    };
    let pull_secrets = process.pull_secrets.into_iter().map(|name| LocalObjectReference { name });
    PodSpec {
        containers: vec![container],
        // A named account decides for itself.
        automount_service_account_token: process.account.is_none().then_some(false),
        service_account_name: process.account,
        enable_service_links: Some(false),
        image_pull_secrets: unless_empty(pull_secrets.collect()),
        termination_grace_period_seconds: Some(process.grace_seconds),
        security_context: Some(PodSecurityContext {
            run_as_non_root: process.non_root.then_some(true),
            seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".into(), localhost_profile: None }),
            ..PodSecurityContext::default()
        }),
        ..PodSpec::default()
    }
}

fn unless_empty<T>(list: Vec<T>) -> Option<Vec<T>> {
    (!list.is_empty()).then_some(list)
}

/// Whether the kubelet starts an image with this `USER` under `runAsNonRoot`. It believes numbers only.
pub fn is_non_root(user: &str) -> bool {
    user.split(':').next().and_then(|uid| uid.parse::<u32>().ok()).is_some_and(|uid| uid != 0)
}

/// The Secrets from which a pod takes variables.
pub fn secrets(pod: &PodSpec) -> impl Iterator<Item = &str> {
    let variables = pod.containers.iter().flat_map(|container| container.env.iter().flatten());
    variables.filter_map(|variable| Some(variable.value_from.as_ref()?.secret_key_ref.as_ref()?.name.as_str()))
}

/// The pod's phase. A pod without a status is `Pending`.
pub fn phase(pod: &Pod) -> &str {
    pod.status.as_ref().and_then(|status| status.phase.as_deref()).unwrap_or("Pending")
}

/// The trouble that explains best why these pods are not ready. Lasting trouble comes first.
pub fn trouble<'a>(pods: impl IntoIterator<Item = &'a Pod>) -> Option<Trouble> {
    let staying = pods.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let troubles = staying.filter_map(|pod| readiness::trouble(&serde_json::to_value(pod).ok()?));
    troubles.min_by_key(|trouble| (!trouble.is_fatal(), trouble.describe()))
}

/// The runtime's words for a container that it could not start. Any other message is the program's, and may hold secrets.
pub fn start_error(exit: &ContainerStateTerminated) -> Option<&str> {
    exit.message.as_deref().filter(|_| matches!(exit.reason.as_deref(), Some("StartError" | "ContainerCannotRun")))
}

/// The same for a pod, also while the kubelet waits to try again.
pub fn failed_start(pod: &Pod) -> Option<&str> {
    pod.status.as_ref()?.container_statuses.as_ref()?.iter().find_map(|status| {
        let state = status.state.as_ref().filter(|state| state.running.is_none())?;
        start_error(state.terminated.as_ref().or_else(|| status.last_state.as_ref()?.terminated.as_ref())?)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_digest_names_an_image() {
        let hex = "a".repeat(64);
        assert!(format!("r.example/x:1@sha256:{hex}").parse::<Image>().is_ok());
        for text in ["r.example/x:1", "x@sha256:abc", &format!("@sha256:{hex}"), &format!("x@sha256:{hex}:1")] {
            assert!(text.parse::<Image>().is_err(), "{text}");
        }
    }

    #[test]
    fn only_a_number_other_than_zero_is_not_root() {
        assert!(["65532", "1000:0"].into_iter().all(is_non_root));
        assert!(!["", "0", "0:1000", "root", "nobody"].into_iter().any(is_non_root));
    }

    #[test]
    fn a_token_needs_a_named_account() {
        let token = |account| spec(Image("x".into()), Process { account, ..Process::default() });
        assert_eq!(token(None).automount_service_account_token, Some(false));
        assert_eq!(token(Some("runner".into())).automount_service_account_token, None);
    }
}
