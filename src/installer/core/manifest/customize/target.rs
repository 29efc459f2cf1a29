//! Which objects a patch applies to, and the nearest objects when there is none.

use bko_base::object::{Object, ObjectId};
use regex::{Regex, RegexBuilder};
use serde_json::Value;

use super::fields;
use super::selector::Selector;

const KEYS: [&str; 7] = ["group", "version", "kind", "name", "namespace", "labelSelector", "annotationSelector"];

/// Most bytes of one compiled regular expression.
const MAX_PATTERN_BYTES: usize = 1 << 20;

/// How many objects a message lists.
const SHOWN_OBJECTS: usize = 3;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Target {
    group: Pattern,
    version: Pattern,
    kind: Pattern,
    name: Pattern,
    namespace: Pattern,
    labels: Selector,
    annotations: Selector,
    /// Whether this is the identity that a patch without `target` has, which must name one object.
    is_identity: bool,
}

#[derive(Clone, Debug, Default)]
enum Pattern {
    #[default]
    Any,
    Exact(String),
    /// The text that the user wrote, and its anchored expression.
    Expression(String, Regex),
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        std::mem::discriminant(self) == std::mem::discriminant(other) && self.text() == other.text()
    }
}

impl Eq for Pattern {}

impl Pattern {
    fn parse(text: &str) -> Option<Self> {
        if text.is_empty() {
            return Some(Self::Any);
        }
        let compile = |pattern: &str| RegexBuilder::new(pattern).size_limit(MAX_PATTERN_BYTES).build().ok();
        // Within the anchors' group, "a)|(b" would be valid and match more than whole names.
        compile(text)?;
        Some(Self::Expression(text.to_owned(), compile(&format!("^(?:{text})$"))?))
    }

    fn text(&self) -> &str {
        match self {
            Self::Any => "",
            Self::Exact(text) | Self::Expression(text, _) => text,
        }
    }

    fn matches(&self, found: &str) -> bool {
        match self {
            Self::Any => true,
            Self::Exact(text) => text == found,
            Self::Expression(_, regex) => regex.is_match(found),
        }
    }
}

impl Target {
    pub(super) fn parse(value: &Value) -> Result<Self, String> {
        let map = fields::mapping(value, &KEYS)?;
        let pattern = |key: &str| -> Result<Pattern, String> {
            let text = fields::text(map, key)?;
            Pattern::parse(text)
                .ok_or_else(|| format!("{key}: expected a regular expression such as \"web-.*\", found {text:?}"))
        };
        let selector = |key: &str| -> Result<Selector, String> {
            Selector::parse(fields::text(map, key)?).map_err(|what| format!("{key}: {what}"))
        };
        Ok(Self {
            group: pattern("group")?,
            version: pattern("version")?,
            kind: pattern("kind")?,
            name: pattern("name")?,
            namespace: pattern("namespace")?,
            labels: selector("labelSelector")?,
            annotations: selector("annotationSelector")?,
            is_identity: false,
        })
    }

    /// The object of this identity. Without a namespace it may be in any, since values choose the namespaces.
    pub(super) fn identity(id: ObjectId) -> Self {
        Self {
            group: Pattern::Exact(id.group),
            version: Pattern::Exact(id.version),
            kind: Pattern::Exact(id.kind),
            name: Pattern::Exact(id.name),
            namespace: id.namespace.map_or(Pattern::Any, Pattern::Exact),
            is_identity: true,
            ..Self::default()
        }
    }

    /// The positions of the matching objects: at least one.
    pub(super) fn select(&self, objects: &[Object]) -> Result<Vec<usize>, String> {
        let found: Vec<usize> = (0..objects.len()).filter(|&at| self.differences(&objects[at]).is_empty()).collect();
        if found.is_empty() {
            return Err(format!("the patch matches no object{}", self.nearest(objects)));
        }
        if self.is_identity && found.len() > 1 {
            let names: Vec<String> = found.iter().take(SHOWN_OBJECTS).map(|&at| objects[at].id.to_string()).collect();
            return Err(format!("the patch matches {}: add metadata.namespace or a target", names.join(" and ")));
        }
        Ok(found)
    }

    /// The keys of the target that an object does not match.
    fn differences(&self, object: &Object) -> Vec<&'static str> {
        let (id, metadata) = (&object.id, &object.body["metadata"]);
        let matches = [
            self.group.matches(&id.group),
            self.version.matches(&id.version),
            self.kind.matches(&id.kind),
            self.name.matches(&id.name),
            self.namespace.matches(id.namespace.as_deref().unwrap_or_default()),
            self.labels.matches(&metadata["labels"]),
            self.annotations.matches(&metadata["annotations"]),
        ];
        KEYS.into_iter().zip(matches).filter(|(_, matches)| !matches).map(|(key, _)| key).collect()
    }

    /// The end of the message for a target without a match.
    fn nearest(&self, objects: &[Object]) -> String {
        let similarity = |pattern: &Pattern, found: &str| {
            if pattern.matches(found) { 1.0 } else { strsim::jaro(pattern.text(), found) }
        };
        let mut ranked = Vec::new();
        for object in objects {
            let (id, differences) = (&object.id, self.differences(object));
            let score = similarity(&self.kind, &id.kind) + similarity(&self.name, &id.name);
            ranked.push((differences, score, id));
        }
        ranked.sort_by(|a, b| a.0.len().cmp(&b.0.len()).then(b.1.total_cmp(&a.1)));
        let nearest: Vec<String> = ranked
            .iter()
            .take(SHOWN_OBJECTS)
            .map(|(differences, _, id)| {
                format!("{id} ({}, differs in {})", id.api_version(), differences.join(" and "))
            })
            .collect();
        if nearest.is_empty() { String::new() } else { format!("; the nearest are {}", nearest.join(", ")) }
    }
}
