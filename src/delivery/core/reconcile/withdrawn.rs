//! What a rollback stops: every new attempt of the version that it takes back.
//!
//! It needs only the spec, so it acts also while the earlier version cannot be pulled or may not run. Only
//! `schemaPolicy: refuse` asks for the current workload to stay until the earlier version is known to fit.

use bko_base::write::Write;
use bko_workload::{job, pod};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use semver::Version;

use super::build::VERSION;
use super::observed::{Observed, annotated, uid};
use super::plan::{Kind, Plan};
use super::pull::Pull;
use super::validate::given;
use super::verdict::{State, Verdict};
use super::{once, scheduled, settings};
use crate::api::{Run, SchemaPolicy, annotation, condition};

/// Takes the retries from the Jobs of a withdrawn version, and deletes those that have done nothing yet.
///
/// These writes come first: one that is refused must not hold them up.
pub(crate) fn stop_jobs(observed: &Observed, plan: &mut Plan) {
    if may_be_refused(observed, plan) {
        return;
    }
    let mut others = std::mem::take(&mut plan.writes);
    for job in observed.live.unfinished().filter(|job| job::end(job).is_none() && !once::is_held(job)) {
        let goes = job.metadata.deletion_timestamp.is_some() || others.contains(&Write::delete(job));
        let earlier = before(&plan.status.history, |run| run.uid == uid(&job.metadata));
        if goes || !is_withdrawn(observed, &job.metadata, earlier) {
            continue;
        }
        if !has_begun(observed, job) {
            plan.delete(Kind::Job, &job.metadata);
        } else if job.spec.as_ref().is_some_and(|spec| spec.backoff_limit != Some(0)) {
            let mut last = job.clone();
            last.spec.get_or_insert_default().backoff_limit = Some(0);
            plan.writes.push(Write::update(&last));
        }
    }
    plan.writes.append(&mut others);
}

/// Suspends the CronJob of a withdrawn version that cannot be replaced yet. A first pull is waited for.
pub(crate) fn stop_schedule(observed: &Observed, plan: &mut Plan) {
    let is_pulling = observed.target.is_ok() && matches!(observed.pull, Pull::Pending);
    if is_pulling || may_be_refused(observed, plan) || settings::is_suspended(&observed.object.spec) {
        return;
    }
    for live in &observed.live.cron_jobs {
        let digest = annotated(&live.metadata, annotation::DIGEST);
        if is_withdrawn(observed, &live.metadata, before(&plan.status.history, |run| Some(&*run.digest) == digest)) {
            scheduled::suspend(live, plan);
        }
    }
}

fn may_be_refused(observed: &Observed, plan: &Plan) -> bool {
    let fits =
        |(step, verdict): &(&str, Verdict)| *step == condition::MIGRATIONS_APPLIED && verdict.state == State::Ready;
    observed.object.spec.schema_policy == Some(SchemaPolicy::Refuse) && !plan.conditions.iter().any(fits)
}

/// The runs that are older than the newest of these.
fn before(history: &[Run], is_it: impl Fn(&Run) -> bool) -> &[Run] {
    history.iter().position(is_it).map_or(&[], |place| &history[place + 1..])
}

/// Whether the spec has gone back from a workload: to a lower version, or to one of the earlier runs.
fn is_withdrawn(observed: &Observed, workload: &ObjectMeta, earlier: &[Run]) -> bool {
    let wanted = &observed.object.spec.package;
    let is_wanted =
        |version: &str, digest: &str| version == wanted.version && given(&wanted.digest).is_none_or(|it| it == digest);
    let Some((version, digest)) = annotated(workload, VERSION).zip(annotated(workload, annotation::DIGEST)) else {
        return false;
    };
    let parse = |text: &str| Version::parse(text.trim_start_matches('v')).ok();
    let is_lower =
        parse(&wanted.version).zip(parse(version)).is_some_and(|(new, old)| new.cmp_precedence(&old).is_lt());
    !is_wanted(version, digest) && (is_lower || earlier.iter().any(|run| is_wanted(&run.version, &run.digest)))
}

fn has_begun(observed: &Observed, job: &Job) -> bool {
    let mut counts = job.status.iter().flat_map(|status| [status.ready, status.failed, status.succeeded]).flatten();
    counts.any(|count| count > 0) || observed.live.pods_of(job).into_iter().any(|pod| pod::phase(pod) != "Pending")
}
