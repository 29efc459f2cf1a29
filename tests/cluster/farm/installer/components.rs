//! The life of an own component, with and without its folder.

use std::io::Read as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::core::{ApiResource, DynamicObject, GroupVersionKind};

use super::*;

const PASSWORD: &str = "correct-horse-battery";
const WITHOUT_COMPONENTS: &str = "description: Ours\nextends: dev\n";

/// `GROUP` stands for an API group that only this test has. The custom resource comes before its definition.
const MANIFESTS: &str = "apiVersion: GROUP/v1
kind: Widget
metadata: {name: one}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.GROUP}
spec:
  group: GROUP
  scope: Namespaced
  names: {kind: Widget, plural: widgets}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
---
apiVersion: v1
kind: Secret
metadata: {name: shop}
stringData: {password: correct-horse-battery}
";

const TEMPLATE: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: shop}\ndata:\n  size: {{ values.size }}\n";

pub(crate) async fn an_own_component_is_installed_changed_and_pruned_without_its_folder(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let (farm, home, elsewhere) = (Farm::new(cluster, "own"), tempfile::tempdir()?, tempfile::tempdir()?);
    let (home, elsewhere, namespace) = (home.path(), elsewhere.path(), &farm.names.builds);
    let component =
        format!("{{name: shop, path: shop, runlevel: rc2, namespace: {namespace}, values: {{size: small}}}}");
    std::fs::create_dir(home.join("shop"))?;
    std::fs::write(home.join("mine.yaml"), format!("{WITHOUT_COMPONENTS}components: [{component}]\n"))?;
    std::fs::write(home.join("shop/all.yaml"), MANIFESTS.replace("GROUP", &format!("{namespace}.example.org")))?;
    std::fs::write(home.join("shop/size.yaml.j2"), TEMPLATE)?;
    let secrets = Api::<Secret>::namespaced(farm.client(), namespace);
    let maps = Api::<ConfigMap>::namespaced(farm.client(), namespace);

    let plan = run_in(&farm, home, "plan --profile mine.yaml --output=json").await?.expect(3);
    assert!(plan.out.contains("Widget") && !shows_password(&plan.out), "{}", plan.out);
    run_in(&farm, home, "init --profile mine.yaml").await?.expect(0);
    let installed = secrets.get("shop").await?;
    assert_eq!(installed.data.as_ref().context("no data")?["password"].0, PASSWORD.as_bytes());
    let stored = stored_texts(&farm).await?;
    assert!(stored.contains("packedProfile") && !shows_password(&stored));

    // Another machine has neither the profile nor the folder.
    let changed = run_in(&farm, elsewhere, "init --set components.shop.size=large").await?.expect(0);
    changed.says("mine.yaml: does not exist here, so the cluster's copy of the whole profile is used");
    assert_eq!(maps.get("shop").await?.data.context("no data")?["size"], "large");
    farm.found("rollback", &[]).await?.expect(0);
    assert_eq!(maps.get("shop").await?.data.context("no data")?["size"], "small");
    assert!(secrets.get("shop").await? == installed, "the Secret was written");

    // A Secret that is gone is reported, and never created empty.
    secrets.delete("shop", &Default::default()).await?;
    let status = farm.found("status", &[]).await?;
    assert!(status.code != Some(0) && status.out.contains(&format!("Secret {namespace}/shop")), "{}", status.out);
    std::fs::remove_dir_all(home.join("shop"))?;
    let plan = run_in(&farm, home, "plan").await?;
    plan.says("\"shop\" does not exist here");
    plan.says(&format!("this run reads \"{}\"", home.canonicalize()?.join("mine.yaml").display()));
    assert!(!plan.err.contains("differs from the installed profile"), "{}", plan.err);
    plan.says(&format!("Secret {namespace}/shop does not exist"));

    std::fs::write(home.join("mine.yaml"), WITHOUT_COMPONENTS)?;
    give_claim(&farm, "Widget").await?;
    let refused = run_in(&farm, home, "init").await?.expect(5);
    refused.says("mine.yaml: differs from the installed profile");
    refused.says("1 objects of this kind exist");
    refused.says("contains data");
    run_in(&farm, home, "init --confirm-prune").await?.expect(0);
    assert!(maps.get_opt("shop").await?.is_none());
    let inventory = farm.record().await?.context("no record")?["inventory"].to_string();
    assert!(!inventory.contains("Widget") && inventory.contains("stored-profile"), "{inventory}");
    Ok(())
}

/// `NS` stands for the namespace of the component.
const DATA: &str = "apiVersion: v1
kind: List
items:
- {apiVersion: NS.example.org/v1, kind: Widget, metadata: {name: one}}
- {apiVersion: NS.example.org/v1, kind: Vault, metadata: {name: one}}
- {apiVersion: NS.example.org/v1, kind: Gadget, metadata: {name: one}}
- {apiVersion: NS.example.org/v1, kind: Fleet, metadata: {name: one}}
- {apiVersion: v1, kind: Namespace, metadata: {name: NS-data}}
- {apiVersion: v1, kind: Namespace, metadata: {name: NS-empty}}
- apiVersion: storage.k8s.io/v1
  kind: StorageClass
  metadata: {name: NS}
  provisioner: example.org/none
  volumeBindingMode: WaitForFirstConsumer
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata: {name: files, namespace: NS-data}
  spec: {storageClassName: NS, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
";

pub(crate) async fn an_uninstall_keeps_the_data_of_an_own_component(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let (farm, home) = (Farm::alone(cluster, "keep").await?, tempfile::tempdir()?);
    let (home, namespace) = (home.path(), &farm.names.builds);
    let component = format!("{{name: shop, path: shop, runlevel: rc2, namespace: {namespace}}}");
    std::fs::create_dir(home.join("shop"))?;
    std::fs::write(home.join("mine.yaml"), format!("{WITHOUT_COMPONENTS}components: [{component}]\n"))?;
    std::fs::write(home.join("shop/data.yaml"), DATA.replace("NS", namespace))?;
    for kind in ["Widget", "Vault", "Dump", "Gadget", "Part", "Fleet", "Shard"] {
        std::fs::write(home.join(format!("shop/{kind}.json")), definition(&farm, kind).to_string())?;
    }
    run_in(&farm, home, "init --profile mine.yaml").await?.expect(0);
    give_claim(&farm, "Widget").await?;
    give_claim(&farm, "Vault").await?;
    for (kind, owner) in [("Dump", "Widget"), ("Part", "Gadget"), ("Shard", "Fleet")] {
        let owner = owner_reference(&farm, owner).await?;
        let metadata = json!({"name": "one", "ownerReferences": [owner]});
        let object = json!({"apiVersion": format!("{namespace}.example.org/v1"), "kind": kind, "metadata": metadata});
        objects(&farm, kind).create(&PostParams::default(), &serde_json::from_value(object)?).await?;
    }
    // The Fleet owns this claim only through the Shard.
    give_claim(&farm, "Shard").await?;

    let out = farm.found("uninstall", &[]).await?.expect(0).out;
    let kept = ["Widget", "Vault", "Dump", "Fleet", "Shard"].map(|kind| (kind, true));
    for (kind, stays) in kept.into_iter().chain([("Gadget", false), ("Part", false)]) {
        let line = format!("kept CustomResourceDefinition {}s.{namespace}.example.org: ", kind.to_lowercase());
        assert_eq!(out.contains(&line), stays, "{kind}: {out}");
        assert_eq!(objects(&farm, kind).get("one").await.is_ok(), stays, "{kind}: {out}");
    }
    let data = format!("{namespace}-data");
    for (namespace, name) in [(namespace, "widget"), (namespace, "vault"), (namespace, "shard"), (&data, "files")] {
        let claim = Api::<PersistentVolumeClaim>::namespaced(farm.client(), namespace).get(name).await?;
        assert!(claim.metadata.deletion_timestamp.is_none(), "{name}: {out}");
    }
    assert!(Api::<Namespace>::all(farm.client()).get_opt(&format!("{namespace}-empty")).await?.is_none(), "{out}");
    Ok(())
}

/// The CRD of a kind in the test's own API group. Only a Vault has no namespace.
fn definition(farm: &Farm, kind: &str) -> Value {
    let (group, plural) = (format!("{}.example.org", farm.names.builds), format!("{}s", kind.to_lowercase()));
    let scope = if kind == "Vault" { "Cluster" } else { "Namespaced" };
    let version =
        json!({"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("{plural}.{group}")},
        "spec": {"group": group, "scope": scope, "names": {"kind": kind, "plural": plural}, "versions": [version]},
    })
}

fn objects(farm: &Farm, kind: &str) -> Api<DynamicObject> {
    let namespace = &farm.names.builds;
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(&format!("{namespace}.example.org"), "v1", kind));
    match kind {
        "Vault" => Api::all_with(farm.client(), &resource),
        _ => Api::namespaced_with(farm.client(), namespace, &resource),
    }
}

async fn owner_reference(farm: &Farm, kind: &str) -> anyhow::Result<Value> {
    let uid = objects(farm, kind).get("one").await?.metadata.uid;
    Ok(json!({"apiVersion": format!("{}.example.org/v1", farm.names.builds), "kind": kind, "name": "one", "uid": uid}))
}

/// Creates a claim that the object of this kind owns, as the operator of a database does.
async fn give_claim(farm: &Farm, kind: &str) -> anyhow::Result<()> {
    let owner = owner_reference(farm, kind).await?;
    let claim: PersistentVolumeClaim = serde_json::from_value(json!({
        "metadata": {"name": kind.to_lowercase(), "ownerReferences": [owner]},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    }))?;
    Api::namespaced(farm.client(), &farm.names.builds).create(&Default::default(), &claim).await?;
    Ok(())
}

/// Runs a verb of `cluster` in a folder. Unlike [`Farm::run`], it names no profile.
async fn run_in(farm: &Farm, folder: &Path, line: &str) -> anyhow::Result<Run> {
    let mut command = bko_install();
    command.arg("cluster").args(line.split_whitespace()).args(["--image", IMAGE]).args(farm.sets());
    command.env("KUBECONFIG", farm.cluster.kubeconfig()).current_dir(folder).stdin(Stdio::null());
    Run::of(command.kill_on_drop(true).output()).await
}

fn shows_password(text: &str) -> bool {
    text.contains(PASSWORD) || text.contains(&STANDARD.encode(PASSWORD))
}

/// The record and the copy of the profile, with their compressed parts expanded.
async fn stored_texts(farm: &Farm) -> anyhow::Result<String> {
    let mut texts = String::new();
    for map in Api::<ConfigMap>::namespaced(farm.client(), &farm.names.operator).list(&ListParams::default()).await? {
        texts.extend(map.data.unwrap_or_default().into_values());
        if let Some(part) = map.binary_data.unwrap_or_default().get("part") {
            flate2::read::GzDecoder::new(part.0.as_slice()).read_to_string(&mut texts)?;
        }
    }
    Ok(texts)
}
