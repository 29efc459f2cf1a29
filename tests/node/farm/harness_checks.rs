//! The harness itself: a test that relies on it is worth what it is.

use std::fmt::Debug;
use std::sync::Arc;

use bko_testkit::image_audit::ImageAudit;
use bko_testkit::node::BUILDKIT;
use bko_testkit::{Node, executable, process};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use kube::api::{ApiResource, DynamicObject, PostParams};
use kube::{Api, Resource};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::farm::pods::{run_pod, run_to_end};

async fn create<K>(node: &Node, namespace: &str, object: Value) -> anyhow::Result<()>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned + Serialize,
{
    let api: Api<K> = Api::namespaced(node.client(), namespace);
    api.create(&PostParams::default(), &serde_json::from_value(object)?).await?;
    Ok(())
}

async fn create_claim(node: &Node, namespace: &str, name: &str) -> anyhow::Result<()> {
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    create::<PersistentVolumeClaim>(node, namespace, json!({"metadata": {"name": name}, "spec": spec})).await
}

fn as_user() -> Value {
    let seccomp = json!({"type": "Unconfined"});
    json!({"runAsUser": 1000, "runAsGroup": 1000, "fsGroup": 1000, "seccompProfile": seccomp})
}

pub(crate) async fn pod_runs_resolves_names_and_keeps_its_volume(node: Arc<Node>) -> anyhow::Result<()> {
    let (client, namespaces) = (node.client(), node.namespaces("pod"));
    namespaces.create(&client).await?;
    let namespace = &namespaces.builds;
    create_claim(&node, namespace, "cache").await?;
    let spec = json!({
        "terminationGracePeriodSeconds": 0,
        "securityContext": as_user(),
        "containers": [{
            "name": "main",
            "image": node.archive("busybox.tar")?.reference(),
            "command": ["sh", "-c", "id -u >/cache/user; exec sleep 1000"],
            "volumeMounts": [{"name": "cache", "mountPath": "/cache"}],
        }],
        "volumes": [{"name": "cache", "persistentVolumeClaim": {"claimName": "cache"}}],
    });
    run_pod(&node, namespace, "one", spec).await?;
    // Without a probe it is ready before its shell has written anything.
    let read = "for _ in $(seq 300); do [ -s /cache/user ] && break; sleep 0.1; done; cat /cache/user";
    assert_eq!(node.exec(namespace, "one", ["sh", "-c", read]).await?, "1000\n");
    let kubernetes = "kubernetes.default.svc.cluster.local";
    let found = node.exec(namespace, "one", ["nslookup", kubernetes]).await?;
    assert!(found.contains("10.96.0.1"), "{found}");
    // By its cluster address, which only kube-proxy knows the way from.
    node.exec(namespace, "one", ["nc", "-w", "5", kubernetes, "443"]).await?;
    namespaces.delete(&client).await
}

pub(crate) async fn pushed_image_is_pulled(node: Arc<Node>) -> anyhow::Result<()> {
    let (client, namespaces) = (node.client(), node.namespaces("pull"));
    namespaces.create(&client).await?;
    let image = node.push(&node.archive("busybox.tar")?, "pulled/busybox:1").await?;
    let container = json!({"name": "main", "image": image, "imagePullPolicy": "Always", "command": ["sleep", "1000"]});
    let spec = json!({"terminationGracePeriodSeconds": 0, "containers": [container]});
    run_pod(&node, &namespaces.builds, "one", spec).await?;
    namespaces.delete(&client).await
}

pub(crate) async fn own_image_runs(node: Arc<Node>) -> anyhow::Result<()> {
    let (client, namespaces) = (node.client(), node.namespaces("own"));
    namespaces.create(&client).await?;
    let image = node.own_image().await?;
    let container = json!({"name": "main", "image": image, "imagePullPolicy": "Never", "args": ["--version"]});
    let printed = run_to_end(&node, &namespaces.builds, "version", container).await?;
    let mut outside = std::process::Command::new(executable::executable()?);
    outside.arg("--version");
    assert!(printed.starts_with(concat!("bko-install ", env!("CARGO_PKG_VERSION"))), "{printed}");
    assert_eq!(printed, process::output(outside).await?);
    namespaces.delete(&client).await
}

pub(crate) async fn rootless_buildkit_builds_the_example(node: Arc<Node>) -> anyhow::Result<()> {
    let (client, namespaces) = (node.client(), node.namespaces("buildkit"));
    namespaces.create(&client).await?;
    let namespace = &namespaces.builds;
    let daemon = run_buildkit(&node, namespace).await?;
    let address = daemon.status.and_then(|status| status.pod_ip).unwrap_or_default();
    let base = node.push(&node.archive("busybox.tar")?, "library/busybox:1").await?;
    let image = format!("{}/hello:1", node.registry_address());

    let mut workers = node.tools().command("buildctl");
    workers.args(["--addr", &format!("tcp://{address}:1234"), "debug", "workers", "--verbose"]);
    let workers = process::output(workers).await?;
    assert!(workers.contains("overlayfs"), "not the snapshotter that real nodes have:\n{workers}");

    let first = build_example(&node, &address, &base, &image).await?;
    assert!(first.contains("Built in step 1 of this cache"), "{first}");
    let second = build_example(&node, &address, &base, &image).await?;
    assert!(second.contains("CACHED") && !second.contains("Built in step"), "{second}");

    let printed = run_to_end(&node, namespace, "hello", json!({"name": "main", "image": image})).await?;
    assert!(printed.starts_with("Hello from a build farm"), "{printed}");
    namespaces.delete(&client).await
}

/// Upstream's daemon as an ordinary user, its cache on a volume.
async fn run_buildkit(node: &Node, namespace: &str) -> anyhow::Result<Pod> {
    create_claim(node, namespace, "cache").await?;
    let config = json!({"metadata": {"name": "config"}, "data": {"buildkitd.toml": node.buildkitd_toml()}});
    create::<ConfigMap>(node, namespace, config).await?;
    let spec = json!({
        "terminationGracePeriodSeconds": 0,
        "securityContext": as_user(),
        "containers": [{
            "name": "buildkitd",
            "image": BUILDKIT,
            "args": [
                "--config=/etc/buildkit/buildkitd.toml",
                "--addr=tcp://0.0.0.0:1234",
                "--oci-worker-no-process-sandbox",
                "--oci-worker-binary=buildkit-runc",
            ],
            "readinessProbe": {"tcpSocket": {"port": 1234}, "periodSeconds": 1},
            "volumeMounts": [
                {"name": "cache", "mountPath": "/home/user/.local/share/buildkit"},
                {"name": "config", "mountPath": "/etc/buildkit"},
            ],
        }],
        "volumes": [
            {"name": "cache", "persistentVolumeClaim": {"claimName": "cache"}},
            {"name": "config", "configMap": {"name": "config"}},
        ],
    });
    run_pod(node, namespace, "buildkitd", spec).await
}

/// Builds `examples/hello`, pushes it, and returns what was printed.
async fn build_example(node: &Node, daemon: &str, base: &str, image: &str) -> anyhow::Result<String> {
    let example = std::path::absolute("examples/hello")?.display().to_string();
    let mut buildctl = node.tools().command("buildctl");
    buildctl.args(["--addr", &format!("tcp://{daemon}:1234"), "build", "--progress=plain"]);
    buildctl.args(["--frontend=dockerfile.v0", "--local", &format!("context={example}")]);
    buildctl.args(["--local", &format!("dockerfile={example}"), "--opt", &format!("build-arg:BASE={base}")]);
    buildctl.args(["--output", &format!("type=image,name={image},push=true")]);
    process::combined_output(buildctl).await
}

/// Dry runs get their field managers too, and do not reach the audit that checks the other tests.
pub(crate) async fn an_unlisted_image_of_the_platform_fails_a_test(node: Arc<Node>) -> anyhow::Result<()> {
    let (audit, unlisted) = (ImageAudit::default(), "docker.io/library/busybox:1");
    let jobs = Api::<DynamicObject>::namespaced_with(node.client(), "default", &ApiResource::erase::<Job>(&()));
    for (manager, image, is_refused) in
        [("bko-apps", unlisted, true), ("bko-apps", BUILDKIT, false), ("a-test", unlisted, false)]
    {
        let pod = json!({"restartPolicy": "Never", "containers": [{"name": "main", "image": image}]});
        let job: DynamicObject = serde_json::from_value(json!({
            "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "audited"}, "spec": {"template": {"spec": pod}},
        }))?;
        let dry_run = PostParams { dry_run: true, field_manager: Some(manager.into()) };
        audit.note_workload(&jobs.create(&dry_run, &job).await?);
        match audit.check().await {
            Ok(()) => anyhow::ensure!(!is_refused, "{image} of {manager} was accepted"),
            Err(error) => anyhow::ensure!(is_refused && error.to_string().contains("default/audited"), "{error:#}"),
        }
    }
    Ok(())
}
