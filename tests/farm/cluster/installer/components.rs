//! The life of an own component, with and without its folder.

use std::io::Read as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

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
    give_widget_a_claim(&farm).await?;
    let refused = run_in(&farm, home, "init").await?.expect(5);
    refused.says("mine.yaml: differs from the installed profile");
    refused.says("1 objects of this kind exist");
    refused.says("contains data");
    run_in(&farm, home, "init --confirm-prune").await?.expect(0);
    assert!(maps.get_opt("shop").await?.is_none());
    let inventory = farm.record().await?.context("no record")?["inventory"].to_string();
    assert!(!inventory.contains("Widget") && !inventory.contains("stored-profile"), "{inventory}");
    Ok(())
}

/// As the operator of a database does.
async fn give_widget_a_claim(farm: &Farm) -> anyhow::Result<()> {
    let namespace = &farm.names.builds;
    let kind = kube::core::GroupVersionKind::gvk(&format!("{namespace}.example.org"), "v1", "Widget");
    let resource = kube::core::ApiResource::from_gvk(&kind);
    let widgets = Api::<kube::core::DynamicObject>::namespaced_with(farm.client(), namespace, &resource);
    let uid = widgets.get("one").await?.metadata.uid;
    let owner = json!({"apiVersion": resource.api_version, "kind": "Widget", "name": "one", "uid": uid});
    let claim: PersistentVolumeClaim = serde_json::from_value(json!({
        "metadata": {"name": "one", "ownerReferences": [owner]},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}},
    }))?;
    Api::namespaced(farm.client(), namespace).create(&Default::default(), &claim).await?;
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
