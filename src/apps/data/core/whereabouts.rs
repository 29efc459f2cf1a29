//! Which backup location the backups in a status lie in. A proof says nothing about another one. Pure.

use bko_apps_core::config::Place;
use bko_base::condition;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::pass::hash;

/// The condition whose message names that location.
const LOCATION: &str = "BackupLocation";
const MOVED: &str = "Moved";

/// A project is not told the address.
fn message(place: &Place) -> String {
    let [endpoint, url] = [&place.endpoint, &place.url].map(|text| text.trim_end_matches('/'));
    format!("backups are stored at {}", hash(&format!("{endpoint} {url}")))
}

/// Whether the status is about another location than this one.
pub fn is_elsewhere(conditions: &[Condition], place: &Place) -> bool {
    !place.url.is_empty() && condition::find(conditions, LOCATION).is_some_and(|told| told.message != message(place))
}

/// When the location has last changed, if there were backups before that.
pub fn moved_at(conditions: &[Condition]) -> Option<Timestamp> {
    condition::find(conditions, LOCATION).filter(|told| told.reason == MOVED).map(|told| told.last_transition_time.0)
}

/// Notes the location from the first backup on. Returns whether it has changed, so that all backups must be forgotten.
pub(crate) fn follow(conditions: &mut Vec<Condition>, place: &Place, has_backups: bool, now: Timestamp) -> bool {
    let has_moved = is_elsewhere(conditions, place);
    let is_first = has_backups && !place.url.is_empty() && condition::find(conditions, LOCATION).is_none();
    if has_moved || is_first {
        let reason = if has_moved { MOVED } else { "First" };
        conditions.retain(|told| told.type_ != LOCATION);
        conditions.push(condition::new(LOCATION, true, reason, &message(place), None, now));
    }
    has_moved
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_another_address_is_another_location() {
        let first = Place { url: "s3://one/a".into(), ..Place::default() };
        for (place, has_moved) in [
            (Place { url: "s3://one/b".into(), ..first.clone() }, true),
            (Place { endpoint: "https://other.test".into(), ..first.clone() }, true),
            (Place { url: "s3://one/a/".into(), secret: "new".into(), log: true, ..first.clone() }, false),
            (Place::default(), false),
        ] {
            let mut conditions = Vec::new();
            assert!(!follow(&mut conditions, &first, true, Timestamp::UNIX_EPOCH));
            assert_eq!(follow(&mut conditions, &place, true, Timestamp::MAX), has_moved, "{place:?}");
            assert_eq!(moved_at(&conditions), has_moved.then_some(Timestamp::MAX));
            assert_eq!(is_elsewhere(&conditions, &first), has_moved);
        }
    }
}
