//! Thousands of projects on a real API server with played pods. Each run measures one part on a
//! fresh cluster, and prints rows for `docs/develop/benchmarks.md`.
//!
//! `zero` routes one project, lets it go idle, stops the controller manager, and copies that project with its objects
//! straight into etcd. That project has finished no build; one that has takes more memory. `cold` routes new projects
//! at once, with the cap on cold starts lifted. `bare` only creates the same objects, until their pods are ready.
//! `route` has 64 clients on one warm project, and on many.
//!
//! Each controller of the controller manager may send 500 requests a second. With `--default-limits` it may send 20,
//! as in a cluster that nobody has tuned.

#![expect(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "speaks to a person")]

mod connection;
#[path = "../support/process.rs"]
mod process;
mod routes;
mod zero;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::ensure;
use bko_farm_core::api::BuildProject;
use bko_farm_core::build::config::Base;
use bko_farm_core::build::{self, Resources};
use bko_farm_core::key::{Project, ProjectKey};
use bko_farm_core::settings::Settings;
use bko_farm_core::validate::validate;
use bko_testkit::fake_kubelet::FakeKubelet;
use bko_testkit::server::{self, Server};
use bko_testkit::{Cluster, control_plane};
use clap::{Parser, Subcommand};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::runtime::wait::await_condition;
use kube::{Api, Resource};
use tokio::time::sleep;

use process::Process;

#[derive(Parser)]
struct Args {
    #[command(subcommand)]
    part: Part,
    /// Run the controller manager with its default of 20 requests a second for each controller, not 500
    #[arg(long, global = true)]
    default_limits: bool,
    /// Cargo passes this
    #[arg(long = "bench", global = true, hide = true)]
    _bench: bool,
}

#[derive(Subcommand)]
enum Part {
    /// Resync, memory and writes with this many projects at zero
    Zero {
        /// In ascending order
        #[arg(required = true)]
        projects: Vec<usize>,
        /// Seconds for which writes are counted at the last size
        #[arg(long, default_value_t = 2)]
        quiet: u64,
    },
    /// Routes to this many new projects at once; then resync and memory with their pods
    Cold { keys: usize },
    /// A bare loop that creates the objects of `cold`
    Bare { keys: usize },
    /// Pairs of /route and /complete on one warm project, and on this many
    Route {
        keys: usize,
        /// Length of each closed loop
        #[arg(long, default_value_t = 6)]
        seconds: u64,
    },
}

const RESYNC: &str = "| projects | resync, s | CPU, s | memory, MiB | of it not mapped from files | peak |";
const SERVER: Process = Process("--route-wait=15m");
const LIMIT: Duration = Duration::from_secs(900);

struct Bench {
    cluster: Arc<Cluster>,
    /// Replaces the cluster's own controller manager.
    limited: Option<bko_testkit::process::Process>,
    /// As the server has them.
    settings: Settings,
    play: FakeKubelet,
}

impl Bench {
    async fn server(&self, more: &[&str]) -> anyhow::Result<Server> {
        let namespace = &self.settings.namespace;
        let place = ["--namespace", namespace, "--pod-namespace", namespace, "--leader-elect=false"];
        let limits = ["--api-rate-limit=0", "--api-max-conns=0", "--max-cold-starts=10000", "--route-wait=15m"];
        Server::start(&self.cluster, &[&place[..], &limits, more].concat()).await
    }

    fn api<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(&self) -> Api<K> {
        Api::namespaced(self.cluster.client(), &self.settings.namespace)
    }

    fn stop_controllers(&self) -> anyhow::Result<()> {
        self.limited.as_ref().unwrap_or(&self.cluster.control_plane().controller_manager).kill()
    }

    fn objects(&self, project: &BuildProject) -> anyhow::Result<Resources> {
        Ok(build::build(&validate(project)?, &self.settings, &Base::default(), None))
    }

    /// Starts a server, and returns a [`RESYNC`] row once it has reconciled every project and then run for `quiet`.
    async fn resync(&self, projects: usize, quiet: Duration) -> anyhow::Result<String> {
        let begun = Instant::now();
        let server = self.server(&[]).await?;
        while server.metric("buildkit_operator_reconciles_total").await? < projects as f64 {
            ensure!(begun.elapsed() < LIMIT, "not every project was reconciled");
            // Each scrape goes through all projects.
            sleep(Duration::from_millis(50)).await;
        }
        let (took, cpu) = (begun.elapsed().as_secs_f64(), SERVER.cpu()?);
        sleep(quiet).await;
        let memory = SERVER.memory()?;
        server.kill().await?;
        Ok(format!("| {projects} | {took:.2} | {cpu:.2} | {memory} |"))
    }
}

fn repo(n: usize) -> String {
    format!("github.com/acme/r{n:05}")
}

fn key(n: usize) -> ProjectKey {
    Project::new(&repo(n), "", "", "amd64", false).unwrap().key()
}

fn head(columns: &str) {
    println!("\n{columns}\n|{}", "---|".repeat(columns.matches('|').count() - 1));
}

async fn measure(cluster: Arc<Cluster>, args: Args) -> anyhow::Result<()> {
    let limited = args.default_limits.then(|| {
        cluster.control_plane().controller_manager.kill()?;
        control_plane::start_limited_controller_manager(cluster.tools())
    });
    let limited = limited.transpose()?;
    server::define(&cluster).await?;
    let namespaces = cluster.namespaces("bench");
    namespaces.create(&cluster.client()).await?;
    // The controllers have started when the namespace has its service account.
    let accounts = Api::<ServiceAccount>::namespaced(cluster.client(), &namespaces.builds);
    await_condition(accounts, "default", |account: Option<&ServiceAccount>| account.is_some()).await?;
    let play = FakeKubelet::start(cluster.client(), &namespaces.builds, Duration::ZERO);
    let companion = Some("bko-install:test".to_owned());
    let bench = Bench {
        cluster,
        limited,
        play,
        settings: Settings { namespace: namespaces.builds, companion, ..Settings::default() },
    };
    match args.part {
        Part::Zero { projects, quiet } => zero::measure(&bench, &projects, Duration::from_secs(quiet)).await,
        Part::Cold { keys } => routes::cold(&bench, keys).await,
        Part::Bare { keys } => routes::bare(&bench, keys).await,
        Part::Route { keys, seconds } => routes::warm(&bench, keys, Duration::from_secs(seconds)).await,
    }
}

fn main() -> ExitCode {
    let args = Args::parse();
    bko_engine::runtime::descriptors::raise();
    bko_testkit::enter::<Cluster>(|cluster, runtime| match runtime.block_on(measure(cluster, args)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    })
}
