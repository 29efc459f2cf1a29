//! Counters and histograms. Those that begin with `dp_` have the reference's names.
#![expect(clippy::disallowed_methods, reason = "shell: durations are measured here")]

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use bko_delivery_core::api::{PackageDeployment, Run, RunStatus};
use bko_runtime::lock;
use kube::ResourceExt as _;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use tokio::time::Instant;

use crate::resolver::{Failure, Request, Resolve, Resolved, Verification, reason};

const REQUEST_SECONDS: [f64; 9] = [0.005, 0.025, 0.1, 0.25, 1.0, 2.5, 10.0, 30.0, 120.0];
const RUN_SECONDS: [f64; 7] = [10.0, 60.0, 300.0, 900.0, 3600.0, 14_400.0, 86_400.0];
const OUTCOMES: [RunStatus; 3] = [RunStatus::Succeeded, RunStatus::Failed, RunStatus::Aborted];
/// Tenants choose their registries, so the number of those that get a series is bounded.
const REGISTRIES: usize = 32;

pub(super) type Labels = Vec<(&'static str, String)>;
pub(super) type Counters = Family<Labels, Counter>;

/// Labels whose values cannot break a line of the exposition.
pub(super) fn labels(pairs: &[(&'static str, &str)]) -> Labels {
    let plain = |c: char| if c.is_ascii_alphanumeric() || "-.:/".contains(c) { c } else { '_' };
    pairs.iter().map(|(name, value)| (*name, value.chars().take(253).map(plain).collect())).collect()
}

/// Series that begin at zero, so that `increase` sees their first step.
pub(super) fn counters(label: &'static str, values: &[&str]) -> Counters {
    let family = Counters::default();
    values.iter().for_each(|value| drop(family.get_or_create(&labels(&[(label, value)]))));
    family
}

pub(super) fn count(family: &Counters, label: &'static str, value: &str) {
    family.get_or_create(&labels(&[(label, value)])).inc();
}

pub(super) fn of_package(object: &PackageDeployment, more: &[(&'static str, &str)]) -> Labels {
    let namespace = object.namespace().unwrap_or_default();
    [labels(&[("namespace", &namespace), ("package", &object.spec.package.name)]), labels(more)].concat()
}

fn of_outcome(object: &PackageDeployment, outcome: RunStatus) -> Labels {
    of_package(object, &[("status", &format!("{outcome:?}"))])
}

/// What the controller counts. Clones count together.
#[derive(Clone, Debug)]
pub struct Metrics {
    runs: Counters,
    records: Counters,
    run_seconds: Family<Labels, Histogram>,
    passes: Counters,
    pass_seconds: Histogram,
    pull_seconds: Family<Labels, Histogram>,
    errors: Counters,
    verifications: Counters,
    /// For how long somebody else held the lock of a database that had work.
    pub(crate) lock_seconds: Histogram,
}

impl Default for Metrics {
    fn default() -> Self {
        let verdicts = ["Verified", reason::UNSIGNED, reason::SIGNATURE_REFUSED, reason::SIGNATURE_LOOKUP_FAILED];
        Self {
            runs: Counters::default(),
            records: Counters::default(),
            run_seconds: Family::<Labels, Histogram>::new_with_constructor(|| Histogram::new(RUN_SECONDS)),
            passes: counters("result", &["success", "conflict", "error"]),
            pass_seconds: Histogram::new(REQUEST_SECONDS),
            pull_seconds: Family::<Labels, Histogram>::new_with_constructor(|| Histogram::new(REQUEST_SECONDS)),
            errors: counters("type", &["api", "pull", "signature", "stalled"]),
            verifications: counters("result", &verdicts),
            lock_seconds: Histogram::new(RUN_SECONDS),
        }
    }
}

impl Metrics {
    pub(super) fn register(&self, registry: &mut Registry) {
        let Self {
            runs,
            records,
            run_seconds,
            passes,
            pass_seconds,
            pull_seconds,
            errors,
            verifications,
            lock_seconds,
        } = self.clone();
        // The encoder appends `_total` to the names of counters.
        registry.register("dp_package_runs", "Runs that have ended", runs);
        registry.register("dp_records_processed", "Records that runs have reported", records);
        registry.register("dp_package_run_duration_seconds", "Time from a Job's creation to its end", run_seconds);
        registry.register("dp_reconciliations", "Passes over PackageDeployments", passes);
        registry.register("dp_reconciliation_duration_seconds", "Time of one pass", pass_seconds);
        registry.register(
            "dp_package_pull_duration_seconds",
            "Time to resolve, verify and fetch a package",
            pull_seconds,
        );
        registry.register("dk_migration_lock_wait_seconds", "Waits for the lock of a database", lock_seconds);
        registry.register("dp_errors", "Errors by type", errors);
        registry.register("dk_signature_verifications", "Checks of a package's signatures", verifications);
    }

    /// Begins to time a pass. The returned function ends it as `success`, `conflict` or `error`.
    pub(crate) fn begin_pass(&self) -> impl FnOnce(&'static str) {
        let begun = Instant::now();
        move |result| {
            self.pass_seconds.observe(begun.elapsed().as_secs_f64());
            count(&self.passes, "result", result);
            if result == "error" {
                self.error("api");
            }
        }
    }

    /// A resolver that counts and times what `inner` does.
    pub fn measure(&self, inner: Arc<dyn Resolve>) -> Arc<dyn Resolve> {
        Arc::new(Measured { inner, metrics: self.clone(), registries: Mutex::default() })
    }

    pub(crate) fn error(&self, type_: &str) {
        count(&self.errors, "type", type_);
    }

    pub(super) fn run(&self, object: &PackageDeployment, run: &Run, reached: RunStatus) {
        for outcome in OUTCOMES {
            self.runs.get_or_create(&of_outcome(object, outcome)).inc_by((outcome == reached).into());
        }
        let (package, has_ended) = (of_package(object, &[]), reached != RunStatus::Running);
        let records = run.records_processed.filter(|_| has_ended).unwrap_or_default();
        self.records.get_or_create(&package).inc_by(u64::try_from(records).unwrap_or_default());
        if has_ended && let (Some(start), Some(end)) = (&run.start_time, &run.completion_time) {
            self.run_seconds.get_or_create(&package).observe(end.0.duration_since(start.0).as_secs_f64().max(0.0));
        }
    }

    /// Drops the series of a package that is no longer deployed in a namespace.
    pub(super) fn forget(&self, object: &PackageDeployment) {
        for outcome in OUTCOMES {
            self.runs.remove(&of_outcome(object, outcome));
        }
        self.records.remove(&of_package(object, &[]));
        self.run_seconds.remove(&of_package(object, &[]));
    }
}

struct Measured {
    inner: Arc<dyn Resolve>,
    metrics: Metrics,
    registries: Mutex<BTreeSet<Labels>>,
}

impl Measured {
    fn pulled(&self, repository: &str, seconds: f64) {
        let own = labels(&[("registry", repository.split('/').next().unwrap_or_default())]);
        let mut known = lock(&self.registries);
        let has_room = known.contains(&own) || (known.len() < REGISTRIES && known.insert(own.clone()));
        self.metrics
            .pull_seconds
            .get_or_create(&if has_room { own } else { labels(&[("registry", "other")]) })
            .observe(seconds);
    }
}

#[async_trait]
impl Resolve for Measured {
    async fn resolve(&self, request: &Request) -> Result<Resolved, Failure> {
        let (begun, metrics) = (Instant::now(), &self.metrics);
        let outcome = self.inner.resolve(request).await;
        match &outcome {
            Ok(_) => self.pulled(&request.repository, begun.elapsed().as_secs_f64()),
            Err(failure) => metrics.error(if failure.is_of_signature() { "signature" } else { "pull" }),
        }
        match outcome.as_ref().map(|resolved| &resolved.verification) {
            Ok(Verification::Signed(_)) => count(&metrics.verifications, "result", "Verified"),
            Ok(Verification::Warning(failure)) | Err(failure) if failure.is_of_signature() => {
                count(&metrics.verifications, "result", failure.reason);
            }
            _ => {}
        }
        outcome
    }
}
