//! What a CI job waits for on one host: the farm, beside a `buildkitd` that is kept by hand and a new one for each job.
//!
//! Arguments choose among the projects: `go`, `node`, `rust`.

#![allow(clippy::disallowed_methods, reason = "a benchmark measures time")]

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Result, ensure};
use bko_farm_core::key::Project;
use bko_testkit::bench::jobs;
use bko_testkit::bench::report;
use bko_testkit::host::{self, Farm, ROOM, Who};
use bko_testkit::process::{Process, answers, output};
use bko_testkit::s3::{BUCKET, CREDENTIALS, S3};
use bko_testkit::tools::Tools;
use bko_testkit::{DEADLINE, sandbox};

use bko_testkit::bench::jobs::Job;
use bko_testkit::bench::report::Table;

const REGISTRY: &str = "127.0.0.1:5000";
const REGISTRY_PORT: &str = "--host-port=5000";

struct Machine {
    tools: Arc<Tools>,
}

impl bko_testkit::Tier for Machine {
    const NAME: &'static str = "local";
    const PROGRAMS: &'static [&'static str] =
        &["buildkitd", "buildctl", "buildx", "rootlesskit", "runc", "busybox", "docker-registry", "oras"];

    async fn start(tools: Arc<Tools>) -> Result<Self> {
        host::furnish(&tools)?;
        let config = format!("{ROOM}/registry.yaml");
        let storage = format!("storage: {{filesystem: {{rootdirectory: {ROOM}/registry}}}}");
        std::fs::write(
            &config,
            format!("version: 0.1\nlog: {{level: warn}}\n{storage}\nhttp: {{addr: '{REGISTRY}'}}\n"),
        )?;
        let mut serve = tools.command("docker-registry");
        serve.args(["serve", &config]);
        let url = format!("http://{REGISTRY}/v2/");
        Process::spawn("registry", serve)?.wait_until(DEADLINE, async move || answers(&url).await).await?;
        Ok(Self { tools })
    }
}

/// A stock `buildkitd` that begins without a cache.
struct Daemon {
    process: Process,
    folder: String,
}

impl Daemon {
    async fn start(tools: &Tools, name: &str) -> Result<Self> {
        let folder = format!("{ROOM}/{name}");
        std::fs::create_dir_all(&folder)?;
        let (config, socket) = (format!("{folder}/buildkitd.toml"), format!("{folder}/socket"));
        // The keeper of the sandbox removes what is below its cgroup.
        std::fs::write(&config, format!("[worker.oci]\ndefaultCgroupParent = \"/{}/{name}\"\n", sandbox::cgroup()))?;
        let mut command = tools.command("buildkitd");
        command.args(["--config", &config, "--root", &format!("{folder}/cache"), "--containerd-worker=false"]);
        command.args(["--addr", &format!("unix://{socket}"), "--otel-socket-path", &format!("{folder}/otel")]);
        let process = Process::spawn(name, command)?;
        process.wait_until(DEADLINE, async || Path::new(&socket).exists()).await?;
        Ok(Self { process, folder })
    }

    async fn build(&self, job: &Job, begun: Instant, flags: &[&str]) -> Result<f64> {
        job.by_hand(begun, &[&format!("unix://{}/socket", self.folder)], flags).await
    }

    fn remove(self) -> Result<()> {
        self.process.kill()?;
        Ok(std::fs::remove_dir_all(&self.folder)?)
    }
}

/// Runs `stop` or `rm` on the job's project, and waits until its daemon has ended.
async fn end(farm: &mut Farm, verb: &str, job: &Job) -> Result<()> {
    let key = Project::new(&job.repo, "", "", jobs::arch(), false)?.key();
    output(farm.prepared(verb, &[key.as_str()])).await?;
    farm.until("the daemon has ended", |farm| Ok(farm.daemons().is_empty())).await
}

async fn changed_lines(tools: &Tools, farm: &mut Farm, job: &mut Job, table: &mut Table) -> Result<()> {
    let cache = format!("type=registry,ref={}/cache", job.images);
    let (import, export) = (format!("--cache-from={cache}"), format!("--cache-to={cache},mode=max"));
    let by_hand = Daemon::start(tools, "kept").await?;
    by_hand.build(job, Instant::now(), &[&export]).await?;
    job.on_the_farm(farm.prepared("build", &[])).await?;
    let language = job.project.language;
    let work = format!("{language}, warm");

    // A new daemon takes up to a minute, so it has no part in the further rounds of the other rows.
    let side = async |side: usize| {
        job.change()?;
        if side == 0 {
            return job.on_the_farm(farm.prepared("build", &[])).await;
        }
        let begun = Instant::now();
        let daemon = Daemon::start(tools, "new").await?;
        let took = daemon.build(job, begun, &[&import, &export]).await?;
        daemon.remove().map(|()| took)
    };
    let peer = "a new `buildkitd` with a cache in the registry";
    table.compare(2, side, |table, [warm, new]| table.row(&work, "s", warm, peer, new)).await?;

    let side = async |side: usize| {
        job.change()?;
        match side {
            0 => job.on_the_farm(farm.prepared("build", &[])).await,
            1 => {
                end(farm, "stop", job).await?;
                job.on_the_farm(farm.prepared("build", &[])).await
            }
            _ => by_hand.build(job, Instant::now(), &[]).await,
        }
    };
    let peer = "a `buildkitd` kept by hand";
    table
        .compare(3, side, |table, [warm, woken, kept]| {
            table.row(&work, "s", warm, peer, kept)?;
            table.row(&format!("{language}, woken from zero"), "s", woken, peer, kept)
        })
        .await?;
    by_hand.remove()
}

/// Starts the farm again with an empty state folder. `rm` would also discard the project's cache in the bucket.
async fn lose_disk(farm: &mut Farm) -> Result<()> {
    farm.stop().await?;
    std::fs::remove_dir_all(&farm.state)?;
    std::fs::create_dir(&farm.state)?;
    farm.start().await
}

/// Builds the same commit again after the farm has lost its disk, with a bucket and without one.
async fn lost_cache(tools: &Tools, plain: &mut Farm, job: &Job, table: &mut Table) -> Result<()> {
    let s3 = S3::start(tools, "127.0.0.1").await?;
    let (bucket, endpoint) = (format!("--s3-bucket={BUCKET}"), format!("--s3-endpoint=http://{}", s3.behind));
    let port = format!("--host-port={}", s3.behind.port());
    let mut farm = Farm::new(tools, Who::Root, &[REGISTRY_PORT, &bucket, &endpoint, &port])?;
    farm.set_env(&CREDENTIALS.map(|(name, value)| (name, Path::new(value))));
    farm.start().await?;
    job.on_the_farm(farm.prepared("build", &[])).await?;
    ensure!(!s3.list("manifests/").await?.is_empty(), "nothing was exported:\n{}", farm.said());
    let side = async |side: usize| {
        let farm = if side == 0 { &mut farm } else { &mut *plain };
        lose_disk(farm).await?;
        job.on_the_farm(farm.prepared("build", &[])).await
    };
    let work = format!("{}, the same commit with a lost cache that is in S3", job.project.language);
    table.compare(3, side, |table, [back, cold]| table.row(&work, "s", back, "a cold build", cold)).await?;
    farm.stop().await
}

async fn measure(tools: &Tools) -> Result<()> {
    let (mut changed, mut lost) = (Table::new("ci-job"), Table::new("lost-cache"));
    let mut farm = Farm::up(tools, Who::Root, &[REGISTRY_PORT]).await?;
    for (index, project) in jobs::chosen(jobs::arguments())?.into_iter().enumerate() {
        let mut job = Job::new(tools, project, REGISTRY).await?;
        changed_lines(tools, &mut farm, &mut job, &mut changed).await?;
        if index == 0 {
            lost_cache(tools, &mut farm, &job, &mut lost).await?;
        }
        end(&mut farm, "rm", &job).await?;
    }
    changed.print();
    lost.print();
    farm.stop().await
}

fn main() -> ExitCode {
    bko_testkit::enter::<Machine>(|machine, runtime| report::exit(runtime.block_on(measure(&machine.tools))))
}
