//! Conditions that state for programs what the message of another condition says to people.
//!
//! In: the conditions of an object. Out: one fact. IO: none.

pub mod legacy;

use bko_base::condition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::api::{READY, RESTORED};

/// The condition of an App while the API server refuses a write. Its reason is the kind of the refused object.
pub(crate) const REFUSED_KIND: &str = "RefusedKind";
/// The condition of restored data whose message is the backup's name. It is true if that backup was verified.
pub const VERIFIED_ORIGIN: &str = "VerifiedOrigin";

/// The message of an App whose Ingress the API server refuses.
pub fn route_refusal(conditions: &[Condition]) -> Option<&str> {
    let ready = condition::find(conditions, READY).filter(|ready| ready.reason == "WriteRefused")?;
    let is_route = condition::find(conditions, REFUSED_KIND).map(|kind| kind.reason == "Ingress");
    is_route.unwrap_or_else(|| legacy::refuses_ingress(&ready.message)).then_some(ready.message.as_str())
}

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
        let ready = |message| new(READY, false, "WriteRefused", message);
        let old = "cannot update Ingress \"shop\": no";
        assert_eq!(route_refusal(&[ready(old)]), Some(old));
        assert_eq!(route_refusal(&[ready("v2: cannot update Ingress")]), None);
        assert_eq!(route_refusal(&[ready(old), new(REFUSED_KIND, true, "Service", "")]), None);
        assert_eq!(route_refusal(&[ready("no"), new(REFUSED_KIND, true, "Ingress", "")]), Some("no"));

        let restored = || new(RESTORED, true, RESTORED, "it began from the backup 1 of \"files\"");
        assert_eq!(verified_origin(&[restored()]), Some("1"));
        assert_eq!(verified_origin(&[restored(), new(VERIFIED_ORIGIN, true, RESTORED, "2")]), Some("2"));
        assert_eq!(verified_origin(&[restored(), new(VERIFIED_ORIGIN, false, RESTORED, "2")]), None);
    }
}
