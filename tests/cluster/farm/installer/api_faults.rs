//! Faults of the API server and of what it calls: throttling, webhooks that do
//! not serve yet, kills at any moment.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::os::unix::process::ExitStatusExt as _;

use axum::{Json, Router, routing::post};
use bko_testkit::fault_proxy::{At, FaultProxy};
use bko_testkit::{Part, repetitions};
use kube::api::{Patch, PatchParams};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

use super::*;

/// Kills runs at requests of any kind, before, at and after they are carried
/// out, and completes them by the same command: no orphan, no second key.
pub(crate) async fn killed_at_random_requests_it_converges(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let proxy = FaultProxy::start(cluster.client()).await?;
    // A soak takes other requests each time; `BKO_SEED` repeats a run.
    let given = std::env::var("BKO_SEED").ok().and_then(|seed| seed.parse().ok());
    let seed = given.unwrap_or_else(|| if Part::is_soak() { fastrand::u64(..) } else { 1 });
    eprintln!("BKO_SEED={seed}");
    let mut random = fastrand::Rng::with_seed(seed);
    let rounds = repetitions(50);
    let mut killed = BTreeMap::from([("init", 0), ("uninstall", 0)]);
    for round in 0..rounds {
        let farm = Farm::alone(Arc::clone(&cluster), "kill").await?;
        let (cut, hit) = killed_through(&farm, &proxy, "init", &mut random, 120).await?;
        *killed.entry("init").or_default() += usize::from(hit);
        let before = farm.secrets().await?;
        let init = farm.init(&[]).await?.expect(0);
        let after = farm.secrets().await?;
        for (name, value) in &before {
            assert_eq!(after.get(name), Some(value), "round {round}, {cut}: {name} was made twice");
        }
        let record = farm.record().await?.context("no record")?;
        assert_eq!(record["state"], "installed", "{}", init.out);
        no_orphans(&farm, &record).await?;
        farm.run("plan", &[]).await?.expect(0);

        eprintln!("round {round}: {cut}");

        let (cut, hit) = killed_through(&farm, &proxy, "uninstall", &mut random, 80).await?;
        *killed.entry("uninstall").or_default() += usize::from(hit);
        eprintln!("round {round}: {cut}");
        farm.found("uninstall", &[]).await?.expect(0);
        let namespaces: Api<Namespace> = Api::all(farm.client());
        for name in farm.names.all() {
            let left = namespaces.get_opt(name).await?;
            assert!(left.is_none_or(|left| left.metadata.deletion_timestamp.is_some()), "round {round}, {cut}: {name}");
        }
    }
    eprintln!("killed in {rounds} rounds: {killed:?}");
    assert!(killed.values().all(|hits| hits * 5 >= rounds * 2), "of {rounds} rounds too few were cut: {killed:?}");
    Ok(())
}

/// Runs a command through the proxy, which kills it at one of its first
/// `most` requests; it may end before. Says where that was, and whether it died of it.
async fn killed_through(
    farm: &Farm,
    proxy: &FaultProxy,
    verb: &str,
    random: &mut fastrand::Rng,
    most: usize,
) -> anyhow::Result<(String, bool)> {
    let (spare, at) = (random.usize(..most), At::ALL[random.usize(..At::ALL.len())]);
    let mut command = farm.command_through(proxy.kubeconfig(), verb);
    let mut child = command.spawn()?;
    proxy.arm(|_, _| true, spare, at, killer(&child)?);
    let status = in_time("the run ends", child.wait()).await??;
    proxy.disarm();
    let hit = status.signal() == Some(rustix::process::Signal::KILL.as_raw());
    Ok((format!("{verb} at request {spare}, {at:?}, {status}"), hit))
}

/// What ends a run by SIGKILL.
pub(super) fn killer(child: &Child) -> anyhow::Result<impl FnOnce() + Send + use<>> {
    let id = child.id().context("no process")?;
    let pid = rustix::process::Pid::from_raw(i32::try_from(id)?).context("no process")?;
    Ok(move || {
        let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
    })
}

/// A real 429: the API server gives the installer's account no room at first.
pub(crate) async fn a_throttling_api_server_is_waited_for(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Bundled::new(Arc::clone(&cluster), "throttle")?;
    let maps =
        (0..60).map(|n| format!("---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: m{n}, namespace: NS}}\n"));
    farm.component("rc1", "maps", "", &maps.collect::<String>())?;
    farm.create_namespace().await?;
    let file = account(&farm).await?;
    let levels = "apiVersion: flowcontrol.apiserver.k8s.io/v1\nkind: PriorityLevelConfiguration\nmetadata: {name: NS}\nspec:\n  \
                  type: Limited\n  limited: {nominalConcurrencyShares: 0, lendablePercent: 0, borrowingLimitPercent: 0, limitResponse: {type: Reject}}\n---\n\
                  apiVersion: flowcontrol.apiserver.k8s.io/v1\nkind: FlowSchema\nmetadata: {name: NS}\nspec:\n  matchingPrecedence: 2\n  \
                  priorityLevelConfiguration: {name: NS}\n  rules:\n  - subjects: [{kind: ServiceAccount, serviceAccount: {name: installer, namespace: NS}}]\n    \
                  resourceRules: [{apiGroups: ['*'], resources: ['*'], verbs: ['*'], clusterScope: true, namespaces: ['*']}]\n";
    farm.kubectl(&["create", "--filename=-"], levels).await?;
    throttles(file.path()).await?;
    let mut command = farm.command("init", &["--output=json"]);
    command.arg("--kubeconfig").arg(file.path());
    let args: Vec<_> = command.as_std().get_args().map(ToOwned::to_owned).collect();
    let at = args.iter().position(|arg| arg == "--kubeconfig").context("no kubeconfig")?;
    let args: Vec<_> = args.iter().enumerate().filter(|(n, _)| *n != at && *n != at + 1).map(|(_, arg)| arg).collect();
    let mut child =
        bko_install().args(args).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn()?;
    let retried = wait_for_event(&mut child, "retrying").await;
    let name = farm.namespace().to_owned();
    farm.kubectl(&["delete", "flowschema", &name], "").await?;
    let run = Run::of(child.wait_with_output()).await?;
    retried.with_context(|| format!("{}\n{}", run.out, run.err))?;
    run.expect(0);
    farm.kubectl(&["delete", "prioritylevelconfiguration", &name], "").await?;
    Ok(())
}

/// Waits until the API server gives the account no room.
async fn throttles(kubeconfig: &Path) -> anyhow::Result<()> {
    let kubeconfig = kube::config::Kubeconfig::read_from(kubeconfig)?;
    let mut config = kube::Config::from_custom_kubeconfig(kubeconfig, &Default::default()).await?;
    config.default_retry = false;
    let maps: Api<ConfigMap> = Api::namespaced(Client::try_from(config)?, "kube-system");
    // One request at a time always has a seat.
    until_true("the flow schema takes effect", async || {
        let many = (0..32).map(|_| async { maps.list(&ListParams::default()).await });
        let answers = futures::future::join_all(many).await;
        Ok(answers.iter().any(|answer| matches!(answer, Err(kube::Error::Api(status)) if status.code == 429)))
    })
    .await
}

/// A kubeconfig of an account that may do anything.
async fn account(farm: &Bundled) -> anyhow::Result<tempfile::NamedTempFile> {
    let objects = "apiVersion: v1\nkind: ServiceAccount\nmetadata: {name: installer, namespace: NS}\n---\n\
                   apiVersion: rbac.authorization.k8s.io/v1\nkind: ClusterRoleBinding\nmetadata: {name: NS-installer}\n\
                   roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}\n\
                   subjects: [{kind: ServiceAccount, name: installer, namespace: NS}]\n";
    farm.kubectl(&["create", "--filename=-"], objects).await?;
    let token = farm.kubectl(&["create", "token", "installer"], "").await?;
    let file = tempfile::NamedTempFile::new()?;
    kubeconfig_with_token(&farm.cluster, token.trim(), file.path())?;
    Ok(file)
}

/// Registered in one level and serving later: what it guards is tried again
/// until it answers, and the probes prove that it answers rightly.
pub(crate) async fn a_webhook_that_does_not_serve_yet_is_waited_for(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Bundled::new(cluster, "webhook")?;
    let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let port = listener.local_addr()?.port();
    drop(listener);
    let mut authority = CertificateParams::new(Vec::<String>::new())?;
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate()?;
    let authority = rcgen::CertifiedIssuer::self_signed(authority, key)?;
    let own = KeyPair::generate()?;
    let certificate = CertificateParams::new(vec!["127.0.0.1".into()])?.signed_by(&own, &authority)?;
    let bundle = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, authority.pem());
    let hook = format!(
        "apiVersion: admissionregistration.k8s.io/v1\nkind: ValidatingWebhookConfiguration\nmetadata: {{name: NS}}\nwebhooks:\n\
         - name: guard.example.org\n  admissionReviewVersions: [v1]\n  sideEffects: None\n  failurePolicy: Fail\n  timeoutSeconds: 30\n  \
         namespaceSelector: {{matchLabels: {{kubernetes.io/metadata.name: NS}}}}\n  \
         objectSelector: {{matchLabels: {{guarded: 'yes'}}}}\n  \
         clientConfig: {{url: 'https://127.0.0.1:{port}/guard', caBundle: {bundle}}}\n  \
         rules: [{{apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}}]\n"
    );
    let probe = |name: &str| {
        format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: {name}, namespace: NS, labels: {{guarded: \"yes\"}}}}}}"
        )
    };
    let probes = format!(
        "policy:\n  probes:\n  - webhook: NS\n    accept: '{}'\n    reject: '{}'\n",
        probe("good"),
        probe("bad")
    );
    farm.component("rc1", "hook", &probes, &hook)?;
    farm.component(
        "rc2",
        "guarded",
        "",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: guarded, namespace: NS, labels: {guarded: 'yes'}}\n",
    )?;
    let mut init = farm.command("init", &[]).spawn()?;
    wait_for_output(&mut init, "waiting for ValidatingWebhookConfiguration ").await?;
    let server = guard(port, certificate.pem(), own.serialize_pem()).await?;
    Run::of(init.wait_with_output()).await?.expect(0);
    let plan = farm.run("plan", &[]).await?.expect(0);
    drop(plan);
    server.abort();
    let name = farm.namespace().to_owned();
    farm.kubectl(&["delete", "validatingwebhookconfiguration", &name], "").await?;
    Ok(())
}

/// A webhook that refuses what is called `bad`.
async fn guard(port: u16, certificate: String, key: String) -> anyhow::Result<tokio::task::JoinHandle<()>> {
    use rustls::pki_types::pem::PemObject;
    use rustls::pki_types::{CertificateDer, PrivateKeyDer};
    let certificate = CertificateDer::from_pem_slice(certificate.as_bytes())?;
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes())?;
    let config = rustls::ServerConfig::builder().with_no_client_auth().with_single_cert(vec![certificate], key)?;
    let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config));
    let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
    let review = |Json(review): Json<Value>| async move {
        let allowed = review.pointer("/request/name") != Some(&"bad".into());
        Json(json!({
            "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
            "response": {"uid": review["request"]["uid"], "allowed": allowed, "status": {"message": "bad is refused"}},
        }))
    };
    let app = Router::new().route("/guard", post(review));
    Ok(tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (acceptor, app) = (acceptor.clone(), app.clone());
            tokio::spawn(async move {
                let Ok(stream) = acceptor.accept(stream).await else { return };
                let service = hyper_util::service::TowerToHyperService::new(app);
                let io = hyper_util::rt::TokioIo::new(stream);
                let _ = hyper::server::conn::http1::Builder::new().serve_connection(io, service).await;
            });
        }
    }))
}

pub(crate) async fn a_lease_of_another_clock_is_judged_by_ours(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    for renewed in ["2001-01-01T00:00:00.000000Z", "2099-01-01T00:00:00.000000Z"] {
        let farm = Bundled::new(Arc::clone(&cluster), "skew")?;
        farm.create_namespace().await?;
        let lease: Lease = serde_json::from_value(json!({
            "metadata": {"name": "bko-install"},
            "spec": {"holderIdentity": "crashed", "leaseDurationSeconds": 2, "renewTime": renewed},
        }))?;
        let leases: Api<Lease> = Api::namespaced(farm.client(), farm.namespace());
        leases.create(&PostParams::default(), &lease).await?;
        farm.init(&[]).await?.expect(0).says("another installer holds the lock: crashed");
        // One that is renewed, whatever its clock says, is respected.
        let mut held = lease.clone();
        held.metadata.resource_version = None;
        // Long enough that a late renewal does not let it expire.
        held.spec.as_mut().context("no spec")?.lease_duration_seconds = Some(60);
        leases.create(&PostParams::default(), &held).await?;
        farm.component("rc1", "map", "", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a, namespace: NS}\n")?;
        let renew = async {
            for count in 0..3600 {
                let time = format!("2001-01-01T00:{:02}:{:02}.000000Z", count / 60, count % 60);
                let patch = Patch::Merge(json!({"spec": {"renewTime": time}}));
                leases.patch("bko-install", &PatchParams::default(), &patch).await?;
                tokio::time::sleep(Duration::from_millis(500)).await;
            }
            anyhow::Ok(())
        };
        tokio::select! {
            run = farm.init(&[]) => run?.expect(4).says("another installer is running: crashed"),
            result = renew => { result?; anyhow::bail!("the run does not end") }
        }
    }
    Ok(())
}

/// What a person may type comes out unchanged at the other end.
pub(crate) async fn any_text_reaches_its_object_unchanged(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Bundled::new(cluster, "text")?;
    farm.component(
        "rc1",
        "text",
        "values:\n  text:\n    type: string\n    default: x\n    description: Any text\n",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: fixed, namespace: NS}\n",
    )?;
    farm.template(
        "text",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: text, namespace: NS}\ndata: {text: {{ text }}}\n",
    )?;
    for text in [
        "a\nkind: Secret\n",
        "\"'\\",
        "{{ x }}{% y %}",
        "${HOME}$(id)`id`",
        "äöü€🚀\u{2028}",
        "yes",
        "0644",
        "1e3",
        "~",
        "",
    ] {
        let values = json!({"text": text}).to_string();
        let file = tempfile::NamedTempFile::with_suffix(".yaml")?;
        std::fs::write(file.path(), values)?;
        farm.init(&["-f", file.path().to_str().context("path")?]).await?.expect(0);
        assert_eq!(farm.get("configmap", "text").await?["data"]["text"], text);
    }
    // Files of another system end their lines otherwise.
    let file = tempfile::NamedTempFile::with_suffix(".yaml")?;
    std::fs::write(file.path(), "# values\r\ntext: \"one\"\r\n")?;
    farm.init(&["-f", file.path().to_str().context("path")?]).await?.expect(0);
    assert_eq!(farm.get("configmap", "text").await?["data"]["text"], "one");
    Ok(())
}

pub(crate) async fn a_claim_that_waits_for_its_pod_is_deferred(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Bundled::new(cluster, "wffc")?;
    let objects = "apiVersion: storage.k8s.io/v1\nkind: StorageClass\nmetadata: {name: NS}\nprovisioner: example.org/none\n\
                   volumeBindingMode: WaitForFirstConsumer\n---\napiVersion: v1\nkind: PersistentVolumeClaim\n\
                   metadata: {name: data, namespace: NS}\nspec: {storageClassName: NS, accessModes: [ReadWriteOnce], \
                   resources: {requests: {storage: 1Gi}}}\n";
    farm.component("rc1", "data", "", objects)?;
    farm.init(&["--timeout=1h", "--optional-timeout=1h"]).await?.expect(0).says("is bound when a pod uses it");
    // Data is never pruned without consent.
    farm.without("data")?;
    farm.init(&[]).await?.expect(5).says("contains data");
    Ok(())
}

/// Told of once, with what it belongs to, and with the objects as they are meant.
pub(crate) async fn a_webhook_that_is_down_is_named_once(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Bundled::new(cluster, "hookdown")?;
    let name = farm.namespace().to_owned();
    let hook = format!(
        "apiVersion: admissionregistration.k8s.io/v1\nkind: ValidatingWebhookConfiguration\nmetadata: {{name: NS}}\n\
         webhooks:\n- name: down.example.org\n  admissionReviewVersions: [v1]\n  sideEffects: None\n  failurePolicy: Fail\n  \
         objectSelector: {{matchLabels: {{hook: {name}}}}}\n  clientConfig: {{url: 'https://127.0.0.1:1/x'}}\n  \
         rules: [{{apiGroups: [''], apiVersions: [v1], operations: ['*'], resources: [configmaps]}}]\n"
    );
    farm.kubectl(&["create", "--filename=-"], &hook).await?;
    // The API server learns of the webhook a moment later.
    let trial: ConfigMap = serde_json::from_value(json!({"metadata": {"name": "trial", "labels": {"hook": name}}}))?;
    let maps: Api<ConfigMap> = Api::namespaced(farm.client(), "default");
    let dry = PostParams { dry_run: true, field_manager: None };
    until_true("the webhook is called", async || Ok(maps.create(&dry, &trial).await.is_err())).await?;
    let map = |n| {
        format!("---\napiVersion: v1\nkind: ConfigMap\nmetadata: {{name: m{n}, namespace: NS, labels: {{hook: NS}}}}\n")
    };
    farm.component("rc1", "maps", "", &(0..6).map(map).collect::<String>())?;
    // With more than one error, the deadline came before every object had been tried.
    let words = ["trying again", "error: webhook"];
    let run = run_out_of_time(5, &words, async |limit: String| farm.init(&[&limit]).await).await?.expect(4);
    farm.kubectl(&["delete", "validatingwebhookconfiguration", &name], "").await?;
    let named = format!("webhook \"down.example.org\" of ValidatingWebhookConfiguration \"{name}\" does not respond");
    run.says(&format!(
        "error: {named}, so the API server rejects the requests that this webhook must check: Post \"https://127.0.0.1:1/x"
    ));
    run.says("failurePolicy");
    assert_eq!(run.err.matches("trying again").count(), 1, "{}", run.err);
    assert!(run.err.contains(&format!("to check ConfigMap {name}/m")), "{}", run.err);
    assert!(!run.err.contains("default/"), "{}", run.err);
    Ok(())
}
