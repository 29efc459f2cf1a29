//! Traefik's own file, arguments or variables → which of its entry points anybody reaches. Pure.

use std::collections::BTreeMap;

use serde_json::Value;

use super::super::super::service::Service;
use super::super::proxies::{Labels, Proxies, is_in, label};
use super::super::{Open, is_among, known};
use super::middlewares::Effects;
use super::{items, names, options, rule};

const ENTRY_POINTS: &str = "entrypoints.";
/// What an entry point for everybody is usually called. Only the name is known of a proxy that runs elsewhere.
const USUAL_ENTRY_POINTS: [&str; 5] = ["web", "websecure", "web-secure", "http", "https"];
/// The settings that turn nobody away. Entry points are judged one by one, and the last four sections
/// count only if the file provider reads them.
const HARMLESS: &str = "accesslog api certificatesresolvers core entrypoints experimental global log metrics ocsp ping \
    providers.file.directory providers.file.filename providers.file.watch serverstransport tracing \
    http tcp tls udp";
const PROVIDER_OPTIONS: &str = "allowemptyservices constraints defaultrule endpoint exposedbydefault httpclienttimeout \
    network refreshseconds swarmmode watch";
const ENTRY_POINT_OPTIONS: &str = "address allowacmebypass asdefault forwardedheaders http.encodedcharacters \
    http.encodequerysemicolons http.maxheaderbytes http.sanitizepath http.tls.certresolver http.tls.domains http2 http3 \
    observability reuseport transport";
/// Where Traefik looks for its file, without the extension.
const FILES: [&str; 2] = ["/etc/traefik/traefik", "/traefik"];

pub(super) struct Settings {
    pub(super) reads_labels: bool,
    exposes_by_default: bool,
    /// The expression by which it chooses among containers.
    constraints: Option<String>,
    /// Whether a router without a rule takes every request.
    pub(super) has_open_rule: bool,
    entry_points: BTreeMap<String, Result<EntryPoint, String>>,
    /// The entry points of a router that names none.
    defaults: Vec<String>,
}

/// An entry point that anybody reaches.
#[derive(Default)]
pub(super) struct EntryPoint {
    /// None for the usual one of HTTP or HTTPS.
    pub(super) port: Option<u16>,
    pub(super) has_tls: bool,
    /// The middlewares that run before each router's own.
    pub(super) middlewares: String,
}

impl Settings {
    /// For a Traefik that is not in the file.
    pub(super) fn elsewhere() -> Self {
        Self {
            reads_labels: true,
            exposes_by_default: false,
            constraints: None,
            has_open_rule: true,
            entry_points: USUAL_ENTRY_POINTS.map(|name| (name.to_owned(), Ok(EntryPoint::default()))).into(),
            defaults: vec!["web".into()],
        }
    }

    pub(super) fn of(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Result<Self, String> {
        let mut all = written(proxy, proxies)?;
        if let Some(Err(why)) = proxies.file_labels(proxy) {
            return Err(why.clone());
        }
        let (mut reads_labels, mut exposes_by_default, mut has_open_rule) = (false, true, true);
        let constraints =
            ["docker", "swarm"].iter().find_map(|it| all.get(&format!("providers.{it}.constraints"))).cloned();
        for (key, value) in &all {
            let option = ["providers.docker", "providers.swarm"].iter().find_map(|start| key.strip_prefix(start));
            let is_harmless = match option.map(|option| option.trim_start_matches('.')) {
                Some("") => value != "false",
                Some(option) => {
                    exposes_by_default &= option != "exposedbydefault" || value == "true";
                    has_open_rule &= option != "defaultrule" || rule::is_for_whole_hosts(value);
                    is_among(PROVIDER_OPTIONS, option)
                }
                None => is_among(HARMLESS, key),
            };
            known(is_harmless, || format!("the setting {key} of {}", proxy.name))?;
            reads_labels |= option.is_some();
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
        Ok(Self { reads_labels, exposes_by_default, constraints, has_open_rule, entry_points, defaults })
    }

    /// Fails unless the Traefik with this name makes routers of a container's labels.
    pub(super) fn reads(&self, labels: &Labels, name: &str) -> Open {
        if !self.reads_labels {
            return Err(format!("{name} is not set to read labels"));
        }
        let is_met = |constraints: &String| {
            let wanted = constraints.replace(' ', "");
            labels.iter().any(|(label, value)| wanted == format!("label(`{label}`,`{value}`)"))
        };
        known(self.constraints.as_ref().is_none_or(is_met), || {
            format!("the setting providers.docker.constraints of {name}")
        })?;
        let is_enabled = labels.get("traefik.enable").map_or(self.exposes_by_default, |value| value == "true");
        if is_enabled { Ok(()) } else { Err("it lacks the label traefik.enable=true".into()) }
    }

    /// The entry point at which anybody reaches a router that names these. The usual ports come first.
    pub(super) fn admits(&self, wanted: &[&str]) -> Result<&EntryPoint, String> {
        let defaults = self.defaults.iter().map(String::as_str).filter(|_| wanted.is_empty());
        let judged = wanted.iter().copied().chain(defaults).map(|name| match self.entry_points.get(name) {
            Some(entry) => entry.as_ref().map_err(String::clone),
            None => Err(format!("the entry point {name}, which the file does not define, may keep some visitors out")),
        });
        let best = judged
            .min_by_key(|entry| entry.as_ref().map_or((2, false), |it| (u8::from(it.port.is_some()), !it.has_tls)));
        best.unwrap_or_else(|| Err("its router has no entry point".into()))
    }
}

fn entry_point(name: &str, all: &Labels, proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Result<EntryPoint, String> {
    let (mut address, mut entry) = ("", EntryPoint::default());
    for (option, value) in options(all, ENTRY_POINTS, name) {
        entry.has_tls |= is_among("http.tls", option);
        match option {
            "address" => address = value.trim_end_matches("/tcp"),
            "http" | "http.tls" => {}
            "http.middlewares" => {
                Effects::of(items(value), proxies)?;
                value.clone_into(&mut entry.middlewares);
            }
            _ if is_among("http.redirections", option) => return Err(format!("the entry point {name} only redirects")),
            _ => known(is_among(ENTRY_POINT_OPTIONS, option), || {
                format!("the setting {option} of the entry point {name}")
            })?,
        }
    }
    proxies.publishes_address(proxy, address)?;
    let port = address.rsplit(':').next().and_then(|port| port.parse().ok());
    entry.port = port.filter(|port| ![80, 443].contains(port) && !USUAL_ENTRY_POINTS.contains(&name));
    Ok(entry)
}

/// Its settings in lower case. Traefik reads only the first that it has of a file, arguments and variables.
pub(super) fn written(proxy: &Service<'_>, proxies: &Proxies<'_, '_>) -> Result<Labels, String> {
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

pub(super) fn of_file(path: &str, text: &str) -> Option<Labels> {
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
    // A server of a service is a mapping with its URL.
    let scalar =
        |value: &Value| value.as_str().or(value["url"].as_str()).map_or_else(|| value.to_string(), str::to_owned);
    let text = match value {
        Value::Object(map) if !map.is_empty() => {
            return map.iter().for_each(|(name, inner)| flatten(&format!("{key}.{name}"), inner, all));
        }
        Value::Object(_) | Value::Null => "true".to_owned(),
        Value::Array(items) => Vec::from_iter(items.iter().map(scalar)).join(","),
        other => scalar(other),
    };
    all.extend([label(key.trim_start_matches('.'), text)]);
}
