//! The faults in the controller's report on shared disks, and the apps that were stopped for filling one. Pure.

use std::cmp::Reverse;

use bko_apps_core::claims;
use bko_apps_core::disk::{Claim, Disk, Report, Stop};
use bko_base::quantity::size;

use crate::disks::{self, MEASURED, USAGE};
use crate::faults::{App, Seen, project_of};
use crate::settings::Settings;
use crate::sight::{Fault, Sight, Sights};

/// The prefix of the keys of claims.
pub(crate) const CLAIM: &str = "claim/";
const LARGEST_USERS: usize = 4;

/// What the owner calls a claim, and the command with which its data is reduced.
fn describe(Claim { namespace, name, .. }: &Claim) -> (String, String) {
    match project_of(namespace).zip(claims::owner_by_name(name)) {
        Some((app, (kind, name))) => {
            let command = format!("bko-install app {} {} {name} --app {app}", kind.verb(), kind.row().client_verb);
            (format!("{} {name} of the app {app}", kind.row().noun), command)
        }
        None => (format!("claim {namespace}/{name}"), USAGE.into()),
    }
}

fn figures(claim: &Claim) -> String {
    let exceeded = claim.size_bytes.filter(|_| claim.exceeds_size());
    let limit = exceeded.map(|bytes| format!(", but its size is {}", size(bytes))).unwrap_or_default();
    format!("holds {}{limit}", size(claim.used_bytes))
}

fn stop_key(app: &str) -> String {
    format!("stopped/{app}")
}

pub(crate) fn stop(app: &App) -> Seen {
    let name = app.name()?;
    let sight = Stop::of(&app.metadata).map_or(Sight::Well, |stop| {
        let (what, command) = describe(&stop.claim);
        Sight::Failing(Fault {
            kind: "disk",
            app: Some(name.into()),
            title: format!("The app {name} was stopped because its data is filling the disk"),
            detail: format!("the {what} {}: {}", figures(&stop.claim), claims::stop_hint(name, &stop)),
            command,
            occurrence: stop.since.to_string(),
            ..Fault::default()
        })
    });
    Some((stop_key(name), sight))
}

/// Adds the report to `sights`, which has the stopped apps and the kubelets' figures already.
pub(crate) fn add(sights: &mut Sights, report: &Report, settings: &Settings) {
    for disk in &report.disks {
        sights.insert(format!("measurement/{}", disk.node), measurement(disk));
        for claim in &disk.claims {
            let app = project_of(&claim.namespace);
            let is_stopped = app.is_some_and(|app| matches!(sights.get(&stop_key(app)), Some(Sight::Failing(_))));
            if app.is_some() || settings.namespaces.contains(&claim.namespace) {
                let sight = if is_stopped { Sight::Unsure } else { excess(claim) };
                sights.insert(format!("{CLAIM}{}/{}", claim.namespace, claim.name), sight);
            }
        }
        let key = format!("{MEASURED}{}", disk.node);
        let reported = disks::reported(disk, settings);
        // The two figures have different ages, and may be of different file systems.
        let mut sight = sights.remove(&key).into_iter().chain(reported).max_by_key(disks::severity);
        if let Some(Sight::Failing(fault)) = &mut sight {
            fault.detail.push_str(&largest_users(disk));
        }
        sights.insert(key, sight.unwrap_or(Sight::Unsure));
    }
}

fn measurement(disk: &Disk) -> Sight {
    disk.error.as_ref().map_or(Sight::Well, |error| {
        Sight::Failing(Fault {
            kind: "disk",
            title: format!("The disk of the node {} is not fully protected", disk.node),
            detail: format!("the disk may fill before the platform can act: {error}"),
            command: USAGE.into(),
            is_slow: true,
            ..Fault::default()
        })
    })
}

/// The warning ends 5% below the size, so that a claim at its limit is reported once.
fn excess(claim: &Claim) -> Sight {
    match claim.size_bytes {
        Some(limit) if claim.used_bytes > limit => {
            let ((what, command), app) = (describe(claim), project_of(&claim.namespace));
            let risk = if app.is_some() { ". The app will be stopped if the node's disk gets too full" } else { "" };
            Sight::Failing(Fault {
                kind: "disk",
                app: app.map(Into::into),
                title: format!("The {what} exceeds its size"),
                detail: format!("it {}{risk}", figures(claim)),
                command,
                may_pass: true,
                ..Fault::default()
            })
        }
        Some(limit) if claim.used_bytes > limit - limit / 20 => Sight::Unsure,
        _ => Sight::Well,
    }
}

fn largest_users(disk: &Disk) -> String {
    let mut users = Vec::from_iter(disk.claims.iter().map(|claim| (claim.used_bytes, describe(claim).0)));
    users.extend(disk.image_bytes.map(|bytes| (bytes, "container images".to_owned())));
    let known = users.iter().map(|(bytes, _)| *bytes).fold(disk.available_bytes, u64::saturating_add);
    users.push((disk.capacity_bytes.saturating_sub(known), "other files".into()));
    users.retain(|(bytes, _)| *bytes > 0);
    users.sort_by_key(|(bytes, _)| Reverse(*bytes));
    let named =
        Vec::from_iter(users.iter().take(LARGEST_USERS).map(|(bytes, what)| format!("{what} ({})", size(*bytes))));
    if named.is_empty() { String::new() } else { format!(". Largest users: {}", named.join(", ")) }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::disk::STOPPED;
    use serde_json::json;

    use super::*;

    const VOLUME: &str = "claim/app-shop/vol-uploads";

    fn claim(name: &str, mebibytes: u64) -> Claim {
        Claim {
            namespace: "app-shop".into(),
            name: name.into(),
            used_bytes: mebibytes << 20,
            size_bytes: Some(1 << 30),
        }
    }

    fn judged(mut sights: Sights, error: Option<&str>) -> Sights {
        let disk = Disk {
            node: "one".into(),
            error: error.map(Into::into),
            capacity_bytes: 10 << 30,
            available_bytes: 1 << 30,
            claims: vec![claim("vol-uploads", 7680)],
            ..Disk::default()
        };
        let report = Report { disks: vec![disk], ..Report::default() };
        add(&mut sights, &report, &Settings { disk_percent: 80, ..Settings::default() });
        sights
    }

    #[test]
    fn the_warning_of_a_node_names_its_largest_users() {
        let sights = judged(Sights::from([("disk/one".into(), Sight::Well)]), None);
        let Sight::Failing(fault) = &sights["disk/one"] else { panic!("{sights:?}") };
        let users = "Largest users: volume uploads of the app shop (7.5 GiB), other files (1.5 GiB)";
        assert!(fault.detail.starts_with("90% is used") && fault.detail.ends_with(users), "{}", fault.detail);
        assert_eq!(fault.command, "bko-install cluster usage");
        assert!(matches!(sights[VOLUME], Sight::Failing(_)));
    }

    #[test]
    fn a_report_with_an_error_is_a_fault_and_does_not_overrule_the_kubelet() {
        let sights = judged(Sights::from([("disk/one".into(), Sight::Well)]), Some("no answer"));
        assert!(matches!([&sights["disk/one"], &sights["measurement/one"]], [Sight::Well, Sight::Failing(_)]));
    }

    #[test]
    fn a_stop_is_reported_at_once_and_supersedes_the_warning() {
        for (name, verb) in [("vol-uploads", "volumes shell uploads"), ("postgres-db", "pg psql db")] {
            let note = json!({"claim": claim(name, 7680)}).to_string();
            let app = json!({"metadata": {"namespace": "app-shop", "name": "shop", "annotations": {STOPPED: note}}});
            let sights = judged(Sights::from_iter(stop(&bko_base::json::from_value(&app).unwrap())), None);
            let Sight::Failing(fault) = &sights["stopped/shop"] else { panic!("{sights:?}") };
            assert_eq!(fault.command, format!("bko-install app {verb} --app shop"));
            assert!(!fault.may_pass && sights[VOLUME] == Sight::Unsure);
        }
    }

    #[test]
    fn the_warning_of_a_claim_ends_below_a_margin() {
        let seen = [1025, 1024, 973, 972].map(|mebibytes| excess(&claim("vol-uploads", mebibytes)));
        assert!(matches!(seen, [Sight::Failing(_), Sight::Unsure, Sight::Unsure, Sight::Well]), "{seen:?}");
    }
}
