//! What becomes of an app's daemon and cache when it is destroyed. The test is the farm.

use std::process::Command;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_core::config::{CONFIG_MAP, NAMESPACE};
use bko_testkit::executable::executable;
use bko_testkit::{Cluster, Test, eventually, process, test};
use serde_json::{Value, json};

use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::{Project, text};

const FARM: &str = "buildkit-operator.socialgouv.github.io/v1alpha1";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_cache_outlives_its_app_and_goes_with_its_data)]
}

fn build_projects() -> String {
    format!("/apis/{FARM}/namespaces/farm/buildprojects")
}

async fn add_cache(platform: &Platform, key: &str, repo: &str) -> Result<()> {
    let spec = json!({"key": key, "repo": repo, "arch": "amd64"});
    let project = json!({"apiVersion": FARM, "kind": "BuildProject", "metadata": {"name": key}, "spec": spec});
    eventually("BuildProjects are served", async || platform.send("POST", &build_projects(), &project).await).await?;
    let metadata = json!({"name": format!("cache-buildkitd-{key}-0"), "namespace": "farm"});
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec});
    platform.put(&claim).await.map(drop)
}

/// The BuildProjects and claims of the farm that are not being deleted.
async fn staying(platform: &Platform) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for all in [build_projects(), path("PersistentVolumeClaim", "farm")] {
        let items: Vec<Value> = serde_json::from_value(platform.get(&all).await?["items"].take())?;
        let stay = items.iter().map(|item| &item["metadata"]).filter(|one| one["deletionTimestamp"].is_null());
        names.extend(stay.map(|one| text(&one["name"]).to_owned()));
    }
    Ok(names)
}

async fn a_cache_outlives_its_app_and_goes_with_its_data(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "cache").await?;
    let platform = project.platform;
    platform.put(&bko_base::yaml::from_str(&std::fs::read_to_string("manifests/crd/crd.yaml")?)?).await?;
    platform.put(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "farm"}})).await?;
    let metadata = json!({"name": CONFIG_MAP, "namespace": NAMESPACE});
    let data = json!({"config.json": json!(platform.config).to_string()});
    platform.put(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data})).await?;
    let app = async |words: &str| {
        let mut command = Command::new(executable()?);
        command.env("KUBECONFIG", cluster.kubeconfig()).arg("app").args(words.split(' ')).args(["--app", "cache"]);
        process::output(command).await
    };
    let id = project.reaches("NoSource").await?["projectId"].take();
    add_cache(platform, "own", &format!("apps/app-cache/build-{}", text(&id))).await?;
    add_cache(platform, "earlier", "apps/app-cache/build-0").await?;
    add_cache(platform, "other", "apps/app-cache-2/build-0").await?;

    app("destroy --confirm cache").await?;
    app("create").await?;
    ensure!(project.reaches("NoSource").await?["projectId"] == id, "it has another id, and so another cache");
    ensure!(staying(platform).await?.len() == 6);

    app("destroy --confirm cache --delete-data").await?;
    let left = staying(platform).await?;
    ensure!(left == ["other", "cache-buildkitd-other-0"], "{left:?}");
    Ok(())
}
