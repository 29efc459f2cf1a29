//! What of an installation needs a person. Pure.

use std::cmp::Reverse;

use bko_core::plan::Progress;
use bko_core::preflight::CheckStatus::{self, Fail, Warn};

use super::view::{Concern, Inspection, Validity};

/// How many names a message has.
const NAMED: usize = 3;

/// The worst first. `own` is the version of the executable that looks.
pub(super) fn of(it: &Inspection, own: &str) -> Vec<Concern> {
    let mut all = Vec::from_iter(last_run(it.state));
    all.extend([components(it, own), certificates(it), surroundings(it)].into_iter().flatten());
    for finding in it.findings.iter().filter(|finding| finding.verdict == Fail) {
        let message = format!("the check `{}` fails: {}", finding.check, finding.message);
        all.push(concern(Fail, "findings", message, finding.hint.as_deref().unwrap_or_default()));
    }
    all.sort_by_key(|concern| Reverse(concern.verdict));
    all
}

fn concern(verdict: CheckStatus, section: &'static str, message: impl Into<String>, hint: &str) -> Concern {
    Concern { verdict, section, message: message.into(), hint: hint.into() }
}

/// `a, b, c and 2 more`, unless there are none.
fn some<'a>(names: impl Iterator<Item = &'a String>) -> Option<String> {
    let mut names = Vec::from_iter(names.map(String::as_str));
    match names.split_off(names.len().min(NAMED)).len() {
        0 => Some(names.join(", ")).filter(|text| !text.is_empty()),
        more => Some(format!("{} and {more} more", names.join(", "))),
    }
}

fn last_run(state: Progress) -> Option<Concern> {
    let (verdict, message, hint) = match state {
        Progress::Installed => return None,
        Progress::Failed => (Fail, "the last run failed", "`bko-install cluster history` shows why"),
        Progress::Applying => {
            (Warn, "the last run was interrupted, or is still running", "wait, or run `bko-install cluster init` again")
        }
        Progress::Uninstalling => (
            Warn,
            "an uninstall is running, or was interrupted",
            "run `bko-install cluster uninstall` again, or `bko-install cluster init` to keep the installation",
        ),
    };
    Some(concern(verdict, "revisions", message, hint))
}

fn components(it: &Inspection, own: &str) -> Vec<Concern> {
    let mut all = Vec::new();
    for component in &it.components {
        if let Some(first) = component.pending.iter().find(|object| !object.optional) {
            let message = format!("the component `{}` is not ready: {}: {}", component.name, first.object, first.why);
            all.push(concern(Fail, "components", message, "`bko-install cluster status` shows the details"));
        }
    }
    let mend = match it.exported {
        true => "apply the export again; `bko-install cluster status` shows the difference",
        false => {
            "to keep a change, set it in your values; `bko-install cluster init --force-conflicts` reverts all \
                 other changes"
        }
    };
    let skewed = it.components.iter().flat_map(|one| &one.workloads).filter(|one| !one.skew.is_empty());
    if let Some(names) = some(skewed.map(|one| &one.object)) {
        let hint = format!("wait if a rollout is in progress; otherwise {mend}");
        all.push(concern(
            Warn,
            "components",
            format!("pods are running a different image from the installed one: {names}"),
            &hint,
        ));
    }
    if let Some(images) = some(it.managed.iter().filter(|one| one.is_skewed).map(|one| &one.image)) {
        let message = format!("pods that a server manages still run {images}");
        all.push(concern(
            Warn,
            "managed",
            message,
            "each pod is replaced once it is idle; if one remains, read its events",
        ));
    }
    if it.version != own {
        all.push(concern(
            Warn,
            "components",
            format!("version {} is installed, but this server runs {own}", it.version),
            "wait for the upgrade to finish; `bko-install cluster status` shows its progress",
        ));
    }
    let drifted = some(it.drift.iter().map(|one| &one.object));
    all.extend(drifted.map(|names| concern(Warn, "drift", format!("changed since the installation: {names}"), mend)));
    all
}

fn certificates(it: &Inspection) -> Vec<Concern> {
    let hint =
        "`bko-install certs list` shows details; `bko-install cluster init` renews the certificates that it manages";
    let told = |(state, verdict, what)| {
        let names = some(it.certificates.iter().filter(|one| one.state == state).map(|one| &one.secret))?;
        Some(concern(verdict, "certificates", format!("{what}: {names}"), hint))
    };
    let states = [
        (Validity::Expired, Fail, "certificates have expired"),
        (Validity::Due, Warn, "certificates are due for renewal"),
    ];
    states.into_iter().filter_map(told).collect()
}

fn surroundings(it: &Inspection) -> Vec<Concern> {
    let unled = some(it.leaders.iter().filter(|one| !one.leading).map(|one| &one.lease));
    let ill = some(it.nodes.iter().filter(|one| !one.ready || !one.pressures.is_empty()).map(|one| &one.name));
    let lost = some(it.volumes.iter().filter(|one| one.lost > 0).map(|one| &one.namespace));
    let all = [
        (
            unled,
            Warn,
            "leaders",
            "no server is renewing these Leases:",
            "read the log of the server that should hold the Lease",
        ),
        (
            ill,
            Warn,
            "nodes",
            "nodes are not ready, or are low on memory, disk or process IDs:",
            "`kubectl describe node NAME` shows why",
        ),
        (lost, Fail, "volumes", "claims have lost their volumes in", "`kubectl get pvc -n NAMESPACE` lists them"),
    ];
    let told = |(names, verdict, section, what, hint): (Option<String>, _, _, _, _)| {
        Some(concern(verdict, section, format!("{what} {}", names?), hint))
    };
    all.into_iter().filter_map(told).collect()
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::super::view::{Component, Drift, Finding, Pending, Unchecked};
    use super::*;

    fn inspection() -> Inspection {
        let waits = Pending { object: "Service n/a".into(), why: "no address".into(), optional: true };
        Inspection {
            checked_at: Timestamp::UNIX_EPOCH,
            exported: false,
            state: Progress::Installed,
            profile: "default".into(),
            version: "1".into(),
            image: "i:1".into(),
            namespace: "n".into(),
            attention: Vec::new(),
            components: vec![Component { name: "a".into(), pending: vec![waits], ..Component::default() }],
            compared: 1,
            drift: Vec::new(),
            revisions: Vec::new(),
            certificates: Vec::new(),
            leaders: Vec::new(),
            nodes: Vec::new(),
            volumes: Vec::new(),
            managed: Vec::new(),
            findings: vec![Finding { check: "dns", verdict: Warn, message: "odd".into(), hint: Some("look".into()) }],
            unchecked: vec![Unchecked::new("plan", "why", "how")],
        }
    }

    #[test]
    fn what_is_optional_or_only_a_warning_of_a_check_needs_nobody() {
        assert!(of(&inspection(), "1").is_empty());
        assert_eq!(of(&inspection(), "2")[0].message, "version 1 is installed, but this server runs 2");
    }

    #[test]
    fn failures_come_first_and_an_export_is_mended_by_applying_it() {
        let drift = |name: &str| Drift {
            object: name.into(),
            component: "a".into(),
            fields: vec![],
            more: 0,
            manager: None,
            written_at: None,
        };
        let mut it = Inspection { drift: ["a", "b", "c", "d"].map(drift).into(), ..inspection() };
        (it.findings[0].verdict, it.components[0].pending[0].optional) = (Fail, false);
        let all = of(&it, "1");
        assert_eq!(Vec::from_iter(all.iter().map(|one| one.section)), ["components", "findings", "drift"]);
        assert_eq!((&*all[1].hint, &*all[2].message), ("look", "changed since the installation: a, b, c and 1 more"));
        assert!(all[2].hint.contains("cluster init"));
        assert!(of(&Inspection { exported: true, ..it }, "1")[2].hint.starts_with("apply the export again"));
    }
}
