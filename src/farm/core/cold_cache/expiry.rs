//! The lifecycle rules that keep a bucket from growing for ever: BuildKit deletes nothing.
//!
//! In: the bucket's lifecycle configuration as XML. Out: the one to write, if it differs. IO: none.

use roxmltree::{Document, Node};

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

/// The bucket answered with something else.
#[derive(Debug, thiserror::Error)]
#[error("the answer is no lifecycle configuration")]
pub struct NoConfiguration;

impl Expiry {
    /// The configuration with our rules, or `None` if `live` has them. S3 replaces all rules at once, so the rules of
    /// others are carried over.
    ///
    /// # Errors
    /// `live` cannot be read; writing would then lose its rules.
    pub fn merge(self, live: Option<&str>) -> Result<Option<String>, NoConfiguration> {
        let live = live.unwrap_or("<LifecycleConfiguration/>");
        let document = Document::parse(live).map_err(|_| NoConfiguration)?;
        if !document.root_element().tag_name().name().contains("LifecycleConfiguration") {
            return Err(NoConfiguration);
        }
        let mut others: Vec<_> = document.root_element().children().filter(|node| node.has_tag_name("Rule")).collect();
        let (mut rules, mut same, abort) = (String::new(), true, self.abort_days.to_string());
        for (folder, days) in [("manifests", self.days), ("blobs", self.days.saturating_add(BLOB_MARGIN_DAYS))] {
            let (id, prefix, days) = (format!("bko-install-{folder}"), format!("{folder}/"), days.to_string());
            let wanted: [(&str, &str); 5] = [
                ("ID", &id),
                ("Prefix", &prefix),
                ("Status", "Enabled"),
                ("Days", &days),
                ("DaysAfterInitiation", &abort),
            ];
            same &= others.iter().any(|rule| wanted.iter().all(|(name, value)| text(*rule, name) == Some(*value)));
            others.retain(|rule| text(*rule, "ID") != Some(id.as_str()));
            rules += &format!(
                "<Rule><ID>{id}</ID><Filter><Prefix>{prefix}</Prefix></Filter><Status>Enabled</Status>\
                 <Expiration><Days>{days}</Days></Expiration><AbortIncompleteMultipartUpload>\
                 <DaysAfterInitiation>{abort}</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule>"
            );
        }
        rules.extend(others.iter().map(|rule| with_filter(live, *rule)));
        let namespace = "http://s3.amazonaws.com/doc/2006-03-01/";
        Ok((!same).then(|| format!("<LifecycleConfiguration xmlns=\"{namespace}\">{rules}</LifecycleConfiguration>")))
    }
}

/// The text of a rule. AWS refuses a bare `Prefix` beside rules with a `Filter`, in which it means the same.
fn with_filter(live: &str, rule: Node<'_, '_>) -> String {
    let child = |name: &str| rule.children().find(|node| node.has_tag_name(name));
    let whole = rule.range();
    match (child("Prefix").map(|prefix| prefix.range()), child("Filter")) {
        (Some(bare), None) => {
            let (before, after) = (&live[whole.start..bare.start], &live[bare.end..whole.end]);
            format!("{before}<Filter>{}</Filter>{after}", &live[bare])
        }
        _ => live[whole].to_owned(),
    }
}

/// The code of an S3 error, such as `AccessDenied`. The rest of an error may repeat credentials.
pub fn error_code(body: &str) -> Option<String> {
    let document = Document::parse(body).ok()?;
    Some(text(document.root(), "Code")?.chars().filter(char::is_ascii_alphanumeric).take(64).collect())
}

fn text<'a>(node: Node<'a, '_>, name: &str) -> Option<&'a str> {
    node.descendants().find(|inner| inner.has_tag_name(name))?.text()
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
