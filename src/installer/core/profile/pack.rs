//! A packed profile: profiles together with the files that they name, as one JSON text. Pure.
//!
//! The command line packs a profile that has components, patches or labels. The cluster and each backup keep the same
//! text without the data of Secrets, so its format has a version.

pub(crate) mod documents;
mod spelling;

use std::collections::BTreeMap;
use std::fmt;

use bko_base::document::parse_mapping;
use bko_base::fault::{Fault, Faults, unless};
use bko_base::{json, yaml};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::manifest::customize;
use crate::plan::{MASK, is_secret};
pub use documents::Manifest;

/// Version of the format that this executable writes.
const FORMAT: u32 = 1;

/// How every packed profile begins.
const PREFIX: &str = "{\"packedProfile\":";

/// Profiles in the order of `--profile`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pack {
    #[serde(rename = "packedProfile")]
    format: u32,
    /// The profiles.
    pub parts: Vec<Part>,
}

/// One profile of a pack.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The name of a built-in profile, or the path of a file.
    pub name: String,
    /// The text of that file.
    pub text: Option<String>,
    /// The files of each `path`, as the profile writes it. `None` if that path does not exist.
    pub files: BTreeMap<String, Option<Vec<File>>>,
}

/// A file that a profile names, or one in a folder that it names.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    /// Its path, for messages.
    pub path: String,
    /// What it holds.
    pub content: Content,
}

/// What a file holds.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Content {
    /// Plain YAML or JSON that has not been parsed yet.
    Plain(String),
    /// The objects of a plain file.
    Manifests(Vec<Manifest>),
    /// The text of a `.yaml.j2` file.
    Template(String),
    /// The text of a patch.
    Patch(String),
}

/// Leaves the files out, because they may hold Secrets.
impl fmt::Debug for Pack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.parts.iter().map(|part| &part.name)).finish()
    }
}

/// The `path` of each entry of a profile's `components` or `patches`. Faults are reported when the profile is resolved.
pub fn named_paths(profile: &str, key: &str) -> Vec<String> {
    let Ok((map, _)) = parse_mapping("", profile) else { return Vec::new() };
    let entries = map.get(key).and_then(Value::as_array).into_iter().flatten();
    entries.filter_map(|entry| entry["path"].as_str()).map(str::to_owned).collect()
}

/// Whether a profile has patches or labels. Faults are reported when the profile is resolved.
pub fn has_customizations(profile: &str) -> bool {
    parse_mapping("", profile).is_ok_and(|(map, _)| customize::KEYS.iter().any(|key| map.contains_key(*key)))
}

impl Pack {
    /// A pack of these profiles.
    pub fn new(parts: Vec<Part>) -> Self {
        Self { format: FORMAT, parts }
    }

    /// Whether a profile's text is a pack.
    pub fn is_packed(text: &str) -> bool {
        text.starts_with(PREFIX)
    }

    /// Reads the text of a pack.
    ///
    /// # Errors
    /// It is damaged, or a newer release wrote it.
    pub fn read(place: &str, text: &str) -> Result<Self, Fault> {
        let version = text.strip_prefix(PREFIX).and_then(|rest| rest.split([',', '}']).next()?.parse::<u32>().ok());
        if let Some(found) = version.filter(|found| *found > FORMAT) {
            let message = format!("the packed profile has format {found}: use the newer bko-install that wrote it");
            return Err(Fault::of(place, message));
        }
        json::from_slice(text.as_bytes()).map_err(|_| Fault::of(place, "the packed profile is damaged"))
    }

    /// The text of this pack.
    pub fn text(&self) -> String {
        json::to_value(self).to_string()
    }

    /// The files of a path that one of the profiles names.
    pub(crate) fn files(&self, profile: &str, path: &str) -> Option<&[File]> {
        self.parts.iter().rfind(|part| part.name == profile)?.files.get(path)?.as_deref()
    }

    /// Takes the files of paths that do not exist from an earlier pack. Returns the profile and the path of each.
    pub fn fill_from(&mut self, earlier: &Self) -> Vec<(String, String)> {
        let mut filled = Vec::new();
        for Part { name, files, .. } in &mut self.parts {
            for (path, found) in files.iter_mut().filter(|(_, found)| found.is_none()) {
                *found = earlier.files(name, path).map(<[File]>::to_vec);
                if found.is_some() {
                    filled.push((name.clone(), path.clone()));
                }
            }
        }
        filled
    }

    /// The text that may be stored: it has no data of Secrets and no comments of plain files.
    ///
    /// # Errors
    /// Every fault of the plain files.
    pub fn storable_text(&self) -> Result<String, Faults> {
        let mut faults = Vec::new();
        let text = self.parsed(&mut faults).into_storable_text(&mut faults);
        unless(faults, text)
    }

    /// A copy of this pack, with the objects of each plain file instead of its text.
    pub(crate) fn parsed(&self, faults: &mut Vec<Fault>) -> Self {
        let mut parsed = self.clone();
        for file in parsed.files_mut() {
            match &file.content {
                // A failed `helm template > FILE` leaves an empty file, and its earlier objects would be pruned.
                Content::Plain(text) if text.trim().is_empty() => {
                    faults.push(Fault::of(
                        file.path.as_str(),
                        "the file is empty: write its manifests again, or delete it",
                    ));
                }
                Content::Plain(text) => file.content = Content::Manifests(documents::read(&file.path, text, faults)),
                Content::Template(text) => faults.extend(documents::secret_in_template(&file.path, text)),
                Content::Manifests(_) | Content::Patch(_) => {}
            }
        }
        parsed
    }

    /// As [`Self::storable_text`], for a pack that is parsed already.
    pub(crate) fn into_storable_text(mut self, faults: &mut Vec<Fault>) -> String {
        for file in self.files_mut() {
            let Content::Manifests(manifests) = &mut file.content else { continue };
            for manifest in manifests.iter_mut().filter(|manifest| is_secret(&manifest.body)) {
                if let Some(Value::Object(data)) = manifest.body.get_mut("data") {
                    data.values_mut().for_each(|value| *value = MASK.into());
                }
            }
        }
        let text = self.text();
        if text.len() > yaml::MAX_BYTES {
            let message = format!("the components expand to more than the limit of {} MiB", yaml::MAX_BYTES >> 20);
            faults.push(Fault::of("--profile", message));
        }
        text
    }

    fn files_mut(&mut self) -> impl Iterator<Item = &mut File> {
        self.parts.iter_mut().flat_map(|part| part.files.values_mut()).flatten().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What format 1 stores of the pack of [`pack`].
    const STORED: &str = r#"{"packedProfile":1,"parts":[{"name":"p.yaml","text":"description: P","files":{"c":[{"path":"c/s.yaml","content":{"manifests":[{"line":2,"body":{"apiVersion":"v1","kind":"Secret","metadata":{"name":"s"},"data":{"a":"<secret>"}}}]}}]}}]}"#;

    fn pack(files: Option<Vec<File>>) -> Pack {
        let files = BTreeMap::from([("c".to_owned(), files)]);
        Pack::new(vec![Part { name: "p.yaml".into(), text: Some("description: P".into()), files }])
    }

    #[test]
    fn the_stored_text_has_no_secret_and_is_stored_unchanged_a_second_time() {
        let text = "# was: hunter1\napiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData: {a: hunter2}\n";
        let file = File { path: "c/s.yaml".into(), content: Content::Plain(text.into()) };
        assert_eq!(pack(Some(vec![file])).storable_text().unwrap(), STORED);
        assert_eq!(Pack::read("", STORED).unwrap().storable_text().unwrap(), STORED);
    }

    #[test]
    fn a_missing_folder_comes_from_the_earlier_pack() {
        let mut missing = pack(None);
        assert_eq!(missing.fill_from(&Pack::read("", STORED).unwrap()), [("p.yaml".to_owned(), "c".to_owned())]);
        assert_eq!(missing.text(), STORED);
    }

    #[test]
    fn a_newer_or_damaged_pack_is_refused() {
        let said = |text: &str| Pack::read("p", text).unwrap_err().message;
        assert!(said(&STORED.replacen(":1,", ":2,", 1)).contains("has format 2"));
        assert!(said(&STORED[..60]).contains("damaged"));
    }
}
