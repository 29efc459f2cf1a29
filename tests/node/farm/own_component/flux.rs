//! Flux's own controllers apply the export of a profile with an own component, patches and labels.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bko_testkit::gitea::{Gitea, PASSWORD, USER};
use bko_testkit::installation::OPERATOR;
use bko_testkit::process::{self, Process};
use bko_testkit::{Node, ROOT, eventually, service};
use serde_json::{Value, json};

use super::{FIRST_RESOLUTION, OBJECTS, Source, empty_the_cluster, get, items, kubectl, run, serves_metrics};
use crate::farm::installed;

const FOLDER: &str = "clusters/prod";

/// Kinds that are not compared. Controllers copy the profile's label to most of them, and Secrets are random.
#[rustfmt::skip]
const NOT_COMPARED: [&str; 7] = [
    "pods", "replicasets.apps", "endpoints", "endpointslices.discovery.k8s.io", "events", "events.events.k8s.io",
    "secrets",
];

/// Prefixes of the labels and annotations that are for or from a GitOps tool, or from Kubernetes itself.
const MARKS: [&str; 3] = ["kustomize.toolkit.fluxcd.io/", "argocd.argoproj.io/", "deployment.kubernetes.io/"];

pub(crate) async fn flux_gives_the_same_objects_as_init(node: Arc<Node>) -> Result<()> {
    installed::nothing(&node).await?;
    let (source, tree) = (Source::new(&node).await?, tempfile::tempdir()?);
    run(&node, source.folder.path(), "cluster init --profile ./profile.yaml --timeout=5m").await?;
    serves_metrics(&node, FIRST_RESOLUTION).await?;
    let by_init = labelled_objects(&node).await?;
    let own = by_init.values().filter(|object| object["metadata"]["labels"]["k8s-app"] == "metrics-server");
    ensure!(own.count() == OBJECTS && by_init.len() > 2 * OBJECTS, "{:#?}", by_init.keys());
    let server = by_init.get(&format!("Deployment {OPERATOR}/buildkit-operator-buildd")).context("no server")?;
    ensure!(server["spec"]["progressDeadlineSeconds"] == 777, "the server is not patched: {server}");

    // The export finds its path in the working tree.
    std::fs::create_dir(tree.path().join(".git"))?;
    let folder = tree.path().join(FOLDER);
    let export = format!("export --from-cluster --format=flux --dir {}", folder.display());
    run(&node, source.folder.path(), &export).await?;
    empty_the_cluster(&node).await?;

    let gitea = tokio::task::spawn_blocking(|| Gitea::start_on(Ipv4Addr::LOCALHOST)).await??;
    push(&gitea, tree.path()).await?;
    let _controllers = start_flux(&node).await?;
    follow(&node, &gitea).await?;
    serves_metrics(&node, FIRST_RESOLUTION).await?;
    let by_flux = labelled_objects(&node).await?;
    ensure!(by_flux.keys().eq(by_init.keys()), "Flux made {:#?}, and init {:#?}", by_flux.keys(), by_init.keys());
    for (name, object) in &by_init {
        ensure!(by_flux[name] == *object, "{name}: Flux made {:#}, and init {object:#}", by_flux[name]);
    }
    Ok(())
}

/// The live objects with the profile's label, without the installer's record and an export's bootstrap Job.
async fn labelled_objects(node: &Node) -> Result<BTreeMap<String, Value>> {
    // Discovery fails until the API server has learned of the API service.
    let discover = async || kubectl(node, "api-resources --verbs=list,create -o name").await;
    let kinds = eventually("the kinds are listed", discover).await?;
    let kinds =
        Vec::from_iter(kinds.lines().filter(|kind| !NOT_COMPARED.contains(kind) && !kind.ends_with(".fluxcd.io")));
    let list = get(node, &format!("{} --all-namespaces --selector=team=platform", kinds.join(","))).await?;
    let mut objects = BTreeMap::new();
    for object in items(&list["items"]) {
        let [kind, namespace, name] = ["/kind", "/metadata/namespace", "/metadata/name"]
            .map(|field| object.pointer(field).and_then(Value::as_str).unwrap_or_default());
        if !name.starts_with("bko-install") && !name.starts_with("buildkit-operator-bootstrap") {
            objects.insert(format!("{kind} {namespace}/{name}"), comparable(object.clone()));
        }
    }
    Ok(objects)
}

/// An object without what the cluster assigns, and without the marks of its manager.
fn comparable(mut object: Value) -> Value {
    let [labels, annotations] = ["labels", "annotations"].map(|field| {
        let mut entries = object["metadata"][field].as_object().cloned().unwrap_or_default();
        entries.retain(|name, _| !MARKS.iter().any(|mark| name.starts_with(mark)));
        entries
    });
    object["metadata"] = json!({"labels": labels, "annotations": annotations});
    for assigned in ["/status", "/spec/clusterIP", "/spec/clusterIPs"] {
        if let Some(field) = object.pointer_mut(assigned) {
            *field = Value::Null;
        }
    }
    object
}

async fn push(gitea: &Gitea, tree: &Path) -> Result<()> {
    ensure!(gitea.api("POST", "user/repos", json!({"name": "infra"})).await?.0 == 201);
    let push = format!("push http://{USER}:{PASSWORD}@{}/{USER}/infra.git main", gitea.host());
    for arguments in ["init --initial-branch=main", "add --all", "commit --message=export", push.as_str()] {
        let mut git = Command::new("git");
        git.current_dir(tree).args(["-c", "user.name=test", "-c", "user.email=test@example.com"]);
        git.args(arguments.split(' '));
        process::output(git).await?;
    }
    Ok(())
}

/// Installs Flux's definitions, and runs its controllers beside the node.
async fn start_flux(node: &Node) -> Result<Vec<Process>> {
    for file in std::fs::read_dir(node.tools().file("crds"))? {
        let file = file?.path().display().to_string();
        if file.contains(".fluxcd.io_") {
            kubectl(node, &format!("apply --server-side -f {file}")).await?;
            let wait = async || kubectl(node, &format!("wait --for=condition=Established -f {file}")).await;
            eventually("the definition is served", wait).await?;
        }
    }
    std::fs::create_dir_all(format!("{ROOT}/flux"))?;
    let storage = format!("--storage-path={ROOT}/flux --storage-addr=127.0.0.1:9090 --storage-adv-addr=127.0.0.1:9090");
    let controllers = [("source-controller", storage.as_str()), ("kustomize-controller", "--requeue-dependency=1s")];
    let start = |(name, flags): (&str, &str)| {
        let mut command = service::program(name);
        command.args(["--metrics-addr=0", "--health-addr=0", "--max-retry-delay=5s"]).args(flags.split(' '));
        command.env("KUBECONFIG", node.kubeconfig());
        Process::spawn(name, command)
    };
    controllers.into_iter().map(start).collect()
}

/// Points Flux at the export, and waits until it has applied every runlevel.
async fn follow(node: &Node, gitea: &Gitea) -> Result<()> {
    let metadata = json!({"name": "flux-system", "namespace": "flux-system"});
    let repository = json!({
        "apiVersion": "source.toolkit.fluxcd.io/v1", "kind": "GitRepository", "metadata": metadata,
        "spec": {"url": format!("{}/{USER}/infra.git", gitea.url()), "ref": {"branch": "main"}, "interval": "1m"},
    });
    let root = json!({
        "apiVersion": "kustomize.toolkit.fluxcd.io/v1", "kind": "Kustomization", "metadata": metadata,
        "spec": {
            "sourceRef": {"kind": "GitRepository", "name": "flux-system"}, "path": format!("./{FOLDER}"),
            "prune": true, "interval": "1h", "retryInterval": "2s",
        },
    });
    let file = format!("{ROOT}/flux-system.json");
    std::fs::write(&file, json!({"apiVersion": "v1", "kind": "List", "items": [repository, root]}).to_string())?;
    kubectl(node, "create namespace flux-system").await?;
    kubectl(node, &format!("apply --server-side -f {file}")).await?;

    is_applied(node, "flux-system").await?;
    let all = get(node, "kustomizations --namespace=flux-system").await?;
    for name in items(&all["items"]).iter().filter_map(|level| level["metadata"]["name"].as_str()) {
        is_applied(node, name).await?;
    }
    Ok(())
}

async fn is_applied(node: &Node, name: &str) -> Result<()> {
    eventually(&format!("Flux has applied {name}"), async || {
        let level = get(node, &format!("kustomization/{name} --namespace=flux-system")).await?;
        let mut conditions = items(&level["status"]["conditions"]).iter();
        ensure!(conditions.any(|it| it["type"] == "Ready" && it["status"] == "True"), "{}", level["status"]);
        Ok(())
    })
    .await
}
