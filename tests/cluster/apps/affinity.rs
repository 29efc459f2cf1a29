//! A route with session affinity leads only to its own app, whatever happens while the controller is down.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::affinity::POD_LABEL;
use bko_apps_core::edge;
use bko_testkit::pebble::Dns;
use bko_testkit::{Cluster, Test, eventually, test};
use kube::Client;
use kube::config::{KubeConfigOptions, Kubeconfig};
use serde_json::{Value, json};

use crate::apps::edge::Edge;
use bko_testkit::apps::export::export;
use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::{Project, text};

const RIGHTS: &str = "bko-apps-affinity";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_route_holds_no_address_that_another_app_can_get).serial()]
}

async fn a_route_holds_no_address_that_another_app_can_get(cluster: Arc<Cluster>) -> Result<()> {
    let dns = Dns::start(Ipv4Addr::LOCALHOST.into())?;
    let test = async |edge: &Edge| {
        grant(edge.platform).await?;
        let project = Project::running(&cluster, "sticky", json!({"web": {"replicas": 2}})).await?;
        Box::pin(may_only_label(&project)).await?;
        project.patch("App", &project.name, json!({"spec": {"edge": {"affinity": true}}})).await?;
        let before = leads_to(edge, &project, 2, 2).await?;

        edge.platform.kill();
        let lost = before.first().context("there is no instance")?;
        project.delete("Pod", &format!("{lost}?gracePeriodSeconds=0")).await?;
        ensure!(!leads_to(edge, &project, 1, 2).await?.contains(lost));

        edge.restart(&edge.config).await?;
        ensure!(leads_to(edge, &project, 2, 2).await?.intersection(&before).count() == 1);
        project.patch("App", &project.name, json!({"spec": {"edge": null}})).await?;
        leads_to(edge, &project, 2, 0).await.map(drop)
    };
    Edge::run(&cluster, &dns, json!({}), test).await
}

async fn grant(platform: &Platform) -> Result<()> {
    for object in export("apps", &[]).await?.iter().filter(|object| object["metadata"]["name"] == RIGHTS) {
        let kind = text(&object["kind"]);
        let plural = format!("{}s", kind.to_lowercase()).replace("policys", "policies");
        let place = format!("/apis/{}/{plural}/{RIGHTS}?fieldManager=test", text(&object["apiVersion"]));
        platform.send("PATCH", &place, object).await?;
    }
    Ok(())
}

/// Waits until the route has only addresses of the project's Services, and these lead to so many pods. Returns those.
async fn leads_to(edge: &Edge, project: &Project, pods: usize, instance_services: usize) -> Result<BTreeSet<String>> {
    let endpoints = |slice: &Value| slice["endpoints"].as_array().cloned().unwrap_or_default();
    let look = async || {
        let (services, slices) = (project.list("Service", "").await?, project.list("EndpointSlice", "").await?);
        let routed = endpoints(&edge.get("EndpointSlice", &edge::route_name(&project.name)).await?);
        ensure!(services.len() == instance_services + 1, "there are {} Services", services.len());
        ensure!(routed.len() == instance_services.max(1), "the route has {routed:?}");
        let mut reached = BTreeSet::new();
        for address in routed.iter().map(|endpoint| &endpoint["addresses"][0]) {
            let service = services.iter().find(|service| service["spec"]["clusterIP"] == *address);
            let name = &service.with_context(|| format!("{address} is no Service of the app"))?["metadata"]["name"];
            let own = slices.iter().filter(|slice| slice["metadata"]["labels"][edge::SERVICE_LABEL] == *name);
            reached.extend(own.flat_map(endpoints).map(|one| text(&one["targetRef"]["name"]).to_owned()));
        }
        ensure!(reached.len() == pods, "it leads to {reached:?}");
        Ok(reached)
    };
    project.explained(eventually(&format!("the route leads to {pods} instances"), look).await)
}

async fn may_only_label(project: &Project) -> Result<()> {
    let file = Kubeconfig::read_from(Platform::account())?;
    let client: Client = kube::Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await?.try_into()?;
    let own = project.pod("web", 1).await?;
    let metadata = json!({"name": "of-no-project", "namespace": "default"});
    let spec = json!({"containers": [{"name": "a", "image": "r.example/a:1"}]});
    let foreign = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
    project.platform.put(&foreign).await?;
    for (pod, patch, refusal) in [
        (&foreign, json!({"metadata": {"labels": {POD_LABEL: "a"}}}), "only in a namespace app-NAME"),
        (&own, json!({"metadata": {"labels": {"other": "a"}}}), "another label"),
        (&own, json!({"spec": {"activeDeadlineSeconds": 5}}), "neither the spec"),
    ] {
        let [namespace, name] = ["namespace", "name"].map(|field| text(&pod["metadata"][field]));
        eventually("the policy refuses the change", async || {
            let request = http::Request::patch(format!("{}/{name}?dryRun=All", path("Pod", namespace)));
            let request = request.header("content-type", "application/merge-patch+json");
            let answer = client.request_text(request.body(patch.to_string().into_bytes())?).await;
            let answer = answer.unwrap_or_else(|error| error.to_string());
            answer.contains(refusal).then_some(()).context(answer)
        })
        .await?;
    }
    Ok(())
}
