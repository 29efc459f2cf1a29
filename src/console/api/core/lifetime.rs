//! Tells a project from earlier ones of its name, so that its roles and tokens end with it.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// One of the projects that have had a name.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Incarnation {
    /// Identifies the cluster in which it was seen.
    pub cluster: String,
    /// The UID of its object. A restore changes it.
    pub uid: String,
    /// When it was first created. A restore keeps it.
    pub created_at: Timestamp,
}

/// The projects of a cluster, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory {
    /// Identifies the cluster.
    pub cluster: String,
    /// The projects that exist.
    pub existing: BTreeMap<String, Incarnation>,
    /// When each project was destroyed, while the cluster has a record of that.
    pub destroyed: BTreeMap<String, Timestamp>,
    /// Each project's last opening that no request to the console shows, as the object of an audit entry.
    pub openings: BTreeMap<String, String>,
}

impl Inventory {
    /// Whether an incarnation was destroyed, or another has taken its name.
    ///
    /// Only a later event counts, so an outdated cache ends nothing. A project that is merely missing may still be
    /// restored. One from another cluster has moved here, perhaps with a tool that keeps neither UID nor time.
    pub fn has_ended(&self, project: &str, known: &Incarnation) -> bool {
        if known.cluster != self.cluster {
            return false;
        }
        match self.existing.get(project) {
            Some(present) => present.uid != known.uid && present.created_at > known.created_at,
            None => self.destroyed.get(project).is_some_and(|time| *time >= known.created_at),
        }
    }

    /// The incarnation to record for a role or token that has not ended, if its record is absent or outdated.
    pub fn to_record(&self, project: &str, known: Option<&Incarnation>) -> Option<&Incarnation> {
        let present = self.existing.get(project)?;
        let Some(known) = known else { return Some(present) };
        let is_predecessor = present.cluster == known.cluster && present.created_at < known.created_at;
        (present != known && !is_predecessor).then_some(present)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn incarnation(cluster: &str, uid: &str, second: i64) -> Incarnation {
        Incarnation { cluster: cluster.into(), uid: uid.into(), created_at: Timestamp::from_second(second).unwrap() }
    }

    #[test]
    fn only_a_later_project_in_the_same_cluster_ends_the_known_one() {
        let known = incarnation("here", "a", 10);
        for (case, present, has_ended, is_recorded) in [
            ("unchanged", known.clone(), false, false),
            ("created again", incarnation("here", "b", 11), true, true),
            ("restored", incarnation("here", "b", 10), false, true),
            ("its restored time was removed", incarnation("here", "a", 20), false, true),
            ("moved", incarnation("there", "b", 20), false, true),
            ("an outdated cache", incarnation("here", "z", 5), false, false),
        ] {
            let cluster = present.cluster.clone();
            let inventory = Inventory { cluster, existing: [("shop".into(), present)].into(), ..Inventory::default() };
            assert_eq!(inventory.has_ended("shop", &known), has_ended, "{case}");
            assert_eq!(inventory.to_record("shop", Some(&known)).is_some(), is_recorded, "{case}");
        }
    }

    #[test]
    fn a_missing_project_has_ended_only_if_it_was_destroyed() {
        let has_ended = |second: Option<i64>| {
            let destroyed = second.map(|second| ("shop".into(), Timestamp::from_second(second).unwrap()));
            let destroyed = destroyed.into_iter().collect();
            let inventory = Inventory { cluster: "here".into(), destroyed, ..Inventory::default() };
            inventory.has_ended("shop", &incarnation("here", "a", 10))
        };
        assert_eq!([None, Some(9), Some(10)].map(has_ended), [false, false, true]);
    }
}
