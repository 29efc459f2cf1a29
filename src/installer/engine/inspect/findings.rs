//! The findings of `cluster check` that reading gives, and the checks that are left out. IO: that of those checks.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bko_base::printable::printable;
use bko_core::certificate::Mode;
use bko_core::family;
use bko_core::manifest::Rendered;
use bko_core::preflight::{self, Check, CheckStatus, Report};

use super::view::{CHECK, Finding, Unchecked};
use crate::cli::platform::Platform;
use crate::cluster::{Cluster, RequestError};
use crate::collect;

const DRY_RUN: &str = "this check needs a dry run, which requires write permission";
const SECRET: &str = "this check reads Secrets";

pub(super) async fn look(
    cluster: &Cluster,
    platform: &Platform,
    writers: &[&str],
    rendered: Option<&Rendered>,
) -> Result<(Vec<Finding>, Vec<Unchecked>), RequestError> {
    let Some(rendered) = rendered else {
        let why = "these checks need the profile, which is a local file or has values that this version rejects";
        return Ok((Vec::new(), vec![Unchecked::new("all checks, and certificates", why, CHECK)]));
    };
    let (mut found, mut unchecked) = (collect::by_reading(cluster, rendered).await?, left_out(cluster, rendered));
    for extension in platform.of(rendered) {
        let name = extension.family.name;
        if writers.contains(&name) {
            unchecked.push(Unchecked::new(&format!("trials of {name}"), "these checks create pods", CHECK));
        } else {
            found.extend((extension.health)(cluster, rendered).await?);
        }
    }
    let (findings, unseen) = sorted(found);
    unchecked.extend(unseen);
    Ok((findings, unchecked))
}

fn left_out(cluster: &Cluster, rendered: &Rendered) -> Vec<Unchecked> {
    let trials = family::requirements(cluster.families(), rendered).pods;
    let tried = BTreeSet::from_iter(trials.iter().map(|trial| trial.class.check).chain([Check::PODS, Check::PLAN]));
    let of_caller = [
        (Check::PERMISSIONS, "this check is about the installer's account"),
        (Check::IMAGE, "this check is about the installer's executable"),
    ];
    let has_certificates = rendered.mode != Mode::CertManager && !rendered.certificates.is_empty();
    let secrets = [Check::SECRETS].into_iter().chain(has_certificates.then_some(Check::CERTIFICATES));
    let all =
        of_caller.into_iter().chain(tried.into_iter().map(|it| (it, DRY_RUN))).chain(secrets.map(|it| (it, SECRET)));
    all.map(|(check, why)| Unchecked::new(check.name(), why, CHECK)).collect()
}

/// The worst first. What a check could not see is no warning about the cluster.
fn sorted(found: Vec<preflight::Finding>) -> (Vec<Finding>, Vec<Unchecked>) {
    let (mut findings, mut unchecked) = (Vec::new(), Vec::new());
    for finding in Report::new(found).findings {
        let preflight::Finding { check, verdict, .. } = finding;
        let lacked = match finding.missing_permission.as_deref() {
            None if check == Check::LOAD_BALANCER && verdict == CheckStatus::Warn => Some("list all services"),
            lacked => lacked,
        };
        match lacked {
            Some(right) => {
                unchecked.push(Unchecked::new(check.name(), &format!("this account may not {right}"), CHECK))
            }
            None => {
                let (message, hint) = (printable(&finding.message), finding.hint.as_deref().map(printable));
                findings.push(Finding { check: check.name(), verdict, message, hint });
            }
        }
    }
    findings.sort_by_key(|finding| Reverse(finding.verdict));
    (findings, unchecked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_check_could_not_see_is_neither_fine_nor_a_warning() {
        let (findings, unchecked) = sorted(vec![
            Check::SERVER_VERSION.ok("v1"),
            Check::NODES.unseen("list nodes"),
            Check::QUOTA.fail("no room at https://me:hunter2@host", "make some"),
        ]);
        assert_eq!(Vec::from_iter(findings.iter().map(|it| it.check)), ["quota", "server-version"]);
        assert_eq!(
            (&*findings[0].message, findings[0].hint.as_deref()),
            ("no room at https://…@host", Some("make some"))
        );
        let [Unchecked { what, why, command }] = &unchecked[..] else { panic!("{unchecked:?}") };
        assert_eq!([what, why, command], ["nodes", "this account may not list nodes", CHECK]);
    }
}
