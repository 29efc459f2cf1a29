//! Rewords the API server's refusal of an object that exceeds a ResourceQuota. Pure.

use bko_base::printable;

/// Says which limits are exceeded, or returns `None` for any other message.
///
/// The API server writes `exceeded quota: NAME, requested: a=1,b=2, used: a=9,b=9, limited: a=9,b=9`.
pub fn describe(message: &str) -> Option<String> {
    let (quota, rest) = message.split_once("exceeded quota: ")?.1.split_once(", requested: ")?;
    let (requested, rest) = rest.split_once(", used: ")?;
    let (used, limited) = rest.split_once(", limited: ")?;
    let excess = |entry: &str| {
        let (resource, wanted) = entry.split_once('=')?;
        let (in_use, limit) = (amount(used, resource)?, amount(limited, resource)?);
        Some(format!("{wanted} of {resource} in addition to the {in_use} in use, and the limit is {limit}"))
    };
    let all: Vec<String> = requested.split(',').map(excess).collect::<Option<_>>()?;
    Some(printable::line(&format!("the quota \"{quota}\" is exceeded: it needs {}", all.join("; it needs ")), 500))
}

fn amount<'a>(list: &'a str, resource: &str) -> Option<&'a str> {
    list.split(',').find_map(|entry| entry.strip_prefix(resource)?.strip_prefix('='))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_exceeded_limit_is_named_with_its_amounts() {
        let message = "persistentvolumeclaims \"vol-a\" is forbidden: exceeded quota: bko, requested: \
            pods=1,requests.storage=5Gi, used: pods=9,requests.storage=8Gi, limited: pods=9,requests.storage=10Gi";
        assert_eq!(
            describe(message).unwrap(),
            "the quota \"bko\" is exceeded: it needs 1 of pods in addition to the 9 in use, and the limit is 9; it \
             needs 5Gi of requests.storage in addition to the 8Gi in use, and the limit is 10Gi"
        );
        assert_eq!(["is forbidden: User \"a\"", "exceeded quota: bko"].map(describe), [None, None]);
    }
}
