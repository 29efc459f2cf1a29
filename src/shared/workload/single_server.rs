//! A server with one pod that runs shell scripts: its StatefulSet, its Service and the parts of its pod.
//!
//! In: names and scripts, or a live StatefulSet. Out: typed objects, or what the live one runs. IO: none.

use k8s_openapi::api::apps::v1::{StatefulSet, StatefulSetSpec};
use k8s_openapi::api::core::v1::{
    Container, ContainerPort, EmptyDirVolumeSource, ExecAction, Pod, PodSpec, PodTemplateSpec, Probe, Service,
    ServicePort, ServiceSpec, Volume,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::fields::MetadataExt as _;
use crate::parts::{selector, string_map, strings};

/// A StatefulSet of one pod. Unlike a Deployment, it never starts a second server on the same disk.
pub fn stateful_set(
    metadata: ObjectMeta,
    service: &str,
    pod_labels: &[(&str, &str)],
    pod_annotations: &[(&str, &str)],
    pod: PodSpec,
) -> StatefulSet {
    let pod_metadata = ObjectMeta {
        labels: Some(string_map(pod_labels)),
        annotations: Some(string_map(pod_annotations)),
        ..ObjectMeta::default()
    };
    let spec = StatefulSetSpec {
        replicas: Some(1),
        service_name: Some(service.into()),
        // Otherwise a pod that cannot start is not replaced when its template is fixed.
        pod_management_policy: Some("Parallel".into()),
        selector: selector(pod_labels),
        template: PodTemplateSpec { metadata: Some(pod_metadata), spec: Some(pod) },
        ..StatefulSetSpec::default()
    };
    StatefulSet { metadata, spec: Some(spec), status: None }
}

/// A Service with one TCP port, which leads to the pods with these labels.
pub fn service(metadata: ObjectMeta, pod_labels: &[(&str, &str)], port_name: &str, port: u16) -> Service {
    let port = ServicePort {
        name: Some(port_name.into()),
        port: port.into(),
        protocol: Some("TCP".into()),
        ..ServicePort::default()
    };
    let spec =
        ServiceSpec { selector: Some(string_map(pod_labels)), ports: Some(vec![port]), ..ServiceSpec::default() };
    Service { metadata, spec: Some(spec), status: None }
}

/// The command that runs a script with `sh`.
pub fn shell(script: &str) -> Vec<String> {
    strings(&["sh", "-c", script])
}

/// Gives a container a TCP port, and probes that run `probe_script`.
///
/// The container has a day to start, because recovery after a crash may take long. There is no liveness probe, which
/// would kill a server that is only busy.
pub fn listening(container: Container, port: u16, probe_script: &str) -> Container {
    let probe = |period_seconds, failure_threshold| Probe {
        exec: Some(ExecAction { command: Some(shell(probe_script)) }),
        period_seconds: Some(period_seconds),
        timeout_seconds: Some(10),
        failure_threshold: Some(failure_threshold),
        ..Probe::default()
    };
    let port = ContainerPort { container_port: port.into(), protocol: Some("TCP".into()), ..ContainerPort::default() };
    Container {
        ports: Some(vec![port]),
        startup_probe: Some(probe(1, 86_400)),
        readiness_probe: Some(probe(10, 6)),
        ..container
    }
}

/// A volume in memory, which counts towards the memory limit of its pod.
pub fn memory_volume(name: &str, size_limit: &str) -> Volume {
    let source = EmptyDirVolumeSource { medium: Some("Memory".into()), size_limit: Some(Quantity(size_limit.into())) };
    Volume { name: name.into(), empty_dir: Some(source), ..Volume::default() }
}

/// Whether a StatefulSet's one pod is ready and has the current template.
pub fn is_ready(set: &StatefulSet) -> bool {
    set.status.as_ref().is_some_and(|status| {
        status.observed_generation == set.metadata.generation
            && status.ready_replicas == Some(1)
            && status.updated_replicas == Some(1)
    })
}

/// Whether a pod has the current template of its StatefulSet. Any other pod is about to be replaced.
pub fn is_current_pod(set: &StatefulSet, pod: &Pod) -> bool {
    let Some(revision) = pod.metadata.label("controller-revision-hash") else { return true };
    set.status.as_ref().is_some_and(|status| {
        status.observed_generation == set.metadata.generation && status.update_revision.as_deref() == Some(revision)
    })
}

/// The pod in a StatefulSet's template.
pub fn pod_spec(set: &StatefulSet) -> Option<&PodSpec> {
    set.spec.as_ref()?.template.spec.as_ref()
}

/// The script of a container whose command was built by [`shell`].
pub fn start_script(container: &Container) -> Option<&str> {
    container.command.as_ref()?.get(2).map(String::as_str)
}

/// The literal value of a container's environment variable.
pub fn variable_value<'a>(container: &'a Container, name: &str) -> Option<&'a str> {
    container.env.as_ref()?.iter().find(|variable| variable.name == name)?.value.as_deref()
}
