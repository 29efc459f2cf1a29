//! The example that stands in for an env file which a fresh clone lacks, and which of its values can be used. Pure.

use super::interpolation::Text;
use crate::import::Folder;
use crate::import::placeholder::is_placeholder;

const ENDS: [&str; 10] =
    [".example", ".sample", ".template", ".dist", "-example", "-sample", "_example", ".tpl", "Example", "Sample"];
/// The env files that hold all variables of an app, so the example of one describes the others. Production comes first.
const GENERAL: [&str; 7] = [".env.production", ".env.prod", "production.env", "prod.env", ".env.docker", ".env", "env"];
/// Further examples of those files.
const GENERAL_EXAMPLES: [&str; 6] =
    ["example.env", "sample.env", "dotenv.example", "dotenv.sample", ".env.dev", ".env.development"];
/// Parts of values that are only right on a developer's machine, or that may be placeholders.
const DOUBTFUL: &str =
    "localhost 127.0.0.1 docker.internal settings.local settings.dev example. your replace xxx < /path/to";
/// The values for development of a variable whose name has this end, each with the one for production.
const SWITCHES: [(&str, &str); 4] = [
    ("PROFILES_ACTIVE", "development:production local:prod dev:prod"),
    ("DEBUG", "true:false True:False TRUE:FALSE 1:0 on:off yes:no"),
    ("ENV", "development:production Development:Production local:production dev:prod"),
    ("ENVIRONMENT", "development:production Development:Production local:production dev:prod"),
];

/// The path of the example for the missing env file at `path`.
pub(super) fn find(folder: &Folder<'_>, path: &str) -> Option<String> {
    let (place, name) = path.split_at(path.rfind('/').map_or(0, |end| end + 1));
    let is_general = GENERAL.contains(&name) || name == ".env.local";
    let own = Some(name).filter(|name| *name != ".env");
    let mut names = Vec::<String>::new();
    for name in own.into_iter().chain(GENERAL.into_iter().filter(|_| is_general)) {
        names.extend(ENDS.map(|end| format!("{name}{end}")));
        names.extend(name.strip_suffix(".env").into_iter().flat_map(|stem| ENDS.map(|end| format!("{stem}{end}.env"))));
    }
    names.extend(GENERAL_EXAMPLES.into_iter().filter(|_| is_general).map(str::to_owned));
    // As in `.envs/.production/.django`, whose counterpart for development is committed.
    let siblings = ["production", "prod"].into_iter().filter_map(|word| place.strip_suffix('/')?.strip_suffix(word));
    let siblings = siblings.flat_map(|start| {
        ["production.example", "production_example", "example", "local", "dev"].map(|it| format!("{start}{it}/{name}"))
    });
    let found = names.into_iter().map(|name| format!("{place}{name}")).chain(siblings).find(|it| folder.is_file(it))?;
    // As in Symfony, the file for development may only add a few values to `.env`.
    let count =
        |path: &str| folder.mounted_text(path).map_or(0, |text| text.lines().filter(|it| it.contains('=')).count());
    let (base, is_layer) = (format!("{place}.env"), found.ends_with(".env.dev") || found.ends_with(".env.development"));
    Some(if is_layer && count(&base) > count(&found) { base } else { found })
}

/// The example of the `.env` that lies one folder above the file at `path`.
pub(super) fn find_above(folder: &Folder<'_>, path: &str) -> Option<String> {
    let (own, _) = path.rsplit_once('/')?;
    find(folder, &format!("{}.env", &own[..own.rfind('/').map_or(0, |end| end + 1)]))
}

fn has_part(text: &str, parts: &str) -> bool {
    let lower = text.to_ascii_lowercase();
    parts.split(' ').any(|part| lower.contains(part))
}

/// What replaces a value that switches development on.
pub(super) fn for_production(name: &str, text: &str) -> Option<&'static str> {
    let pairs = SWITCHES.iter().filter(|(end, _)| name.ends_with(end)).flat_map(|(_, pairs)| pairs.split(' '));
    pairs.filter_map(|pair| pair.split_once(':')).find(|(old, _)| *old == text).map(|(_, new)| new)
}

/// The template of the default that an example gives a variable. None for a secret and for a placeholder.
pub(super) fn default(name: &str, value: &Text) -> Option<String> {
    let text = value.template.as_str();
    // Compose takes the comment in `NAME= # what it is` for a value.
    if text.is_empty() || text.starts_with("# ") || value.is_unknown() {
        return Some(String::new());
    }
    let is_stand_in = ["key", "todo", "tbd"].iter().any(|word| text.eq_ignore_ascii_case(word));
    if is_stand_in || value.is_secret(name) || is_placeholder(text) || has_part(text, DOUBTFUL) {
        return None;
    }
    Some(for_production(name, text).unwrap_or(text).to_owned())
}

pub(super) fn remark(example: &str) -> String {
    format!(
        "the env file is not here, so the variables of {example} are config vars; its secrets and placeholders are not \
         copied, and its other values are their defaults, with debugging off, so check those"
    )
}
