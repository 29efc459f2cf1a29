//! An installation of the reference, made by Helm, is taken over.

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::networking::v1::{Ingress, NetworkPolicy};
use kube::api::{DeleteParams, Patch, PatchParams};

use super::reference::{HUSH, Helm, KEY, Release, kubectl, projects};
use super::*;

const SERVER: &str = "buildkit-operator-buildd";
const LEASE: &str = "buildkit-operator-buildd.buildkit-operator.socialgouv.github.io";

/// Owns the cluster: the definition is everybody's.
pub(crate) async fn a_helm_installation_is_adopted_with_its_daemons_and_caches(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    for helm in [Helm::Applies, Helm::Updates] {
        let release = Release { tier: "hot", ..Release::named(helm, "buildkit-operator") };
        adopted(Arc::clone(&cluster), &release).await?;
    }
    Ok(())
}

/// Owns the cluster. Of a release of another name, the controller has another
/// name, too, and must not go on beside ours. Clients know its Services, which stay.
pub(crate) async fn the_controller_of_another_release_ends_when_ours_is_ready(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = adopted(cluster, &Release::named(Helm::Applies, "farm")).await?;
    let deployments: Api<Deployment> = Api::namespaced(farm.client(), &farm.names.operator);
    assert!(deployments.get_opt("farm-buildkit-operator-buildd").await?.is_none());
    // Policies add up.
    let policies: Api<NetworkPolicy> = Api::namespaced(farm.client(), &farm.names.builds);
    assert!(policies.get_opt("farm-buildkit-operator-daemon-egress").await?.is_none());
    assert!(!policies.list(&ListParams::default()).await?.items.is_empty(), "ours");
    // Daemons that run may still read their configuration.
    let maps: Api<ConfigMap> = Api::namespaced(farm.client(), &farm.names.builds);
    assert!(maps.get_opt("farm-buildkit-operator-buildkitd-config").await?.is_some());
    let service = service(&farm, "farm-buildkit-operator-buildd").await?;
    assert_selects(&service, "buildd");
    assert_eq!(service["metadata"]["labels"]["app.kubernetes.io/managed-by"], "bko-install");
    // They are part of the installation from now on: another run keeps them, a removal does not.
    farm.init(&["--set=maxColdStarts=6"]).await?.expect(0);
    assert_selects(&self::service(&farm, "farm-buildkit-operator-buildd").await?, "buildd");
    farm.found("uninstall", &["--cut-builds"]).await?.expect(0);
    let services: Api<Service> = Api::namespaced(farm.client(), &farm.names.operator);
    assert!(services.get_opt("farm-buildkit-operator-buildd").await?.is_none());
    Ok(())
}

/// The pods of both, as long as there are both.
#[track_caller]
fn assert_selects(service: &Value, component: &str) {
    let selector = json!({"app.kubernetes.io/name": "buildkit-operator", "app.kubernetes.io/component": component});
    assert_eq!(service["spec"]["selector"], selector);
}

async fn service(farm: &Farm, name: &str) -> anyhow::Result<Value> {
    let services: Api<Service> = Api::namespaced(farm.client(), &farm.names.operator);
    Ok(serde_json::to_value(services.get(name).await?)?)
}

/// Owns the cluster. Everything that the chart can be told, in a release of another name.
pub(crate) async fn a_release_with_everything_set_goes_on_as_it_was(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Farm::new(Arc::clone(&cluster), "everything");
    let _mirror = FakeKubelet::start(farm.client(), &farm.names.builds, Duration::ZERO);
    farm.bring_cert_manager().await?;
    let rules = json!([{"repo": "github.com/acme/*", "name": "api-*", "arch": "amd64", "tier": "hot"}]);
    let config = json!({
        "gateway": {"host": "builds.example.org", "externalPort": "443", "maxConns": 2048, "service": {"type": "LoadBalancer"}},
        "oidc": {"providers": [{"type": "github"}], "repoAllowlist": ["github.com/acme/*"]},
        "auth": {"tokenSecret": "their-token"},
        "projectDefaults": rules,
        "certManager": {"enabled": true, "ca": {"create": true}},
        "ingress": {"enabled": true, "host": "api.example.org"},
        "mirror": {"enabled": true, "host": "farm-buildkit-operator-mirror.builds.svc:5000"},
    });
    let release = Release { helm: Helm::Updates, name: "farm", config, more: true, tier: "warm" };
    release.install(&farm).await?;
    let token: Secret =
        serde_json::from_value(json!({"metadata": {"name": "their-token"}, "stringData": {"token": "t"}}))?;
    Api::namespaced(farm.client(), &farm.names.operator).create(&PostParams::default(), &token).await?;
    let gateway = "farm-buildkit-operator-gateway";
    let address = json!({"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.7"}]}}});
    let services: Api<Service> = Api::namespaced(farm.client(), &farm.names.operator);
    services.patch_status(gateway, &PatchParams::default(), &Patch::Merge(address)).await?;
    let before = (service(&farm, gateway).await?["metadata"]["uid"].clone(), farm.secrets().await?);

    let init = farm.init(&["--adopt"]).await?.expect(0);
    assert!(init.out.contains("192.0.2.7"), "the records name the address that stays: {}", init.out);
    assert!(!init.err.contains("stays open"), "{}", init.err);
    let live = service(&farm, gateway).await?;
    assert_eq!((&live["metadata"]["uid"], &live["spec"]["type"]), (&before.0, &"LoadBalancer".into()));
    assert_eq!(live.pointer("/status/loadBalancer/ingress/0/ip"), Some(&"192.0.2.7".into()));
    assert_selects(&live, "gateway");
    assert_eq!(service(&farm, "buildkit-operator-gateway").await?["spec"]["type"], "ClusterIP");

    let args = arguments(&server(&farm).await?);
    let values = server_config(&farm).await?;
    assert_eq!(values["certs"]["layout"], "tls");
    assert_eq!(values["mirror"]["enabled"], true);
    assert_eq!(values["daemon"]["image"], "moby/buildkit:v0.31.1-rootless");
    assert_eq!(values["auth"]["open"], false);
    assert!(!args.iter().any(|arg| arg.starts_with("--auth-open") || arg.starts_with("--renew")), "{args:?}");
    let builds: Api<ConfigMap> = Api::namespaced(farm.client(), &farm.names.builds);
    let config = builds.get("buildkitd-config").await?.data.unwrap_or_default();
    let mirror = "farm-buildkit-operator-mirror.builds.svc:5000";
    let toml = format!("[registry.\"docker.io\"]\nmirrors = [\"{mirror}\"]\n[registry.\"{mirror}\"]\nhttp = true\n");
    assert!(config["buildkitd.toml"].ends_with(&toml), "{config:?}");
    let maps: Api<ConfigMap> = Api::namespaced(farm.client(), &farm.names.operator);
    let taken = maps.get("buildkit-operator-project-defaults").await?.data.unwrap_or_default();
    let taken: Value = serde_yaml::from_str(&taken["rules.yaml"])?;
    assert_eq!(taken["rules"], rules);
    // What Helm made and we have no part in goes on: cert-manager's objects, Ingress, mirror.
    let ingresses: Api<Ingress> = Api::namespaced(farm.client(), &farm.names.operator);
    assert!(ingresses.get_opt("farm-buildkit-operator-buildd").await?.is_some());
    for kind in
        ["deployment/farm-buildkit-operator-mirror", "certificate.cert-manager.io/farm-buildkit-operator-daemon"]
    {
        kubectl(&farm, &["get", kind, "--namespace", &farm.names.builds], "").await?;
    }
    let after = farm.secrets().await?;
    let certificates = before.1.iter().filter(|(name, _)| name.contains("-certs/"));
    assert!(certificates.count() >= 6);
    assert!(
        before.1.iter().filter(|(name, _)| name.contains("-certs/")).all(|(name, data)| after.get(name) == Some(data))
    );
    assert!(!after.keys().any(|name| name.ends_with(".pem")), "certificates were made: {:?}", after.keys());
    farm.run("plan", &[]).await?.expect(0);
    farm.take_cert_manager_away().await
}

/// Owns the cluster. In a release of the usual name, the chart's mirror has the name of ours.
pub(crate) async fn the_mirror_of_a_release_is_taken_over_with_its_volume(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Farm::new(Arc::clone(&cluster), "mirrored");
    let _mirror = FakeKubelet::start(farm.client(), &farm.names.builds, Duration::ZERO);
    farm.bring_cert_manager().await?;
    let config = json!({"certManager": {"enabled": true}, "mirror": {"enabled": true, "image": "registry:2"}});
    Release { helm: Helm::Updates, name: "buildkit-operator", config, more: true, tier: "warm" }.install(&farm).await?;
    let get = async |output: &str| {
        kubectl(&farm, &["get", "deployment,pvc", "buildkit-operator-mirror", "-n", &farm.names.builds, output], "")
            .await
    };
    let uids = "--output=jsonpath={.items[*].metadata.uid}";
    let before = get(uids).await?;
    farm.init(&["--adopt"]).await?.expect(0);
    assert_eq!(get(uids).await?, before);
    assert_eq!(get("--output=jsonpath={.items[0].spec.template.spec.securityContext.runAsNonRoot}").await?, "true");
    farm.run("plan", &[]).await?.expect(0);
    farm.take_cert_manager_away().await
}

/// Owns the cluster. What the reference's looser definition had let pass would
/// make every write to it fail, of its status too.
pub(crate) async fn live_objects_that_our_definition_refuses_are_told_before_anything_is_written(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = Farm::new(Arc::clone(&cluster), "unfit");
    Release::named(Helm::Applies, "buildkit-operator").install(&farm).await?;
    let projects = projects(&farm);
    for (name, key, size) in [("shop", "p0000000000000001", 60), ("p0000000000000002", "p0000000000000002", 70_000)] {
        let project = json!({
            "apiVersion": "buildkit-operator.socialgouv.github.io/v1alpha1", "kind": "BuildProject",
            "metadata": {"name": name}, "spec": {"key": key, "arch": "amd64", "cacheVolumeGi": size},
        });
        projects.create(&PostParams::default(), &serde_json::from_value(project)?).await?;
    }
    for verb in ["plan", "init"] {
        let run = farm.run(verb, &["--adopt"]).await?.expect(1);
        let builds = &farm.names.builds;
        run.says(&format!("BuildProject {builds}/shop: the object: spec.key must equal metadata.name"));
        run.says(&format!("BuildProject {builds}/p0000000000000002: .spec.cacheVolumeGi must be at most 65536"));
        run.says("hint: change these objects, or delete them");
        assert!(!run.err.contains(KEY), "what fits is not named: {}", run.err);
    }
    assert_eq!(texts(&farm.writes().await?), [""; 0]);
    projects.delete("shop", &DeleteParams::default()).await?;
    let smaller = json!({"spec": {"cacheVolumeGi": 65_536}});
    projects.patch("p0000000000000002", &PatchParams::default(), &Patch::Merge(smaller)).await?;
    farm.init(&["--adopt"]).await?.expect(0);
    Ok(())
}

/// Owns the cluster. The reference's controller does not give its Lease back:
/// nobody would lead until it expires, and `init` would have said success before.
pub(crate) async fn the_lead_passes_to_ours_before_success_is_told(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Farm::new(Arc::clone(&cluster), "lead");
    Release::named(Helm::Updates, "buildkit-operator").install(&farm).await?;
    let leases: Api<Lease> = Api::namespaced(farm.client(), &farm.names.operator);
    let old = a_server_pod(&farm, |_| true).await?;
    let lease = |holder: &str| json!({"metadata": {"name": LEASE}, "spec": {"holderIdentity": holder, "leaseDurationSeconds": 15}});
    leases.create(&PostParams::default(), &serde_json::from_value(lease(&format!("{old}_5c1f")))?).await?;

    let mut init = farm.spawn("init", &["--adopt"])?;
    let free = |lease: Option<&Lease>| {
        let holder = lease.and_then(|lease| lease.spec.as_ref()?.holder_identity.as_deref());
        holder == Some("")
    };
    until_object(leases.clone(), LEASE, "given back", free).await?;
    let pods: Api<Pod> = Api::namespaced(farm.client(), &farm.names.operator);
    assert!(pods.get_opt(&old).await?.is_none(), "it was taken from a pod that is there");
    let new = a_server_pod(&farm, |pod| image(pod) == Some(IMAGE)).await?;
    tokio::time::sleep(Duration::from_secs(4)).await;
    assert!(init.try_wait()?.is_none(), "success was told while nobody leads");
    leases.patch(LEASE, &PatchParams::default(), &Patch::Merge(lease(&format!("{new}_8e2a")))).await?;
    Run::of(init.wait_with_output()).await?.expect(0);
    Ok(())
}

fn image(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.containers.first()?.image.as_deref()
}

/// A pod of the server's that goes on.
async fn a_server_pod(farm: &Farm, wanted: impl Fn(&Pod) -> bool) -> anyhow::Result<String> {
    let pods: Api<Pod> = Api::namespaced(farm.client(), &farm.names.operator);
    let selector = ListParams::default().labels("app.kubernetes.io/component=buildd");
    until_some("there is such a pod of the server", async || {
        let list = pods.list(&selector).await?;
        Ok(list.iter().find(|pod| pod.metadata.deletion_timestamp.is_none() && wanted(pod)).map(ResourceExt::name_any))
    })
    .await
}

async fn adopted(cluster: Arc<Cluster>, wanted: &Release<'_>) -> anyhow::Result<Farm> {
    let release = wanted.name;
    let farm = Farm::new(cluster, "adopt");
    wanted.install(&farm).await?;
    let play = FakeKubelet::start(farm.client(), &farm.names.builds, Duration::ZERO);
    play.until_ready(&format!("buildkitd-{KEY}-0")).await?;
    let before = survivors(&farm).await?;

    // Not by accident.
    let refused = farm.init(&[]).await?.expect(5);
    refused.says(&format!("belongs to Helm release {}/{release}", farm.names.operator));
    refused.says("take the installation over with --adopt");
    assert_eq!(texts(&farm.writes().await?), [""; 0]);

    let plan = farm.run("plan", &["--adopt"]).await?.expect(3);
    assert!(plan.out.contains("taking over from helm"), "{}", plan.out);
    assert!(plan.out.contains("removed from Helm's release history"), "{}", plan.out);
    // What somebody had set of the release holds, and what has no equal is named.
    for line in [
        &format!("values of Helm release {}/{release}", farm.names.operator),
        "taken      auth.open: true",
        "warning    the routing API stays open, as before",
        "taken      identity.dataPath: \"shared\"",
        "taken      maxColdStarts: 5",
        "taken      server.resources.limits.memory: \"300Mi\"",
        "left       gateway.image.tag",
        "left       buildkit.image",
        "left       s3.secretKey",
    ] {
        assert!(plan.out.contains(line), "{line}: {}", plan.out);
    }
    let init = farm.init(&["--adopt"]).await?.expect(0);
    init.says("buildkit.image, gateway.image.tag, s3.secretKey");
    init.says("the routing API stays open, as before");
    for run in [&plan, &init] {
        assert!(!run.out.contains(HUSH) && !run.err.contains(HUSH), "{}{}", run.out, run.err);
    }
    let check = farm.run("check", &[]).await?;
    assert!(check.out.contains("warn  access: the routing API is open"), "{}", check.out);
    assert_eq!(survivors(&farm).await?, before, "daemon, cache, project and certificates are the same");
    let secrets = farm.secrets().await?;
    assert!(!secrets.keys().any(|name| name.ends_with("ca-key.pem")), "an authority was made: {:?}", secrets.keys());
    let server = server(&farm).await?;
    let labels = &server["metadata"]["labels"];
    assert_eq!((&labels["app.kubernetes.io/managed-by"], labels.get("helm.sh/chart")), (&"bko-install".into(), None));
    assert_eq!(server["metadata"]["annotations"].get("meta.helm.sh/release-name"), None);
    let args = arguments(&server);
    assert_eq!(args.iter().filter(|arg| arg.starts_with("--leader-elect")).count(), 1, "{args:?}");
    let values = server_config(&farm).await?;
    assert_eq!(values["maxColdStarts"], 5);
    assert_eq!(values["auth"]["open"], true);
    let memory = server.pointer("/spec/template/spec/containers/0/resources/limits/memory");
    assert_eq!(memory, Some(&"300Mi".into()));
    assert_eq!(releases(&farm).await?, [""; 0]);
    farm.run("plan", &[]).await?.expect(0);
    assert_eq!(values["identity"]["dataPath"], "shared");
    // Without that value, as after a takeover by an earlier version, the missing key of the CA stops the run.
    let refused = farm.init(&["--unset=identity.dataPath", "--set=auth.open=false"]).await?.expect(1);
    refused.says("--set identity.dataPath=shared");

    // One command puts the release back, as it was.
    let mut unadopt = bko_install();
    unadopt.args(["cluster", "unadopt", "--namespace", &farm.names.operator, "--kubeconfig"]);
    let run = Run::of(unadopt.arg(farm.cluster.kubeconfig()).output()).await?.expect(0);
    assert!(run.out.contains(release), "{}", run.out);
    assert_eq!(releases(&farm).await?, [format!("sh.helm.release.v1.{release}.v1")]);
    drop(play);
    Ok(farm)
}

fn arguments(server: &Value) -> Vec<String> {
    let args = server.pointer("/spec/template/spec/containers/0/args").and_then(Value::as_array);
    args.into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
}

pub(super) async fn server_config(farm: &Farm) -> anyhow::Result<Value> {
    let maps: Api<ConfigMap> = Api::namespaced(farm.client(), &farm.names.operator);
    Ok(serde_json::from_str(&maps.get(SERVER).await?.data.unwrap_or_default()["config.json"])?)
}

async fn server(farm: &Farm) -> anyhow::Result<Value> {
    let deployments: Api<Deployment> = Api::namespaced(farm.client(), &farm.names.operator);
    Ok(serde_json::to_value(deployments.get(SERVER).await?)?)
}

/// The Secrets by which Helm knows its releases.
async fn releases(farm: &Farm) -> anyhow::Result<Vec<String>> {
    let secrets: Api<Secret> = Api::namespaced(farm.client(), &farm.names.operator);
    let list = secrets.list(&ListParams::default().labels("owner=helm").fields("type=helm.sh/release.v1")).await?;
    Ok(list.items.iter().map(ResourceExt::name_any).collect())
}

/// What must not be touched: UIDs of daemon, volume and project, and the bytes of the certificates.
async fn survivors(farm: &Farm) -> anyhow::Result<Vec<String>> {
    let builds = &farm.names.builds;
    let pods: Api<Pod> = Api::namespaced(farm.client(), builds);
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(farm.client(), builds);
    let sets: Api<StatefulSet> = Api::namespaced(farm.client(), builds);
    let set = sets.get(&format!("buildkitd-{KEY}")).await?;
    let mut all = vec![
        format!("{:?}", pods.get(&format!("buildkitd-{KEY}-0")).await?.uid()),
        format!("{:?}", claims.get(&format!("cache-buildkitd-{KEY}-0")).await?.uid()),
        format!("{:?} {:?}", set.uid(), set.metadata.generation),
        format!("{:?}", projects(farm).get(KEY).await?.uid()),
        format!("{:?}", Api::<Namespace>::all(farm.client()).get(builds).await?.uid()),
    ];
    let certificates = farm.secrets().await?.into_iter().filter(|(name, _)| name.contains("-certs/"));
    all.extend(
        certificates.filter(|(name, _)| name.starts_with(builds)).map(|(name, bytes)| format!("{name} {bytes:?}")),
    );
    Ok(all)
}
