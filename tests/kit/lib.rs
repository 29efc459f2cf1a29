//! A private Kubernetes for tests: one cluster per test binary, ready in a few
//! seconds, and gone without a trace however the run ends.
//!
//! [`run`] re-executes the test binary inside namespaces of its own (see
//! [`sandbox`]), starts a [`Tier`] there and hands it to the tests. They run
//! inside too, so they reach the API server, pods and services directly.
//!
//! The other modules are the fixtures that several test programs or benches share.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, missing_docs, reason = "tests")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "tests and benches speak to a person")]

pub mod api;
pub mod apps;
pub mod audit;
pub mod bench;
pub mod browser;
pub mod clickhouse;
pub mod cluster;
pub mod companion;
pub mod container_runtime;
pub mod control_plane;
pub mod csi;
pub mod daemon;
pub mod delivery;
pub mod desk;
pub mod differences;
pub mod executable;
pub mod fake_kubelet;
mod family;
pub mod fault_proxy;
pub mod file_system;
pub mod garage;
pub mod git;
pub mod gitea;
pub mod held;
pub mod host;
pub mod http_proxy;
pub mod https;
pub mod image;
pub mod image_audit;
pub mod incus;
pub mod installation;
pub mod issuer;
pub mod k3s;
pub mod kubelet;
mod lan;
mod launcher;
mod layout;
pub mod lineage;
pub mod load_balancer;
mod local_volumes;
pub mod log_store;
pub mod machine;
pub mod namespaces;
pub mod network;
pub mod node;
mod nodes;
mod pairs;
mod part;
pub mod pebble;
pub mod pki;
pub mod played_logs;
pub mod policies;
pub mod postgres;
pub mod process;
mod program;
pub mod provider;
pub mod receivers;
pub mod registration;
pub mod registries;
pub mod registry;
pub mod replay;
pub mod s3;
pub mod sandbox;
pub mod screen;
pub mod server;
pub mod service;
pub mod sign_in;
pub mod story;
mod task;
pub mod tcp_proxy;
pub mod tools;
pub mod volumes;
mod wait;
pub mod workstation;
pub mod zfs;
pub mod zookeeper;

use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use anyhow::Context;
use tokio::runtime::Runtime;

pub use cluster::Cluster;
pub use family::Family;
pub use layout::{ADDRESS, ROOT, repository};
pub use node::Node;
pub use nodes::Nodes;
pub use part::{Part, repetitions};
pub use program::{run, suite};
pub use registration::{Test, test};
use tools::Tools;
pub use wait::{DEADLINE, Late, await_condition, eventually, in_time};

/// How much of a cluster runs.
pub trait Tier: Send + Sync + Sized + 'static {
    /// The name that `sandbox.sh` knows it by.
    const NAME: &'static str;

    /// The programs that it needs.
    const PROGRAMS: &'static [&'static str];

    /// Starts it, inside the sandbox, and returns when it is ready.
    fn start(tools: Arc<Tools>) -> impl Future<Output = anyhow::Result<Self>>;

    /// Checks what must hold after every test that has passed.
    fn after_test(&self) -> impl Future<Output = anyhow::Result<()>> {
        std::future::ready(Ok(()))
    }
}

/// Runs `body` with a tier, inside the sandbox, and returns its exit code
/// outside, when nothing is left of it. With `$BKO_HOLD` it keeps the tier, for a person to look at.
pub fn enter<T: Tier>(body: impl FnOnce(Arc<T>, &Runtime) -> ExitCode) -> ExitCode {
    enter_with::<T>(&[], body)
}

/// The same for much data: the volumes of pods and [`host::ROOM`] are on one file system of this size, and count
/// against no pod's memory. It takes that space in cargo's target folder until the sandbox ends.
pub fn enter_on_disk<T: Tier>(gibibytes: u32, body: impl FnOnce(Arc<T>, &Runtime) -> ExitCode) -> ExitCode {
    enter_with::<T>(&[(sandbox::DISK, OsString::from(gibibytes.to_string()))], body)
}

fn enter_with<T: Tier>(variables: &[(&str, OsString)], body: impl FnOnce(Arc<T>, &Runtime) -> ExitCode) -> ExitCode {
    let tools = match Tools::locate(T::PROGRAMS) {
        Ok(tools) => tools,
        Err(error) => return fail(&error),
    };
    let mut environment = variables.to_vec();
    environment.extend(tools.environment());
    let outcome = sandbox::run(T::NAME, &environment, || {
        std::env::set_current_dir(repository()).context("entering the checkout")?;
        let runtime = Runtime::new()?;
        let begin = Instant::now();
        let tier = runtime.block_on(T::start(Arc::new(tools))).context("starting the cluster")?;
        eprintln!("{} ready in {} ms", T::NAME, begin.elapsed().as_millis());
        let tier = Arc::new(tier);
        let code = body(Arc::clone(&tier), &runtime);
        if std::env::var_os("BKO_HOLD").is_some() {
            eprintln!("the cluster is held until this program is interrupted");
            runtime.block_on(std::future::pending::<()>());
        }
        Ok(code)
    });
    outcome.unwrap_or_else(|error| fail(&error))
}

fn fail(error: &anyhow::Error) -> ExitCode {
    eprintln!("error: {error:#}");
    ExitCode::FAILURE
}
