//! A connected run: limits, interruption, and errors turned into exit codes.

use std::time::Duration;

use bko_base::error::{Reason, because};
use bko_core::plan::Loss;
use tokio_util::sync::CancellationToken;

use super::Global;
use super::connect::connect_until;
use super::exit::{Code, Failure};
use crate::cluster::lock::LockError;
use crate::cluster::record::{NAME, RecordError};
use crate::cluster::wait::WaitError;
use crate::cluster::{Cluster, Event, Limits, Reporter, RequestError};
use crate::install::{AdoptError, Aftermath, HalfApplied, InstallError};

/// Connects, and makes Ctrl-C end the run after the requests in flight; the
/// second Ctrl-C ends it at once.
pub async fn open(
    global: &Global,
    concurrency: u16,
    timeout: Duration,
    reporter: Reporter,
) -> Result<Cluster, Failure> {
    let deadline = now() + timeout;
    let client = connect_until(global, deadline).await?;
    let interrupt = CancellationToken::new();
    tokio::spawn(watch_signals(interrupt.clone(), reporter.clone()));
    let limits = Limits { concurrency: concurrency.into(), deadline };
    Ok(with_platform(Cluster::new(client, limits, interrupt, reporter), global))
}

/// Gives a cluster the families of this executable, their checks, and the hooks that undo their state.
pub fn with_platform(cluster: Cluster, global: &Global) -> Cluster {
    let extensions = global.platform.extensions;
    cluster
        .with_families(global.platform.families())
        .with_preflights(extensions.iter().filter_map(|it| it.preflight).collect())
        .with_undo_hooks(extensions.iter().filter_map(|it| it.undo).collect())
}

async fn watch_signals(interrupt: CancellationToken, report: Reporter) {
    use tokio::signal::unix::{SignalKind, signal};
    let (Ok(mut int), Ok(mut term)) = (signal(SignalKind::interrupt()), signal(SignalKind::terminate())) else {
        return;
    };
    for round in 0.. {
        tokio::select! {
            _ = int.recv() => {}
            _ = term.recv() => {}
        }
        if round > 0 {
            std::process::exit(Code::Interrupted as i32);
        }
        // Report first: the run may end at once.
        report(Event::Stopping);
        interrupt.cancel();
    }
}

#[expect(clippy::disallowed_methods, reason = "the run's deadline is set here, once")]
fn now() -> tokio::time::Instant {
    tokio::time::Instant::now()
}

/// An installation's error, with its exit code and how to mend it.
pub fn failure(error: InstallError) -> Failure {
    match error {
        InstallError::HalfApplied(failure) => half_applied(*failure),
        InstallError::Undo(error) => Failure::new(Code::Failed, error),
        InstallError::Apply(error) => request(error),
        InstallError::Observe(mut errors) if errors.len() == 1 => match errors.pop() {
            Some(error) => request(error),
            None => Failure::silent(Code::Failed),
        },
        InstallError::Observe(errors) => {
            let late = |error: &RequestError| matches!(error, RequestError::Deadline { .. });
            let first = errors.first().map_or(Code::Failed, code);
            let code = if errors.iter().all(|error| code(error) == first) { first } else { Code::Failed };
            // More time helps only when nothing else stands in the way.
            let mut hints: Vec<String> = Vec::new();
            for hint in errors.iter().filter(|error| !late(error)).filter_map(hint) {
                if !hints.contains(&hint) {
                    hints.push(hint);
                }
            }
            let hint = if hints.is_empty() { errors.iter().find_map(hint) } else { Some(hints.join("\n      ")) };
            with_hint(Failure::new(code, InstallError::Observe(errors)), hint)
        }
        InstallError::Certificates(error) => {
            let hint = error.hint();
            with_hint(Failure::new(Code::Failed, error), hint)
        }
        InstallError::Preflight(mut refusal) => {
            refusal.advise(|error| match error {
                InstallError::Observe(errors) => errors.first().and_then(hint),
                _ => None,
            });
            let hint = refusal.hint();
            Failure::new(Code::Failed, *refusal).hint(hint)
        }
        InstallError::Push(error) => super::push::failure(error),
        InstallError::Pull { ref image, .. } => {
            let hint = missing_image(image);
            Failure::new(Code::NotReady, error).hint(hint)
        }
        InstallError::Record(error) => record(error),
        InstallError::Lock(error) => lock(error),
        InstallError::Wait(error) => wait(error),
        error @ InstallError::NeedsConsent(_) => Failure::new(Code::Refused, error).hint(
            "review the deletions with `bko-install cluster plan` and the same flags, then run again with \
                 --confirm-prune",
        ),
        error @ InstallError::InUse { work, advice, .. } => {
            Failure::new(Code::Refused, error).hint(format!("{advice}, or interrupt them with --cut-{work}"))
        }
        error @ InstallError::HoldsData { data, .. } => Failure::new(Code::Refused, error)
            .hint(format!("delete them with --delete-{data}; `bko-install cluster uninstall` keeps them")),
        error @ InstallError::Undeleted(_) => Failure::new(Code::Failed, error)
            .hint("fix what blocks the deletion, and run the same command again to continue"),
        error @ InstallError::RevisionTooOld { .. } => Failure::new(Code::Refused, error).hint(
            "nothing was changed; choose a later revision from `bko-install cluster history`, or restore a backup \
             from before the upgrade into a new cluster with that version's executable",
        ),
        error @ InstallError::LostSecret(_) => Failure::new(Code::Failed, error)
            .hint("`bko-install cluster init` recreates the Secret if the profile has its family or component; roll back after that"),
        InstallError::Adopt(AdoptError::Request(error)) => request(error),
        error => Failure::new(Code::Failed, error),
    }
}

/// The failure of the cause, with a hint that also says in which state the installation is.
fn half_applied(HalfApplied { cause, aftermath, unready_before }: HalfApplied) -> Failure {
    let names_pod = matches!(&cause, InstallError::Wait(WaitError::NotReady(why)) if why.missing_image().is_none());
    let mut failure = failure(cause);
    let state = match aftermath {
        Aftermath::Stays => return failure,
        Aftermath::Kept { revision } => {
            format!(
                "the failed state is kept; `bko-install cluster rollback {revision}` goes back to the last good one"
            )
        }
        Aftermath::Returned { revision } => {
            // The return has replaced the pod that the usual hint describes.
            if names_pod && unready_before.is_none() {
                failure.hint = None;
            }
            format!(
                "the installation has returned to revision {revision}, and does not remember this run's values; \
                 --keep-failed keeps the failed state for debugging"
            )
        }
        Aftermath::ReturnFailed { revision, is_interrupted } => {
            if is_interrupted {
                failure.code = Code::Interrupted;
            }
            format!(
                "the return to revision {revision} did not finish, so parts of the platform may be down; \
                 `bko-install cluster rollback {revision}` tries again"
            )
        }
    };
    let unrelated = unready_before
        .map(|object| format!("{object} was not ready before this run either, so it may need a repair of its own"));
    let hints: Vec<String> = failure.hint.take().into_iter().chain(unrelated).chain([state]).collect();
    failure.hint(hints.join("\n      "))
}

/// An error of the record.
pub fn record(error: RecordError) -> Failure {
    let hint = error.hint();
    match error {
        RecordError::Request { source: source @ RequestError::Interrupted, .. } => request(source),
        RecordError::Request { source, what } => {
            let (code, hint) = (code(&source), self::hint(&source));
            with_hint(Failure::new(code, RecordError::Request { what, source }), hint)
        }
        error => with_hint(Failure::new(Code::Failed, error), hint),
    }
}

fn lock(error: LockError) -> Failure {
    match error {
        LockError::Interrupted => Failure::new(Code::Interrupted, error),
        LockError::Held { .. } => {
            let hint = format!(
                "wait until the other installer has finished; lease \"{NAME}\" in the operator namespace shows who \
                 holds the lock"
            );
            because(Reason::TooMany, error).hint(hint)
        }
        LockError::Deadline { .. } => {
            let hint = "allow more time with --timeout: a lock that is not renewed is taken over when it expires";
            Failure::new(Code::NotReady, error).hint(hint)
        }
        LockError::Lost => Failure::new(Code::Failed, error).hint("run the same command again to continue"),
        error => Failure::new(Code::Failed, error),
    }
}

fn wait(error: WaitError) -> Failure {
    match error {
        WaitError::Interrupted => request(RequestError::Interrupted),
        WaitError::Request(error) => request(error),
        WaitError::NotReady(ref why) => {
            let closer = || format!("for details, run `{}`", why.next_command());
            let hint = why.missing_image().map_or_else(closer, missing_image);
            Failure::new(Code::NotReady, error).hint(hint)
        }
        error => Failure::new(Code::Failed, error),
    }
}

fn missing_image(image: &str) -> String {
    let cure = if image.starts_with(crate::image::DEFAULT_REPOSITORY) {
        "push the image to a registry that the nodes can reach with `--push-image REPOSITORY`, or write it with \
             `bko-install image --output bko-install.tar` and import it on every node with `ctr -n k8s.io images \
             import bko-install.tar`"
    } else {
        "check the image's name, and that the nodes can reach and trust its registry; `--set \
             images.registry=MIRROR` pulls third-party images from a mirror; for the platform's own image, \
             `--make-pull-secret` gives the nodes Docker's login, and `--push-image REPOSITORY` pushes the image"
    };
    format!("the nodes cannot pull image \"{image}\": {cure}")
}

/// An error of one request.
fn request(error: RequestError) -> Failure {
    let (code, hint) = (code(&error), hint(&error));
    with_hint(Failure::new(code, error), hint)
}

fn code(error: &RequestError) -> Code {
    match error {
        RequestError::Interrupted => Code::Interrupted,
        RequestError::Unreachable { .. } | RequestError::Deadline { .. } | RequestError::Webhook { .. } => {
            Code::NotReady
        }
        RequestError::Unauthorized { .. } => Code::Unauthenticated,
        RequestError::Forbidden { .. } => Code::Forbidden,
        RequestError::Tracked { .. } | RequestError::Inherited { .. } | RequestError::Immutable { .. } => Code::Refused,
        RequestError::Lossy { .. } => Code::Refused,
        // A predecessor owns these fields, as with an inherited object: only consent is missing.
        RequestError::Contested { fields, .. } if fields.iter().all(|field| field.adoptable) => Code::Refused,
        _ => Code::Failed,
    }
}

fn hint(error: &RequestError) -> Option<String> {
    Some(match error {
        RequestError::Interrupted => "run the same command again to continue".into(),
        RequestError::Forbidden { user, permission } => {
            format!(
                "allow {user} to {permission} with a role and a binding (`bko-install cluster check \
                     --print-rbac` prints all required roles), or use credentials that have this permission"
            )
        }
        RequestError::Unauthorized { .. } => "log in again, or choose other credentials with --context".into(),
        RequestError::Contested { fields, .. } if fields.iter().all(|field| field.adoptable) => {
            "take over what was installed by other means with --adopt".into()
        }
        RequestError::Conflict { .. } | RequestError::Contested { .. } => {
            "take the fields over with --force-conflicts, or have their current manager release them".into()
        }
        RequestError::Inherited { .. } => {
            "take the installation over with --adopt; `bko-install cluster plan --adopt` shows what that changes".into()
        }
        RequestError::Tracked { .. } => {
            "change the installation in its Git repository (`bko-install export` writes the manifests), or \
                 first stop that tool from managing it"
                .into()
        }
        RequestError::Immutable { loss, .. } => match loss {
            Loss::Data => {
                "delete the object manually if you no longer need its data, or choose another name or value".into()
            }
            _ => "delete the object manually, and run again to recreate it".into(),
        },
        RequestError::Unfit { .. } => {
            "change these objects, or delete them (a cache volume outlives its object): with the new schema the \
                 API server may reject every write to them, including status updates"
                .into()
        }
        RequestError::Lossy { .. } => {
            "the objects are kept, but these settings stop working, and the API server drops them permanently \
                 at the next write: save them with `kubectl get --output yaml`, then continue with --confirm-prune"
                .into()
        }
        RequestError::NotServed { object } if object.group == "snapshot.storage.k8s.io" => {
            "install the definitions of snapshot.storage.k8s.io (those of the CSI external-snapshotter), or choose a \
             profile without them"
                .into()
        }
        RequestError::NotServed { object } if object.group == "cert-manager.io" => {
            let is_wildcard = object.kind == "ClusterIssuer" && object.name.starts_with("bko-edge-");
            let value = if is_wildcard { "edge.certificates.dns01" } else { "certs.mode=cert-manager" };
            format!("install cert-manager first, or unset {value}, which requires it")
        }
        RequestError::NotServed { .. } => {
            "install the CRD of this kind first, or choose a profile that does not use it".into()
        }
        RequestError::Refused { object, message, code: 404, .. } => {
            let namespace = object.namespace.as_ref()?;
            if *message != format!("namespaces \"{namespace}\" not found") {
                return None;
            }
            format!(
                "create the namespace with `kubectl create namespace {namespace}`, or, for an own component, add a \
                 Namespace object to its manifests"
            )
        }
        RequestError::Malformed { .. } => {
            "this version of the API server does not know the field: upgrade the cluster, or correct the profile or \
             value that it comes from (`bko-install profile show`)"
                .into()
        }
        RequestError::Webhook { .. } => {
            "start the webhook's server (its clientConfig names the Service), exclude the platform's namespaces \
                 with its namespaceSelector, or set its failurePolicy to Ignore; if the server only starts late, \
                 allow more time with --timeout"
                .into()
        }
        RequestError::Deadline { .. } => "allow more time with --timeout".into(),
        _ => return None,
    })
}

fn with_hint(failure: Failure, hint: Option<String>) -> Failure {
    match hint {
        Some(hint) => failure.hint(hint),
        None => failure,
    }
}

#[cfg(test)]
mod tests {
    use bko_base::object::ObjectId;

    use super::*;

    #[test]
    fn a_missing_cert_manager_names_the_value_that_asks_for_it() {
        for (name, value) in
            [("bko-edge-fc4d194e", "edge.certificates.dns01"), ("buildkit-operator-selfsigned", "certs.mode")]
        {
            let object = Box::new(ObjectId::new("cert-manager.io", "v1", "ClusterIssuer", None, name));
            let hint = hint(&RequestError::NotServed { object }).unwrap();
            assert!(hint.contains(value), "{hint}");
        }
    }

    #[test]
    fn a_missing_namespace_names_both_ways_to_create_it() {
        let refused = |message: &str| {
            let object = Box::new(ObjectId::core("ConfigMap", Some("shop"), "settings"));
            let error = RequestError::Refused { object, message: message.to_owned(), code: 404, causes: Vec::new() };
            failure(InstallError::Observe(vec![error])).hint
        };
        let hint = refused("namespaces \"shop\" not found").unwrap();
        assert!(hint.contains("`kubectl create namespace shop`") && hint.contains("add a Namespace object"), "{hint}");
        assert_eq!(refused("roles.rbac.authorization.k8s.io \"shop\" not found"), None);
    }

    #[test]
    fn a_refused_pruning_points_to_the_plan_of_the_same_flags() {
        let hint = failure(InstallError::NeedsConsent(Vec::new())).hint.unwrap();
        assert!(hint.contains("cluster plan` and the same flags"), "{hint}");
    }
}
