//! The real metrics-server as an own component, in a profile that also has patches and labels.

pub(crate) mod flux;
pub(crate) mod life;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use bko_testkit::installation::{OPERATOR, bko};
use bko_testkit::{Node, eventually, process};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::farm::installed::{self, Left};

const API_SERVICE: &str = "apiservice/v1beta1.metrics.k8s.io";
/// How often the first version of the manifests lets metrics-server measure.
const FIRST_RESOLUTION: &str = "15s";
/// The number of objects in `components.yaml`.
const OBJECTS: usize = 9;

/// A user's folder with the profile and the component.
struct Source {
    folder: TempDir,
    image: String,
}

impl Source {
    /// Also gives the node the images that the profile needs.
    async fn new(node: &Node) -> Result<Self> {
        node.own_image().await?;
        let archive = node.archive("metrics-server.tar")?;
        node.import(archive.path()).await?;
        let source = Self { folder: tempfile::tempdir()?, image: archive.reference().to_owned() };
        std::fs::write(source.folder.path().join("profile.yaml"), include_str!("own_component/profile.yaml"))?;
        std::fs::create_dir(source.component())?;
        source.write_manifests(FIRST_RESOLUTION)?;
        Ok(source)
    }

    fn component(&self) -> PathBuf {
        self.folder.path().join("metrics-server")
    }

    fn write_manifests(&self, resolution: &str) -> Result<()> {
        let manifests = include_str!("own_component/components.yaml");
        let manifests = manifests.replace("IMAGE", &self.image).replace("RESOLUTION", resolution);
        Ok(std::fs::write(self.component().join("components.yaml"), manifests)?)
    }
}

/// Runs the executable in a folder. The arguments contain no spaces.
async fn run(node: &Node, folder: &Path, arguments: &str) -> Result<String> {
    let mut command = bko(node, &Vec::from_iter(arguments.split(' ')))?;
    command.current_dir(folder);
    let printed = process::combined_output(command).await?;
    eprintln!("$ bko-install {arguments}\n{printed}");
    Ok(printed)
}

async fn kubectl(node: &Node, arguments: &str) -> Result<String> {
    let mut command = node.tools().command("kubectl");
    command.arg("--kubeconfig").arg(node.kubeconfig()).args(arguments.split(' '));
    process::output(command).await
}

async fn get(node: &Node, what: &str) -> Result<Value> {
    Ok(serde_json::from_str(&kubectl(node, &format!("get {what} --output=json")).await?)?)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// The names of the component's objects in the cluster.
async fn component_objects(node: &Node) -> Result<Vec<String>> {
    let kinds = "serviceaccounts,clusterroles,clusterrolebindings,rolebindings,services,deployments,apiservices,pdb";
    let names =
        kubectl(node, &format!("get {kinds} --all-namespaces --selector=k8s-app=metrics-server -o name")).await?;
    Ok(names.lines().map(str::to_owned).collect())
}

/// Waits until exactly these objects of the component exist, since a deletion may take a moment.
async fn has_objects(node: &Node, wanted: &[String]) -> Result<()> {
    eventually(&format!("the component's objects are {wanted:?}"), async || {
        let objects = component_objects(node).await?;
        ensure!(objects == wanted, "they are {objects:?}");
        Ok(())
    })
    .await
}

/// Waits until one patched and labelled pod with this resolution runs, and the API server has its measurements.
async fn serves_metrics(node: &Node, resolution: &str) -> Result<()> {
    let wanted = [json!(format!("--metric-resolution={resolution}")), json!("--v=1")];
    eventually(&format!("metrics-server measures every {resolution}"), async || {
        let pods = get(node, "pods --namespace=kube-system --selector=k8s-app=metrics-server,team=platform").await?;
        let pods =
            Vec::from_iter(items(&pods["items"]).iter().filter(|pod| pod["metadata"]["deletionTimestamp"].is_null()));
        ensure!(pods.len() == 1, "there are {} pods", pods.len());
        let arguments = &pods[0]["spec"]["containers"][0]["args"];
        ensure!(items(arguments).ends_with(&wanted), "the pod has the arguments {arguments}");

        let raw = kubectl(node, &format!("get --raw /apis/metrics.k8s.io/v1beta1/namespaces/{OPERATOR}/pods")).await?;
        let measured: Value = serde_json::from_str(&raw)?;
        let memory = measured["items"][0]["containers"][0]["usage"]["memory"].as_str();
        ensure!(memory.with_context(|| raw.clone())? != "0", "{raw}");
        Ok(())
    })
    .await
}

/// Leaves a cluster that has nothing of the installation, but still has its images.
async fn empty_the_cluster(node: &Node) -> Result<()> {
    installed::leaves(Left::Changed).await;
    installed::nothing(node).await?;
    has_objects(node, &[]).await
}
