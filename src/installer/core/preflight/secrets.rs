//! Secrets that somebody else has to make: what is missing or wrong, and the
//! command that fixes it. Pure.

use jiff::Timestamp;

use super::{Check, Finding};
use crate::certificate::issue::LiveSecrets;
use crate::certificate::{Mode, SecretFault, misplaced, provided};
use crate::manifest::{GeneratedSecret, Rendered};

/// Everything that is wrong, tokens first.
pub fn faults(rendered: &Rendered, live: &LiveSecrets, now: Timestamp) -> Vec<SecretFault> {
    let mut gaps: Vec<_> = rendered.expected.iter().filter_map(|value| value_gap(value, live)).collect();
    match rendered.mode {
        Mode::Provided => gaps.extend(provided(&rendered.certificates, live, rendered.layout, now)),
        Mode::Own => gaps.extend(misplaced(&rendered.certificates, live)),
        Mode::CertManager => {}
    }
    gaps
}

/// Namespaces and names of the Secrets to look at.
pub fn places(rendered: &Rendered) -> Vec<(String, String)> {
    let specs = rendered.certificates.iter().filter(|spec| rendered.mode == Mode::Provided && !spec.is_authority());
    let certificates = specs.map(|spec| (spec.namespace.clone(), spec.secret.clone()));
    let values = rendered.expected.iter().map(|value| (value.namespace.clone(), value.name.clone()));
    values.chain(certificates).collect()
}

/// A finding for each fault of the Secrets, or one that says that there is none.
pub fn check(rendered: &Rendered, live: &LiveSecrets, now: Timestamp) -> Vec<Finding> {
    let finding = |fault: SecretFault| {
        let message = fault.message();
        if fault.fatal { Check::SECRETS.fail(message, fault.hint) } else { Check::SECRETS.warn(message, fault.hint) }
    };
    let mut findings = Vec::from_iter(faults(rendered, live, now).into_iter().map(finding));
    let count = places(rendered).len();
    if findings.is_empty() && count > 0 {
        findings.push(Check::SECRETS.ok(format!("the {count} Secrets that you must create exist")));
    }
    findings
}

fn value_gap(value: &GeneratedSecret, live: &LiveSecrets) -> Option<SecretFault> {
    let GeneratedSecret { namespace, name, key, bytes, .. } = value;
    let why = match live.get(&(namespace.clone(), name.clone())).map(|secret| secret.data.get(key)) {
        None => "is missing".to_owned(),
        Some(None | Some([])) => format!("has no key \"{key}\""),
        Some(Some(_)) => return None,
    };
    let text = value.text(&format!("$(openssl rand -hex {bytes})"));
    let hint = format!(
        "create it with:\n  kubectl create namespace {namespace} --dry-run=client --output=yaml | kubectl apply \
             --server-side --filename=-\n  kubectl --namespace {namespace} create secret generic {name} \
             --from-literal={key}=\"{text}\""
    );
    Some(SecretFault { secret: format!("{namespace}/{name}"), why, hint, fatal: true })
}
