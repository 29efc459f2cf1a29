//! The conditions of a status: how a list of them is read and changed. Pure.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

/// A condition that begins `now`, about this generation of its object.
pub fn new(
    type_: &str,
    holds: bool,
    reason: &str,
    message: &str,
    generation: Option<i64>,
    now: Timestamp,
) -> Condition {
    Condition {
        type_: type_.to_owned(),
        status: if holds { "True" } else { "False" }.to_owned(),
        reason: reason.to_owned(),
        message: message.to_owned(),
        observed_generation: generation,
        last_transition_time: Time(now),
    }
}

/// The condition of this type.
pub fn find<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    conditions.iter().find(|condition| condition.type_ == type_)
}

/// The condition of this type, if it is true.
pub fn find_true<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    find(conditions, type_).filter(|condition| condition.status == "True")
}

/// Whether the condition of this type is there and true.
pub fn is_true(conditions: &[Condition], type_: &str) -> bool {
    find_true(conditions, type_).is_some()
}

/// Adds or replaces a condition. The time of its last transition stays while its status does, so that a steady object
/// causes no write.
pub fn set(conditions: &mut Vec<Condition>, new: Condition) {
    match conditions.iter_mut().find(|old| old.type_ == new.type_) {
        Some(old) if old.status == new.status => {
            *old = Condition { last_transition_time: old.last_transition_time.clone(), ..new };
        }
        Some(old) => *old = new,
        None => conditions.push(new),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_transition_time_moves_only_with_the_status() {
        let ready = |holds, reason, at| new("Ready", holds, reason, "", None, Timestamp::from_second(at).unwrap());
        let mut conditions = Vec::new();
        set(&mut conditions, ready(false, "Starting", 1));
        set(&mut conditions, ready(false, "Pulling", 2));
        assert_eq!(conditions, [ready(false, "Pulling", 1)]);
        assert!(!is_true(&conditions, "Ready"));
        set(&mut conditions, ready(true, "Running", 3));
        assert_eq!(conditions, [ready(true, "Running", 3)]);
        assert!(is_true(&conditions, "Ready"));
    }
}
