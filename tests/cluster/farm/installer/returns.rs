//! A failed `cluster init` returns to the last good revision.

use bko_base::names::IMAGE_TRIAL;
use k8s_openapi::api::core::v1::Node;
use kube::api::{Patch, PatchParams};

use super::changes::{definition, version};
use super::*;

const LEVEL: &str = "values:\n  settings.level: {type: string, default: low, description: Level}\n";
const SETTINGS: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings, namespace: NS}\n\
                        data: {level: {{ settings.level }}}\n";
const HIGH: &str = "--set=settings.level=high";

/// An installation whose one pod belongs to an ordered StatefulSet, which never replaces a broken pod by itself.
struct Site {
    bundle: Bundled,
    play: FakeKubelet,
    pods: Api<Pod>,
}

impl Site {
    fn new(cluster: Arc<Cluster>, prefix: &str) -> anyhow::Result<Self> {
        let bundle = Bundled::new(cluster, prefix)?;
        let play = FakeKubelet::start(bundle.client(), bundle.namespace(), Duration::ZERO);
        let pods = Api::namespaced(bundle.client(), bundle.namespace());
        bundle.component("rc1", "settings", LEVEL, &object("ConfigMap", "plain", ""))?;
        bundle.template("settings", SETTINGS)?;
        let site = Self { bundle, play, pods };
        site.set_image("good")?;
        Ok(site)
    }

    fn set_image(&self, tag: &str) -> anyhow::Result<()> {
        let set = format!(
            "apiVersion: apps/v1\nkind: StatefulSet\nmetadata: {{name: app, namespace: NS}}\nspec:\n  replicas: 1\n  \
             serviceName: app\n  selector: {{matchLabels: {{app: a}}}}\n  template:\n    metadata: {{labels: {{app: a}}}}\n    \
             spec:\n      terminationGracePeriodSeconds: 0\n      containers: [{{name: a, image: 'registry.example/a:{tag}'}}]\n"
        );
        self.bundle.component("rc3", "app", "", &set)
    }

    async fn until_pod_has(&self, name: &str, tag: &str) -> anyhow::Result<()> {
        let has_image = |pod: Option<&Pod>| {
            let image = pod.and_then(|pod| pod.spec.as_ref()?.containers.first()?.image.as_deref());
            image.is_some_and(|image| image.ends_with(tag))
        };
        until_object(self.pods.clone(), name, tag, has_image).await.map(drop)
    }

    /// Reports that the container of a pod with this image waits for this reason.
    async fn break_pod(&self, name: &str, tag: &str, reason: &str) -> anyhow::Result<()> {
        self.until_pod_has(name, tag).await?;
        let status = json!({"status": {
            "phase": "Pending", "conditions": [{"type": "Ready", "status": "False"}],
            "containerStatuses": [{
                "name": "a", "image": format!("registry.example/a:{tag}"), "imageID": "", "ready": false,
                "restartCount": 0, "state": {"waiting": {"reason": reason}},
            }],
        }});
        self.pods.patch_status(name, &PatchParams::default(), &Patch::Merge(status)).await?;
        Ok(())
    }

    /// Runs `cluster init` with an image that crashes. The kubelet stays off.
    async fn init_broken(&self, args: &[&str]) -> anyhow::Result<Run> {
        self.play.switch_off();
        self.set_image("bad")?;
        Ok(tokio::try_join!(self.bundle.init(args), self.break_pod("app-0", "bad", "CrashLoopBackOff"))?.0)
    }

    /// Runs a command that must replace the broken pod, and starts only its replacement.
    async fn repair(&self, verb: &str, args: &[&str]) -> anyhow::Result<Run> {
        let kubelet = async {
            self.until_pod_has("app-0", "good").await?;
            self.play.switch_on();
            anyhow::Ok(())
        };
        Ok(tokio::try_join!(self.bundle.run(verb, args), kubelet)?.0)
    }

    async fn level(&self) -> anyhow::Result<Value> {
        Ok(self.bundle.get("configmap", "settings").await?["data"]["level"].clone())
    }
}

fn object(kind: &str, name: &str, rest: &str) -> String {
    format!("---\napiVersion: v1\nkind: {kind}\nmetadata: {{name: {name}, namespace: NS}}\n{rest}\n")
}

pub(crate) async fn a_failed_init_returns_even_after_a_kill_and_keeps_all_data(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let site = Site::new(cluster, "return")?;
    let (bundle, group) = (&site.bundle, format!("{}.example.org", site.bundle.namespace()));
    let things =
        |fields: &str| bundle.component("rc0", "things", "", &definition(&group, &version("v1", true, fields)));
    things("size: {type: integer}")?;
    bundle.init(&[]).await?.expect(0);

    things("size: {type: integer}, colour: {type: string}")?;
    let claim = "spec: {storageClassName: NS, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}";
    let class = "apiVersion: storage.k8s.io/v1\nkind: StorageClass\nmetadata: {name: NS}\n\
                 provisioner: example.org/none\nvolumeBindingMode: WaitForFirstConsumer\n";
    let added = [
        class.to_owned(),
        object("ConfigMap", "extra", ""),
        object("Secret", "key", "data: {key: c2VjcmV0}"),
        object("PersistentVolumeClaim", "data", claim),
    ];
    bundle.component("rc1", "added", "", &added.concat())?;
    let killed = site.init_broken(&[HIGH, "--stop-after=return", SHORT_LOCK]).await?;
    assert_eq!(killed.signal, Some(9), "{}", killed.err);
    let record = bundle.record().await?;
    assert_eq!((&record["state"], &record["history"][2]["origin"]["of"]), (&json!("applying"), &json!(1)));
    let thing = format!("apiVersion: {group}/v1\nkind: Thing\nmetadata: {{name: one}}\nspec: {{colour: red}}\n");
    bundle.kubectl(&["create", "--filename=-"], &thing).await?;

    let run = site.repair("init", &[HIGH, "--output=json"]).await?.expect(4);
    let events: Vec<Value> = run.out.lines().map(serde_json::from_str).collect::<Result<_, _>>()?;
    let event = |name: &str| events.iter().find(|event| event["event"] == name).context(run.out.clone());
    assert!(event("returning")?["cause"].to_string().contains("CrashLoopBackOff"), "{}", run.out);
    assert_eq!(event("returned")?["revision"], 1);
    assert_eq!(events.last(), Some(event("failed")?));
    run.says("CrashLoopBackOff");
    run.says("has returned to revision 1");

    let record = bundle.record().await?;
    assert_eq!(record["state"], "installed");
    assert!(record["overrides"].get("settings.level").is_none(), "{record}");
    assert_eq!(site.level().await?, "low");
    assert!(!bundle.exists("configmap", "extra").await?);
    for (kind, name) in [("secret", "key"), ("persistentvolumeclaim", "data")] {
        assert!(bundle.exists(kind, name).await?, "{kind}");
        assert!(record["inventory"].as_array().into_iter().flatten().any(|entry| entry["name"] == name), "{record}");
    }
    assert_eq!(bundle.get(&format!("things.{group}"), "one").await?["spec"]["colour"], "red");

    bundle.without("added")?;
    let plan: Value = serde_json::from_str(&bundle.run("plan", &["--output=json"]).await?.expect(3).out)?;
    assert_eq!(plan["needsConsent"][0], format!("PersistentVolumeClaim {}/data contains data", bundle.namespace()));
    bundle.init(&[]).await?.expect(5).says("/data is left from revision 2, which was undone");
    bundle.kubectl(&["delete", "crd", &format!("things.{group}")], "").await?;
    Ok(())
}

pub(crate) async fn keep_failed_keeps_the_state_and_a_rollback_replaces_the_stuck_pod(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let site = Site::new(cluster, "keepfailed")?;
    site.bundle.init(&[]).await?.expect(0);
    site.init_broken(&[HIGH, "--keep-failed"]).await?.expect(4).says("`bko-install cluster rollback 1`");
    assert_eq!(site.bundle.record().await?["state"], "failed");
    assert_eq!(site.level().await?, "high");
    site.repair("rollback", &["1"]).await?.expect(0);
    assert_eq!(site.level().await?, "low");
    Ok(())
}

pub(crate) async fn a_return_to_a_run_of_one_component_restores_the_others_too(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let site = Site::new(cluster, "partial")?;
    site.bundle.init(&[]).await?.expect(0);
    site.bundle.init(&[HIGH, "--only=settings"]).await?.expect(0);
    site.init_broken(&["--keep-failed"]).await?.expect(4);
    site.repair("init", &[]).await?.expect(4).says("has returned to revision 2");
    assert_eq!(site.level().await?, "high");
    Ok(())
}

pub(crate) async fn a_workload_that_was_broken_before_is_named_and_holds_up_no_return(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let site = Site::new(cluster, "unrelated")?;
    site.bundle.init(&[]).await?.expect(0);
    site.break_pod("app-0", "good", "CrashLoopBackOff").await?;
    until_true("the StatefulSet has no ready pod", async || {
        Ok(site.bundle.get("statefulset", "app").await?["status"]["readyReplicas"] != 1)
    })
    .await?;
    let run = site.bundle.init(&[HIGH]).await?.expect(4);
    run.says("/app was not ready before this run either");
    run.says("has returned to revision 1");
    assert_eq!(site.level().await?, "low");

    // A run without changes has nothing to undo.
    let record = site.bundle.record().await?;
    site.bundle.init(&[]).await?.expect(4).says("CrashLoopBackOff");
    assert_eq!(site.bundle.record().await?, record);
    Ok(())
}

/// Images are tried only where a node has a container runtime.
pub(crate) async fn a_single_pod_is_not_stopped_for_an_image_that_its_node_cannot_pull(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let site = Site::new(cluster, "prepull")?;
    site.bundle.init(&[]).await?.expect(0);
    let before = site.bundle.record().await?;
    let nodes = Api::<Node>::all(site.bundle.client());
    let node =
        json!({"metadata": {"name": "box"}, "status": {"nodeInfo": {"containerRuntimeVersion": "containerd://2"}}});
    site.play.switch_off();
    site.set_image("absent")?;
    nodes.create(&PostParams::default(), &serde_json::from_value(node)?).await?;
    let outcome = tokio::try_join!(site.bundle.init(&[]), site.break_pod(IMAGE_TRIAL, "absent", "ImagePullBackOff"));
    nodes.delete("box", &Default::default()).await?;
    let node = bko_testkit::fake_kubelet::NODE;
    outcome?.0.expect(4).says(&format!("node \"{node}\" cannot pull image \"registry.example/a:absent\""));
    assert_eq!(site.bundle.record().await?, before);
    assert!(site.pods.get_opt(IMAGE_TRIAL).await?.is_none());
    site.until_pod_has("app-0", "good").await
}
