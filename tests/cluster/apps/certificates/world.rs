//! The loop of certificates in the test's process, with no rights but its own, and Ingresses that the test writes.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use bko_apps_certificates::{Metrics, RIGHTS};
use bko_apps_core::api::label;
use bko_apps_core::config::{self, Config};
use bko_apps_core::edge::{ACCOUNT_SECRET, AUTHORITY_SECRET, NAMESPACE, annotation};
use bko_apps_core::project::{self, Rule};
use bko_base::clock::Clock;
use bko_runtime::server::Server;
use bko_testkit::cluster::KUBECONFIG;
use bko_testkit::{Cluster, eventually};
use jiff::{SignedDuration, Timestamp};
use kube::config::{KubeConfigOptions, Kubeconfig};
use serde_json::{Value, json};
use tokio_util::task::AbortOnDropHandle;

use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::text;

const USER: &str = "certificates";
const RBAC: &str = "rbac.authorization.k8s.io";
/// The projects whose Secrets the loop may read.
const APPS: [&str; 2] = ["certificates-a", "certificates-b"];
pub(super) const A: &str = APPS[0];
pub(super) const B: &str = APPS[1];

/// A certificate and its key, in PEM.
pub(super) type Pair = (String, String);

pub(super) struct World {
    pub(super) platform: &'static Platform,
    pub(super) config: Config,
    client: kube::Client,
    running: Option<AbortOnDropHandle<()>>,
}

/// The name of a host's Secret and record.
pub(super) fn name(host: &str) -> String {
    format!("{}-tls", host.replace("*.apps.example", "wildcard").replace('.', "-"))
}

/// A self-signed pair that is valid from and to so many days from now.
pub(super) fn pair(names: &[&str], days: [i64; 2]) -> Result<Pair> {
    let mut params = rcgen::CertificateParams::new(Vec::from_iter(names.iter().map(|name| (*name).to_owned())))?;
    [params.not_before, params.not_after] = days.map(|days| {
        let second = Timestamp::now().as_second() + days * 86_400;
        rcgen::date_time_ymd(1970, 1, 1) + std::time::Duration::from_secs(second.unsigned_abs())
    });
    let key = rcgen::KeyPair::generate()?;
    Ok((params.self_signed(&key)?.pem(), key.serialize_pem()))
}

impl World {
    /// An edge in which nothing is asked for, and whose loop does not run yet.
    pub(super) async fn new(cluster: &Cluster) -> Result<Self> {
        let platform = Platform::shared(cluster).await?;
        let (file, options) = (Kubeconfig::read_from(KUBECONFIG)?, KubeConfigOptions::default());
        let mut access = kube::Config::from_custom_kubeconfig(file, &options).await?;
        access.auth_info.impersonate = Some(USER.into());
        let mut config = platform.config.clone();
        config.routing.domain = "apps.example".into();
        let world = Self { platform, config, client: access.try_into()?, running: None };
        world.grant(NAMESPACE, RIGHTS).await?;
        world.grant(config::NAMESPACE, &[("", "secrets", &["get", "list", "watch", "update"])]).await?;
        for app in APPS {
            world.grant(&project::namespace(app), &[("", "secrets", &["list"])]).await?;
        }
        for kind in ["Ingress", "Secret", "ConfigMap"] {
            world.delete(&path(kind, NAMESPACE)).await?;
        }
        for name in [AUTHORITY_SECRET, ACCOUNT_SECRET] {
            world.delete(&format!("{}?fieldSelector=metadata.name={name}", path("Secret", config::NAMESPACE))).await?;
            let metadata = json!({"name": name, "namespace": config::NAMESPACE});
            platform.put(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata})).await?;
        }
        Ok(world)
    }

    async fn grant(&self, namespace: &str, rules: &[Rule]) -> Result<()> {
        let (version, metadata) = (format!("{RBAC}/v1"), json!({"name": USER, "namespace": namespace}));
        for object in [
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}),
            json!({"apiVersion": version, "kind": "Role", "metadata": metadata, "rules": project::rules(rules)}),
            json!({
                "apiVersion": version, "kind": "RoleBinding", "metadata": metadata,
                "roleRef": {"apiGroup": RBAC, "kind": "Role", "name": USER},
                "subjects": [{"apiGroup": RBAC, "kind": "User", "name": USER}],
            }),
        ] {
            self.platform.put(&object).await?;
        }
        let secrets = path("Secret", namespace);
        let url = if namespace == config::NAMESPACE { format!("{secrets}/absent") } else { secrets };
        let look = async || match self.client.request_text(http::Request::get(&url).body(Vec::new())?).await {
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            answer => Ok(answer.map(drop)?),
        };
        eventually("the rights apply", look).await
    }

    /// Ends the loop if it runs, and starts one whose clock is so far ahead.
    pub(super) async fn start(&mut self, ahead: SignedDuration) {
        if let Some(running) = self.running.take() {
            running.abort();
            drop(running.await);
        }
        let clock = Clock::new(move || Timestamp::now() + ahead);
        let (server, config) =
            (Server { clock, ..Server::new(self.client.clone(), None) }, Arc::new(self.config.clone()));
        let run = async move { bko_apps_certificates::run(&server, &config, Metrics::default()).await };
        self.running = Some(AbortOnDropHandle::new(tokio::spawn(run)));
    }

    /// Writes the Ingress of an app, or of the installer, with these hosts and their sources. A source is an issuer, or
    /// `secret/NAME/VERSION`.
    pub(super) async fn ask(&self, app: Option<&str>, hosts: &[(&str, &str)]) -> Result<()> {
        let request = |(host, source): &(&str, &str)| {
            let mut request = json!({"host": host, "name": name(host)});
            ["issuer", "secret", "version"]
                .into_iter()
                .zip(source.split('/'))
                .for_each(|(key, it)| request[key] = it.into());
            request
        };
        let requests = Value::from_iter(hosts.iter().map(request)).to_string();
        let mut rules = Vec::from_iter(hosts.iter().map(|(host, _)| json!({"host": host})));
        rules.push(json!({"host": format!("{}.apps.example", app.unwrap_or("shpyrd"))}));
        let metadata = json!({
            "name": app.unwrap_or("installer"), "namespace": NAMESPACE,
            "labels": app.map_or_else(|| json!({}), |app| json!({label::APP: app})),
            "annotations": {annotation::CERTIFICATES: requests},
        });
        let (version, spec) = ("networking.k8s.io/v1", json!({"rules": rules}));
        let ingress = json!({"apiVersion": version, "kind": "Ingress", "metadata": metadata, "spec": spec});
        self.platform.put(&ingress).await.map(drop)
    }

    pub(super) async fn get(&self, kind: &str, name: &str) -> Result<Value> {
        self.platform.get(&format!("{}/{name}", path(kind, NAMESPACE))).await
    }

    pub(super) async fn delete(&self, path: &str) -> Result<()> {
        self.platform.send("DELETE", path, &Value::Null).await.map(drop)
    }

    pub(super) async fn put_pair(&self, namespace: &str, name: &str, (certificate, key): &Pair) -> Result<()> {
        let data = json!({"tls.crt": BASE64_STANDARD.encode(certificate), "tls.key": BASE64_STANDARD.encode(key)});
        let metadata = json!({"name": name, "namespace": namespace});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "data": data});
        self.platform.put(&secret).await.map(drop)
    }

    pub(super) async fn pair_in(&self, namespace: &str, name: &str) -> Result<Pair> {
        let secret = self.platform.get(&format!("{}/{name}", path("Secret", namespace))).await?;
        let entry = |key: &str| -> Result<String> {
            let encoded = secret["data"][key].as_str().with_context(|| format!("{name} has no {key}"))?;
            Ok(String::from_utf8(BASE64_STANDARD.decode(encoded)?)?)
        };
        Ok((entry("tls.crt")?, entry("tls.key")?))
    }

    /// What Traefik would serve for a host.
    pub(super) async fn served(&self, host: &str) -> Result<Pair> {
        self.pair_in(NAMESPACE, &name(host)).await
    }

    /// Waits until a host's Secret has a pair of which this is true. Returns the pair.
    pub(super) async fn serves(&self, host: &str, wanted: impl Fn(&Pair) -> bool + Send + Sync) -> Result<Pair> {
        let look = async || {
            let (record, pair) = (self.get("ConfigMap", &name(host)).await?, self.served(host).await);
            pair.ok().filter(&wanted).with_context(|| format!("its record is {}", record["data"]))
        };
        eventually(&format!("{host} has the right certificate"), look).await
    }

    /// Waits until a host's record has these fields. Returns its data.
    pub(super) async fn record(&self, host: &str, fields: Value) -> Result<Value> {
        let look = async || {
            let data = self.get("ConfigMap", &name(host)).await?["data"].take();
            ensure!(fields.as_object().into_iter().flatten().all(|(key, value)| data[key] == *value), "it is {data}");
            Ok(data)
        };
        eventually(&format!("the record of {host} has {fields}"), look).await
    }

    /// The versions of the Secrets and ConfigMaps whose names hold this text.
    pub(super) async fn versions(&self, part: &str) -> Result<BTreeMap<String, Value>> {
        let mut versions = BTreeMap::new();
        for (kind, namespace) in [("Secret", NAMESPACE), ("ConfigMap", NAMESPACE), ("Secret", config::NAMESPACE)] {
            let list = self.platform.get(&path(kind, namespace)).await?;
            for metadata in list["items"].as_array().into_iter().flatten().map(|item| &item["metadata"]) {
                versions.insert(format!("{kind} {}", text(&metadata["name"])), metadata["resourceVersion"].clone());
            }
        }
        versions.retain(|name, _| name.contains(part) && !name.contains("kube-root-ca"));
        Ok(versions)
    }

    /// Waits until nothing is left of a host.
    pub(super) async fn has_nothing_of(&self, host: &str) -> Result<()> {
        let look = async || {
            let left = self.versions(&name(host)).await?;
            ensure!(left.is_empty(), "there are {left:?}");
            Ok(())
        };
        eventually(&format!("nothing is left of {host}"), look).await
    }

    /// Has a request answered and removed, which is queued behind all earlier work.
    pub(super) async fn settle(&self) -> Result<()> {
        self.ask(Some("last"), &[("last.example", "platform")]).await?;
        self.record("last.example", json!({"state": "ready"})).await?;
        self.ask(Some("last"), &[]).await?;
        self.has_nothing_of("last.example").await
    }
}
