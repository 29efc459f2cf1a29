//! `shpyrd.yaml`: its names, and how open it lets the app be. Pure.
//!
//! The command line reads the file on the user's disk, and a build's Job the one in the source. Both [`find`] it, and
//! what it says reaches the App through [`apply`]. Of a file whose settings do not count, the Job reads the [`outline`].

mod apply;
mod find;
mod keys;
pub mod opening;
pub mod protections;
mod reader;
mod shpyrd;
pub mod source;
mod stack;

use bko_base::document::{self, Document};
use bko_base::fault::Fault;
use bko_base::printable;
use bko_base::value::did_you_mean;
use serde::de::DeserializeOwned;
use serde_json::Value;

pub use self::apply::{added_domains, apply, assign_access, check_access, check_exposure, check_sites};
pub use self::find::{File, find};
pub use self::keys::parse;
pub use self::stack::has_only_process_images;
use crate::api::{Access, Exposure};

/// The first that is there counts.
pub const NAMES: [&str; 3] = ["shpyrd.yaml", SHARED_NAME, "shpyrd.yml"];
/// Other platforms have a file of this name too.
pub const SHARED_NAME: &str = "app.yaml";
/// The fields of an App's spec that the file replaces.
pub const COVERED: [&str; 17] = [
    "build",
    "processes",
    "env",
    "config",
    "compatibility",
    "globals",
    "rollout",
    "rehearsal",
    "updates",
    "domains",
    "tls",
    "edge",
    "allow",
    "exposure",
    "access",
    "bindings",
    "volumes",
];
/// The keys at the top that are no fields of an App's spec.
pub const OWN: [&str; 6] = ["name", "project", "app", "create", "subPath", "catalog"];
/// Keys that the `app.yaml` of any program may have. Only beside another setting do they speak for a file of ours.
const COMMON: [&str; 6] = ["config", "compatibility", "edge", "volumes", "updates", "create"];
/// The keys that close an app.
const CLOSING: [&str; 2] = ["access", "exposure"];

/// As in Compose files, such a key at the top is only a place for anchors.
fn is_extension(key: &str) -> bool {
    key.starts_with("x-")
}

/// What the platform knows of a file.
#[derive(Debug, Default, PartialEq)]
pub struct Outline {
    /// Its `access`; `public` without that key.
    pub access: Access,
    /// Its `exposure`; `external` without that key.
    pub exposure: Exposure,
    /// Its `subPath`.
    pub sub_path: Option<String>,
    /// Its other keys that set something.
    pub unread: Vec<String>,
}

/// A key at the top that is neither ours nor a typo of ours, in a text that has no `processes`. The text need not be
/// YAML: it may be a template.
pub fn foreign(text: &str) -> Option<&str> {
    let keys = text.lines().filter_map(|line| Some(line.split_once(':')?.0));
    let mut keys = keys.filter(|key| !key.is_empty() && key.bytes().all(|is| is.is_ascii_alphabetic() || is == b'_'));
    let has_setting = keys.clone().any(|key| COVERED.contains(&key) && !COMMON.contains(&key));
    let ours = COVERED.into_iter().chain(["name", "project", "create", "subPath"]);
    let ours = ours.filter(|key| has_setting || !COMMON.contains(key));
    let is_ours = keys.clone().any(|key| key == "processes");
    keys.find(|key| !is_ours && did_you_mean(key, ours.clone()).is_empty())
}

/// Reads the file at `place`. None if it is the `app.yaml` of another platform.
///
/// # Errors
/// It is not certain how open the file lets the app be.
pub fn outline(place: &str, text: &str) -> Result<Option<Outline>, Fault> {
    let is_shared = place.rsplit('/').next() == Some(SHARED_NAME);
    // A mistake elsewhere in the file must not make these lines somebody else's.
    let closes = |line: &str| {
        let (key, value) = line.split_once(':').unwrap_or_default();
        CLOSING.contains(&key) && value.split(|c: char| !c.is_ascii_alphabetic()).any(is_closed)
    };
    if is_shared && foreign(text).is_some() && !text.lines().any(closes) {
        return Ok(None);
    }
    let (keys, document) = document::parse_mapping(place, text)?;
    if let Some((path, why)) = stray(&document.value) {
        let name = printable::line(&path.join("."), 80);
        return Err(Fault::at(place, document.line(&path), format!("{name}: {why}")));
    }
    let is_setting = |key: &str| {
        !is_extension(key) && !CLOSING.contains(&key) && !["name", "project", "app", "create"].contains(&key)
    };
    let unread = keys.iter().filter(|(key, value)| is_setting(key) && !value.is_null());
    Ok(Some(Outline {
        access: choice(place, &document, "access", "public, authenticated or identified")?,
        exposure: choice(place, &document, "exposure", "external or internal")?,
        sub_path: document.value["subPath"].as_str().map(str::to_owned),
        unread: unread.map(|(key, _)| printable::line(key, 40)).collect(),
    }))
}

fn choice<T: Default + DeserializeOwned>(place: &str, file: &Document, key: &str, want: &str) -> Result<T, Fault> {
    let value = &file.value[key];
    let wrong = |_| {
        let found = printable::line(&document::describe(value), 40);
        Fault::at(place, file.line(&[key]), format!("{key}: expected {want}, found {found}"))
    };
    bko_base::json::from_value::<Option<T>>(value).map(Option::unwrap_or_default).map_err(wrong)
}

fn is_closed(word: &str) -> bool {
    ["authenticated", "identified", "internal"].contains(&word)
}

/// A key that was meant to close the app, and is misspelt or indented too far.
fn stray(file: &Value) -> Option<(Vec<&str>, String)> {
    file.as_object()?.iter().filter(|(key, _)| !is_extension(key)).find_map(|(key, value)| {
        if !COVERED.contains(&key.as_str()) && !OWN.contains(&key.as_str()) {
            let near = did_you_mean(&key.to_ascii_lowercase(), COVERED.into_iter());
            if CLOSING.iter().any(|closing| near.contains(&format!("\"{closing}\""))) {
                return Some((vec![key.as_str()], format!("unknown key{near}")));
            }
        }
        Some((misplaced(key, value)?, "this key belongs at the top of the file".into()))
    })
}

/// The path from `key` down to a closing key. Variables and the inputs of a catalog may have any name, and a site
/// has an `access` of its own.
fn misplaced<'a>(key: &'a str, value: &'a Value) -> Option<Vec<&'a str>> {
    let below = value.as_object().filter(|_| !["env", "catalog", "sites"].contains(&key))?.iter().find_map(
        |(name, inner)| {
            let closes = CLOSING.contains(&name.as_str()) && inner.as_str().is_some_and(is_closed);
            if closes { Some(vec![name.as_str()]) } else { misplaced(name, inner) }
        },
    )?;
    Some([key].into_iter().chain(below).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_to_write_the_two_keys_is_read() {
        for text in [
            "access: authenticated\nexposure: internal",
            "{\"access\": \"authenticated\", \"exposure\": \"internal\"}",
            "\u{feff}---\r\n'access': >-\r\n  authenticated\r\nexposure: internal # staff\r\n",
            "<<: {access: authenticated, exposure: internal}",
        ] {
            let found = outline("shpyrd.yaml", text).unwrap().unwrap();
            assert_eq!((found.access, found.exposure), (Access::Authenticated, Exposure::Internal), "{text}");
        }
        for text in ["", "name: shop\naccess:\nenv:"] {
            assert_eq!(outline("shpyrd.yaml", text), Ok(Some(Outline::default())), "{text}");
        }
        let other = outline("shpyrd.yaml", "env: {access: internal}\nproceses: {}").unwrap().unwrap();
        assert_eq!(other.unread, ["env", "proceses"]);
    }

    #[test]
    fn what_may_have_been_meant_to_close_the_app_is_a_fault() {
        for (text, want) in [
            ("name: a\naccess: private", "f:2: access: expected public, authenticated or identified, found"),
            ("exposure: [internal]", "f:1: exposure: expected external or internal, found a list"),
            ("acess: authenticated", "f:1: acess: unknown key; did you mean \"access\"?"),
            ("EXPOSURE: internal", "f:1: EXPOSURE: unknown key"),
            ("processes:\n  web:\n    exposure: internal", "f:3: processes.web.exposure: this key belongs at the top"),
            ("access: public\naccess: authenticated", "f:1: duplicate entry"),
            ("name: a\n---\naccess: authenticated", "f:3: expected one YAML document"),
            ("version https://git-lfs.github.com/spec/v1\noid sha256:0\n", "f:1: expected a mapping"),
        ] {
            let said = outline("f", text).unwrap_err().to_string();
            assert!(said.starts_with(want), "{said}");
        }
    }

    #[test]
    fn a_common_word_alone_does_not_make_an_app_yaml_ours() {
        let own = "name: shop\nconfig:\n  port: 8080\n";
        assert_eq!([own, "volume: 11"].map(foreign), [Some("config"), Some("volume")]);
        assert_eq!(foreign("env: {A: a}\nconfig:\n  port: 8080"), None);
        let read = |text: &str| {
            let load = |name: &str| (name == SHARED_NAME).then(|| Ok(text.to_owned()));
            find(std::path::Path::new("."), load).unwrap().0.is_some()
        };
        assert!(!read(own) && read("name: shop\nedge: {compress: true}"));
    }

    #[test]
    fn the_app_yaml_of_another_platform_is_passed_over_unless_it_closes_the_app() {
        for text in ["runtime: go122", "apiVersion: v1\n---\n{{ template }}", "runtime: go122\naccess: admin"] {
            assert_eq!(outline("web/app.yaml", text), Ok(None), "{text}");
        }
        let mixed = outline("app.yaml", "region: eu\naccess: 'authenticated'").unwrap().unwrap();
        assert_eq!(mixed.access, Access::Authenticated);
        assert!(outline("app.yaml", "region: [\nexposure: internal").is_err());
    }
}
