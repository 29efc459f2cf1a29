//! `cluster support-bundle`: what it includes, what it never includes, and that it finishes on a broken cluster.
//!
//! The tests that read logs own the cluster, because they add the node that serves them.

use std::os::unix::fs::PermissionsExt as _;

use anyhow::ensure;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_testkit::played_logs::{ScriptedNode, ScriptedPod};
use k8s_openapi::api::authorization::v1::SubjectAccessReview;
use k8s_openapi::api::core::v1::{Node, ServiceAccount};
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, Patch, PatchParams};

use super::*;

const SERVER: &str = "buildkit-operator-buildd";
const NODE: &str = "scripted";

/// Each planted secret and each line of an app contains this word, so one search finds any of them.
const CANARY: &str = "CANARY";

/// The unpacked files of a bundle, by their paths.
struct Unpacked(BTreeMap<String, String>);

impl Unpacked {
    async fn of(file: &Path) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let tar = Command::new("tar").arg("-xzf").arg(file).arg("-C").arg(folder.path()).status().await?;
        ensure!(tar.success(), "tar cannot unpack {}", file.display());
        let root = folder.path().join("bko-support");
        let (mut files, mut paths) = (BTreeMap::new(), vec![root.clone()]);
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(path.read_dir()?.map(|entry| entry.unwrap().path()));
            } else {
                files.insert(path.strip_prefix(&root)?.display().to_string(), std::fs::read_to_string(&path)?);
            }
        }
        Ok(Self(files))
    }

    fn text(&self, path: &str) -> anyhow::Result<&str> {
        let text = self.0.get(path).with_context(|| format!("no {path}: {:?}", self.0.get("manifest.json")))?;
        Ok(text)
    }

    fn json(&self, path: &str) -> anyhow::Result<Value> {
        Ok(serde_json::from_str(self.text(path)?)?)
    }

    fn has(&self, path: &str, words: &str) -> anyhow::Result<()> {
        let text = self.text(path)?;
        ensure!(text.contains(words), "{path} lacks \"{words}\":\n{text}");
        Ok(())
    }

    fn lacks(&self, secret: &str) -> anyhow::Result<()> {
        for (path, text) in &self.0 {
            let line = text.lines().find(|line| line.contains(secret));
            ensure!(line.is_none(), "{path} has a secret: {line:?}");
        }
        Ok(())
    }

    /// Asserts that the manifest's list `gaps` or `excluded` has an entry with these words.
    fn notes(&self, list: &str, what: &str, cause: &str) -> anyhow::Result<()> {
        let manifest = self.json("manifest.json")?;
        let has = |field: &Value, words: &str| field.as_str().is_some_and(|text| text.contains(words));
        let mut entries = manifest[list].as_array().into_iter().flatten();
        let is_noted = entries.any(|entry| has(&entry["what"], what) && has(&entry["cause"], cause));
        ensure!(is_noted, "{list} lacks \"{what}: {cause}\": {:#}", manifest[list]);
        Ok(())
    }
}

/// The objects of a kind in the operator's namespace. API services and webhooks have no namespace.
fn api(farm: &Farm, api_version: &str, kind: &str) -> Api<DynamicObject> {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    match kind {
        "APIService" | "ValidatingWebhookConfiguration" => Api::all_with(farm.client(), &resource),
        _ => Api::namespaced_with(farm.client(), &farm.names.operator, &resource),
    }
}

/// Creates an object and returns its uid.
async fn create(farm: &Farm, object: Value) -> anyhow::Result<String> {
    let objects = api(farm, object["apiVersion"].as_str().unwrap(), object["kind"].as_str().unwrap());
    let object: DynamicObject = serde_json::from_value(object)?;
    objects.create(&PostParams::default(), &object).await?.uid().context("no uid")
}

async fn patch(farm: &Farm, (api_version, kind, name): (&str, &str, &str), changes: Value) -> anyhow::Result<()> {
    api(farm, api_version, kind).patch(name, &PatchParams::default(), &Patch::Strategic(changes)).await?;
    Ok(())
}

/// A pod with a log, which belongs to this Deployment and runs this image in its container `app`.
async fn pod(farm: &Farm, node: &ScriptedNode, name: &str, owner: &str, image: &str) -> anyhow::Result<ScriptedPod> {
    let pod = node.pod(&farm.names.operator, name, json!({})).await?;
    let uid = api(farm, "apps/v1", "Deployment").get(owner).await?.uid();
    let owner = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": owner, "uid": uid});
    let changes =
        json!({"metadata": {"ownerReferences": [owner]}, "spec": {"containers": [{"name": "app", "image": image}]}});
    patch(farm, ("v1", "Pod", name), changes).await?;
    Ok(pod)
}

/// Installs, and runs `test` while the node with logs exists.
async fn with_logs(
    farm: &Farm,
    values: &[&str],
    test: impl AsyncFnOnce(ScriptedNode) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    farm.init(values).await?.expect(0);
    // The played kubelet would overwrite the status of the pods with logs.
    farm.play.switch_off();
    let result = test(ScriptedNode::start(farm.client()).await?).await;
    Api::<Node>::all(farm.client()).delete(NODE, &DeleteParams::default()).await?;
    result
}

/// Plants secrets 1 to 9 in the logs of the platform. Returns those that are printed without the word `CANARY`.
async fn plant_in_logs(farm: &Farm, server: &ScriptedPod) -> anyhow::Result<Vec<String>> {
    let login = json!({"auths": {"registry.example": {"auth": STANDARD.encode("robot:CANARY-4-registry")}}});
    let data = json!({"a": "CANARY-2-in-base64", "b": "CANARY 3/in&url", ".dockerconfigjson": login.to_string()});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "planted"}, "stringData": data});
    create(farm, secret).await?;
    let secrets = farm.secrets().await?;
    let (_, token) = secrets.iter().find(|(path, _)| path.ends_with("/token")).context("no generated token")?;
    let (token, encoded) = (String::from_utf8(token.clone())?, STANDARD.encode("CANARY-2-in-base64"));
    server.print(["the first run has crashed", "the registry refuses CANARY-4-registry"]);
    server.restart().await?;
    server.print([
        format!("a client sent {token}"),
        format!("cannot decode {encoded}"),
        "cannot send CANARY%203%2Fin%26url".into(),
        "cannot open postgres://app:CANARY-5@db.example/shop".into(),
        "Authorization: Bearer CANARY-6-0123456789abcdef".into(),
        "-----BEGIN PRIVATE KEY-----".into(),
        "CANARY7".into(),
        "-----END PRIVATE KEY-----".into(),
        "identity eyJhbGciOiJIUzI1NiJ9.CANARY8.signature has expired".into(),
        "cannot decrypt with AGE-SECRET-KEY-1CANARY9".into(),
        "the second run is serving".into(),
    ]);
    Ok(vec![token, encoded])
}

/// Plants secrets 10 to 14 in objects.
async fn plant_in_objects(farm: &Farm) -> anyhow::Result<()> {
    let event = json!({
        "apiVersion": "v1", "kind": "Event", "metadata": {"name": "planted"}, "type": "Warning", "reason": "Unsent",
        "involvedObject": {"kind": "Pod", "namespace": farm.names.operator, "name": "server"},
        "message": "cannot reach https://hooks.slack.com/services/T0/CANARY10 or https://hc-ping.com/CANARY10",
    });
    create(farm, event).await?;
    let data = json!({"settings": "CANARY-11"});
    create(farm, json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "planted"}, "data": data}))
        .await?;
    // The arguments are the installer's field, so `status` reports drift and `check` a conflict.
    let container =
        json!({"name": "buildd", "args": ["CANARY-12"], "env": [{"name": "PLANTED", "value": "CANARY-13"}]});
    let changes = json!({"spec": {"template": {"spec": {"containers": [container]}}}});
    patch(farm, ("apps/v1", "Deployment", SERVER), changes).await?;
    patch(farm, ("v1", "Pod", "server"), json!({"metadata": {"annotations": {"note": "CANARY-14"}}})).await
}

/// Adds a third party's program in a built-in component, and our own image in an own component. Both print.
async fn plant_app_logs(farm: &Farm, node: &ScriptedNode) -> anyhow::Result<[ScriptedPod; 2]> {
    let (labels, container) = (json!({"app": "own"}), json!({"name": "app", "image": IMAGE}));
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [container]}});
    let own = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": "own", "labels": {"bko-install/component": "own"}},
        "spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": template},
    });
    create(farm, own).await?;
    let pods = [pod(farm, node, "proxy", SERVER, "traefik:v3").await?, pod(farm, node, "own", "own", IMAGE).await?];
    pods.iter().for_each(|pod| pod.print(["GET /orders/CANARY 200"]));
    Ok(pods)
}

fn has_useful_content(bundle: &Unpacked, namespace: &str) -> anyhow::Result<()> {
    let (manifest, versions) = (bundle.json("manifest.json")?, bundle.json("versions.json")?);
    ensure!(manifest["format"] == 1 && manifest["files"].as_array().map(Vec::len) == Some(bundle.0.len() - 1));
    ensure!(versions["installed"]["image"] == IMAGE && versions["kubernetes"].is_string(), "{versions}");
    let values = bundle.json("values.json")?;
    ensure!(values["server.replicas"]["value"] == 1, "{values}");
    ensure!(values["server.podAnnotations"]["value"] == json!({"note": "(omitted)"}), "{values}");
    ensure!(bundle.json("history.json")?[0]["state"] == "installed");
    bundle.has("status.json", ".args")?;
    bundle.has("check.json", "server-version")?;
    bundle.has("check.json", "fields belong to other managers")?;
    bundle.has("cluster/Node.json", NODE)?;
    bundle.has(&format!("namespaces/{namespace}/Deployment.json"), "PLANTED")?;
    bundle.has(&format!("namespaces/{namespace}/Secret.json"), "\"a\": 18")?;
    bundle.has(&format!("namespaces/{namespace}/Event.json"), "cannot reach https://hooks.slack.com/***")?;
    bundle.has(&format!("logs/{namespace}/server/app.previous.log"), "the first run has crashed")?;
    bundle.has(&format!("logs/{namespace}/server/app.log"), "cannot open postgres://***@db.example/shop")?;
    bundle.has(&format!("logs/{namespace}/server/app.log"), "the second run is serving")?;
    bundle.notes("excluded", "/proxy/app.log", "another program")?;
    bundle.notes("excluded", "/own/app.log", "built-in component")
}

pub(crate) async fn fifteen_planted_secrets_are_absent_from_a_support_bundle(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let (farm, folder) = (&Farm::new(cluster, "support"), tempfile::tempdir()?);
    let file = &folder.path().join("report.tar.gz");
    with_logs(farm, &["--set=server.podAnnotations.note=CANARY-15"], async |node| {
        let server = pod(farm, &node, "server", SERVER, IMAGE).await?;
        let unmarked = plant_in_logs(farm, &server).await?;
        plant_in_objects(farm).await?;
        let _apps = plant_app_logs(farm, &node).await?;
        let flag = format!("--file={}", file.display());

        let listed = farm.found("support-bundle", &[&flag, "--dry-run"]).await?.expect(0).out;
        ensure!(listed.contains("/server/app.previous.log") && !listed.contains("/proxy/"), "{listed}");
        ensure!(!file.exists(), "a dry run has written the file");
        std::fs::write(file, "an earlier report")?;
        farm.found("support-bundle", &[&flag]).await?.expect(5).says("already exists");
        ensure!(std::fs::read_to_string(file)? == "an earlier report");

        let run = farm.found("support-bundle", &[&flag, "--force", "--step-timeout=5m"]).await?.expect(0);
        ensure!(!run.out.contains(CANARY), "{}", run.out);
        ensure!(file.metadata()?.permissions().mode() & 0o777 == 0o600);
        let bundle = Unpacked::of(file).await?;
        unmarked.iter().map(String::as_str).chain([CANARY]).try_for_each(|secret| bundle.lacks(secret))?;
        has_useful_content(&bundle, &farm.names.operator)
    })
    .await
}

/// Writes a bundle with this kubeconfig. Each list and log may take ten seconds.
async fn collect(kubeconfig: &Path, namespace: &str) -> anyhow::Result<Unpacked> {
    let (folder, mut command) = (tempfile::tempdir()?, bko_install());
    command.args(["cluster", "support-bundle", "--json", "--step-timeout=40s", "--namespace", namespace]);
    command.arg("--kubeconfig").arg(kubeconfig).current_dir(folder.path()).kill_on_drop(true);
    let result: Value = serde_json::from_str(&Run::of(command.output()).await?.expect(0).out)?;
    Unpacked::of(&folder.path().join(result["file"].as_str().context("no file")?)).await
}

/// Writes the kubeconfig of an account that may read only the workloads and logs of the operator's namespace.
async fn write_reader(farm: &Farm, kubeconfig: &Path) -> anyhow::Result<()> {
    let (rbac, namespace, named) = ("rbac.authorization.k8s.io/v1", &farm.names.operator, json!({"name": "reader"}));
    let resources = ["pods", "pods/log", "deployments", "replicasets"];
    let rules = json!([{"apiGroups": ["", "apps"], "resources": resources, "verbs": ["get", "list"]}]);
    create(farm, json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": named})).await?;
    create(farm, json!({"apiVersion": rbac, "kind": "Role", "metadata": named, "rules": rules})).await?;
    let binding = json!({
        "apiVersion": rbac, "kind": "RoleBinding", "metadata": named,
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "reader"},
        "subjects": [{"kind": "ServiceAccount", "name": "reader", "namespace": namespace}],
    });
    create(farm, binding).await?;
    let review: SubjectAccessReview = serde_json::from_value(json!({"metadata": {}, "spec": {
        "user": format!("system:serviceaccount:{namespace}:reader"),
        "resourceAttributes": {"namespace": namespace, "verb": "list", "resource": "pods"},
    }}))?;
    eventually("the role is in effect", async || {
        let answer = Api::<SubjectAccessReview>::all(farm.client()).create(&PostParams::default(), &review).await?;
        ensure!(answer.status.is_some_and(|status| status.allowed), "not allowed yet");
        Ok(())
    })
    .await?;
    let (accounts, request) = (Api::<ServiceAccount>::namespaced(farm.client(), namespace), json!({"spec": {}}));
    let token: Value = accounts.create_subresource("token", "reader", &PostParams::default(), &request).await?;
    kubeconfig_with_token(&farm.cluster, token["status"]["token"].as_str().context("no token")?, kubeconfig)
}

/// The kubelet accepts connections and never answers, and an API service is down.
async fn survives_outages(farm: &Farm) -> anyhow::Result<()> {
    let silent = tokio::net::TcpListener::bind((bko_testkit::ADDRESS, 0)).await?;
    let port = json!({"status": {"daemonEndpoints": {"kubeletEndpoint": {"Port": silent.local_addr()?.port()}}}});
    Api::<Node>::all(farm.client()).patch_status(NODE, &PatchParams::default(), &Patch::Merge(port)).await?;
    let (name, namespace) = ("v1.down.example", &farm.names.operator);
    let spec = json!({
        "group": "down.example", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1,
        "insecureSkipTLSVerify": true, "service": {"namespace": namespace, "name": "absent"},
    });
    let group = "apiregistration.k8s.io/v1";
    create(farm, json!({"apiVersion": group, "kind": "APIService", "metadata": {"name": name}, "spec": spec})).await?;
    let bundle = collect(farm.cluster.kubeconfig(), namespace).await;
    api(farm, group, "APIService").delete(name, &DeleteParams::default()).await?;
    let bundle = bundle?;
    bundle.notes("gaps", "/server/app.log", "")?;
    bundle.has("cluster/APIService.json", name)?;
    bundle.has("status.json", "levels")?;
    bundle.has("check.json", "server-version")
}

/// The record asks for a kind that the cluster does not serve, and is then damaged.
async fn survives_a_bad_record(farm: &Farm) -> anyhow::Result<()> {
    let (namespace, id) = (&farm.names.operator, ("v1", "ConfigMap", "bko-install"));
    let mut record = farm.record().await?.context("no record")?;
    record["overrides"]["certs.mode"] = "cert-manager".into();
    patch(farm, id, json!({"data": {"record.json": record.to_string()}})).await?;
    let bundle = collect(farm.cluster.kubeconfig(), namespace).await?;
    bundle.has("values.json", "\"value\": \"cert-manager\"")?;
    bundle.has("check.json", "server-version")?;
    bundle.has(&format!("logs/{namespace}/server/app.log"), "serving")?;

    record["format"] = CANARY.into();
    patch(farm, id, json!({"data": {"record.json": record.to_string()}})).await?;
    let bundle = collect(farm.cluster.kubeconfig(), namespace).await?;
    bundle.notes("gaps", "status.json", "does not contain an installation record")?;
    bundle.has(&format!("logs/{namespace}/server/app.log"), "serving")?;
    bundle.lacks(CANARY)
}

pub(crate) async fn a_support_bundle_of_a_broken_cluster_names_its_gaps(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = &Farm::new(cluster, "broken");
    let namespace = &farm.names.operator;
    let empty = collect(farm.cluster.kubeconfig(), namespace).await?;
    empty.notes("gaps", "status.json", "no installation is recorded")?;
    empty.has("check.json", "server-version")?;

    with_logs(farm, &[], async |node| {
        let server = pod(farm, &node, "server", SERVER, IMAGE).await?;
        server.print(["serving"]);
        let kubeconfig = tempfile::NamedTempFile::new()?;
        write_reader(farm, kubeconfig.path()).await?;
        let limited = collect(kubeconfig.path(), namespace).await?;
        limited.has(&format!("namespaces/{namespace}/Pod.json"), IMAGE)?;
        limited.notes("gaps", "cluster/Node.json", "forbidden")?;
        limited.notes("gaps", "/server/app.log", "cannot be masked")?;

        let original = farm.record().await?.context("no record")?;
        survives_a_bad_record(farm).await?;
        patch(farm, ("v1", "ConfigMap", "bko-install"), json!({"data": {"record.json": original.to_string()}})).await?;
        survives_outages(farm).await
    })
    .await
}

/// A webhook that is down holds up the trial of pods until the step's deadline.
pub(crate) async fn a_support_bundle_keeps_the_checks_that_finished(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = &Farm::new(cluster, "late");
    farm.init(&[]).await?.expect(0);
    let (namespace, group) = (&farm.names.operator, "admissionregistration.k8s.io/v1");
    let kind = "ValidatingWebhookConfiguration";
    let resources = ["pods", "configmaps"];
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": resources});
    let webhook = json!({
        "name": "down.example.org", "admissionReviewVersions": ["v1"], "sideEffects": "None", "rules": [rule],
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        "clientConfig": {"service": {"namespace": namespace, "name": "absent"}},
    });
    create(farm, json!({"apiVersion": group, "kind": kind, "metadata": {"name": namespace}, "webhooks": [webhook]}))
        .await?;
    let trial: ConfigMap = serde_json::from_value(json!({"metadata": {"name": "trial"}}))?;
    let maps = Api::<ConfigMap>::namespaced(farm.client(), namespace);
    let dry_run = PostParams { dry_run: true, field_manager: None };
    until_true("the webhook is called", async || Ok(maps.create(&dry_run, &trial).await.is_err())).await?;
    let bundle = collect(farm.cluster.kubeconfig(), namespace).await;
    api(farm, group, kind).delete(namespace, &DeleteParams::default()).await?;
    let bundle = bundle?;
    bundle.notes("gaps", "check.json", "")?;
    bundle.has("check.json", "server-version")
}
