//! The lifecycle rules that keep a bucket from growing for ever: BuildKit deletes nothing.
//!
//! In: the bucket's lifecycle configuration as XML. Out: the one to write, if it differs. IO: none.

use bko_base::bucket_rules::{self, NoConfiguration, Rule};
use roxmltree::Document;

/// A manifest whose blobs are gone fails builds, so blobs outlive manifests. An export refreshes only blobs older
/// than a day, and S3 expires once a day.
const BLOB_MARGIN_DAYS: u32 = 2;

/// When objects go.
#[derive(Clone, Copy, Debug)]
pub struct Expiry {
    /// Days after its last export until a cache goes.
    pub days: u32,
    /// Days until an unfinished upload goes.
    pub abort_days: u32,
}

impl Expiry {
    /// The configuration with our rules, or `None` if `live` has them. S3 replaces all rules at once, so the rules of
    /// others are carried over.
    ///
    /// # Errors
    /// `live` cannot be read; writing would then lose its rules.
    pub fn merge(self, live: Option<&str>) -> Result<Option<String>, NoConfiguration> {
        let rule = |folder: &str, days: u32| Rule {
            id: format!("bko-install-{folder}"),
            prefix: Some(format!("{folder}/")),
            days: Some(days.into()),
            abort_days: self.abort_days,
        };
        bucket_rules::merge(
            live,
            &[rule("manifests", self.days), rule("blobs", self.days.saturating_add(BLOB_MARGIN_DAYS))],
        )
    }
}

/// The code of an S3 error, such as `AccessDenied`. The rest of an error may repeat credentials.
pub fn error_code(body: &str) -> Option<String> {
    let document = Document::parse(body).ok()?;
    let code = document.descendants().find(|node| node.has_tag_name("Code"))?.text()?;
    Some(code.chars().filter(char::is_ascii_alphanumeric).take(64).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_prefix_moves_into_a_filter() {
        for (prefix, want) in [
            ("<Prefix>a &amp; b/</Prefix>", "<Filter><Prefix>a &amp; b/</Prefix></Filter>"),
            ("<Prefix/>", "<Filter><Prefix/></Filter>"),
            ("<Filter><And><Prefix>a/</Prefix></And></Filter>", "<Filter><And><Prefix>a/</Prefix></And></Filter>"),
        ] {
            let rule = |part: &str| format!("<Rule><ID>old</ID>{part}<Status>Enabled</Status></Rule>");
            let live = format!("<LifecycleConfiguration xmlns=\"urn:s3\">{}</LifecycleConfiguration>", rule(prefix));
            let merged = Expiry { days: 60, abort_days: 7 }.merge(Some(&live)).unwrap().unwrap();
            assert!(merged.contains(&rule(want)), "{merged}");
        }
    }

    #[test]
    fn our_rules_are_replaced_and_those_of_others_stay() {
        let other = "<Rule><ID>a &amp; b</ID><Expiration><Days>3</Days></Expiration></Rule>";
        let live = format!("<?xml version=\"1.0\"?>\n<LifecycleConfiguration>{other}</LifecycleConfiguration>");
        let merge = |days, live: &str| Expiry { days, abort_days: 7 }.merge(Some(live));
        let first = merge(60, &live).unwrap().unwrap();
        assert_eq!(merge(60, &first).unwrap(), None);
        let second = merge(10, &first).unwrap().unwrap();
        assert_eq!(second.matches("<Rule>").count(), 3, "{second}");
        assert!([other, "<Days>10<", "<Days>12<"].iter().all(|part| second.contains(part)), "{second}");
        assert!(merge(60, "<ListBucketResult/>").is_err() && merge(60, "").is_err());
    }
}
