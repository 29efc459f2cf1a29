//! The one fault for all drift that the console has reported. Pure.

use bko_core::drift::{DriftedObject, MAX_OBJECTS};

use crate::message::LONGEST_DETAIL;
use crate::sight::{Fault, Sight};

/// The key of the fault.
pub(crate) const KEY: &str = "drift";
const ADVICE: &str = "To keep a change, put it into your values or patches before you run the command";
/// Leaves space in a message for the count of the other objects, and for the advice.
const LONGEST_LIST: usize = LONGEST_DETAIL - ADVICE.len() - 40;

pub(crate) fn judge(objects: &[DriftedObject]) -> (String, Sight) {
    if objects.is_empty() {
        return (KEY.into(), Sight::Well);
    }
    let fault = Fault {
        kind: "drift",
        title: "Objects of the platform differ from what was installed".into(),
        detail: format!("{}. {ADVICE}", list(objects)),
        command: "bko-install cluster init --force-conflicts".into(),
        occurrence: Vec::from_iter(objects.iter().map(|drifted| drifted.object.as_str())).join("\n"),
        ..Fault::default()
    };
    (KEY.into(), Sight::Failing(fault))
}

/// Names as many objects as fit into a message, and counts the others.
fn list(objects: &[DriftedObject]) -> String {
    let (mut parts, mut length) = (Vec::new(), 0);
    for DriftedObject { object, fields } in objects {
        let part = if fields.is_empty() {
            format!("{object} was deleted")
        } else {
            format!("{object}: {}", fields.join(", "))
        };
        length += part.len() + "; ".len();
        if length > LONGEST_LIST && !parts.is_empty() {
            let at_least = if objects.len() < MAX_OBJECTS { "" } else { "at least " };
            parts.push(format!("and {at_least}{} more", objects.len() - parts.len()));
            break;
        }
        parts.push(part);
    }
    parts.join("; ")
}

/// Only a further object is worth another message. A partial repair is not.
pub(crate) fn quiet_occurrence(reported: &str, current: &str) -> Option<String> {
    current.lines().all(|object| reported.lines().any(|known| known == object)).then(|| current.into())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use jiff::Timestamp;

    use super::*;
    use crate::ledger::Ledger;
    use crate::sight::Sights;

    fn deleted(name: impl std::fmt::Display) -> DriftedObject {
        DriftedObject { object: format!("Service n/{name}"), fields: Vec::new() }
    }

    fn detail(objects: &[DriftedObject]) -> String {
        let (_, Sight::Failing(fault)) = judge(objects) else { panic!("no fault") };
        fault.detail
    }

    #[test]
    fn a_message_names_objects_and_fields_and_counts_what_does_not_fit() {
        let edited = DriftedObject { fields: vec![".spec.type".into(), ".spec.selector.a".into()], ..deleted("a") };
        let want = format!("Service n/a: .spec.type, .spec.selector.a; Service n/b was deleted. {ADVICE}");
        assert_eq!(detail(&[edited, deleted("b")]), want);
        let long = detail(&Vec::from_iter((0..60).map(deleted)));
        let rest = format!("; and {} more. {ADVICE}", 60 - long.matches("was deleted").count());
        assert!(long.len() <= LONGEST_DETAIL && long.ends_with(&rest), "{long}");
    }

    #[test]
    fn drift_is_reported_again_only_for_a_further_object_and_resolved_once() {
        let mut ledger = Ledger::default();
        ledger.address(&BTreeSet::from(["ops".to_owned()]));
        let sent = ["", "ab", "ab", "a", "ac", "c", "", ""].map(|names| {
            let sights = Sights::from([judge(&Vec::from_iter(names.chars().map(deleted)))]);
            ledger.observe(&sights, |_| false, Timestamp::UNIX_EPOCH);
            ledger.waiting("ops")
        });
        assert_eq!(sent, [0, 1, 1, 1, 2, 2, 3, 3]);
        assert!(ledger.open.is_empty());
    }
}
