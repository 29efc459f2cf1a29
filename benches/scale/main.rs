//! Hundreds of busy projects, and thousands of idle ones, on a real API server with played pods.
//!
//! Objects that stay would slow whoever comes next, and deleting them takes as long as making them. So this program
//! runs itself for each side of each round, and each such run has a fresh cluster. What a side has cost, in requests
//! and processor time, goes to standard error.

#![expect(clippy::disallowed_methods, reason = "a benchmark measures time")]
#![allow(clippy::unwrap_used, clippy::print_stdout, clippy::print_stderr, reason = "speaks to a person")]

mod api_server;
mod bare;
mod connection;
mod load;
mod ours;
mod zero;

use std::collections::BTreeMap;
use std::process::{Command, ExitCode, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use bko_farm_core::api::BuildProject;
use bko_farm_core::build::config::Base;
use bko_farm_core::build::{self, Resources};
use bko_farm_core::key::{Project, ProjectKey};
use bko_farm_core::settings::Settings;
use bko_farm_core::validate::validate;
use bko_testkit::Cluster;
use bko_testkit::bench::report;
use bko_testkit::fake_kubelet::FakeKubelet;
use bko_testkit::server::{self, Server};
use k8s_openapi::NamespaceResourceScope;
use k8s_openapi::api::core::v1::ServiceAccount;
use kube::runtime::wait::await_condition;
use kube::{Api, Resource};

use bko_testkit::bench::process::Process;
use bko_testkit::bench::report::{Table, each};

/// The first argument of a run for one part.
const OURS: &str = "--ours";
const BARE: &str = "--bare";
const IDLE: &str = "--idle";

const SERVER: Process = Process("--route-wait=15m");
const LIMIT: Duration = Duration::from_secs(600);

/// What one side has measured in one round, by name.
type Figures = BTreeMap<String, f64>;

struct Bench {
    cluster: Arc<Cluster>,
    /// As the server has them.
    settings: Settings,
    play: FakeKubelet,
}

impl Bench {
    async fn start(cluster: Arc<Cluster>) -> Result<Self> {
        server::define(&cluster).await?;
        let namespaces = cluster.namespaces("bench");
        namespaces.create(&cluster.client()).await?;
        // The controllers have started when the namespace has its service account.
        let accounts = Api::<ServiceAccount>::namespaced(cluster.client(), &namespaces.builds);
        await_condition(accounts, "default", |account: Option<&ServiceAccount>| account.is_some()).await?;
        let play = FakeKubelet::start(cluster.client(), &namespaces.builds, Duration::ZERO);
        let companion = Some("bko-install:test".to_owned());
        Ok(Self {
            cluster,
            play,
            settings: Settings { namespace: namespaces.builds, companion, ..Settings::default() },
        })
    }

    async fn server(&self, namespace: &str, more: &[&str]) -> Result<Server> {
        let place = ["--namespace", namespace, "--pod-namespace", namespace, "--leader-elect=false"];
        let limits = ["--api-rate-limit=0", "--api-max-conns=0", "--max-cold-starts=10000", "--route-wait=15m"];
        Server::start(&self.cluster, &[&place[..], &limits, more].concat()).await
    }

    fn api<K: Resource<DynamicType = (), Scope = NamespaceResourceScope>>(&self) -> Api<K> {
        Api::namespaced(self.cluster.client(), &self.settings.namespace)
    }

    fn objects(&self, project: &BuildProject) -> Result<Resources> {
        Ok(build::build(&validate(project)?, &self.settings, &Base::default(), None))
    }
}

fn repo(n: usize) -> String {
    format!("github.com/acme/r{n:05}")
}

fn key(n: usize) -> ProjectKey {
    Project::new(&repo(n), "", "", "amd64", false).unwrap().key()
}

/// How many projects are busy.
fn projects() -> usize {
    300 / report::divisor() as usize
}

/// Runs this program for one part, and returns what it printed.
fn run(part: &str) -> Result<String> {
    let output = Command::new(std::env::current_exe()?).arg(part).stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "{part} ended with {}", output.status);
    Ok(String::from_utf8(output.stdout)?)
}

async fn compare() -> Result<()> {
    let side = async |side: usize| Ok(serde_json::from_str::<Figures>(&run([OURS, BARE][side])?)?);
    let of = |rounds: &[Figures], name: &str| each(rounds, |figures| figures[name]);
    let (mut table, count) = (Table::new("farm"), projects());
    let (objects, writes) = ("the same objects, made directly", "the same writes, made directly");
    table
        .compare(3, side, |table, [ours, bare]| {
            for (name, work, unit, peer) in [
                ("cold", format!("{count} new projects at once, until all serve"), "s", objects),
                ("many", format!("builds a second on {count} warm projects"), "", writes),
                ("slow", "the 99th percentile of their routes".to_owned(), "ms", writes),
                ("one", "builds a second on one project".to_owned(), "", "two writes for each build, in a row"),
            ] {
                table.row(&work, unit, &of(ours, name), peer, &of(bare, name))?;
            }
            let work = format!("the server's memory with {count} running daemons");
            table.row(&work, "MiB", &of(ours, "memory"), "with no project", &of(ours, "empty"))
        })
        .await?;
    table.print();
    print!("{}", run(IDLE)?);
    Ok(())
}

async fn measure(cluster: Arc<Cluster>, part: &str) -> Result<()> {
    let bench = Bench::start(cluster).await?;
    let figures = match part {
        OURS => ours::measure(&bench).await?,
        BARE => bare::measure(&bench).await?,
        _ => return zero::measure(&bench).await,
    };
    println!("{}", serde_json::to_string(&figures)?);
    Ok(())
}

fn main() -> ExitCode {
    bko_runtime::descriptors::raise();
    match std::env::args().nth(1).as_deref() {
        Some(part @ (OURS | BARE | IDLE)) => {
            bko_testkit::enter::<Cluster>(|cluster, runtime| report::exit(runtime.block_on(measure(cluster, part))))
        }
        _ => report::exit(tokio::runtime::Runtime::new().map_err(Into::into).and_then(|it| it.block_on(compare()))),
    }
}
