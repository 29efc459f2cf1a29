//! The files of settings that own code has in its image, and the variables that override them. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use bko_apps_core::validate;
use bko_base::document;
use regex::Regex;
use serde_json::{Value, json};

use super::super::build::Build;
use super::super::env_file;
use super::member::Member;
use super::variables::Variables;
use super::{databases, passwords, template};
use crate::import::Folder;
use crate::import::secret::{is_empty_or_reference, words};

/// The files of settings that have no general rule for variables.
const OTHER_FILES: &str = "config/database.yml config/secrets.yml config/application.rb config/environments/production.rb \
                           config/initializers/secret_token.rb alembic.ini config.yml config.yaml config.json config.toml";
/// The ends of the names of keys, unlike that of `jwt.header-key`.
const KEY_ENDS: &str = "SECRET SECRETKEY SECRET_KEY SIGNINGKEY SIGNING_KEY SECURITYKEY JWTKEY JWT_KEY __KEY";
/// Further names of signing keys, in capitals.
const KEYS: [&str; 5] = ["APP_KEY", "APPSETTINGS__SECRET", "APPSETTINGS__TOKEN", "TOKENKEY", "TOKENS__KEY"];

/// Rails' key as `ENV["NAME"] || "fallback"`, `ENV.fetch("NAME", "fallback")` or `ENV.fetch("NAME") { "fallback" }`.
#[expect(clippy::expect_used, reason = "a constant, which the tests use")]
static RAILS_KEY: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(?m)^[^#\n]*secret_key_base.*?ENV(?:\[|\.fetch\()["'](\w+)["'][\])]?\s*(?:\|\||,|\{)\s*["']([^"']+)"#)
        .expect("it is valid")
});

pub(super) struct SettingsFile {
    pub(super) path: String,
    pub(super) text: String,
    pub(super) settings: Vec<Setting>,
}

pub(super) struct Setting {
    /// The variable that overrides it.
    pub(super) name: String,
    pub(super) value: String,
    is_signing_key: bool,
}

/// `names` are those of all settings of its file, in capitals.
fn is_signing_key(name: &str, names: &BTreeSet<String>) -> bool {
    let upper = name.to_ascii_uppercase();
    let section = upper.trim_end_matches(|letter: char| letter != '_');
    let is_beside = |ends: [&str; 2]| ends.iter().any(|end| names.contains(&format!("{section}{end}")));
    let is_key = KEY_ENDS.split(' ').any(|end| upper.ends_with(end))
        && !words(name).iter().any(|word| ["API", "CLIENT", "PRIVATE", "PUBLIC"].contains(&word.as_str()));
    let is_for_tokens = upper.contains("JWT") || upper.contains("SIGNING") || is_beside(["ISSUER", "AUDIENCE"]);
    let is_login = is_beside(["ID", "CLIENTID"]);
    !is_login && (passwords::is_signing_key(name) || KEYS.contains(&upper.as_str()) || (is_key && is_for_tokens))
}

/// The strings in nested mappings, each after its keys with `__` between them.
fn leaves(path: &str, value: &Value) -> Vec<(String, String)> {
    match value {
        Value::String(text) => vec![(path.trim_start_matches('_').to_owned(), text.clone())],
        Value::Object(entries) => entries.iter().flat_map(|(key, it)| leaves(&format!("{path}__{key}"), it)).collect(),
        _ => Vec::new(),
    }
}

/// The JSON of .NET may have comments, and commas at the ends of lists, which YAML allows too.
fn of_dotnet(text: &str) -> Vec<(String, String)> {
    let lines = text.lines().map(|line| {
        let mut marks = line.match_indices("//").map(|(at, _)| at);
        line[..marks.find(|at| line[..*at].matches('"').count().is_multiple_of(2)).unwrap_or(line.len())].trim()
    });
    let text = Vec::from_iter(lines).join(" ");
    leaves("", &serde_json::from_str(&text).or_else(|_| document::parse_value(&text)).unwrap_or_default())
}

fn of_spring(name: &str, text: &str) -> Vec<(String, String)> {
    let pairs: Vec<(String, String)> = if name.ends_with(".properties") {
        let pairs = text.lines().filter_map(|line| line.split_once('='));
        pairs.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned())).collect()
    } else {
        text.split("\n---").flat_map(|part| leaves("", &document::parse_value(part).unwrap_or_default())).collect()
    };
    let variable = |key: &str| key.replace("__", "_").replace(['.', '-'], "_").to_ascii_uppercase();
    // A value such as `${NAME:default}` names its own variable.
    let named = pairs.into_iter().map(|(key, value)| {
        match value.strip_prefix("${").and_then(|inner| inner.strip_suffix('}')?.split_once(':')) {
            Some((own, default)) => (variable(own), default.to_owned()),
            None => (variable(&key), value.clone()),
        }
    });
    named.collect()
}

fn of_dotenv(text: &str) -> Vec<(String, String)> {
    let all = env_file::parse(text.as_bytes(), false).unwrap_or_default();
    all.into_iter().filter_map(|one| Some((one.name, one.value?.replace("$$", "$")))).collect()
}

fn settings(name: &str, text: &str) -> Vec<Setting> {
    let mut pairs = match name {
        ".env" => of_dotenv(text),
        _ if name.starts_with("appsettings") => of_dotnet(text),
        _ if name.starts_with("src/") => of_spring(name, text),
        _ => {
            let keys = RAILS_KEY.captures_iter(text);
            return keys
                .map(|it| Setting { name: it[1].to_owned(), value: it[2].to_owned(), is_signing_key: true })
                .collect();
        }
    };
    let names = BTreeSet::from_iter(pairs.iter().map(|(name, _)| name.to_ascii_uppercase()));
    pairs.retain(|(name, value)| validate::variable(name).is_ok() && !value.contains("${"));
    let setting =
        |(name, value): (String, String)| Setting { is_signing_key: is_signing_key(&name, &names), name, value };
    pairs.into_iter().map(setting).collect()
}

/// The folders that may have the app's code, the likeliest first. A solution of .NET has one for each project.
fn code_folders(build: &Build) -> Vec<String> {
    let mut folders = Vec::new();
    if let Some(stage) = &build.stage {
        let mut line = stage.entrypoint.split(' ').chain(stage.command.split(' '));
        if let Some(project) = line.find_map(|word| word.rsplit('/').next()?.strip_suffix(".dll")) {
            let own = stage.copies.iter().filter(|copied| copied.source.ends_with(&format!("{project}.csproj")));
            folders.extend(own.map(|copied| build.path(&format!("{}/..", copied.source))));
            folders.extend([build.path(project), build.path(&format!("src/{project}"))]);
        }
    }
    folders.extend(build.mounted.iter().map(|(path, _)| path.clone()));
    folders.extend([build.context.clone(), build.path(&format!("{}/..", build.dockerfile))]);
    folders
}

/// The files of a member. One that overrides another comes before it.
pub(super) fn files(member: &Member<'_, '_>, folder: &Folder<'_>) -> Vec<SettingsFile> {
    let is_code = !member.service.is_proxy() && !databases::is_database(member.service);
    let Some(build) = member.service.build.as_ref().filter(|_| is_code) else { return Vec::new() };
    let chosen = |key: &str, default: &str| {
        member.env.get(key).and_then(|(_, value)| template::plain(value)).unwrap_or_else(|| default.to_owned())
    };
    let mut names = vec![format!("appsettings.{}.json", chosen("ASPNETCORE_ENVIRONMENT", "Production"))];
    let profiles = chosen("SPRING_PROFILES_ACTIVE", "prod");
    for profile in profiles.rsplit(',').take(4).map(|it| format!("-{}", it.trim())).chain([String::new()]) {
        names.extend(["properties", "yml", "yaml"].map(|end| format!("src/main/resources/application{profile}.{end}")));
    }
    names.extend(["appsettings.json", ".env"].into_iter().chain(OTHER_FILES.split_whitespace()).map(str::to_owned));
    let folders = code_folders(build);
    let read = |name: &String| {
        let paths = folders.iter().map(|place| format!("{place}/{name}").trim_start_matches("./").to_owned());
        let (text, path) =
            paths.filter(|path| build.has_folder(path)).find_map(|path| Some((folder.mounted_text(&path)?, path)))?;
        let settings = settings(name, text.trim_start_matches('\u{feff}'));
        Some(SettingsFile { path, text, settings })
    };
    names.iter().filter_map(read).collect()
}

/// Whether a variable of the member overrides this setting. .NET ignores the case of names.
pub(super) fn is_overridden(member: &Member<'_, '_>, setting: &Setting) -> bool {
    let mut same = member.env.iter().filter(|(name, _)| name.eq_ignore_ascii_case(&setting.name));
    same.any(|(_, (_, value))| !template::with_defaults(value).is_empty())
}

/// Overrides the signing keys of these files by generated config vars. Equal keys stay equal.
pub(super) fn replace_keys(members: &mut [Member<'_, '_>], folder: &Folder<'_>, variables: &mut Variables) {
    let (mut by_value, mut taken) = (BTreeMap::<String, String>::new(), BTreeSet::new());
    for member in members {
        for SettingsFile { path, settings, .. } in files(member, folder) {
            for setting in settings.into_iter().filter(|it| it.is_signing_key).take(validate::MOST_VARIABLES) {
                let is_other = ["-----BEGIN", "classpath:", "://"].iter().any(|mark| setting.value.contains(mark));
                if is_other || is_empty_or_reference(&setting.value) || is_overridden(member, &setting) {
                    continue;
                }
                let Setting { name, value, .. } = setting;
                let entry = match name.as_str() {
                    "APP_KEY" => passwords::alphanumeric(),
                    // HS512 needs 64 bytes, also from a key that the app decodes.
                    _ if value.len() > 64 => json!({"generate": true, "length": 128}),
                    _ => json!({"generate": true}),
                };
                let own = format!("{}_{name}", member.process.to_ascii_uppercase().replace('-', "_"));
                let stored = by_value
                    .entry(value)
                    .or_insert_with(|| if taken.insert(name.clone()) { name.clone() } else { own });
                let from = member.service.node.clone();
                from.remark(&format!(
                    "{path} shows a signing key, so {name} overrides it with a random value; if your data or another \
                     app needs the old one, set the config var {stored}"
                ));
                // Compose reads `.env` too, so its key may be a required config var already.
                let is_open = variables.is_open(stored);
                let new = if is_open { variables.generate(stored, entry) } else { variables.declare(stored, entry) };
                member.env.entry(name).or_insert_with(|| (from, String::new())).1 = new;
            }
        }
    }
}
