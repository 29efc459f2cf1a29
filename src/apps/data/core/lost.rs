//! Keeps a server from starting empty on a disk that has had its data. See [`data_loss`].
//!
//! In: a pass over a database or a Redis. Out: its pod's check, writes, and the condition `DataLost`. IO: none.
//!
//! Once a server has been ready, a key of its Secret says so. Each container reads that key when it starts, so setting
//! it restarts nothing. The Secret stays with kept data, and the key is emptied before a new claim is made.

use bko_apps_core::api::AddonStatus;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_loss::{self, Cause, DATA_LOST, REPLACING_DISK};
use bko_base::condition;
use bko_base::write::Write;
use bko_workload::fields::container_statuses;
use bko_workload::parts::secret_variable;
use bko_workload::single_server;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ContainerStatus, PersistentVolumeClaim, PodSpec};

use crate::pass::{Pass, Phase, State};
use crate::project::text;
use crate::server::DISK;
use crate::{health, names};

/// The key of the add-on's Secret that is not empty while its claim should hold data.
const HAS_DATA: &str = "has-data";
/// The exit code of a container that misses its data. No server uses it.
const EXIT_CODE: i32 = 86;

fn secret(pass: &Pass<'_>) -> String {
    match pass.kind {
        AddonKind::Redis => names::redis_secret(pass.name),
        kind => names::database_secret(kind, pass.name),
    }
}

/// A shell command that succeeds while the disk has a file that matches `pattern`, or has the folder `interim`, which
/// an import is about to rename. `interim` may be empty.
pub(crate) fn finds(pattern: &str, interim: &str) -> String {
    let interim = if interim.is_empty() { String::new() } else { format!("test -d {DISK}/{interim} || ") };
    format!("(set -- {DISK}/{pattern}; {interim}test -e \"$1\")")
}

/// Makes each container of a server's pod refuse a wiped disk, and ends a server whose disk is wiped while it runs.
pub(crate) fn guard(pass: &Pass<'_>, pod: &mut PodSpec, finds_data: &str) {
    let check = format!(
        "if [ -n \"${{HAS_DATA:-}}\" ] && ! {finds_data}; then\n  \
         echo 'error: the disk no longer has the data of this server' >&2\n  exit {EXIT_CODE}\nfi\n"
    );
    let mut variable = secret_variable("HAS_DATA", &secret(pass), HAS_DATA);
    if let Some(key) = variable.value_from.as_mut().and_then(|source| source.secret_key_ref.as_mut()) {
        key.optional = Some(true);
    }
    for container in pod.init_containers.iter_mut().flatten().chain(&mut pod.containers) {
        container.env.get_or_insert_default().push(variable.clone());
        if let Some(script) = container.command.as_mut().and_then(|command| command.last_mut()) {
            script.insert_str(0, &check);
        }
        // A server would go on acknowledging writes to its deleted files. This probe begins once it has answered.
        let probe = container.readiness_probe.as_mut().and_then(|probe| probe.exec.as_mut()?.command.as_mut());
        if let Some(script) = probe.and_then(|command| command.last_mut()) {
            script.insert_str(0, &format!("{finds_data} || {{ kill 1; exit 1; }}\n"));
        }
    }
}

/// What exists of a server with a disk.
struct Live {
    set: Option<StatefulSet>,
    claim: Option<PersistentVolumeClaim>,
    expects_data: bool,
}

impl Live {
    fn read(pass: &Pass<'_>) -> Result<Self, State> {
        let secret = pass.project.secret(&secret(pass));
        Ok(Self {
            set: pass.get(&pass.kind.server(pass.name))?,
            claim: pass.get(&pass.kind.claim(pass.name))?,
            expects_data: secret.and_then(|secret| text(secret, HAS_DATA)).is_some_and(|value| !value.is_empty()),
        })
    }

    fn is_serving(&self) -> bool {
        self.claim.is_some() && self.set.as_ref().is_some_and(single_server::is_ready)
    }

    fn damage(&self, pass: &Pass<'_>) -> Option<Cause> {
        let claim = self.claim.as_ref()?;
        let phase = claim.status.as_ref().and_then(|status| status.phase.as_deref());
        if claim.metadata.deletion_timestamp.is_some() || phase == Some("Lost") {
            // Without a server, it is the claim of an earlier add-on of this name.
            return self.set.as_ref().map(|_| Cause::ClaimDeleted);
        }
        let pods = pass.project.pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
        let has_refused = pods.flat_map(container_statuses).any(misses_data);
        Cause::of_claim(&claim.metadata).or(has_refused.then_some(Cause::Wiped))
    }
}

fn misses_data(container: &ContainerStatus) -> bool {
    let Some(state) = &container.state else { return false };
    let last = container.last_state.as_ref().filter(|_| state.waiting.is_some());
    last.unwrap_or(state).terminated.as_ref().is_some_and(|exit| exit.exit_code == EXIT_CODE)
}

/// Sets or empties the key, unless the plan already changes the Secret. The next pass then does it.
fn expect_data(pass: &mut Pass<'_>, has_data: bool) {
    let name = secret(pass);
    let is_changed = pass.plan.writes.iter().any(|write| {
        matches!(write, Write::Create(new) | Write::Update(new) if new["kind"] == "Secret" && new["metadata"]["name"] == *name)
    });
    if !is_changed && pass.project.secret(&name).is_some() {
        // `serve` reports a Secret that belongs to something else.
        let _ = pass.keep_secret(name, "Opaque", &[(HAS_DATA, if has_data { "true" } else { "" })]);
    }
}

fn report(pass: &Pass<'_>, status: &mut AddonStatus, cause: Cause) -> State {
    let loss = cause.condition(pass.kind.into(), pass.app(), pass.name, pass.now);
    let state = State::failed(DATA_LOST, &loss.message);
    condition::set(&mut status.conditions, loss);
    state
}

/// Comes before the server's objects are kept. Returns the add-on's state if this pass must leave them alone.
pub(crate) fn hold(pass: &mut Pass<'_>, status: &mut AddonStatus) -> Option<State> {
    let live = Live::read(pass).ok()?;
    let is_back = live.is_serving() && live.damage(pass).is_none();
    if data_loss::is_answered(pass.metadata, &status.conditions) && !is_back {
        pass.delete("PersistentVolumeClaim", &pass.kind.claim(pass.name));
        pass.delete("StatefulSet", &pass.kind.server(pass.name));
        if live.claim.is_none() && live.set.is_none() && pass.project.pods.is_empty() {
            expect_data(pass, false);
            data_loss::start_over(&mut status.conditions);
        }
        return Some(State::new(Phase::Pending, REPLACING_DISK, "the old disk is being deleted"));
    }
    if live.claim.is_some() {
        return None;
    }
    // After `cluster restore`, the Secret is that of the lost cluster, and the status is new.
    let has_served = status.credentials_secret.is_some();
    if data_loss::find(&status.conditions).is_some() || (live.expects_data && has_served) {
        return Some(report(pass, status, Cause::ClaimDeleted));
    }
    live.expects_data.then(|| {
        expect_data(pass, false);
        health::starting()
    })
}

/// Comes after the server's objects are kept. Returns the add-on's state, which is that of its `server` unless the
/// data is lost.
pub(crate) fn judge(pass: &mut Pass<'_>, status: &mut AddonStatus, server: State) -> State {
    let Ok(live) = Live::read(pass) else { return server };
    if let Some(cause) = live.damage(pass).or((server.reason == DATA_LOST).then_some(Cause::ClaimDeleted)) {
        return report(pass, status, cause);
    }
    if live.is_serving() {
        status.conditions.retain(|condition| condition.type_ != DATA_LOST);
        expect_data(pass, true);
    }
    // A container that is about to refuse the disk again looks like one that starts.
    data_loss::find(&status.conditions).map_or(server, |loss| State::failed(DATA_LOST, &loss.message))
}
