//! Finds the running scratch servers, which stand in for an app's add-ons during a rehearsal.
//!
//! In: the rehearsal's Jobs and pods. Out: the address of each server, and the variables such as `DATABASE_URL` that
//! point a release to them. IO: none.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use bko_apps_core::api::{Release, annotation};
use bko_apps_core::bindings::AddonKind;
use bko_workload::fields::MetadataExt as _;
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Pod;

use super::job_state::{self, Run};
use super::planner::{Planner, StepResult, fail, is_database};
use crate::job_failure::Failure;
use crate::jobs::state::{ObservedJob, State, Timeouts};
use crate::postgres::OWNER;
use crate::{bucket, rehearsal_agent};

/// The annotation of a database's server Job whose agent opens gates. An older agent, in a rehearsal that began before
/// an upgrade, does not know their signals.
pub(super) const GATES: &str = "shpyrd.io/gates";
/// The access key ID of the scratch server of a bucket.
pub(super) const S3_KEY_ID: &str = "rehearsal";
/// The port of the scratch server of a bucket.
pub(super) const S3_PORT: u16 = 9000;
/// The address of an add-on without a scratch server. A connection fails at once, and never leaves the pod.
const NOWHERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
/// How long a server whose container has not started is expected to be up soon. Afterwards it is probably pulling its
/// image, which may take longer than a restore tries to connect.
const USUAL_START: SignedDuration = SignedDuration::from_secs(30);

/// A scratch server that has an address.
pub(super) struct Server<'a> {
    pub(super) kind: AddonKind,
    /// The name of the add-on that the server replaces.
    pub(super) name: &'a str,
    pub(super) ip: IpAddr,
    pub(super) pod: &'a Pod,
}

/// Whether a scratch server accepts connections yet.
pub(super) enum Readiness<'a> {
    /// The server is not ready. The text describes its progress.
    Starting(String),
    Ready(Server<'a>),
}

/// The port to which the app connects.
pub(super) fn port(kind: AddonKind) -> u16 {
    kind.endpoint().map_or(S3_PORT, |endpoint| endpoint.port)
}

/// The port that shows whether a server is up. For PostgreSQL this is our agent's port, since the database itself
/// restarts before the release command.
pub(super) fn control_port(kind: AddonKind) -> u16 {
    if is_database(kind) { rehearsal_agent::CONTROL_PORT } else { port(kind) }
}

/// The name of a server's Job without the rehearsal's prefix, such as `postgres-db`.
pub(super) fn job_part(kind: AddonKind, name: &str) -> String {
    let word = if kind == AddonKind::ObjectBucket { "bucket".into() } else { kind.container() };
    format!("{word}-{name}")
}

/// Whether the servers of all databases can keep a pod waiting that has started early.
pub(super) fn have_gates(planner: &Planner<'_>) -> bool {
    planner.databases().into_iter().all(|name| {
        let job = planner.job(&job_part(AddonKind::Postgres, name));
        job.is_some_and(|job| job.metadata.annotation(GATES) == Some("true"))
    })
}

impl Server<'_> {
    /// The address that stays open for as long as the server runs.
    pub(super) fn control(&self) -> SocketAddr {
        SocketAddr::new(self.ip, control_port(self.kind))
    }

    /// The URL with which the app connects to the server.
    pub(super) fn url(&self, planner: &Planner<'_>) -> String {
        url(planner, self.kind, self.ip)
    }
}

fn url(planner: &Planner<'_>, kind: AddonKind, ip: IpAddr) -> String {
    let (password, address) = (planner.password(), SocketAddr::new(ip, port(kind)));
    match kind.engine() {
        Some(engine) => format!("{}://{OWNER}:{password}@{address}/{OWNER}", engine.scheme),
        None if kind == AddonKind::Redis => format!("redis://default:{password}@{address}"),
        None => format!("http://{address}"),
    }
}

/// The value that replaces `key` of the real add-on's Secret, and leads to `ip`.
fn value(planner: &Planner<'_>, (kind, name): (AddonKind, &str), ip: IpAddr, key: &str) -> String {
    match key {
        "host" => ip.to_string(),
        "port" => port(kind).to_string(),
        "username" | "dbname" => OWNER.into(),
        "password" | "AWS_SECRET_ACCESS_KEY" => planner.password(),
        "AWS_ACCESS_KEY_ID" => S3_KEY_ID.into(),
        "AWS_REGION" => bucket::REGION.into(),
        "BUCKET" => bucket::name(planner.namespace(), name),
        _ => url(planner, kind, ip),
    }
}

/// The IP address of a pod, once it has one.
pub(super) fn address(pod: &Pod) -> Option<IpAddr> {
    pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()
}

/// A scratch server that is not ready, if it has an address and should accept connections soon. It then also has a
/// node, so no later pod can take its place.
pub(super) fn find_starting<'a>(planner: &Planner<'a>, kind: AddonKind, name: &'a str) -> Option<Server<'a>> {
    let observed = ObservedJob::new(planner.job(&job_part(kind, name))?, &planner.observed.pods, planner.now);
    let is_running = matches!(observed.state(Timeouts::DEFAULT), State::Running(step) if step.is_last);
    let pod = observed.pod.filter(|_| is_running || observed.age() <= USUAL_START)?;
    Some(Server { kind, name, ip: address(pod)?, pod })
}

/// Looks up the scratch server of one add-on. Fails the rehearsal if the server has exited.
pub(super) fn find<'a>(planner: &Planner<'a>, kind: AddonKind, name: &'a str) -> StepResult<Readiness<'a>> {
    let what = format!("the temporary server for {name}");
    match job_state::read(planner, &job_part(kind, name), &what)? {
        Run::Starting(progress) => Ok(Readiness::Starting(progress)),
        Run::Running { pod, ready_for, .. } => {
            let server = address(pod).filter(|_| ready_for.is_some()).map(|ip| Server { kind, name, ip, pod });
            Ok(server.map_or_else(|| Readiness::Starting(format!("starting {what}")), Readiness::Ready))
        }
        Run::Exited { exit, .. } => {
            let reported = exit.message.as_deref().map(Failure::decode);
            let message = reported.map(|failure| format!(": {}", failure.message)).unwrap_or_default();
            let is_small = is_database(kind) && job_state::lacked_memory(exit);
            let hint = is_small.then_some(
                "the temporary server has the same size as the real database, so resize the database to give both \
                 more memory",
            );
            Err(fail("ServerFailed", &format!("{what} {}{message}", job_state::describe_exit(exit)), hint))
        }
    }
}

/// The scratch servers of all add-ons, for the steps after the restore. Fails the rehearsal unless all are ready.
pub(super) fn all<'a>(planner: &Planner<'a>) -> StepResult<Vec<Server<'a>>> {
    let lost = |name: &str| fail("ServerFailed", &format!("the temporary server for {name} stopped responding"), None);
    let ready = |(kind, name): (AddonKind, &'a str)| match find(planner, kind, name)? {
        Readiness::Ready(server) => Ok(server),
        Readiness::Starting(_) => Err(lost(name)),
    };
    planner.addons().into_iter().map(ready).collect()
}

/// A replacement for each variable that a release gets from its add-ons.
pub(super) fn variables(planner: &Planner<'_>, release: &Release) -> StepResult<BTreeMap<String, String>> {
    let secret = planner.observed.project.secret(&release.spec.env_secret);
    let bound = secret.and_then(|secret| secret.metadata.annotation(annotation::BOUND_VARS)).unwrap_or_default();
    let mut values = BTreeMap::new();
    let servers = all(planner)?;
    for (kind, addon) in planner.bound_addons() {
        let server = servers.iter().find(|server| server.kind == kind && server.name == addon);
        let ip = server.map_or(NOWHERE, |server| server.ip);
        for binding in release.spec.bindings.iter().filter(|binding| binding.is_to(kind, addon)) {
            for (name, start, key) in binding.sources() {
                values.insert(name, format!("{start}{}", value(planner, (kind, addon), ip, key)));
            }
            if let Some(name) = binding.public_variable().filter(|name| bound.split(',').any(|one| one == name)) {
                values.insert(name, url(planner, kind, ip));
            }
        }
    }
    Ok(values)
}
