//! The farm on the node, installed by the executable from its own image, and a
//! client outside the cluster that knows only what a CI is told.

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use bko_farm_core::api::{BuildProject, Phase};
use http_body_util::Full;
use hyper::body::Bytes;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret, Service};
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::ChildStderr;

use crate::held::Held;
use crate::pairs::Pairs;
use crate::server::status_and_json;
use crate::{Node, eventually, executable, in_time, process};

pub const OPERATOR: &str = "buildkit-operator";
pub const BUILDS: &str = "buildkit-builds";
/// What a wildcard record would point at the gateway.
pub const DOMAIN: &str = "builds.example.test";

/// The context of a build with one step.
const ONE_STEP: &str = "/run/bko/one-step";

/// Of all clients on this node.
static PAIRS: Pairs = Pairs::new();

/// The installed farm.
pub struct Installation<'a> {
    pub node: &'a Node,
    /// `http://address:port` of the routing API.
    api: String,
    pub token: String,
    pub gateway: IpAddr,
    /// `ca.pem`, and the shared `cert.pem` and `key.pem`, which by default open no daemon.
    pub certificates: PathBuf,
    http: Client<HttpConnector, Full<Bytes>>,
    /// Of the example's base, in the local registry.
    base: String,
}

/// Runs the executable against the node's cluster.
pub fn bko(node: &Node, arguments: &[&str]) -> anyhow::Result<Command> {
    let mut command = Command::new(executable::executable()?);
    command.args(arguments).env("KUBECONFIG", node.kubeconfig());
    Ok(command)
}

/// Flags of `cluster init` and `cluster plan` that every test uses: idle times
/// that a test can wait for, caches that a test machine can hold.
pub const FLAGS: [&str; 14] = [
    "--profile=dev",
    "--set",
    "gateway.domains=[builds.example.test]",
    "--set",
    "projects.idleSeconds=8",
    "--set",
    "forks.idleSeconds=5",
    "--set",
    "cache.sizeGi=1",
    // More daemons at once than the node has room for by default.
    "--set",
    "daemon.requests.cpu=50m",
    "--set",
    "daemon.requests.memory=64Mi",
    "--timeout=5m",
];

impl<'a> Installation<'a> {
    /// Installs the farm, and fetches what a client needs.
    pub async fn install(node: &'a Node) -> anyhow::Result<Self> {
        node.own_image().await?;
        let mut init = bko(node, &["cluster", "init"])?;
        // A busy kubelet may take long to mount a volume.
        init.args(FLAGS).arg("--set=daemon.volumeWaitSeconds=3600");
        process::combined_output(init).await?;
        Self::open(node).await
    }

    /// Fetches what a client of the installed farm needs.
    pub async fn open(node: &'a Node) -> anyhow::Result<Self> {
        let base = node.push(&node.archive("busybox.tar")?, "library/busybox:1").await?;
        Self::trust_the_registry(node).await?;
        std::fs::create_dir_all(ONE_STEP)?;
        // The step's own command does not read like what it prints.
        let run =
            "RUN --mount=type=cache,target=/shared echo \"be\"gun $NAME && eval \"$WORK\" && echo \"en\"ded $NAME";
        std::fs::write(format!("{ONE_STEP}/Dockerfile"), format!("ARG BASE\nFROM ${{BASE}}\nARG NAME WORK\n{run}\n"))?;

        let certificates = PathBuf::from("/run/bko/client");
        // What an installation before it had left there is of another authority.
        process::output(bko(node, &["certs", "export", "--force", "--dir", &certificates.display().to_string()])?)
            .await?;
        let secret = Api::<Secret>::namespaced(node.client(), OPERATOR).get("buildkit-operator-token").await?;
        let token = secret.data.and_then(|mut data| data.remove("token")).context("the Secret has no token")?;
        Ok(Self {
            node,
            api: format!("http://{}", SocketAddr::new(address_of(node, "buildkit-operator-buildd").await?, 8080)),
            token: String::from_utf8(token.0)?,
            gateway: address_of(node, "buildkit-operator-gateway").await?,
            certificates,
            // A connection that is kept may be to a server that a test has ended since.
            http: Client::builder(TokioExecutor::new()).pool_max_idle_per_host(0).build_http(),
            base,
        })
    }

    /// The example's base image, in the local registry.
    pub fn base(&self) -> &str {
        &self.base
    }

    /// How many builds of a repository are registered.
    pub async fn inflight(&self, repo: &str) -> anyhow::Result<usize> {
        let key = bko_farm_core::key::Project::new(repo, "", "", "amd64", false)?.key();
        let project = Api::<BuildProject>::namespaced(self.node.client(), BUILDS).get(key.as_str()).await?;
        Ok(project.status.map_or(0, |status| status.inflight.len()))
    }

    /// As an administrator would for a registry without TLS.
    async fn trust_the_registry(node: &Node) -> anyhow::Result<()> {
        let map: ConfigMap = serde_json::from_value(json!({
            "metadata": {"name": "buildkitd-config"}, "data": {"buildkitd.toml": node.buildkitd_toml()},
        }))?;
        match Api::namespaced(node.client(), BUILDS).create(&PostParams::default(), &map).await {
            Err(kube::Error::Api(status)) if status.is_already_exists() => Ok(()),
            created => created.map(|_| ()).map_err(Into::into),
        }
    }

    /// What `POST` answers.
    pub async fn post(&self, path: &str, body: &Value) -> anyhow::Result<(u16, Value)> {
        let request = hyper::Request::post(format!("{}{path}", self.api))
            .header("authorization", format!("Bearer {}", self.token))
            .body(Full::from(body.to_string()))?;
        let (status, answer) = status_and_json(self.http.request(request).await?).await?;
        PAIRS.remember(&answer);
        Ok((status, answer))
    }

    /// A folder with `ca.pem`, and the `cert.pem` and `key.pem` that the last route to this address calls for.
    pub fn certificates_for(&self, address: &str) -> PathBuf {
        PAIRS.folder(address, &self.certificates)
    }

    /// Routes a build. The daemon serves through the gateway when this returns, but its pod may not be ready yet.
    pub async fn route(&self, body: &Value) -> anyhow::Result<Route> {
        let begun = Instant::now();
        let (status, answer) = self.post("/route", body).await?;
        ensure!(status == 200, "/route {body}: {status} {answer}");
        let text =
            |name: &str| answer[name].as_str().map(str::to_owned).with_context(|| format!("no {name}: {answer}"));
        let route =
            Route { key: text("key")?, build: text("buildId")?, endpoint: text("endpoint")?, took: begun.elapsed() };
        // The wildcard record, as far as this client will ask for it.
        self.node.add_host(self.gateway, &[&format!("buildkitd-{}.{DOMAIN}", route.key)])?;
        Ok(route)
    }

    /// Releases a build.
    pub async fn complete(&self, route: &Route) -> anyhow::Result<()> {
        let (status, text) = self.post("/complete", &json!({"key": route.key, "buildId": route.build})).await?;
        ensure!(status == 204, "/complete: {status} {text}");
        Ok(())
    }

    /// Builds `examples/hello` with buildx, pushes it, and returns what was printed.
    pub async fn buildx(&self, route: &Route, image: &str) -> anyhow::Result<Build> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let builder = format!("remote-{}", COUNT.fetch_add(1, Ordering::Relaxed));
        let certificates = self.certificates_for(&route.endpoint);
        let certificate = |file: &str| certificates.join(file).display().to_string();
        let options =
            format!("cacert={},cert={},key={}", certificate("ca.pem"), certificate("cert.pem"), certificate("key.pem"));
        let begun = Instant::now();
        let mut create = self.node.tools().command("buildx");
        create.env("BUILDX_CONFIG", "/run/bko/buildx");
        create.args(["create", "--name", &builder, "--driver=remote", "--driver-opt", &options, &route.endpoint]);
        process::combined_output(create).await?;
        let mut build = self.node.tools().command("buildx");
        build.env("BUILDX_CONFIG", "/run/bko/buildx");
        build.args(["build", "--builder", &builder, "--progress=plain", "--push", "--tag", image]);
        build.args(["--build-arg", &format!("BASE={}", self.base)]).arg(example()?);
        let printed = process::combined_output(build).await?;
        Ok(Build { printed, took: begun.elapsed() })
    }

    /// The same with buildctl.
    pub async fn buildctl(&self, route: &Route, image: &str) -> anyhow::Result<Build> {
        let context = example()?.display().to_string();
        let begun = Instant::now();
        let mut build = self.build_command(&route.endpoint, None, &context);
        build.args(["--output", &format!("type=image,name={image},push=true")]);
        let printed = process::combined_output(build).await?;
        Ok(Build { printed, took: begun.elapsed() })
    }

    /// Begins a build with a step that takes `seconds`, and returns when that step runs.
    pub async fn begin(&self, address: &str, name: &str, seconds: u32) -> anyhow::Result<Running> {
        self.build(address, name, seconds)?.has_printed(&format!("begun {name}")).await
    }

    /// The same, but returns at once: a step that is cached does not run.
    pub fn build(&self, address: &str, name: &str, seconds: u32) -> anyhow::Result<Running> {
        self.step(address, None, name, &format!("sleep {seconds}"))
    }

    /// Begins a build with a step that runs until [`Running::succeeds`], and returns when that step runs.
    pub async fn hold(&self, address: &str, name: &str) -> anyhow::Result<Running> {
        self.held(address, None, name).await
    }

    /// The same past the gateway, for which the daemon has another name.
    pub async fn hold_direct(&self, address: &str, name: &str) -> anyhow::Result<Running> {
        // A daemon that this farm has not routed to has the wildcard certificate.
        let daemon = PAIRS.key(address).map_or_else(|| "any".to_owned(), |key| format!("buildkitd-{key}"));
        self.held(address, Some(&format!("{daemon}.{BUILDS}.svc.cluster.local")), name).await
    }

    async fn held(&self, address: &str, server: Option<&str>, name: &str) -> anyhow::Result<Running> {
        let held = Held::new();
        let build = self.step(address, server, name, &held.step())?.has_printed(&format!("begun {name}")).await?;
        Ok(Running { held: Some(held), ..build })
    }

    /// `buildctl build` of a folder with a Dockerfile, on the base image.
    fn build_command(&self, address: &str, server: Option<&str>, context: &str) -> Command {
        let mut build = self.node.tools().command("buildctl");
        build.arg("--addr").arg(address);
        for (flag, file) in [("--tlscacert", "ca.pem"), ("--tlscert", "cert.pem"), ("--tlskey", "key.pem")] {
            build.arg(flag).arg(self.certificates_for(address).join(file));
        }
        if let Some(server) = server {
            build.args(["--tlsservername", server]);
        }
        build.args(["build", "--progress=plain", "--frontend=dockerfile.v0"]);
        build.args(["--local", &format!("context={context}"), "--local", &format!("dockerfile={context}")]);
        build.args(["--opt", &format!("build-arg:BASE={}", self.base)]);
        build
    }

    /// A build with one step, which runs `work`. It has a cache mount at `/shared`.
    pub fn step(&self, address: &str, server: Option<&str>, name: &str, work: &str) -> anyhow::Result<Running> {
        let mut build = self.build_command(address, server, ONE_STEP);
        for (argument, value) in [("NAME", name), ("WORK", work)] {
            build.args(["--opt", &format!("build-arg:{argument}={value}")]);
        }
        Running::start(build)
    }

    /// Where the daemon's Service is, past the gateway.
    pub async fn direct(&self, namespace: &str, daemon: &str) -> anyhow::Result<String> {
        let service = Api::<Service>::namespaced(self.node.client(), namespace).get(daemon).await?;
        let address = service.spec.and_then(|spec| spec.cluster_ip).context("the daemon has no address")?;
        let address = SocketAddr::new(address.parse()?, 1234);
        // kube-proxy refuses until it has learned, up to a second after everybody else, that the pod is ready.
        eventually("somebody is behind the Service", async || Ok(TcpStream::connect(&address).await?)).await?;
        let address = format!("tcp://{address}");
        let routed = if namespace == BUILDS { format!("tcp://{daemon}.{DOMAIN}:1234") } else { String::new() };
        PAIRS.alias(&address, &routed);
        Ok(address)
    }

    /// What the gateway's metrics say of one series, over its pods.
    pub async fn gateway_metric(&self, series: &str) -> anyhow::Result<f64> {
        let pods = Api::<Pod>::namespaced(self.node.client(), OPERATOR);
        let selector = ListParams::default().labels("app.kubernetes.io/component=gateway");
        let mut sum = 0.0;
        // A pod that is ending may no longer answer, and its counts would vanish between two looks.
        for pod in pods.list(&selector).await?.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
            let address = pod.status.and_then(|status| status.pod_ip).context("a gateway without an address")?;
            let text = process::get(&format!("http://{}/metrics", SocketAddr::new(address.parse()?, 8081))).await?;
            let values = text.lines().filter_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
            sum += values.filter_map(|value| value.parse::<f64>().ok()).sum::<f64>();
        }
        Ok(sum)
    }

    /// Waits until the project looks as wanted.
    pub async fn until(&self, key: &str, what: &str, wanted: impl Fn(&BuildProject) -> bool) -> anyhow::Result<()> {
        let api = Api::<BuildProject>::namespaced(self.node.client(), BUILDS);
        eventually(&format!("{key} is {what}"), async || {
            let project = api.get(key).await?;
            ensure!(wanted(&project), "{:?}", project.status);
            Ok(())
        })
        .await
    }

    /// Waits until the project's daemon is at zero.
    pub async fn goes_idle(&self, key: &str) -> anyhow::Result<()> {
        eventually(&format!("{key} is idle"), async || {
            let status = self.without_wake(key).await?.status_or_default();
            ensure!(status.phase == Some(Phase::Idle), "{status:?}");
            Ok(())
        })
        .await
    }

    /// Ends the project's wake, if it has one, and returns the project. A dial in the moment in which a daemon
    /// becomes ready wakes it, and so keeps it for minutes.
    pub async fn without_wake(&self, key: &str) -> anyhow::Result<BuildProject> {
        let api = Api::<BuildProject>::namespaced(self.node.client(), BUILDS);
        let project = api.get(key).await?;
        if project.status_or_default().wake_until.is_none() {
            return Ok(project);
        }
        let no_wake = Patch::Merge(json!({"status": {"wakeUntil": null}}));
        Ok(api.patch_status(key, &PatchParams::default(), &no_wake).await?)
    }
}

/// A build that runs.
pub struct Running {
    child: tokio::process::Child,
    lines: tokio::io::Lines<BufReader<ChildStderr>>,
    printed: String,
    held: Option<Held>,
}

impl Running {
    fn start(command: Command) -> anyhow::Result<Self> {
        let mut command = tokio::process::Command::from(command);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn()?;
        let lines = BufReader::new(child.stderr.take().context("no output")?).lines();
        Ok(Self { child, lines, printed: String::new(), held: None })
    }

    pub async fn has_printed(mut self, marker: &str) -> anyhow::Result<Self> {
        let begun = async {
            while let Some(line) = self.lines.next_line().await? {
                self.printed += &format!("{line}\n");
                if line.contains(marker) {
                    return Ok(());
                }
            }
            bail!("the build ended before its step ran:\n{}", self.printed)
        };
        in_time("the step runs", begun).await??;
        Ok(self)
    }

    /// Waits until it has ended, and returns its exit code and what it printed.
    pub async fn ends(mut self) -> anyhow::Result<(Option<i32>, String)> {
        while let Some(line) = self.lines.next_line().await? {
            self.printed += &format!("{line}\n");
        }
        Ok((self.child.wait().await?.code(), self.printed))
    }

    /// Lets a held step end. The build must end well.
    pub async fn succeeds(mut self, in_spite_of: &str) -> anyhow::Result<()> {
        let held = self.held.take();
        let mut ends = std::pin::pin!(self.ends());
        if let Some(held) = held {
            tokio::select! {
                biased;
                ended = &mut ends => bail!("cut by {in_spite_of}:\n{}", ended?.1),
                () = held.release() => {}
            }
        }
        let (code, printed) = ends.await?;
        ensure!(code == Some(0) && printed.contains("ended "), "cut by {in_spite_of}, exit code {code:?}:\n{printed}");
        Ok(())
    }
}

/// Where a build may go.
pub struct Route {
    pub key: String,
    pub build: String,
    pub endpoint: String,
    pub took: Duration,
}

/// A build that succeeded.
pub struct Build {
    pub printed: String,
    pub took: Duration,
}

impl Build {
    /// Whether the step that runs came from the cache.
    pub fn cached(&self) -> bool {
        self.printed.contains("CACHED") && !self.printed.contains("Built in step")
    }
}

/// Cargo runs tests in the folder of the package.
fn example() -> std::io::Result<PathBuf> {
    std::path::absolute("examples/hello")
}

async fn address_of(node: &Node, service: &str) -> anyhow::Result<IpAddr> {
    let service = Api::<Service>::namespaced(node.client(), OPERATOR).get(service).await?;
    let name = service.name_any();
    let address = service.spec.and_then(|spec| spec.cluster_ip).with_context(|| format!("{name} has no address"))?;
    Ok(address.parse()?)
}
