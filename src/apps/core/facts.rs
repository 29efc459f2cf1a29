//! Conditions that state for programs what the message of another condition says to people.
//!
//! In: the conditions of an object. Out: one fact. IO: none.

pub mod legacy;

use bko_base::condition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::api::RESTORED;

/// The condition of restored data whose message is the backup's name. It is true if that backup was verified.
pub const VERIFIED_ORIGIN: &str = "VerifiedOrigin";

/// The name of the verified backup from which a volume, bucket or key-value store was restored.
pub fn verified_origin(conditions: &[Condition]) -> Option<&str> {
    let restored = condition::find_true(conditions, RESTORED)?;
    match condition::find(conditions, VERIFIED_ORIGIN) {
        Some(origin) => (origin.status == "True").then_some(origin.message.as_str()),
        None => legacy::verified_origin(&restored.message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_counts_only_where_the_condition_is_absent() {
        let new = |type_, holds, reason, message| {
            condition::new(type_, holds, reason, message, None, jiff::Timestamp::UNIX_EPOCH)
        };
        let restored = || new(RESTORED, true, RESTORED, "it began from the backup 1 of \"files\"");
        assert_eq!(verified_origin(&[restored()]), Some("1"));
        assert_eq!(verified_origin(&[restored(), new(VERIFIED_ORIGIN, true, RESTORED, "2")]), Some("2"));
        assert_eq!(verified_origin(&[restored(), new(VERIFIED_ORIGIN, false, RESTORED, "2")]), None);
    }
}
