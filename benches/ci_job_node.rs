//! What a CI job waits for through the gateway of a real node, and a wake there, each beside a bare pod of `buildkitd`.
//!
//! Arguments choose among the projects: `go`, `node`, `rust`. With `wake`, only the wake is measured.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]

use std::net::SocketAddr;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use bko_testkit::bench::jobs;
use bko_testkit::bench::report;
use bko_testkit::installation::{BUILDS, DOMAIN, Installation, OPERATOR, Route, bko};
use bko_testkit::process::combined_output;
use bko_testkit::{Node, await_condition, eventually, in_time};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Service};
use kube::Api;
use kube::api::{DeleteParams, PostParams};
use serde_json::{Value, json};
use tokio::time::sleep;

use bko_testkit::bench::jobs::Job;
use bko_testkit::bench::report::Table;

/// The name of the bare pod, and of its claim.
const BARE: &str = "bare";
const ONLY_WAKE: &str = "wake";

struct Cluster<'a> {
    farm: Installation<'a>,
    api: SocketAddr,
    pods: Api<Pod>,
}

impl<'a> Cluster<'a> {
    async fn install(node: &'a Node) -> Result<Self> {
        node.own_image().await?;
        let domain = format!("--set=gateway.domains=[{DOMAIN}]");
        let mut init = bko(node, &["cluster", "init", "--profile=dev", &domain, "--set=cache.sizeGi=20"])?;
        init.args(["--set=projects.idleSeconds=2", "--set=adaptiveIdle.maxSeconds=0"]);
        // The bare pod has no route, and so no certificates of its own.
        init.arg("--set=identity.dataPath=shared");
        combined_output(init).await?;
        let service = Api::<Service>::namespaced(node.client(), OPERATOR).get("buildkit-operator-buildd").await?;
        let address = service.spec.and_then(|spec| spec.cluster_ip).context("the routing API has no address")?;
        let (farm, pods) = (Installation::open(node).await?, Api::namespaced(node.client(), BUILDS));
        Ok(Self { farm, api: SocketAddr::new(address.parse()?, 8080), pods })
    }

    /// Keeps the job's daemon up, so that it does not end while something else is measured.
    async fn hold(&self, job: &Job) -> Result<Route> {
        self.farm.route(&json!({"repo": job.repo, "arch": jobs::arch()})).await
    }

    /// Releases the last hold, and waits until the daemon's pod is gone.
    async fn let_sleep(&self, held: &Route) -> Result<()> {
        self.farm.complete(held).await?;
        self.farm.goes_idle(&held.key).await?;
        self.await_end(&pod_of(held)).await
    }

    async fn await_end(&self, pod: &str) -> Result<()> {
        eventually("the pod is gone", async || {
            ensure!(self.pods.get_opt(pod).await?.is_none(), "{pod} is still there");
            Ok(())
        })
        .await
    }

    async fn build(&self, job: &Job) -> Result<f64> {
        let mut build = bko(self.farm.node, &["build"])?;
        build.env("BUILDKIT_OPERATOR_BUILDD_URL", format!("http://{}", self.api));
        build.env("BUILDKIT_OPERATOR_TOKEN", &self.farm.token);
        build.env("BUILDKIT_OPERATOR_CLIENT_CERTS", &self.farm.certificates);
        job.on_the_farm(build).await
    }

    /// The same at the bare pod's own address.
    async fn build_by_hand(&self, job: &Job, address: SocketAddr) -> Result<f64> {
        let files = self.farm.certificates.display();
        let options = format!(
            "--driver-opt=cacert={files}/ca.pem,cert={files}/cert.pem,key={files}/key.pem,\
             servername={BARE}.{BUILDS}.svc.cluster.local"
        );
        job.by_hand(Instant::now(), &[&options, &format!("tcp://{address}")], &[]).await
    }

    /// Makes a claim like a daemon's, and returns a pod for it that has only the daemon's container and one probe.
    async fn bare_pod(&self, like: &Route) -> Result<Pod> {
        let claims = Api::<PersistentVolumeClaim>::namespaced(self.farm.node.client(), BUILDS);
        let mut claim = json!(claims.get(&format!("cache-{}", pod_of(like))).await?.spec);
        claim["volumeName"] = Value::Null;
        let claim = serde_json::from_value(json!({"metadata": {"name": BARE}, "spec": claim}))?;
        claims.create(&PostParams::default(), &claim).await?;

        let Pod { metadata, spec, .. } = self.pods.get(&pod_of(like)).await?;
        let (mut annotations, mut spec) = (metadata.annotations.unwrap_or_default(), spec.context("no spec")?);
        annotations.retain(|name, _| !name.ends_with("/prepare-cache"));
        (spec.init_containers, spec.node_name, spec.hostname, spec.subdomain) = (None, None, None, None);
        let volumes = spec.volumes.get_or_insert_default();
        volumes.retain(|volume| !volume.name.starts_with("companion"));
        for claim in volumes.iter_mut().filter_map(|volume| volume.persistent_volume_claim.as_mut()) {
            BARE.clone_into(&mut claim.claim_name);
        }
        let daemon = &mut spec.containers[0];
        daemon.volume_mounts.get_or_insert_default().retain(|mount| !mount.name.starts_with("companion"));
        (daemon.lifecycle, daemon.startup_probe, daemon.liveness_probe) = (None, None, None);
        // Ours may prepare the cache first. This one has the image's entrypoint.
        daemon.command = None;
        // A probe that runs a program would slow its builds.
        let listens = json!({"tcpSocket": {"port": 1234}, "periodSeconds": 1});
        daemon.readiness_probe = Some(serde_json::from_value(listens)?);
        Ok(serde_json::from_value(json!({"metadata": {"name": BARE, "annotations": annotations}, "spec": spec}))?)
    }

    /// Creates the bare pod, and returns its address once it is ready.
    async fn start(&self, bare: &Pod) -> Result<SocketAddr> {
        self.pods.create(&PostParams::default(), bare).await?;
        let is_ready = |pod: Option<&Pod>| {
            let conditions = pod.and_then(|pod| pod.status.as_ref()?.conditions.as_ref());
            conditions.is_some_and(|all| all.iter().any(|one| one.type_ == "Ready" && one.status == "True"))
        };
        let pod = in_time("the bare pod is ready", await_condition(self.pods.clone(), BARE, is_ready)).await??;
        let address = pod.and_then(|pod| pod.status?.pod_ip).context("the bare pod has no address")?;
        Ok(SocketAddr::new(address.parse()?, 1234))
    }

    async fn end_bare_pod(&self) -> Result<()> {
        self.pods.delete(BARE, &DeleteParams::default()).await?;
        self.await_end(BARE).await
    }
}

fn pod_of(route: &Route) -> String {
    format!("buildkitd-{}-0", route.key)
}

/// The kubelet looks at its pods once a second, and a pod has just gone at such a look. A build comes at any time.
async fn any_moment() {
    sleep(Duration::from_millis(fastrand::u64(..1000))).await;
}

/// Fills both caches. Returns the hold that keeps the job's daemon up.
async fn first_builds(cluster: &Cluster<'_>, job: &Job, bare: SocketAddr) -> Result<Route> {
    let held = cluster.hold(job).await?;
    cluster.build(job).await?;
    cluster.build_by_hand(job, bare).await?;
    Ok(held)
}

/// Leaves the job's daemon at zero.
async fn changed_lines(cluster: &Cluster<'_>, job: &mut Job, bare: SocketAddr, table: &mut Table) -> Result<()> {
    let mut held = first_builds(cluster, job, bare).await?;
    let (language, peer) = (job.project.language, "a bare pod kept by hand, without a gateway");
    let side = async |side: usize| {
        job.change()?;
        match side {
            0 => cluster.farm.complete(&held).await?,
            1 => {
                cluster.let_sleep(&held).await?;
                any_moment().await;
            }
            _ => return cluster.build_by_hand(job, bare).await,
        }
        let took = cluster.build(job).await?;
        held = cluster.hold(job).await?;
        Ok(took)
    };
    table
        .compare(3, side, |table, [warm, woken, kept]| {
            table.row(&format!("{language}, warm"), "s", warm, peer, kept)?;
            table.row(&format!("{language}, woken from zero"), "s", woken, peer, kept)
        })
        .await?;
    cluster.let_sleep(&held).await
}

/// Both volumes hold the same builds.
async fn wakes(cluster: &Cluster<'_>, job: &Job, bare: &Pod, table: &mut Table) -> Result<()> {
    let side = async |side: usize| {
        any_moment().await;
        if side == 0 {
            let held = cluster.hold(job).await?;
            return cluster.let_sleep(&held).await.map(|()| held.took.as_secs_f64());
        }
        let begun = Instant::now();
        cluster.start(bare).await?;
        let took = begun.elapsed().as_secs_f64();
        cluster.end_bare_pod().await.map(|()| took)
    };
    let (work, floor) = ("a wake, until `/route` answers", "a bare pod, until it is ready");
    table.compare(5, side, |table, [woken, started]| table.row(work, "s", woken, floor, started)).await.map(drop)
}

async fn measure(node: &Node) -> Result<()> {
    let mut languages = jobs::arguments();
    let only_wake = languages.iter().any(|word| word == ONLY_WAKE);
    languages.retain(|word| word != ONLY_WAKE);
    let (mut projects, mut all) = (jobs::chosen(languages)?, Vec::new());
    if only_wake {
        projects.truncate(1);
    }
    for project in projects {
        all.push(Job::new(node.tools(), project, node.registry_address()).await?);
    }
    let (mut builds, mut wake) = (Table::new("ci-job-node"), Table::new("wake"));
    let cluster = Cluster::install(node).await?;
    let held = cluster.hold(&all[0]).await?;
    let bare = cluster.bare_pod(&held).await?;
    let mut address = cluster.start(&bare).await?;
    cluster.farm.complete(&held).await?;
    if only_wake {
        let held = first_builds(&cluster, &all[0], address).await?;
        cluster.let_sleep(&held).await?;
        cluster.end_bare_pod().await?;
        wakes(&cluster, &all[0], &bare, &mut wake).await?;
        wake.print();
        return Ok(());
    }
    for (index, job) in all.iter_mut().enumerate() {
        changed_lines(&cluster, job, address, &mut builds).await?;
        if index == 0 {
            cluster.end_bare_pod().await?;
            wakes(&cluster, job, &bare, &mut wake).await?;
            address = cluster.start(&bare).await?;
        }
    }
    builds.print();
    wake.print();
    Ok(())
}

fn main() -> ExitCode {
    bko_testkit::enter::<Node>(|node, runtime| report::exit(runtime.block_on(Box::pin(measure(&node)))))
}
