//! Puts our lifecycle rules among those that an S3 bucket has. Pure.

use roxmltree::{Document, Node};

/// When the objects of a bucket go.
#[derive(Clone, Debug)]
pub struct Rule {
    /// By this it is told from the rules of others. Like the prefix, it is written without escaping.
    pub id: String,
    /// Which objects; all without one.
    pub prefix: Option<String>,
    /// Days until an object goes; never without them.
    pub days: Option<i64>,
    /// Days until an unfinished upload goes.
    pub abort_days: u32,
}

/// The bucket answered with something else.
#[derive(Debug, thiserror::Error)]
#[error("the response is not a lifecycle configuration")]
pub struct NoConfiguration;

impl Rule {
    /// Servers order and complete a rule in their own ways, so only its fields are compared.
    fn matches(&self, live: Node<'_, '_>) -> bool {
        let (days, abort_days) = (self.days.map(|days| days.to_string()), self.abort_days.to_string());
        ["ID", "Prefix", "Status", "Days", "DaysAfterInitiation"].map(|name| text(live, name))
            == [Some(&*self.id), self.prefix.as_deref(), Some("Enabled"), days.as_deref(), Some(&*abort_days)]
    }

    fn xml(&self) -> String {
        let Self { id, prefix, days, abort_days } = self;
        let filter = prefix.as_ref().map(|it| format!("<Filter><Prefix>{it}</Prefix></Filter>")).unwrap_or_default();
        let expiration = days.map(|it| format!("<Expiration><Days>{it}</Days></Expiration>")).unwrap_or_default();
        format!(
            "<Rule><ID>{id}</ID>{filter}<Status>Enabled</Status>{expiration}<AbortIncompleteMultipartUpload>\
             <DaysAfterInitiation>{abort_days}</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule>"
        )
    }
}

/// The configuration to write, or `None` if `live` has our rules. S3 replaces all rules at once, so those of others
/// are carried over.
///
/// # Errors
/// `live` cannot be read; writing would then lose its rules.
pub fn merge(live: Option<&str>, ours: &[Rule]) -> Result<Option<String>, NoConfiguration> {
    let live = live.unwrap_or("<LifecycleConfiguration/>");
    let document = Document::parse(live).map_err(|_| NoConfiguration)?;
    if !document.root_element().tag_name().name().contains("LifecycleConfiguration") {
        return Err(NoConfiguration);
    }
    let present = document.root_element().children().filter(|node| node.has_tag_name("Rule"));
    if ours.iter().all(|rule| present.clone().any(|node| rule.matches(node))) {
        return Ok(None);
    }
    let others = present.filter(|node| ours.iter().all(|rule| text(*node, "ID") != Some(&rule.id)));
    let rules: String = ours.iter().map(Rule::xml).chain(others.map(|node| with_filter(live, node))).collect();
    let namespace = "http://s3.amazonaws.com/doc/2006-03-01/";
    Ok(Some(format!("<LifecycleConfiguration xmlns=\"{namespace}\">{rules}</LifecycleConfiguration>")))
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

fn text<'a>(node: Node<'a, '_>, name: &str) -> Option<&'a str> {
    node.descendants().find(|inner| inner.has_tag_name(name))?.text()
}
