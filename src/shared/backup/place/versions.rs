//! In a bucket with versions, a deletion frees nothing until a lifecycle rule does. IO: the bucket's rules.

use roxmltree::{Document, Node};
use rusty_s3::Method;

use super::refusal::{Refusal, elements, text};
use super::s3::{Bucket, Request};
use crate::warning::Warning;

pub(super) async fn warning(bucket: &Bucket, prefix: &str) -> Option<Warning> {
    if !bucket.keeps_versions() {
        return None;
    }
    let is_none = |error: &anyhow::Error| {
        error.downcast_ref::<Refusal>().is_some_and(|refusal| refusal.code == "NoSuchLifecycleConfiguration")
    };
    let (why, more) = match bucket.ask(&Request::new(Method::Get, "", &[("lifecycle", "")])).await {
        Ok((_, rules)) if expire(&rules, prefix) => return None,
        Err(error) if !is_none(&error) => {
            ("its lifecycle rules cannot be read", ", and allow the key to read the rules")
        }
        _ => ("no lifecycle rule expires them", ""),
    };
    let message = format!(
        "the bucket {} keeps the versions of deleted backups, and {why}, so they may cost money and stay readable",
        bucket.name()
    );
    Some(Warning { message, hint: format!("add a rule for noncurrent versions{more}") })
}

/// Whether one of the rules ends all noncurrent versions below the prefix.
fn expire(rules: &str, prefix: &str) -> bool {
    let Ok(document) = Document::parse(rules) else { return false };
    let narrows = |part: Node<'_, '_>| match part.tag_name().name() {
        "Prefix" => !prefix.starts_with(part.text().unwrap_or_default()),
        name => matches!(name, "Tag" | "ObjectSizeLessThan" | "ObjectSizeGreaterThan" | "NewerNoncurrentVersions"),
    };
    elements(&document, "Rule").any(|rule| {
        text(rule, "Status") == Some("Enabled")
            && rule.children().any(|part| part.has_tag_name("NoncurrentVersionExpiration"))
            && !rule.descendants().any(narrows)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rule_for_all_noncurrent_versions_of_the_place_counts() {
        let old = "<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays></NoncurrentVersionExpiration>";
        for (status, filter, action, counts) in [
            ("Enabled", "<Filter/>", old, true),
            ("Enabled", "<Prefix></Prefix>", old, true),
            ("Enabled", "<Filter><Prefix>prod/</Prefix></Filter>", old, true),
            ("Enabled", "<Filter><Prefix>prod/archives/</Prefix></Filter>", old, false),
            ("Enabled", "<Filter><And><Tag><Key>a</Key></Tag></And></Filter>", old, false),
            ("Disabled", "<Filter/>", old, false),
            ("Enabled", "<Filter/>", "<Expiration><Days>7</Days></Expiration>", false),
        ] {
            let rule = format!("<Rule><Status>{status}</Status>{filter}{action}</Rule>");
            let rules = format!("<LifecycleConfiguration>{rule}</LifecycleConfiguration>");
            assert_eq!(expire(&rules, "prod/"), counts, "{rule}");
        }
    }
}
