//! Traefik's own file, arguments or variables → which of its entry points anybody reaches. Pure.

use std::collections::BTreeMap;

use serde_json::Value;

use super::super::super::service::Service;
use super::super::proxies::{Labels, Proxies, is_in};
use super::super::{Open, is_among, known};
use super::{is_open_rule, items, middleware, names, options};

const ENTRY_POINTS: &str = "entrypoints.";
/// What an entry point for everybody is usually called. Only the name is known of a proxy that runs elsewhere.
const USUAL_ENTRY_POINTS: [&str; 5] = ["web", "websecure", "web-secure", "http", "https"];
/// The settings that turn nobody away. Entry points are judged one by one.
const HARMLESS: &str = "accesslog api certificatesresolvers core entrypoints experimental global log metrics ocsp ping \
    serverstransport tracing";
const PROVIDER_OPTIONS: &str = "allowemptyservices defaultrule endpoint exposedbydefault httpclienttimeout network \
    refreshseconds swarmmode watch";
const ENTRY_POINT_OPTIONS: &str = "address allowacmebypass asdefault forwardedheaders http.encodedcharacters \
    http.encodequerysemicolons http.maxheaderbytes http.sanitizepath http.tls.certresolver http.tls.domains http2 http3 \
    observability reuseport transport";
/// Where Traefik looks for its file, without the extension.
const FILES: [&str; 2] = ["/etc/traefik/traefik", "/traefik"];

pub(super) struct Settings {
    pub(super) exposes_by_default: bool,
    /// Whether a router without a rule takes every request.
    pub(super) has_open_rule: bool,
    entry_points: BTreeMap<String, Open>,
    /// The entry points of a router that names none.
    defaults: Vec<String>,
}

impl Settings {
    /// For a Traefik that is not in the file.
    pub(super) fn elsewhere() -> Self {
        let entry_points = USUAL_ENTRY_POINTS.map(|name| (name.to_owned(), Ok(()))).into();
        Self { exposes_by_default: false, has_open_rule: true, entry_points, defaults: vec!["web".into()] }
    }

    pub(super) fn of(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Result<Self, String> {
        let mut all = written(proxy, proxies)?;
        let (mut reads_labels, mut exposes_by_default, mut has_open_rule) = (false, true, true);
        for (key, value) in &all {
            let option = ["providers.docker", "providers.swarm"].iter().find_map(|start| key.strip_prefix(start));
            let is_harmless = match option.map(|option| option.trim_start_matches('.')) {
                Some("") => value != "false",
                Some(option) => {
                    exposes_by_default &= option != "exposedbydefault" || value == "true";
                    has_open_rule &= option != "defaultrule" || is_open_rule(value);
                    is_among(PROVIDER_OPTIONS, option)
                }
                None => is_among(HARMLESS, key),
            };
            known(is_harmless, || format!("the setting {key} of {}", proxy.name))?;
            reads_labels |= option.is_some();
        }
        if !reads_labels {
            return Err(format!("{} is not set to read labels", proxy.name));
        }
        if names(&all, ENTRY_POINTS).is_empty() {
            all.insert("entrypoints.http.address".into(), ":80".into());
        }
        let names = names(&all, ENTRY_POINTS);
        let is_default =
            |name: &&str| all.get(&format!("{ENTRY_POINTS}{name}.asdefault")).is_some_and(|it| it == "true");
        let has_default = names.iter().any(is_default);
        let defaults =
            names.iter().copied().filter(|name| if has_default { is_default(name) } else { *name != "traefik" });
        let judged = names.iter().map(|name| ((*name).to_owned(), entry_point(name, &all, proxy, proxies)));
        let (entry_points, defaults) = (judged.collect(), defaults.map(str::to_owned).collect());
        Ok(Self { exposes_by_default, has_open_rule, entry_points, defaults })
    }

    /// Fails unless anybody reaches a router with these entry points.
    pub(super) fn admits(&self, wanted: &[&str]) -> Open {
        let defaults = self.defaults.iter().map(String::as_str).filter(|_| wanted.is_empty());
        let unknown = |name: &str| known(false, || format!("the entry point {name}, which the file does not define,"));
        let judged = wanted
            .iter()
            .copied()
            .chain(defaults)
            .map(|name| self.entry_points.get(name).cloned().unwrap_or_else(|| unknown(name)));
        judged.reduce(Result::or).unwrap_or_else(|| Err("its router has no entry point".into()))
    }
}

fn entry_point(name: &str, all: &Labels, proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Open {
    let mut address = "";
    for (option, value) in options(all, ENTRY_POINTS, name) {
        match option {
            "address" => address = value.trim_end_matches("/tcp"),
            "http" | "http.tls" => {}
            "http.middlewares" => items(value).try_for_each(|used| middleware(used, proxies, 0))?,
            _ if is_among("http.redirections", option) => return Err(format!("the entry point {name} only redirects")),
            _ => known(is_among(ENTRY_POINT_OPTIONS, option), || {
                format!("the setting {option} of the entry point {name}")
            })?,
        }
    }
    proxies.publishes_address(proxy, address)
}

/// Its settings in lower case. Traefik reads only the first that it has of a file, arguments and variables.
fn written(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Result<Labels, String> {
    let doubt = |what: String| format!("{what} of {} may keep some visitors out", proxy.name);
    let mut all =
        proxies.command(proxy).and_then(|words| arguments(&words)).ok_or_else(|| doubt("the command".into()))?;
    let chosen = all.remove("configfile").map(|path| format!("/{}", path.trim_start_matches(['.', '/'])));
    let usual = FILES.iter().flat_map(|stem| ["toml", "yaml", "yml"].map(|end| format!("{stem}.{end}")));
    let placed = proxies.placed(proxy);
    for path in chosen.iter().cloned().chain(usual) {
        let found = placed.iter().rfind(|one| is_in(&path, &one.target));
        if found.is_some() || Some(&path) == chosen.as_ref() {
            let text = found.filter(|one| one.target == path).and_then(|one| one.text(proxies.folder));
            return text.and_then(|text| of_file(&path, &text)).ok_or_else(|| doubt(format!("the file {path}")));
        }
    }
    if all.is_empty() {
        let variables = proxy.environment.entries.iter();
        all.extend(variables.filter_map(|(name, entry)| {
            Some((name.strip_prefix("TRAEFIK_")?.replace('_', "."), entry.value.template.clone()))
        }));
    }
    Ok(all.into_iter().map(|(key, value)| (key.to_lowercase(), value.to_lowercase())).collect())
}

/// `--KEY=VALUE`, `--KEY VALUE` or `--KEY`. None if a word is anything else.
fn arguments(words: &[String]) -> Option<Labels> {
    let (mut all, mut words) = (Labels::new(), words.iter().skip_while(|word| *word == "traefik").peekable());
    while let Some(word) = words.next() {
        let flag = word.strip_prefix("--")?;
        let (key, value) = flag
            .split_once('=')
            .unwrap_or_else(|| (flag, words.next_if(|next| !next.starts_with('-')).map_or("true", String::as_str)));
        all.insert(key.to_lowercase(), value.to_owned());
    }
    Some(all)
}

fn of_file(path: &str, text: &str) -> Option<Labels> {
    let top: Value = if path.ends_with(".toml") {
        toml::from_str(text).ok()?
    } else {
        bko_base::document::parse_value(text).ok()?
    };
    let mut all = Labels::new();
    flatten("", &top, &mut all);
    Some(all)
}

/// Writes a value as the arguments have it. A section without keys switches something on.
fn flatten(key: &str, value: &Value, all: &mut Labels) {
    let scalar = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let text = match value {
        Value::Object(map) if !map.is_empty() => {
            return map.iter().for_each(|(name, inner)| flatten(&format!("{key}.{name}"), inner, all));
        }
        Value::Object(_) | Value::Null => "true".to_owned(),
        Value::Array(items) => Vec::from_iter(items.iter().map(scalar)).join(","),
        other => scalar(other),
    };
    all.insert(key.trim_start_matches('.').to_lowercase(), text.to_lowercase());
}
