//! Replaces the certificate authority in three stages, while builds go on.
#![expect(clippy::disallowed_methods, reason = "the stages of a rotation have an age")]

use std::time::Duration;

use bko_base::error::{self, failed};
use bko_core::certificate::derived::Seed;
use bko_core::certificate::issue::{LiveSecrets, dry_run_issue};
use bko_core::certificate::rotate::{self, Stage};
use bko_core::certificate::{self, CertificateSpec, Decision, LiveCertificate, Role, SecretData, Usage};
use bko_core::manifest::Declarations;
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::session;
use bko_engine::cluster::Cluster;
use bko_engine::cluster::client::plain;
use bko_engine::install::secrets::{Ensured, How, ensure, look, write_authority};
use bko_engine::install::{InstallError, permissions};
use bko_farm_core::build::trust;
use bko_farm_core::recycle::{CERTIFICATES, Certificates};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt as _};

use super::declarations;

/// What to do. A stage that was interrupted is completed first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Begin a rotation, unless one is under way.
    Begin,
    /// Begin the next stage.
    Continue,
    /// Begin a rotation, or its next stage if the current one is at least this old.
    ContinueAfter(Duration),
    /// Give up; possible while the old authority still signs.
    Abort,
}

/// How long a node may take to show a changed Secret to new pods.
const PROPAGATION_DELAY: SignedDuration = SignedDuration::from_secs(120);

/// Takes a step, and returns the stage and the Secrets. `progress` gets those before the rotation's last write.
/// `force` goes on even if the stage has just begun, or daemons from before it still run.
pub async fn rotate(
    cluster: &Cluster,
    operator_namespace: &str,
    step: Step,
    force: bool,
    progress: impl FnOnce(&[Ensured]) -> Result<(), Failure>,
) -> Result<(Stage, Vec<Ensured>), Failure> {
    let declared = declarations(&cluster.client(), operator_namespace).await?;
    let spec = declared
        .certificates
        .iter()
        .find(|spec| spec.is_authority())
        .ok_or_else(|| failed("no CA is declared: the certificates are managed externally"))?;
    permissions::to_rotate(cluster, &declared, operator_namespace).await.map_err(session::failure)?;
    let stage = advance(cluster, &declared, spec, step, force).await?;
    let ensured = ensure(cluster, &declared, &How::default()).await.map_err(session::failure)?;
    progress(&ensured)?;
    Ok((if stage == Stage::Drop { finish(cluster, spec).await? } else { stage }, ensured))
}

/// Begins a stage with one write, if one is due. Returns the resulting stage.
async fn advance(
    cluster: &Cluster,
    declared: &Declarations,
    spec: &CertificateSpec,
    step: Step,
    force: bool,
) -> Result<Stage, Failure> {
    let live = look(cluster, &declared.certificates).await.map_err(session::failure)?;
    let data = authority(spec, &live)?;
    let (stage, now) = (rotate::stage(data), Timestamp::now());
    let outcomes = dry_run_issue(&declared.certificates, &live, now);
    let outcomes = outcomes.map_err(|error| session::failure(InstallError::Certificates(error)))?;
    // Otherwise a namespace could delete its Secret again and again, and so keep its certificate valid.
    let mut counted = outcomes.iter().filter(|outcome| !(force && outcome.spec.is_guest()));
    let cut_off = counted.any(|outcome| !matches!(outcome.decision, Decision::Keep | Decision::Provided(_)));
    let due =
        |since: Timestamp| matches!(step, Step::ContinueAfter(overlap) if now.duration_since(since) >= signed(overlap));
    let next = match stage {
        // An interrupted stage is completed first: no client can have acted on it yet.
        Stage::Trust { .. } | Stage::Sign { .. } if cut_off && step != Step::Abort => return Ok(stage),
        Stage::Drop => return Ok(stage),
        _ if step == Step::Abort => rotate::abort(data).map_err(refused)?,
        Stage::Idle if step == Step::Continue => return Err(refused(rotate::StepError::Idle)),
        Stage::Idle => {
            rotate::begin(spec, data, now).map_err(|error| session::failure(InstallError::Certificates(error)))?
        }
        Stage::Trust { since } | Stage::Sign { since } if step == Step::Continue || due(since) => {
            if !force {
                check_guards(&stale_daemons(cluster, declared, &Seed::all(data), &live, since).await?, since, now)?;
            }
            rotate::go_on(data, now).map_err(refused)?
        }
        stage => return Ok(stage),
    };
    write_authority(cluster, spec, &next, &live).await.map_err(session::failure)?;
    Ok(rotate::stage(&next))
}

/// Ends the rotation. Once no Secret holds the old authority, it need not be listed as retired.
async fn finish(cluster: &Cluster, spec: &CertificateSpec) -> Result<Stage, Failure> {
    let live = look(cluster, std::slice::from_ref(spec)).await.map_err(session::failure)?;
    let next = rotate::go_on(authority(spec, &live)?, Timestamp::now()).map_err(refused)?;
    write_authority(cluster, spec, &next, &live).await.map_err(session::failure)?;
    Ok(rotate::stage(&next))
}

fn authority<'l>(spec: &CertificateSpec, live: &'l LiveSecrets) -> Result<&'l SecretData, Failure> {
    let secret = live.get(&(spec.namespace.clone(), spec.secret.clone()));
    secret.map(|secret| &secret.data).ok_or_else(|| {
        let error =
            format!("Secret \"{}\" does not exist: the CA's key is not stored in this cluster", spec.secret_path());
        failed(error).hint(format!("import the CA first:\n  {}", certificate::hand_over_command(spec)))
    })
}

/// Daemons that started too early to have loaded this stage's certificates.
async fn stale_daemons(
    cluster: &Cluster,
    declared: &Declarations,
    seeds: &[Seed],
    live: &LiveSecrets,
    since: Timestamp,
) -> Result<Vec<String>, Failure> {
    let serves = |spec: &&CertificateSpec| {
        spec.name == "daemon" && matches!(&spec.role, Role::Leaf { usages, .. } if usages.contains(&Usage::ServerAuth))
    };
    let Some(spec) = declared.certificates.iter().find(serves) else { return Ok(Vec::new()) };
    let pods: Api<Pod> = Api::namespaced(cluster.client(), &spec.namespace);
    let of_daemons = ListParams::default().labels("app.kubernetes.io/component=buildkitd");
    let known = since.saturating_add(PROPAGATION_DELAY).unwrap_or(since);
    let secret = live.get(&(spec.namespace.clone(), spec.secret.clone()));
    let leaf = secret.and_then(|secret| LiveCertificate::read_leaf(&secret.data).ok());
    let current = leaf.map(|leaf| Certificates { since: known, ..Certificates::from(&leaf) });
    let old = |pod: &Pod| {
        let (digest, created) = (pod.annotations().get(CERTIFICATES), pod.creation_timestamp().map(|time| time.0));
        current.as_ref().is_none_or(|current| current.are_newer_than(digest, created))
    };
    // A pod that was deleted by hand comes back with the client authorities of its old template.
    let old = |pod: &Pod| old(pod) || trust::lags(seeds, &pod.metadata);
    let all = pods.list(&of_daemons).await.map_err(|error| plain(&error))?;
    Ok(all.items.iter().filter(|pod| old(pod)).map(|pod| format!("{}/{}", spec.namespace, pod.name_any())).collect())
}

fn check_guards(daemons: &[String], since: Timestamp, now: Timestamp) -> Result<(), Failure> {
    let known = since.saturating_add(PROPAGATION_DELAY).unwrap_or(since);
    if now < known {
        let error = format!("this stage began at {since}, and its Secrets may not reach all nodes until {known}");
        return Err(error::refused(error).hint("distribute ca.pem to every client first, then continue"));
    }
    if daemons.is_empty() {
        return Ok(());
    }
    let error = format!(
        "{} started with the earlier ca.pem: {}",
        if daemons.len() == 1 { "1 daemon was".to_owned() } else { format!("{} daemons were", daemons.len()) },
        daemons.join(", ")
    );
    Err(error::refused(error).hint(
        "the controller restarts each daemon when its builds have finished; with --force, builds on those \
             daemons would fail",
    ))
}

fn refused(error: rotate::StepError) -> Failure {
    let failure = Failure::new(Code::Refused, error.clone());
    match error {
        rotate::StepError::Idle => failure.hint("start a rotation with `bko-install certs rotate`"),
        rotate::StepError::TooLate => failure.hint("continue the rotation with `bko-install certs rotate --continue`"),
    }
}

fn signed(duration: Duration) -> SignedDuration {
    SignedDuration::try_from(duration).unwrap_or(SignedDuration::MAX)
}
