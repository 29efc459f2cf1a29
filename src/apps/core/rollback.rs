//! What a rollback asks for, and which changes of config vars it would undo. Values go in, and only names are shown.
//! Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Display, Formatter};

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube_core::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::{AppSpec, Release, annotation};

/// So many names fit into a refusal.
const NAMED: usize = 25;

type Variables = BTreeMap<String, ByteString>;

/// What a rollback does with the config vars that have changed since its release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ConfigChoice {
    /// They stay as they are now.
    Keep,
    /// They return to their state in that release.
    Restore,
}

/// The options that follow the release in the annotation `shpyrd.io/rollback-to`, each after a `+`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Options {
    /// Whether processes that write to a volume return to their older images too.
    pub images: bool,
    /// Without it, a rollback that would undo a change of a config var is refused.
    pub config: Option<ConfigChoice>,
    /// The version of the config vars that may be replaced. A rollback can wait for long, and must not undo a later
    /// one.
    pub config_version: Option<String>,
}

impl Options {
    /// Splits a text such as `3+images` into the release and its options.
    ///
    /// # Errors
    /// An option is unknown, or contradicts another.
    pub fn read(text: &str) -> Result<(&str, Self), String> {
        let mut parts = text.split('+');
        let (release, mut options) = (parts.next().unwrap_or_default(), Self::default());
        for part in parts {
            match (part.split_once('=').map_or((part, None), |(name, value)| (name, Some(value))), options.config) {
                (("images", None), _) => options.images = true,
                (("keep-config", None), None) => options.config = Some(ConfigChoice::Keep),
                (("restore-config", version), None) => {
                    (options.config, options.config_version) = (Some(ConfigChoice::Restore), version.map(Into::into));
                }
                _ => return Err("expected only +images, and +keep-config or +restore-config, after the release".into()),
            }
        }
        Ok((release, options))
    }
}

impl Display for Options {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(if self.images { "+images" } else { "" })?;
        match (self.config, &self.config_version) {
            (None, _) => Ok(()),
            (Some(ConfigChoice::Keep), _) => f.write_str("+keep-config"),
            (Some(ConfigChoice::Restore), None) => f.write_str("+restore-config"),
            (Some(ConfigChoice::Restore), Some(version)) => write!(f, "+restore-config={version}"),
        }
    }
}

/// The release that was live before the release `number`.
pub fn previous<'a>(releases: impl IntoIterator<Item = &'a Release>, number: Option<u32>) -> Option<&'a Release> {
    let was_live = |release: &&Release| release.status.as_ref().is_some_and(|status| status.live_at.is_some());
    let earlier = releases.into_iter().filter(was_live).filter(|release| Some(release.spec.number) < number);
    earlier.max_by_key(|release| release.spec.number)
}

/// The return of an app's config vars to those of a release. It has no `Debug`, since it holds values.
pub struct ConfigReturn {
    /// The config vars afterwards.
    pub config: Variables,
    /// The names of those that have been set, changed or unset since that release.
    pub undone: Vec<String>,
}

impl ConfigReturn {
    /// From the `present` config vars to those in the `environment` of a release.
    pub fn new(app: &AppSpec, present: &Variables, environment: &Secret) -> Self {
        let is_listed = |key: &str, name: &str| {
            environment.annotations().get(key).is_some_and(|names| names.split(',').any(|listed| listed == name))
        };
        let old = environment.data.clone().unwrap_or_default();
        let mut config = old.clone();
        config.retain(|name, _| is_listed(annotation::CONFIG_VARS, name));
        let mut undone = BTreeSet::new();
        for (name, value) in present {
            let lacks = |all: &Variables| all.get(name).is_none_or(|old| old.0.is_empty());
            if is_listed(annotation::BOUND_VARS, name) {
                // A binding hid it, so the release does not know its value.
                config.insert(name.clone(), value.clone());
            } else if app.config.contains_key(name) && lacks(&config) {
                // Otherwise a rollback would lose a generated key, and all that is encrypted with it.
                config.insert(name.clone(), value.clone());
                undone.extend((!lacks(&old) && old.get(name) != Some(value)).then(|| name.clone()));
            }
        }
        let differs = |name: &&String| present.get(*name) != config.get(*name);
        undone.extend(present.keys().chain(config.keys()).filter(differs).cloned());
        Self { config, undone: undone.into_iter().collect() }
    }
}

/// Why a rollback to the release `number` needs a choice.
pub fn needs_choice(number: u32, undone: &[String]) -> String {
    let mut names = undone[..undone.len().min(NAMED)].join(", ");
    if undone.len() > NAMED {
        names += &format!(" and {} more", undone.len() - NAMED);
    }
    format!("a rollback to v{number} would undo the changes of these config vars: {names}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn options_are_read_as_they_are_written_and_an_odd_one_is_refused() {
        for text in ["", "+images", "+keep-config", "+images+restore-config", "+restore-config=17"] {
            let request = format!("v3{text}");
            let (release, options) = Options::read(&request).unwrap();
            assert_eq!((release, options.to_string().as_str()), ("v3", text));
        }
        for odd in ["3+", "3+image", "3+keep-config+restore-config", "3+keep-config=1"] {
            assert!(Options::read(odd).is_err(), "{odd}");
        }
    }

    #[test]
    fn every_change_that_the_app_would_lose_is_named() {
        let variables = |text: &str| -> Variables {
            let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
            pairs.map(|(name, value)| (name.to_owned(), ByteString(value.into()))).collect()
        };
        let old = variables("SAME=1 ROTATED=leaked REVOKED=leaked URL=bound OF_ENV=leaked");
        let mut environment = Secret { data: Some(old), ..Secret::default() };
        environment.annotations_mut().insert(annotation::CONFIG_VARS.into(), "REVOKED,ROTATED,SAME".into());
        environment.annotations_mut().insert(annotation::BOUND_VARS.into(), "URL".into());
        let needs = json!({"config": {"GENERATED": {"generate": true}, "OF_ENV": {"required": true}}});
        let present = variables("SAME=1 ROTATED=new ADDED=1 URL=hidden GENERATED=key OF_ENV=new");
        let found = ConfigReturn::new(&bko_base::json::from_value(&needs).unwrap(), &present, &environment);
        assert_eq!(found.undone, ["ADDED", "OF_ENV", "REVOKED", "ROTATED"]);
        assert_eq!(found.config, variables("SAME=1 ROTATED=leaked REVOKED=leaked URL=hidden GENERATED=key OF_ENV=new"));
    }
}
