//! The files `store.toml` that a build gets and returns ([`bko_apps_core::stores`]). IO: the project's mounted Secret.

use std::collections::BTreeMap;
use std::ffi::OsString;

use bko_apps_core::api::BuildFailure;
use bko_apps_core::stores::{self, KEY, LARGEST, LAST_BUILDER, SECRET};

use super::facts::{self, Facts};
use super::{cache_at, is_image};
use crate::farm::{Farm, option, read};
use crate::report::{failure, json};

/// The default builder of the releases that kept stores only in a builder's cache.
const EARLIER_DEFAULT: &str = "docker.io/heroku/builder:24";
/// Shorter values are versions and names, which the log needs.
const SHORTEST_KEY: usize = 16;

/// By the name of each buildpack's folder. A buildpack that has removed its store has an empty text.
pub(super) struct Stores {
    pub(super) texts: BTreeMap<String, String>,
    /// The options of the step that runs the buildpacks. `build.sh` knows their targets.
    pub(super) mounts: String,
    /// The flags that offer the stores as secrets, so that no command line and no Dockerfile has them.
    pub(super) secrets: Vec<OsString>,
}

impl Stores {
    /// Offers the project's stores, unless there are `newer` ones.
    pub(super) fn offer(
        farm: &mut Farm<'_>,
        builder: &str,
        newer: Option<BTreeMap<String, String>>,
    ) -> Result<Self, BuildFailure> {
        let texts = match newer {
            Some(texts) => texts,
            None => mounted(farm, KEY)?.map(|text| parse(&text)).transpose()?.unwrap_or_default(),
        };
        let mut mounts = if texts.is_empty() { other_caches(farm, builder)? } else { String::new() };
        let mut secrets = Vec::new();
        for (number, (buildpack, text)) in texts.iter().enumerate() {
            hide(farm, text);
            let file = farm.write(&format!("stores/{number}"), text)?;
            secrets.push(option(&format!("--secret=id=store.{number},src"), file));
            mounts += &format!("--mount=type=secret,mode=0444,id=store.{number},target=/stores/own/{buildpack} ");
        }
        Ok(Self { texts, mounts, secrets })
    }

    /// The flag that labels the image with the stores after this build. Those of buildpacks that did not run stay.
    pub(super) fn label(&mut self, farm: &mut Farm<'_>, facts: &Facts) -> Result<Option<OsString>, BuildFailure> {
        for (buildpack, text) in &facts.stores {
            if !text.is_empty() || self.texts.contains_key(buildpack) {
                hide(farm, text);
                self.texts.insert(buildpack.clone(), text.clone());
            }
        }
        let Some((largest, _)) = self.texts.iter().max_by_key(|(_, text)| text.len()) else { return Ok(None) };
        let all = json(&self.texts);
        if all.len() > LARGEST {
            let cause = format!(
                "the buildpacks store {} bytes in their store.toml files, mostly {largest}, and the limit is \
                     {LARGEST}; make that buildpack keep large data in a layer",
                all.len()
            );
            return Err(failure("BuildFailed", cause));
        }
        let token = read(&farm.args.credentials_dir.join("token"))?;
        let sealed = stores::seal(token.trim(), &all)
            .ok_or_else(|| failure("JobFailed", "cannot encrypt the buildpacks' store.toml files"))?;
        Ok(Some(option("--label", format!("{}={sealed}", stores::LABEL))))
    }
}

fn mounted(farm: &Farm<'_>, key: &str) -> Result<Option<String>, BuildFailure> {
    let path = farm.args.buildpacks_dir.join(key);
    path.exists().then(|| read(&path)).transpose()
}

/// A parser's message could quote a key.
fn parse(text: &str) -> Result<BTreeMap<String, String>, BuildFailure> {
    let is_sound = |(buildpack, text): (&String, &String)| {
        facts::name("buildpack", buildpack).is_ok() && text.parse::<toml::Table>().is_ok()
    };
    let texts = serde_json::from_str::<BTreeMap<String, String>>(text).ok();
    texts.filter(|texts| text.len() <= LARGEST && texts.iter().all(is_sound)).ok_or_else(|| {
        let cause = format!(
            "{KEY} of the Secret {SECRET} is not valid; expected at most {LARGEST} bytes of a JSON object with \
                 the TOML of each buildpack, so fix it or restore it from a backup"
        );
        failure("InvalidSpec", cause)
    })
}

/// Mounts the caches of other builders, for a project that has its stores only in one of those.
fn other_caches(farm: &Farm<'_>, builder: &str) -> Result<String, BuildFailure> {
    let last = mounted(farm, LAST_BUILDER)?;
    let default = farm.order.default_builder.as_deref();
    let others = [("last", last.as_deref()), ("default", default), ("earlier", Some(EARLIER_DEFAULT))];
    let (mut seen, mut mounts) = (vec![builder], String::new());
    for (role, other) in others {
        // A cache is locked, so one step cannot mount it twice.
        if let Some(other) = other.filter(|other| is_image(other) && !seen.contains(other)) {
            seen.push(other);
            mounts += &format!("{} ", cache_at(other, &format!("/stores/{role}")));
        }
    }
    Ok(mounts)
}

/// Keeps the long values of a store out of the log.
fn hide(farm: &mut Farm<'_>, text: &str) {
    let mut values = Vec::from_iter(text.parse::<toml::Table>().map(toml::Value::Table));
    while let Some(value) = values.pop() {
        match value {
            toml::Value::String(text) if text.len() >= SHORTEST_KEY => farm.log.hide(&text),
            toml::Value::Array(items) => values.extend(items),
            toml::Value::Table(table) => values.extend(table.into_iter().map(|(_, value)| value)),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_that_was_edited_badly_is_refused_without_its_content() {
        assert_eq!(parse(r#"{"a_b": "metadata.k = 'hunter2'", "c": ""}"#).unwrap().len(), 2);
        let large = json(&BTreeMap::from([("a", format!("hunter2 = '{}'", "x".repeat(LARGEST)))]));
        for text in ["", r#""hunter2""#, r#"{"a": "hunter2"}"#, r#"{"a hunter2": ""}"#, r#"{"..": ""}"#, &large] {
            let cause = parse(text).unwrap_err().cause;
            assert!(cause.contains("bko-buildpacks") && !cause.contains("hunter2"), "{cause}");
        }
    }
}
