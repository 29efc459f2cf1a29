//! Checks of the cluster between the plan and the first write. They also explain why a plan could
//! not be made.

use std::fmt;

use bko_core::certificate::issue::IssueError;
use bko_core::plan::{Cause, Plan, Record};
use bko_core::preflight::access::ExtraOperations;
use bko_core::preflight::{Check, CheckStatus, Finding, Report};

use super::adopt::AdoptError;
use super::error::InstallError;
use super::installation::Installation;
use super::{image, permissions};
use crate::cluster::record::{self, RecordError};
use crate::cluster::{Cluster, Event, RequestError};
use crate::collect;

/// A plan, and what the checks say of the cluster; nothing when there is
/// nothing to write.
#[derive(Debug)]
pub struct Reviewed {
    /// The plan.
    pub plan: Plan,
    /// The findings.
    pub report: Report,
}

/// Everything that stands in the way of the first write.
#[derive(Debug)]
pub struct PreflightRefusal {
    /// The checks that fail, at least one.
    findings: Vec<Finding>,
    /// What else kept the plan from being made, and how to mend it.
    others: Vec<(InstallError, Option<String>)>,
}

impl PreflightRefusal {
    /// The refusal of a report, if a check of it fails.
    pub fn of(report: &Report) -> Option<Self> {
        let findings: Vec<Finding> = report.with(CheckStatus::Fail).cloned().collect();
        (!findings.is_empty()).then_some(Self { findings, others: Vec::new() })
    }

    /// Adds hints to the errors that no check explains.
    pub fn advise(&mut self, hint: impl Fn(&InstallError) -> Option<String>) {
        self.others.iter_mut().for_each(|(error, known)| *known = hint(error));
    }

    /// How to mend the first, and how to see them all.
    pub fn hint(&self) -> String {
        let first = self.findings.first().and_then(|finding| finding.hint.as_deref()).unwrap_or_default();
        match self.findings.as_slice() {
            [only] if self.others.is_empty() => format!("{first} ({})", only.check.documentation()),
            _ => "see the hint of each check; `bko-install cluster check` shows them again".to_owned(),
        }
    }
}

impl fmt::Display for PreflightRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = self.findings.len() + self.others.len();
        if let ([only], []) = (self.findings.as_slice(), self.others.as_slice()) {
            return write!(f, "{}: {}; nothing was written", only.check.name(), only.message);
        }
        write!(f, "{count} problems block the run; nothing was written")?;
        self.findings.iter().try_for_each(|finding| write!(f, "\n{finding}"))?;
        for (error, hint) in &self.others {
            write!(f, "\nfail  plan: {}", error.to_string().replace('\n', "\n      "))?;
            hint.iter().try_for_each(|hint| write!(f, "\n      {hint}"))?;
        }
        Ok(())
    }
}

impl std::error::Error for PreflightRefusal {}

type PlanResult = Result<(Plan, Option<Record>), InstallError>;

/// The plan, once the cluster is found fit for it. Warnings are reported.
///
/// # Errors
/// The plan's own, or [`InstallError::Preflight`].
pub(super) async fn checked(
    cluster: &Cluster,
    wanted: &Installation,
    prepared: PlanResult,
) -> Result<Plan, InstallError> {
    let Reviewed { plan, report } = review(cluster, wanted, prepared).await?;
    match PreflightRefusal::of(&report) {
        Some(refusal) if !wanted.options.skip_checks => return Err(InstallError::Preflight(Box::new(refusal))),
        _ => {}
    }
    for finding in report.findings.iter().filter(|finding| finding.verdict != CheckStatus::Ok) {
        cluster.report(Event::Warning { message: told(finding) });
    }
    Ok(plan)
}

fn told(finding: &Finding) -> String {
    let hint = finding.hint.as_ref().map(|hint| format!(" ({hint})")).unwrap_or_default();
    format!("{}: {}{hint}", finding.check.name(), finding.message)
}

/// Checks the cluster, if the plan writes anything. When there is no plan
/// because the API server refuses, the checks say why where they can.
///
/// # Errors
/// What kept the plan from being made; [`InstallError::Preflight`] where checks
/// explain it.
pub async fn review(cluster: &Cluster, wanted: &Installation, prepared: PlanResult) -> Result<Reviewed, InstallError> {
    let (plan, installed) = match prepared {
        Ok(prepared) => prepared,
        Err(error) if is_refusal(&error) => return Err(explained(cluster, wanted, error).await),
        Err(error) => return Err(error),
    };
    if plan.is_empty() {
        return Ok(Reviewed { plan, report: Report::default() });
    }
    let mut extra = ExtraOperations::from(&plan);
    if wanted.options.adopt {
        extra.releases.insert(wanted.rendered.operator_namespace.clone());
    }
    let report = collect::before(cluster, &wanted.rendered, &extra).await;
    let mut findings = report.map_err(|error| InstallError::Observe(vec![error]))?.findings;
    findings.extend(image::check::outdated(wanted, installed.as_ref()));
    Ok(Reviewed { plan, report: Report::new(findings) })
}

/// Whether the API server has answered, and said no.
fn is_refusal(error: &InstallError) -> bool {
    let refused = |error: &RequestError| {
        matches!(
            error,
            RequestError::Forbidden { .. }
                | RequestError::Refused { .. }
                | RequestError::Malformed { .. }
                | RequestError::Conflict { .. }
                | RequestError::NotServed { .. }
        )
    };
    match error {
        InstallError::Observe(errors) => errors.iter().any(refused),
        InstallError::Record(RecordError::Request { source, .. })
        | InstallError::Adopt(AdoptError::Request(source)) => refused(source),
        _ => false,
    }
}

/// The error with the findings that fail; as it was when none does.
async fn explained(cluster: &Cluster, wanted: &Installation, error: InstallError) -> InstallError {
    let rendered = &wanted.rendered;
    let record = record::load(cluster, &rendered.operator_namespace).await.ok().flatten();
    let mut extra = permissions::extra_operations(cluster, rendered, record.as_ref()).await.unwrap_or_default();
    if wanted.options.adopt {
        extra.releases.insert(rendered.operator_namespace.clone());
    }
    let Ok(report) = collect::before(cluster, rendered, &extra).await else { return error };
    let Some(mut refusal) = PreflightRefusal::of(&report) else { return error };
    refusal.others = unexplained(error, &refusal.findings).into_iter().map(|error| (error, None)).collect();
    InstallError::Preflight(Box::new(refusal))
}

/// The individual planning errors, except those that failed checks already report: missing
/// permissions, terminating namespaces and provided Secrets.
pub(crate) fn unexplained(error: InstallError, findings: &[Finding]) -> Vec<InstallError> {
    let fails = |check: Check| findings.iter().any(|f| f.check == check && f.verdict == CheckStatus::Fail);
    let ends = |causes: &[Cause]| causes.iter().any(|cause| cause.reason == "NamespaceTerminating");
    let is_told = |error: &RequestError| match error {
        RequestError::Forbidden { .. } => fails(Check::PERMISSIONS),
        RequestError::Refused { causes, .. } => fails(Check::NAMESPACES) && ends(causes),
        _ => false,
    };
    match error {
        InstallError::Observe(errors) => {
            errors.into_iter().filter(|error| !is_told(error)).map(|error| InstallError::Observe(vec![error])).collect()
        }
        InstallError::Record(RecordError::Request { source, .. })
        | InstallError::Adopt(AdoptError::Request(source))
            if is_told(&source) =>
        {
            Vec::new()
        }
        InstallError::Certificates(IssueError::NotProvided(_)) if fails(Check::SECRETS) => Vec::new(),
        other => vec![other],
    }
}
