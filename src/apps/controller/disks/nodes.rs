//! Joins the agents' answers with the claims, and keeps the last figures of a node that does not answer. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::disk::measurement::Measurement;
use bko_apps_core::disk::policy::{AppClaim, Round, SharedDisk};
use bko_apps_core::disk::{Claim, Disk, Report};
use bko_base::printable;
use jiff::Timestamp;

use super::agents::Answers;
use super::claims::BoundClaim;

/// An agent may be away for this long, as during an upgrade, before the report has an error.
const SILENCE_SECONDS: i64 = 60;

/// What is known of each node, by its name.
pub(super) struct Nodes {
    disks: BTreeMap<String, Disk>,
    failing_since: BTreeMap<String, Timestamp>,
}

impl Nodes {
    pub(super) fn new(stored: Report) -> Self {
        let disks = stored.disks.into_iter().map(|disk| (disk.node.clone(), disk)).collect();
        Self { disks, failing_since: BTreeMap::new() }
    }

    pub(super) fn names(&self) -> BTreeSet<String> {
        self.disks.keys().cloned().collect()
    }

    pub(super) fn report(&self) -> Report {
        Report { format: Report::FORMAT, disks: self.disks.values().cloned().collect() }
    }

    /// Takes one round's answers, and returns the fresh figures. No decision rests on the older ones.
    pub(super) fn update(&mut self, answers: Answers, claims: &BTreeMap<String, BoundClaim>, now: Timestamp) -> Round {
        self.disks.retain(|node, _| answers.contains_key(node));
        self.failing_since.retain(|node, _| answers.get(node).is_some_and(Result::is_err));
        let mut round = Round { is_complete: !answers.is_empty(), ..Round::default() };
        for (node, answer) in answers {
            match answer {
                Ok(measurement) => {
                    round.is_complete &= measurement.folders.iter().all(|folder| folder.usage.is_some());
                    let disk = self.disk(&node, now);
                    disk.measured_at = now;
                    round.disks.push(refresh(disk, &measurement, claims));
                }
                Err(error) => {
                    round.is_complete = false;
                    let since = *self.failing_since.entry(node.clone()).or_insert(now);
                    if now.duration_since(since).as_secs() >= SILENCE_SECONDS {
                        self.disk(&node, now).error = Some(format!("the node's agent reports no disk usage: {error}"));
                    }
                }
            }
        }
        round
    }

    fn disk(&mut self, node: &str, now: Timestamp) -> &mut Disk {
        self.disks.entry(node.into()).or_insert_with(|| Disk { node: node.into(), measured_at: now, ..Disk::default() })
    }
}

/// Writes a measurement into the report's disk, and returns the part that the policy judges.
fn refresh(disk: &mut Disk, measurement: &Measurement, claims: &BTreeMap<String, BoundClaim>) -> SharedDisk {
    let (space, earlier) = (measurement.space, std::mem::take(&mut disk.claims));
    (disk.capacity_bytes, disk.available_bytes) = (space.capacity_bytes, space.available_bytes);
    disk.image_bytes = measurement.image_bytes;
    disk.error = measurement.runtime_error.as_ref().map(|error| {
        format!("unused images cannot be removed through apps.nodes.runtimeSocket: {}", printable::line(error, 200))
    });
    let mut shared = SharedDisk { space, claims: Vec::new() };
    for folder in &measurement.folders {
        let Some(bound) = claims.get(folder.volume()) else { continue };
        let Claim { namespace, name, .. } = &bound.claim;
        // A copy that somebody has made beside the folder begins with the same volume.
        if folder.name != folder.volume() && !folder.name.ends_with(&format!("_{namespace}_{name}")) {
            continue;
        }
        let Some(usage) = folder.usage else {
            // A restarted agent has not finished its first walk.
            disk.claims.extend(earlier.iter().find(|old| old.namespace == *namespace && old.name == *name).cloned());
            continue;
        };
        if let Some(error) = &folder.error {
            let error = printable::line(error, 200);
            disk.error = Some(format!("some files of the claim {namespace}/{name} are not counted: {error}"));
        }
        let claim = Claim { used_bytes: usage.bytes, ..bound.claim.clone() };
        if bound.is_written_by_app {
            shared.claims.push(AppClaim {
                claim: claim.clone(),
                measured_at: usage.at,
                is_preview: bound.is_preview,
                grace_seconds: bound.grace_seconds,
            });
        }
        disk.claims.push(claim);
    }
    disk.claims.sort_by(|a, b| (&a.namespace, &a.name).cmp(&(&b.namespace, &b.name)));
    shared
}

#[cfg(test)]
mod tests {
    use bko_apps_core::disk::measurement::{Folder, Usage};

    use super::*;

    fn measured(bytes: Option<u64>) -> Measurement {
        let usage = bytes.map(|bytes| Usage { bytes, ..Usage::default() });
        let names = ["pvc-1_app-a_vol-data", "pvc-1_app-a_vol-data.copy", "pvc-2_app-a_dumps", "pvc-3_app-a_vol-data"];
        let folders = names.map(|name| Folder { name: name.into(), usage, error: None }).into();
        Measurement { folders, ..Measurement::default() }
    }

    fn update(nodes: &mut Nodes, second: i64, answer: Result<Measurement, String>) -> Round {
        let claims =
            [("pvc-1", "vol-data", true), ("pvc-2", "dumps", false)].map(|(volume, name, is_written_by_app)| {
                let claim = Claim { namespace: "app-a".into(), name: name.into(), ..Claim::default() };
                (volume.to_owned(), BoundClaim { claim, is_written_by_app, is_preview: false, grace_seconds: 0 })
            });
        nodes.update([("one".to_owned(), answer)].into(), &claims.into(), Timestamp::from_second(second).unwrap())
    }

    fn usage(nodes: &Nodes) -> Vec<(&str, u64)> {
        nodes.disks["one"].claims.iter().map(|claim| (claim.name.as_str(), claim.used_bytes)).collect()
    }

    #[test]
    fn all_bound_claims_are_reported_and_only_those_of_apps_are_judged() {
        let mut nodes = Nodes::new(Report::default());
        let round = update(&mut nodes, 0, Ok(measured(Some(7))));
        assert_eq!(usage(&nodes), [("dumps", 7), ("vol-data", 7)]);
        assert_eq!(Vec::from_iter(round.disks[0].claims.iter().map(|it| it.claim.name.as_str())), ["vol-data"]);
        assert!(round.is_complete);
    }

    #[test]
    fn old_figures_outlast_an_absent_agent_and_decide_nothing() {
        let mut nodes = Nodes::new(Report::default());
        update(&mut nodes, 0, Ok(measured(Some(7))));
        let away = || Err("refused".to_owned());
        for (second, answer, has_error) in [(1, away(), false), (61, away(), true), (62, Ok(measured(None)), false)] {
            let round = update(&mut nodes, second, answer);
            assert!(!round.is_complete && round.disks.iter().all(|disk| disk.claims.is_empty()));
            assert_eq!(usage(&nodes), [("dumps", 7), ("vol-data", 7)]);
            assert_eq!(nodes.disks["one"].error.is_some(), has_error);
        }
        assert!(!nodes.update(Answers::new(), &BTreeMap::new(), Timestamp::UNIX_EPOCH).is_complete);
        assert!(nodes.report().disks.is_empty());
    }

    #[test]
    fn a_broken_runtime_socket_is_reported_and_the_claims_are_still_judged() {
        let mut nodes = Nodes::new(Report::default());
        let round =
            update(&mut nodes, 0, Ok(Measurement { runtime_error: Some("refused".into()), ..measured(Some(7)) }));
        assert!(nodes.disks["one"].error.as_ref().unwrap().ends_with("apps.nodes.runtimeSocket: refused"));
        assert_eq!(round.disks[0].claims.len(), 1);
    }
}
