//! The Ingress or HTTPRoute of `web`, and whose a domain is. Each test gives the controller other settings.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_core::config::{Config, Routing, RoutingMode};
use bko_testkit::{Cluster, Test, eventually, process, test};
use serde_json::{Value, json};

use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::Project;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(an_ingress_has_the_hosts_of_its_app).serial(), test!(an_http_route_has_the_hosts_of_its_app).serial()]
}

async fn an_ingress_has_the_hosts_of_its_app(cluster: Arc<Cluster>) -> Result<()> {
    let backend = json!({"service": {"name": "ingress-web", "port": {"number": 80}}});
    let fields = [("/spec/ingressClassName", json!("front")), ("/spec/rules/1/http/paths/0/backend", backend)];
    routed(&cluster, RoutingMode::Ingress, "Ingress", &fields).await
}

async fn an_http_route_has_the_hosts_of_its_app(cluster: Arc<Cluster>) -> Result<()> {
    let mut kubectl = cluster.tools().command("kubectl");
    kubectl.arg("--kubeconfig").arg(cluster.kubeconfig()).args(["apply", "--server-side", "-f"]);
    kubectl.arg(cluster.tools().file("crds/gateway.networking.k8s.io_httproutes.yaml"));
    process::output(kubectl).await?;
    let platform = Platform::shared(&cluster).await?;
    eventually("HTTPRoutes are served", async || platform.get(&path("HTTPRoute", "")).await).await?;
    let fields = [
        ("/spec/parentRefs/0/namespace", json!("edge")),
        ("/spec/parentRefs/0/name", json!("gate")),
        ("/spec/rules/0/backendRefs/0/name", json!("httproute-web")),
        ("/spec/rules/0/backendRefs/0/port", json!(80)),
    ];
    routed(&cluster, RoutingMode::GatewayApi, "HTTPRoute", &fields).await
}

async fn routed(cluster: &Cluster, mode: RoutingMode, kind: &str, fields: &[(&str, Value)]) -> Result<()> {
    let platform = Platform::shared(cluster).await?;
    let (domain, ingress_class, gateway) = ("apps.example".into(), "front".into(), "edge/gate".into());
    let routing =
        Routing { mode, domain, ingress_class, gateway, namespaces: vec!["edge".into()], networks: Vec::new() };
    Platform::write_config(&Config { routing, ..platform.config.clone() })?;
    platform.restart(&Platform::account()).await?;
    let parts = (Box::pin(claim_a_domain(cluster, kind, fields)), Box::pin(ask_for_the_edge(cluster, kind)));
    let outcome = tokio::try_join!(parts.0, parts.1).map(drop);
    Platform::write_config(&platform.config)?;
    platform.restart(&Platform::account()).await?;
    outcome
}

/// Waits until the route has the app's own host and these. Returns the route.
async fn has_hosts(project: &Project, kind: &str, domains: &[&str]) -> Result<Value> {
    let own = format!("{}.apps.example", project.name);
    let look = async || {
        let route = project.get(kind, &project.workload("web")).await?;
        let list = |field: &str| route["spec"][field].as_array().into_iter().flatten();
        let hosts: Vec<_> = list("hostnames").chain(list("rules").filter_map(|rule| rule.get("host"))).collect();
        ensure!(json!(hosts) == json!([&[own.as_str()], domains].concat()), "they are {hosts:?}");
        Ok(route)
    };
    eventually(&format!("{own} has {domains:?}"), look).await
}

async fn claim_a_domain(cluster: &Cluster, kind: &str, fields: &[(&str, Value)]) -> Result<()> {
    let name = kind.to_lowercase();
    let domain = &*format!("{name}.shop.example");
    // The older App would win if nobody had a route.
    let rival = Project::create(cluster, &format!("a-{name}")).await?;
    let owner = Project::create(cluster, &name).await?;
    rival.deploy(json!({"image": rival.image("1").await?})).await?;
    owner.deploy(json!({"image": owner.image("1").await?, "domains": [domain]})).await?;
    ensure!(owner.reaches("Running").await?["url"] == format!("http://{name}.apps.example"));
    let route = has_hosts(&owner, kind, &[domain]).await?;
    ensure!(fields.iter().all(|(pointer, value)| route.pointer(pointer) == Some(value)), "{route}");
    let policy = owner.get("NetworkPolicy", &name).await?;
    ensure!(policy["spec"]["ingress"].to_string().contains("\"edge\""), "the route leads nowhere: {policy}");

    rival.live(1).await?;
    rival.request(json!({}), json!({"domains": [domain, &format!("free.{domain}")]})).await?;
    rival.fails("HostTaken", &[domain, "another project"]).await?;
    has_hosts(&rival, kind, &[&format!("free.{domain}")]).await?;
    ensure!(owner.get(kind, &owner.workload("web")).await? == route, "the owner's route was written");

    // Nothing of the rival changes, yet it gets the domain.
    owner.request(json!({}), json!({"domains": null})).await?;
    has_hosts(&owner, kind, &[]).await?;
    has_hosts(&rival, kind, &[domain, &format!("free.{domain}")]).await?;
    rival.live(1).await?;

    owner.request(json!({}), json!({"exposure": "internal"})).await?;
    owner.has_no(kind).await?;
    ensure!(owner.reaches("Running").await?["url"] == format!("http://{name}-web.app-{name}.svc"));
    owner.request(json!({}), json!({"domains": [format!("a-{name}.apps.example")]})).await?;
    ensure!(owner.fails("HostTaken", &["is a subdomain of apps.example"]).await?["latestRelease"] == 1);
    Ok(())
}

/// Only the platform's own edge holds requests and shows a page. Each mode is asked for one of them.
async fn ask_for_the_edge(cluster: &Cluster, kind: &str) -> Result<()> {
    let (field, spec) = match kind {
        "Ingress" => ("sleep", json!({"processes": {"web": {"sleep": {"after": "10s"}}}})),
        _ => ("maintenance", json!({"maintenance": true})),
    };
    let project = Project::running(cluster, &format!("foreign-{field}"), json!({})).await?;
    project.request(json!({}), spec).await?;
    let status = project.fails("Unsupported", &[field, "apps.routing.mode=edge"]).await?;
    ensure!(status["liveRelease"] == 1 && status["latestRelease"] == 1, "{status}");
    Ok(())
}
