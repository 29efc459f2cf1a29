//! What the tests share: a registry with TLS and a login, PostgreSQL, a lineage server, and one installation.

use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::executable::executable;
use bko_testkit::lineage::Collector;
use bko_testkit::postgres::Postgres;
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::{ADDRESS, Node, ROOT, in_time};
use kube::api::ListParams;
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::sync::{Mutex, OnceCell};

use crate::delivery::images;
use bko_testkit::delivery::{Delivery, NAMESPACE, Run, resource};

/// Holds the executable, the keys and the values.
pub(crate) const HOME: &str = "/run/bko/delivery";
/// Where a test may put a registry that misbehaves.
pub(crate) const UNRELIABLE: &str = "192.168.64.2:5001";
/// Every password here holds it.
pub(crate) const CANARY: &str = "canary";
/// Each has the namespace `dk-NAME`. Those of production require a signature.
const CELLS: [&str; 6] = ["test", "test-prod", "git-dev", "git-prod", "apply-dev", "apply-prod"];

static IS_INSTALLED: Mutex<bool> = Mutex::const_new(false);

pub(crate) struct World {
    pub(crate) node: Arc<Node>,
    pub(crate) registry: Registry,
    pub(crate) postgres: Postgres,
    pub(crate) lineage: Collector,
    objects: Delivery,
}

impl Deref for World {
    type Target = Delivery;

    fn deref(&self) -> &Delivery {
        &self.objects
    }
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Writes a file below [`HOME`].
pub(crate) fn write(path: &str, content: impl ToString) -> Result<PathBuf> {
    let path = Path::new(HOME).join(path);
    std::fs::create_dir_all(path.parent().context("no folder")?)?;
    std::fs::write(&path, content.to_string())?;
    Ok(path)
}

impl World {
    /// With the profile `delivery`.
    pub(crate) async fn installed(node: Arc<Node>) -> Result<&'static Self> {
        let world = Self::shared(node).await?;
        let mut is_installed = IS_INSTALLED.lock().await;
        if !*is_installed {
            world.init("--profile delivery").await?;
            for cell in CELLS {
                world.log_in(&format!("dk-{cell}")).await?;
            }
            *is_installed = true;
        }
        Ok(world)
    }

    /// With or without an installation.
    pub(crate) async fn shared(node: Arc<Node>) -> Result<&'static Self> {
        static WORLD: OnceCell<World> = OnceCell::const_new();
        WORLD.get_or_try_init(|| Box::pin(Self::start(node))).await
    }

    async fn start(node: Arc<Node>) -> Result<Self> {
        let registry = Registry::start_on(Kind::Distribution2, ADDRESS.parse()?)?;
        let (_, postgres, lineage) = tokio::try_join!(node.own_image(), Postgres::start(), Collector::start())?;
        let objects = Delivery::stopped(&node).await?;
        let world = Self { node, registry, postgres, lineage, objects };
        world.configure()?;
        world.sh(&format!("mkdir -p bin; ln -sf {:?} bin/bko-install", std::path::absolute(executable()?)?)).await?;
        images::push(&world).await?;
        Ok(world)
    }

    fn configure(&self) -> Result<()> {
        let ca = std::fs::read_to_string(self.registry.ca().context("no authority")?)?;
        write(&format!("{ROOT}/containerd/registries/{}/ca.crt", self.registry.host()), &ca)?;
        let key = rcgen::KeyPair::generate()?;
        write("release.key", key.serialize_pem())?;
        write("release.pub", key.public_key_pem())?;
        let cells = CELLS.map(|name| {
            let mut cell = json!({"name": name, "namespace": format!("dk-{name}"), "pullSecrets": ["registry"]});
            if name.ends_with("prod") {
                cell["signatures"] = json!({"mode": "require", "keys": [key.public_key_pem()]});
            }
            cell
        });
        let values = json!({
            "registries": {"caBundle": ca, "http": [UNRELIABLE]},
            "delivery": {"cells": cells, "lineage": {"url": self.lineage.url}},
        });
        write("values.yaml", values).map(drop)
    }

    pub(crate) async fn init(&self, flags: &str) -> Result<String> {
        self.sh(&format!("bko-install cluster init --values values.yaml --timeout 5m {flags}")).await
    }

    async fn log_in(&self, namespace: &str) -> Result<()> {
        let config = std::fs::read_to_string(self.registry.docker_config().join("config.json"))?;
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "registry"},
            "type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": config}});
        self.put(namespace, &secret).await.map(drop)
    }

    /// A new role with its database, and the Secret of the store `warehouse`. Returns the Store.
    pub(crate) async fn warehouse(&self, namespace: &str, role: &str) -> Result<Value> {
        let password = format!("{CANARY}@/:%${{{role}");
        self.postgres.create(role, &password).await?;
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "warehouse"},
            "stringData": {"USERNAME": role, "PASSWORD": password}});
        self.put(namespace, &secret).await?;
        let connection =
            json!({"host": ADDRESS, "port": self.postgres.port.to_string(), "database": role, "sslmode": "require"});
        let secrets = json!({"username": "${USERNAME}", "password": "${PASSWORD}"});
        Ok(resource(
            "Store",
            "warehouse",
            json!({"connector": "postgres", "connection": connection, "secrets": secrets}),
        ))
    }

    /// The shell of a user who is logged in to cluster and registry. `$CHECKOUT` is this repository.
    pub(crate) fn shell(&self, script: &str) -> Result<Command> {
        let mut command = Command::new("bash");
        command.args(["-euo", "pipefail", "-c", script]).current_dir(HOME).stdin(Stdio::null()).kill_on_drop(true);
        command.env_clear().env("PATH", format!("{HOME}/bin:{}", std::env::var("PATH")?)).env("HOME", HOME);
        command.env("KUBECONFIG", self.node.kubeconfig()).env("CHECKOUT", std::env::current_dir()?);
        command.envs(self.registry.environment()).env("DK_REGISTRY", self.registry.prefix());
        command.env("DK_PLAIN_HTTP", self.node.registry_address());
        Ok(command)
    }

    /// Runs a script that must end with this code.
    pub(crate) async fn exits(&self, code: i32, script: &str) -> Result<Run> {
        let output = in_time(script, self.shell(script)?.output()).await??;
        let (out, err) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
        ensure!(
            output.status.code() == Some(code),
            "`{script}` ended with {}, expected {code}:\n{out}{err}",
            output.status
        );
        Ok(Run { code, out, err })
    }

    pub(crate) async fn sh(&self, script: &str) -> Result<String> {
        Ok(Box::pin(self.exits(0, script)).await?.out.trim().to_owned())
    }

    pub(crate) async fn json(&self, script: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.sh(&format!("{script} -o json")).await?)?)
    }

    /// The objects with these labels, without those that are being deleted.
    pub(crate) async fn all(&self, kind: &str, namespace: &str, labels: &str) -> Result<Vec<Value>> {
        let mut all = self.objects(kind, namespace).list(&ListParams::default().labels(labels)).await?.items;
        all.retain(|object| object.metadata.deletion_timestamp.is_none());
        all.iter_mut().for_each(|object| object.metadata.managed_fields = None);
        Ok(all.iter().map(|object| json!(object)).collect())
    }

    /// The one pod of the server.
    pub(crate) async fn server(&self) -> Result<Value> {
        let mut pods = self.all("Pod", NAMESPACE, "").await?;
        ensure!(pods.len() == 1, "{pods:?}");
        Ok(pods.remove(0))
    }
}
