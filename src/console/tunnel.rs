//! The console's database, reached by kubeconfig. IO: its Secret, and for the bundled one a port forward.

use std::net::Ipv4Addr;

use anyhow::{Context as _, Result, anyhow, bail};
use bko_api_store::Database;
use bko_runtime::port_forward::{self, Tunnel};
use bko_runtime::reason;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::{Api, Client};
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use super::database::NAMESPACE;

const BUNDLED: &str = "@control-plane-db.bko-console.svc:5432/";
const POD: &str = "control-plane-db-0";
const PORT: u16 = 5432;

/// The way to the database is open as long as this lives.
pub(crate) struct Reached {
    pub(crate) database: Database,
    tunnel: Option<AbortOnDropHandle<()>>,
}

impl Reached {
    /// Whether the database is not the bundled one, so that this machine may have no route to it.
    pub(crate) fn is_managed(&self) -> bool {
        self.tunnel.is_none()
    }
}

/// The name of the database's Secret. `None` if there is no console, or it has no database.
pub(crate) async fn mounted(client: &Client) -> Result<Option<String>> {
    let console = Api::<Deployment>::namespaced(client.clone(), NAMESPACE).get_opt("console").await;
    let console = console.with_context(|| format!("cannot read Deployment {NAMESPACE}/console"))?;
    let volumes = console.and_then(|console| console.spec?.template.spec?.volumes).unwrap_or_default();
    Ok(volumes.into_iter().find(|it| it.name == "database").and_then(|it| it.secret?.secret_name))
}

/// The bundled database admits only the console's pods, so the nightly Job goes the same way as a person.
pub(crate) async fn reach(client: &Client, secret: &str) -> Result<Reached> {
    let found = Api::<Secret>::namespaced(client.clone(), NAMESPACE).get(secret).await;
    let data = found.with_context(|| format!("cannot read Secret {NAMESPACE}/{secret}"))?.data.unwrap_or_default();
    let text = |key: &str| String::from_utf8(data.get(key)?.0.clone()).ok();
    let Some(url) = text("url").filter(|url| url.contains(BUNDLED)) else {
        return Ok(Reached { database: Database::of(text)?, tunnel: None });
    };
    let pods = Api::<Pod>::namespaced(client.clone(), NAMESPACE);
    forward(&pods).await?.close();
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.context("cannot listen on 127.0.0.1")?;
    let url = url.replace(BUNDLED, &format!("@{}/", listener.local_addr()?));
    let tunnel = tokio::spawn(async move {
        port_forward::serve(&listener, || async { forward(&pods).await.ok() }).await;
    });
    let database = Database::of(|key| (key == "url").then(|| url.clone()))?;
    Ok(Reached { database, tunnel: Some(AbortOnDropHandle::new(tunnel)) })
}

async fn forward(pods: &Api<Pod>) -> Result<Tunnel> {
    let Ok(opened) = tokio::time::timeout(std::time::Duration::from_secs(30), Tunnel::open(pods, POD, PORT)).await
    else {
        bail!("cannot forward a port to pod {NAMESPACE}/{POD}: the API server does not answer");
    };
    opened.map_err(|error| anyhow!("cannot forward a port to pod {NAMESPACE}/{POD}: {}", reason::of_request(&error)))
}
