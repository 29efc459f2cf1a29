//! The real server against the real API server; pods are played.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use bko_farm_core::api::{BuildProject, BuildProjectStatus};
use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Patch, PatchParams};
use kube::runtime::wait::{Condition, conditions};
use kube::{Api, CustomResourceExt, ResourceExt};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use crate::await_condition;
use crate::{Cluster, executable, in_time, process};

/// One project used by many tests, and its key.
pub const REPO: &str = "github.com/acme/shop";
pub const KEY: &str = "p41bd34a2227aca39";

/// The definition is applied under the installer's name, so that an installation beside it meets no other owner.
const INSTALLER: &str = "bko-install";

/// Defines the BuildProject, unless it is: an installation may have brought it, and an uninstall taken it away.
pub async fn define(cluster: &Cluster) -> anyhow::Result<()> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::const_new(());
    let _turn = ONE_AT_A_TIME.lock().await;
    let api = Api::<CustomResourceDefinition>::all(cluster.client());
    let name = BuildProject::crd_name();
    match api.get_opt(name).await? {
        Some(live) if conditions::is_crd_established().matches_object(Some(&live)) => return Ok(()),
        Some(_) => {}
        None => {
            drop(api.patch(name, &PatchParams::apply(INSTALLER).force(), &Patch::Apply(BuildProject::crd())).await?)
        }
    }
    in_time("the definition is served", await_condition(api, name, conditions::is_crd_established())).await??;
    Ok(())
}

/// A `bko-install server` process; ends with the value.
pub struct Server {
    child: tokio::process::Child,
    pub api: SocketAddr,
    pub admin: SocketAddr,
    http: Client<HttpConnector, Full<Bytes>>,
    token: Option<String>,
}

impl Server {
    /// Starts controller and route server on ports of their own, and returns
    /// when it is ready.
    pub async fn start(cluster: &Cluster, flags: &[&str]) -> anyhow::Result<Self> {
        Self::with(cluster, flags, &[]).await
    }

    /// The same, with an environment.
    pub async fn with(cluster: &Cluster, flags: &[&str], env: &[(&str, &str)]) -> anyhow::Result<Self> {
        Self::through(cluster.kubeconfig(), flags, env).await
    }

    /// The same, by a kubeconfig.
    pub async fn through(kubeconfig: &Path, flags: &[&str], env: &[(&str, &str)]) -> anyhow::Result<Self> {
        static PORT: AtomicU16 = AtomicU16::new(21_000);
        let [api, admin] = [(); 2].map(|()| SocketAddr::from(([127, 0, 0, 1], PORT.fetch_add(1, Ordering::Relaxed))));
        let output = std::fs::File::create(log_file(api))?;
        let other = env.iter().find(|(name, _)| *name == "BKO_EXECUTABLE");
        let mut command = Command::new(other.map_or_else(executable::executable, |(_, path)| Ok(path.into()))?);
        command
            .arg("server")
            .args(["--kubeconfig", &kubeconfig.display().to_string(), "--roles", "controller,route"])
            .args(["--api-listen", &api.to_string(), "--metrics-addr", &admin.to_string(), "-v"])
            .args(flags)
            .envs(env.iter().copied())
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output);
        if env.is_empty() {
            command.arg("--auth-open");
        }
        // Without an installation there is no CA to give each daemon its own certificates.
        if !flags.iter().any(|flag| flag.starts_with("--data-path")) {
            command.arg("--data-path=shared");
        }
        if !flags.iter().any(|flag| flag.starts_with("--companion")) {
            command.arg("--companion-image=bko-install:test");
        }
        // No address is given out here that would have to be withdrawn first.
        if !flags.iter().any(|flag| flag.starts_with("--shutdown-delay-seconds")) {
            command.arg("--shutdown-delay-seconds=0");
        }
        let child = tokio::process::Command::from(command).kill_on_drop(true).spawn()?;
        let token = env.iter().find(|(name, _)| name.ends_with("AUTH_TOKEN")).map(|(_, token)| (*token).to_owned());
        // In a burst, the pool keeps connections that it never used. The server closes those after 5 s.
        let http = Client::builder(TokioExecutor::new()).pool_idle_timeout(Duration::from_secs(1)).build_http();
        let mut server = Self { child, api, admin, http, token };
        let ready = async {
            while !process::answers(&format!("http://{admin}/readyz")).await {
                if let Some(status) = server.child.try_wait()? {
                    bail!("the server ended with {status}");
                }
                tokio::time::sleep(Duration::from_millis(40)).await;
            }
            Ok(())
        };
        let ready = in_time("the server is ready", ready).await.and_then(|ready| ready);
        ready.with_context(|| server.log())?;
        Ok(server)
    }

    /// What it has logged so far.
    pub fn log(&self) -> String {
        std::fs::read_to_string(log_file(self.api)).unwrap_or_default()
    }

    /// Sends a body and returns status and answer.
    pub async fn post(&self, path: &str, body: &Value) -> anyhow::Result<(u16, Value)> {
        self.post_as(self.token.as_deref(), path, body).await
    }

    /// The same, with a token of one's own.
    pub async fn post_as(&self, token: Option<&str>, path: &str, body: &Value) -> anyhow::Result<(u16, Value)> {
        let mut request = hyper::Request::post(format!("http://{}{path}", self.api));
        if let Some(token) = token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        status_and_json(self.http.request(request.body(Full::from(body.to_string()))?).await?).await
    }

    /// Reads a path and returns status and answer.
    pub async fn get(&self, path: &str) -> anyhow::Result<(u16, Value)> {
        let mut request = hyper::Request::get(format!("http://{}{path}", self.api));
        if let Some(token) = &self.token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        status_and_json(self.http.request(request.body(Full::default())?).await?).await
    }

    /// Routes a build and returns the answer.
    pub async fn route(&self, repo: &str) -> anyhow::Result<Value> {
        let (status, answer) = self.post("/route", &json!({"repo": repo, "arch": "amd64"})).await?;
        if status != 200 {
            bail!("/route of {repo}: {status} {answer}");
        }
        Ok(answer)
    }

    /// Releases what [`route`](Self::route) returned.
    pub async fn complete(&self, answer: &Value) -> anyhow::Result<()> {
        let body = json!({"key": answer["key"], "buildId": answer["buildId"]});
        let (status, text) = self.post("/complete", &body).await?;
        if status != 204 {
            bail!("/complete: {status} {text}");
        }
        Ok(())
    }

    /// What `/metrics` says of one series.
    pub async fn metric(&self, series: &str) -> anyhow::Result<f64> {
        let text = process::get(&format!("http://{}/metrics", self.admin)).await?;
        let line = text.lines().find_map(|line| line.strip_prefix(series));
        Ok(line.unwrap_or(" 0").trim().parse()?)
    }

    /// Ends it as a cluster would, and waits for its end.
    pub async fn terminate(mut self) -> anyhow::Result<std::process::ExitStatus> {
        let pid = self.child.id().and_then(|id| rustix::process::Pid::from_raw(i32::try_from(id).ok()?));
        rustix::process::kill_process(pid.context("it has ended already")?, rustix::process::Signal::TERM)?;
        Ok(in_time("the server ends", self.child.wait()).await??)
    }

    /// What ends it by SIGKILL, at once.
    pub fn killer(&self) -> anyhow::Result<impl FnOnce() + Send + use<>> {
        let pid = self.child.id().and_then(|id| rustix::process::Pid::from_raw(i32::try_from(id).ok()?));
        let pid = pid.context("it has ended already")?;
        Ok(move || rustix::process::kill_process(pid, rustix::process::Signal::KILL).unwrap())
    }

    /// Ends it by SIGKILL.
    pub async fn kill(mut self) -> anyhow::Result<()> {
        Ok(self.child.kill().await?)
    }
}

/// A body that is no JSON becomes a string.
pub(crate) async fn status_and_json(response: hyper::Response<Incoming>) -> anyhow::Result<(u16, Value)> {
    let status = response.status().as_u16();
    let text = String::from_utf8(response.into_body().collect().await?.to_bytes().to_vec())?;
    Ok((status, serde_json::from_str(&text).unwrap_or(Value::String(text))))
}

fn log_file(api: SocketAddr) -> String {
    format!("/run/bko/logs/server-{}.log", api.port())
}

/// The status of a project; `None` when there is no such project.
pub async fn status(cluster: &Cluster, namespace: &str, key: &str) -> Option<BuildProjectStatus> {
    let api = Api::<BuildProject>::namespaced(cluster.client(), namespace);
    api.get_opt(key).await.ok().flatten().map(|project| project.status_or_default())
}

/// Waits until the project looks as wanted.
pub async fn until(
    cluster: &Cluster,
    namespace: &str,
    key: &str,
    what: &str,
    wanted: impl Fn(&BuildProject) -> bool + Send,
) -> anyhow::Result<BuildProject> {
    let api = Api::<BuildProject>::namespaced(cluster.client(), namespace);
    let condition = |project: Option<&BuildProject>| project.is_some_and(&wanted);
    match in_time(&format!("project {key} is {what}"), await_condition(api.clone(), key, condition)).await {
        Ok(project) => project?.context("the project went away"),
        Err(late) => Err(late.context(format!("its status: {:?}", status(cluster, namespace, key).await))),
    }
}

/// Replicas that the daemon's StatefulSet asks for.
pub async fn replicas(cluster: &Cluster, namespace: &str, key: &str) -> anyhow::Result<i32> {
    let api = Api::<StatefulSet>::namespaced(cluster.client(), namespace);
    let set = api.get(&format!("buildkitd-{key}")).await?;
    set.spec
        .and_then(|spec| spec.replicas)
        .with_context(|| format!("{} without replicas", set.metadata.name.unwrap_or_default()))
}

/// Names of all objects of a kind in a namespace.
pub async fn names<K>(cluster: &Cluster, namespace: &str) -> anyhow::Result<Vec<String>>
where
    K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>
        + Clone
        + std::fmt::Debug
        + serde::de::DeserializeOwned,
{
    let list = Api::<K>::namespaced(cluster.client(), namespace).list(&kube::api::ListParams::default()).await?;
    Ok(list.items.iter().map(ResourceExt::name_any).collect())
}
