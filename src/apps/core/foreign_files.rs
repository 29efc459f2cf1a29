//! The files in which other platforms keep an app's settings. `app init` reads them, and a deploy only names them.
//! Pure: the caller reads the files.

use std::io;

use serde_json::{Map, Value};

/// What a file is written for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// `fly.toml`.
    Fly,
    /// A blueprint of Render.
    Render,
    /// The `app.json` of Heroku and Dokku.
    AppJson,
    /// `heroku.yml`.
    HerokuYml,
    /// A Compose file.
    Compose,
}

/// In the order in which `app init` prefers them. Compose is last, since its file often serves only development.
const NAMES: [(&str, Format); 9] = [
    ("fly.toml", Format::Fly),
    ("render.yaml", Format::Render),
    ("render.yml", Format::Render),
    ("app.json", Format::AppJson),
    ("heroku.yml", Format::HerokuYml),
    ("compose.yaml", Format::Compose),
    ("compose.yml", Format::Compose),
    ("docker-compose.yml", Format::Compose),
    ("docker-compose.yaml", Format::Compose),
];

/// Expo, React Native and others have an `app.json` too, with none of these keys.
const KEYS_OF_APP_JSON: [&str; 10] = [
    "addons",
    "buildpacks",
    "cron",
    "env",
    "environments",
    "formation",
    "healthchecks",
    "repository",
    "scripts",
    "stack",
];

/// Those among the files that `load` gives by name, the preferred one first.
pub fn find(load: impl Fn(&str) -> Option<io::Result<String>>) -> Vec<(&'static str, Format)> {
    let is_there = |(name, format): &(&str, Format)| {
        load(name).is_some_and(|text| *format != Format::AppJson || !text.is_ok_and(|text| is_another_tools(&text)))
    };
    NAMES.into_iter().filter(is_there).collect()
}

fn is_another_tools(app_json: &str) -> bool {
    serde_json::from_str::<Map<String, Value>>(app_json).is_ok_and(|keys| {
        let only_describes = keys.keys().all(|key| ["name", "description"].contains(&key.as_str()));
        !only_describes && !KEYS_OF_APP_JSON.iter().any(|key| keys.contains_key(*key))
    })
}

/// What a deploy says that has no `shpyrd.yaml`.
pub fn warning(load: impl Fn(&str) -> Option<io::Result<String>>) -> Option<String> {
    let names = Vec::from_iter(find(load).into_iter().map(|(name, _)| name));
    let advice = "`bko-install app init` converts these settings to shpyrd.yaml";
    (!names.is_empty()).then(|| format!("warning: a deploy does not read {}; {advice}", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(files: &[(&str, &str)]) -> Option<String> {
        warning(|name| files.iter().find(|file| file.0 == name).map(|file| Ok(file.1.to_owned())))
    }

    #[test]
    fn a_deploy_names_the_files_that_import_reads() {
        let both = said(&[("compose.yaml", ""), ("app.json", r#"{"addons": []}"#)]).unwrap();
        assert!(both.starts_with("warning: a deploy does not read app.json, compose.yaml; "), "{both}");
        assert!(said(&[("app.json", "{broken")]).is_some());
        assert_eq!(said(&[("app.json", r#"{"expo": {}}"#), ("package.json", "{}")]), None);
        assert_eq!(said(&[("app.json", r#"{"name": "a", "displayName": "A"}"#)]), None);
    }
}
