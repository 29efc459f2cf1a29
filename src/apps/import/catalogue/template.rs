//! One template: its files, and what they say about it. Pure.

use std::collections::BTreeMap;

use bko_base::printable;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

const MAX_NAME_BYTES: usize = 64;
const MAX_DESCRIPTION_CHARS: usize = 300;
const MAX_TAG_CHARS: usize = 40;
const MAX_TAGS: usize = 20;

/// The name under which the importer gets a template of Coolify.
pub(super) const COOLIFY_FILE: &str = "compose.yaml";
pub(super) const DOKPLOY_FILE: &str = "docker-compose.yml";
pub(super) const DOKPLOY_METADATA: &str = "meta.json";

/// A template with its files.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct Template {
    /// What the list of templates says about it.
    pub(crate) about: About,
    /// The text of its Compose file and of the files beside it, by name.
    pub(crate) files: BTreeMap<String, String>,
}

/// What a template says about itself. Each text is one line without control characters.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "TemplateAbout")]
pub(crate) struct About {
    /// The name of its file or folder.
    pub(crate) name: String,
    /// It may be empty.
    pub(crate) description: String,
    /// Words to find it by.
    pub(crate) tags: Vec<String>,
}

/// Refuses a name that would not be safe in a URL or in a suggested command.
pub(crate) fn check_name(name: &str) -> Result<(), String> {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    if is_plain && name.len() <= MAX_NAME_BYTES && name.starts_with(|first: char| first.is_ascii_alphanumeric()) {
        return Ok(());
    }
    Err(format!(
        "a template's name has up to {MAX_NAME_BYTES} letters, digits, dots, dashes and underscores, and begins with a \
         letter or a digit"
    ))
}

impl Template {
    /// None if the template asks not to be offered.
    pub(super) fn of_coolify(name: &str, files: BTreeMap<String, String>) -> Option<Self> {
        let text = files.get(COOLIFY_FILE)?;
        if header(text, "ignore") == "true" {
            return None;
        }
        let tags = header(text, "category").split(',').chain(header(text, "tags").split(','));
        let about = About::new(name, header(text, "slogan"), tags);
        Some(Self { about, files })
    }

    /// None if the folder has no Compose file. A template works without its metadata.
    pub(super) fn of_dokploy(name: &str, mut files: BTreeMap<String, String>) -> Option<Self> {
        let metadata = files.remove(DOKPLOY_METADATA).unwrap_or_default();
        let metadata: Value = bko_base::json::from_slice(metadata.as_bytes()).unwrap_or_default();
        let tags = metadata["tags"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let about = About::new(name, metadata["description"].as_str().unwrap_or_default(), tags);
        files.contains_key(DOKPLOY_FILE).then_some(Self { about, files })
    }
}

/// The value of a comment such as `# slogan: A blog` at the top of a template of Coolify.
fn header<'a>(text: &'a str, key: &str) -> &'a str {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let mut pairs = lines.map_while(|line| line.strip_prefix('#')).filter_map(|comment| comment.split_once(':'));
    pairs.find(|(name, _)| name.trim() == key).map_or("", |(_, value)| value.trim().trim_matches('"'))
}

impl About {
    fn new<'a>(name: &str, description: &str, tags: impl Iterator<Item = &'a str>) -> Self {
        let mut distinct = Vec::new();
        for tag in tags.take(MAX_TAGS).map(|tag| printable::line(tag, MAX_TAG_CHARS)) {
            if !tag.is_empty() && !distinct.contains(&tag) {
                distinct.push(tag);
            }
        }
        Self { name: name.to_owned(), description: printable::line(description, MAX_DESCRIPTION_CHARS), tags: distinct }
    }

    /// Whether each word is part of the name, the description or a tag, in any case.
    pub(crate) fn matches(&self, words: &[String]) -> bool {
        let text = format!("{} {} {}", self.name, self.description, self.tags.join(" ")).to_lowercase();
        words.iter().all(|word| text.contains(&word.to_lowercase()))
    }
}
