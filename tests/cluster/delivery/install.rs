//! The installer with delivery. The server's pod is played; where it matters, the server runs as a process.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use bko_delivery_core::api::{FINALIZER, MANAGER};
use bko_testkit::fake_kubelet::FakeKubelet;
use bko_testkit::{Cluster, Test, eventually, test};
use jiff::Timestamp;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use bko_testkit::delivery::{Delivery, Server, resource};

const DEFINITION: &str = "CustomResourceDefinition";
const PACKAGES: &str = "packagedeployments.datakit.infoblox.dev";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    [
        test("install::it_is_installed_rolled_back_and_switched_off", it_is_installed_rolled_back_and_switched_off),
        test("install::it_is_switched_off_beside_a_farm", it_is_switched_off_beside_a_farm).variant(),
        test("install::the_reference_is_adopted_and_uninstalled", the_reference_is_adopted_and_uninstalled).variant(),
    ]
    .map(Test::serial)
    .into()
}

/// A cluster without delivery, for an installation in `NAME-record`, `NAME-server` and the cell `NAME`.
struct Site {
    delivery: Delivery,
    name: &'static str,
    profile: &'static str,
    /// Flags of every command.
    user: String,
    _pods: FakeKubelet,
}

impl Site {
    async fn new(cluster: &Cluster, name: &'static str) -> Result<Self> {
        let delivery = Delivery::stopped(cluster).await?;
        for plural in
            ["cells", "datasets", "packagedeployments", "stores", "clickhousemigrations", "postgresmigrations"]
        {
            delivery.remove(DEFINITION, "", &format!("{plural}.datakit.infoblox.dev")).await?;
        }
        for kind in ["ClusterRole", "ClusterRoleBinding"] {
            delivery.remove(kind, "", MANAGER).await?;
        }
        let _pods = FakeKubelet::start(cluster.client(), &format!("{name}-server"), Duration::ZERO);
        Ok(Self { delivery, name, profile: "delivery", user: String::new(), _pods })
    }

    /// Runs a verb of `cluster`, and returns all that it printed.
    async fn run(&self, code: i32, verb: &str, flags: &str) -> Result<String> {
        let Self { name, profile, user, .. } = self;
        let cells = json!([{"name": name, "namespace": name, "deployFrom": ["default"]}]);
        let place = match verb {
            "init" | "check" => format!(
                "--profile={profile} --image=registry.example/bko:1 --set=namespaces.operator={name}-record \
                 --set=delivery.namespace={name}-server --set=delivery.cells={cells}"
            ),
            _ => format!("--namespace={name}-record"),
        };
        let line = format!("cluster {verb} {place} {user} {flags}");
        let run = self.delivery.bko(&line.split_whitespace().collect::<Vec<_>>()).await?;
        ensure!(run.code == code, "{line}: exit code {}\n{}\n{}", run.code, run.out, run.err);
        Ok(run.out + &run.err)
    }

    async fn says(&self, code: i32, verb: &str, flags: &str, text: &str) -> Result<()> {
        let said = self.run(code, verb, flags).await?;
        ensure!(said.contains(text), "{verb} {flags} does not say {text:?}:\n{said}");
        Ok(())
    }

    /// From now on, commands have the printed rights and no others.
    async fn restrict(&mut self) -> Result<()> {
        let printed = self.run(0, "check", &format!("-q --print-rbac --service-account=default/{MANAGER}")).await?;
        self.delivery.apply("", &printed).await?;
        self.user = format!("--kubeconfig={}", self.delivery.account("default").await?.display());
        eventually("the roles hold", async || self.run(0, "check", "").await.map(drop)).await
    }

    async fn has(&self, kind: &str, namespace: &str, name: &str) -> Result<bool> {
        Ok(self.delivery.get(kind, namespace, name).await?.is_object())
    }

    /// A package that runs in the cell, from a namespace that the installation does not have.
    async fn guest(&self) -> Result<()> {
        let mut guest = resource("PackageDeployment", "guest", json!({"package": package(), "cell": self.name}));
        guest["metadata"]["finalizers"] = json!([FINALIZER]);
        self.delivery.put("default", &guest).await?;
        let status = Patch::Merge(json!({"status": {"phase": "Running", "namespace": self.name}}));
        let packages = self.delivery.objects("PackageDeployment", "default");
        packages.patch_status("guest", &PatchParams::default(), &status).await?;
        Ok(())
    }

    /// Plays a controller that needs all its parts to release the guest.
    async fn release_guest(&self) -> Result<()> {
        let deleted = |object: &Value| object["metadata"]["deletionTimestamp"].is_string();
        self.delivery.until("PackageDeployment", "default", "guest", "being deleted", deleted).await?;
        ensure!(self.has("Deployment", &format!("{}-server", self.name), MANAGER).await?, "the server went first");
        ensure!(self.has("Cell", "", self.name).await?, "the cell went first");
        let free = Patch::Merge(json!({"metadata": {"finalizers": null}}));
        self.delivery.objects("PackageDeployment", "default").patch("guest", &PatchParams::default(), &free).await?;
        Ok(())
    }
}

fn package() -> Value {
    json!({"name": "a", "version": "1.0.0", "registry": "127.0.0.1:1"})
}

async fn it_is_installed_rolled_back_and_switched_off(cluster: Arc<Cluster>) -> Result<()> {
    let mut site = Site::new(&cluster, "first").await?;
    site.restrict().await?;
    site.says(0, "init", "", "installed profile delivery").await?;
    let key =
        async || anyhow::Ok(site.delivery.get("Secret", "first-server", "bko-delivery-key").await?["data"].take());
    let made = key().await?;
    assert!(made["key"].is_string());

    let since = Timestamp::now();
    site.run(0, "init", "").await?;
    let writes = cluster.audit().writes_by(concat!("bko-install/", env!("CARGO_PKG_VERSION")), since).await?;
    assert!(writes.is_empty(), "{writes:?}");

    // A rollback leaves packages running, so it needs no consent.
    site.guest().await?;
    site.run(0, "init", "--set=delivery.replicas=2").await?;
    site.run(0, "rollback", "").await?;
    assert_eq!(site.delivery.get("Deployment", "first-server", MANAGER).await?["spec"]["replicas"], 1);
    assert_eq!(key().await?, made);

    site.says(5, "uninstall", "", "--cut-packages").await?;
    site.says(5, "init", "--set=delivery.enabled=false", "1 objects of this kind exist").await?;
    let off = "--set=delivery.enabled=false --confirm-prune";
    site.says(5, "init", off, "PackageDeployment default/guest").await?;
    let off = format!("{off} --cut-packages");
    tokio::try_join!(site.run(0, "init", &off), site.release_guest())?;
    for (kind, name) in [(DEFINITION, PACKAGES), ("ClusterRole", MANAGER), ("Namespace", "first")] {
        assert!(!site.has(kind, "", name).await?, "{kind} {name}");
    }
    Ok(())
}

async fn it_is_switched_off_beside_a_farm(cluster: Arc<Cluster>) -> Result<()> {
    let site = Site { profile: "dev", ..Site::new(&cluster, "beside").await? };
    let _farm = FakeKubelet::start(cluster.client(), "beside-record", Duration::ZERO);
    site.run(0, "init", "--set=delivery.enabled=true").await?;
    assert!(site.has(DEFINITION, "", PACKAGES).await? && site.has("Cell", "", "beside").await?);

    let since = Timestamp::now();
    site.run(0, "init", "--set=delivery.enabled=false --confirm-prune").await?;
    for (kind, name) in [(DEFINITION, PACKAGES), ("ClusterRole", MANAGER), ("Namespace", "beside-server")] {
        assert!(!site.has(kind, "", name).await?, "{kind} {name}");
    }
    let mut writes = cluster.audit().writes_by(concat!("bko-install/", env!("CARGO_PKG_VERSION")), since).await?;
    writes.retain(|write| write.name.contains("buildkit") && write.name != bko_base::names::DECLARATIONS);
    assert!(writes.is_empty(), "the farm was touched: {writes:?}");
    assert!(site.has("Deployment", "beside-record", "buildkit-operator-buildd").await?);
    Ok(())
}

async fn the_reference_is_adopted_and_uninstalled(cluster: Arc<Cluster>) -> Result<()> {
    let site = Site::new(&cluster, "second").await?;
    let delivery = &site.delivery;
    let kubectl = PostParams { field_manager: Some("kubectl-client-side-apply".into()), ..PostParams::default() };
    for definition in serde_json::from_str::<Vec<_>>(include_str!("../../vectors/delivery/definitions.json"))? {
        delivery.objects(DEFINITION, "").create(&kubectl, &definition).await?;
    }
    let old = resource("PackageDeployment", "old", json!({"package": package(), "schedule": {"cron": "0 2 * * *"}}));
    let old = eventually("the kind is served", async || delivery.put("default", &old).await).await?;
    // Cells are tried against the live definition, which lacks `deployFrom` until it is ours.
    site.says(1, "init", "--adopt", ".spec.deployFrom: field not declared").await?;
    site.run(0, "init", "--adopt --set=delivery.cells=[]").await?;
    eventually("the new schema is served", async || site.run(0, "init", "").await).await?;
    assert_eq!(delivery.get("PackageDeployment", "default", "old").await?["spec"], old["spec"]);

    site.guest().await?;
    let server = Server::new(json!({}));
    server.spawn(&delivery.account("second-server").await?, &["--namespace=second-server"]).await?;
    delivery.until("Cell", "", "second", "ready", |cell| cell["status"]["ready"] == true).await?;
    site.says(0, "check", "", "cell \"second\" is ready").await?;

    // The server releases the guest. Its Lease keeps no namespace, but a user's Secret does.
    delivery.apply("second", "{apiVersion: v1, kind: Secret, metadata: {name: mine}}").await?;
    site.says(0, "uninstall", "--cut-packages", "it contains Secret mine").await?;
    assert!(site.has("Secret", "second", "mine").await? && !site.has("Role", "second", "bko-delivery-cell").await?);
    for (kind, name) in [(DEFINITION, PACKAGES), ("Namespace", "second-server"), ("Namespace", "second-record")] {
        assert!(!site.has(kind, "", name).await?, "{kind} {name}");
    }
    Ok(())
}
