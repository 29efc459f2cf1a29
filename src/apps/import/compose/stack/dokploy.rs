//! Dokploy's `template.toml` → routes, variables and files. Pure.

use std::collections::BTreeMap;

use bko_base::printable;
use serde_json::{Value, json};

use super::super::service::Service;
use super::public::{Host, Route};
use super::variables::Variables;
use super::{File, template};
use crate::import::{Folder, Plan, amounts};

const NAME: &str = "template.toml";
/// Where the Compose file finds the template's files.
const FILES: &str = "../files";
/// The length limit of the text between `${` and `}`, in bytes.
const LONGEST_EXPRESSION: usize = 200;
/// Variables within variables.
const DEEPEST: usize = 16;
/// Each app has its own network, so any port is free, and `randomPort` counts up from this one.
const FIRST_PORT: usize = 20_000;

pub(super) struct Template(Value);

fn scalar(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

impl Template {
    /// The one beside the Compose file. A file of this name without Dokploy's tables is another tool's.
    pub(super) fn find(folder: &Folder<'_>) -> Result<Option<Self>, String> {
        let text = folder.text(&folder.beside(NAME)).unwrap_or_default();
        if !text.contains("[config") && !text.contains("[variables") {
            return Ok(None);
        }
        // Some templates declare an empty list and then add tables to it, which TOML forbids.
        let is_empty_list = |line: &str| ["mounts=[]", "domains=[]"].contains(&line.replace(' ', "").as_str());
        let fixed = Vec::from_iter(text.lines().map(|line| if is_empty_list(line) { "" } else { line })).join("\n");
        let parsed = toml::from_str::<Value>(&text).or_else(|_| toml::from_str(&fixed)).map_err(|error| {
            // The error's own text would show the line, which may have a secret.
            let before = fixed.get(..error.span().map_or(0, |span| span.start)).unwrap_or_default();
            format!("{NAME}:{}: this is not valid TOML", before.split('\n').count())
        })?;
        Ok(Some(Self(parsed)))
    }

    fn list(&self, key: &str) -> impl Iterator<Item = &Value> {
        self.0["config"][key].as_array().into_iter().flatten()
    }

    /// The name of a route is its host as the template writes it.
    pub(super) fn routes<'s, 'a>(
        &self,
        file: &File<'s, 'a>,
        services: &[&'s Service<'a>],
        plan: &mut Plan,
    ) -> Vec<Route<'s, 'a>> {
        let mut routes = Vec::new();
        for (index, domain) in self.list("domains").enumerate() {
            let wanted = scalar(&domain["serviceName"]);
            let Some(service) = services.iter().copied().find(|service| service.name == wanted) else {
                let advice =
                    format!("{NAME} has a domain for \"{}\", which does not run", printable::line(&wanted, 64));
                plan.lose(&file.top.get("services"), &advice);
                continue;
            };
            let host = domain["host"].as_str().filter(|host| *host != "${domain}");
            routes.push(Route {
                service,
                from: service.node.clone(),
                name: host.map_or_else(|| index.to_string(), str::to_owned),
                port: amounts::port(&scalar(&domain["port"])),
                has_path: !["", "/", "/*"].contains(&scalar(&domain["path"]).as_str()),
            });
        }
        routes
    }

    /// The lines of the `.env` that Dokploy writes, as names and values.
    fn env(&self) -> Vec<(String, String)> {
        let tables = self.list("env").chain([&self.0["config"]["env"]]).filter_map(Value::as_object).flatten();
        let lines = self.list("env").filter_map(Value::as_str).filter(|line| !line.trim_start().starts_with('#'));
        let pairs = lines.filter_map(|line| line.split_once('=')).map(|(name, value)| (name, value.to_owned()));
        let all = pairs.chain(tables.map(|(name, value)| (name.as_str(), scalar(value)))).map(|(name, value)| {
            let value = value.trim();
            let unquoted = ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote));
            (name.trim().to_owned(), unquoted.unwrap_or(value).to_owned())
        });
        all.collect()
    }

    /// The value that its `.env` gives a variable, as a text for Compose. A generated value is a lone dollar sign.
    pub(super) fn written_value(&self, name: &str) -> Option<String> {
        let (_, value) = self.env().into_iter().find(|(other, value)| other == name && !value.is_empty())?;
        let value = template::replace(&value, |found| {
            self.0["variables"].get(found.name).map_or_else(|| found.written.to_owned(), scalar)
        });
        Some(if value.contains('$') { "$$".to_owned() } else { value })
    }

    /// Sets its variables, and returns the templates of its files by the source that mounts them.
    pub(super) fn apply(&self, hosts: &[Host<'_, '_>], variables: &mut Variables) -> Vec<(String, String)> {
        let named = hosts.iter().flat_map(|host| host.names.iter().map(move |name| (name.clone(), host.address())));
        let mut hosts = Vec::from_iter(named.filter(|(name, _)| name.contains("${")));
        hosts.sort_by_key(|(name, _)| std::cmp::Reverse(name.len()));
        let env = self.env();
        let mut resolver = Resolver {
            written: &self.0["variables"],
            env: &env,
            hosts,
            variables,
            resolved: BTreeMap::new(),
            active: Vec::new(),
            generated: Vec::new(),
        };
        let values = Vec::from_iter(env.iter().map(|(name, value)| (name, resolver.text(value, name, false))));
        let mut files = Vec::new();
        for mount in self.list("mounts").filter(|mount| mount["filePath"].is_string()) {
            let path = resolver.text(&scalar(&mount["filePath"]), "FILE", false);
            let text = resolver.text(&scalar(&mount["content"]), "FILE", true);
            let source = super::mounts::normalized(&format!("{FILES}/{path}"));
            files.push((source, resolver.variables.with_urls(text)));
        }
        // A value may refer to another line, and a table has no order, so the second round completes the first.
        // An empty line stays unset, so that the user can set it as a config var.
        for (name, written) in values.iter().chain(&values).filter(|(_, written)| !written.is_empty()) {
            let value = variables.expand(written);
            variables.set(name, value);
        }
        variables.template_env = Some(env.iter().map(|(name, _)| name.clone()).collect());
        files
    }
}

/// Replaces the template's variables and helpers by variables of the app.
struct Resolver<'r> {
    written: &'r Value,
    env: &'r [(String, String)],
    /// Each host as it is written, and the start of the variables with its address. The longest comes first.
    hosts: Vec<(String, String)>,
    variables: &'r mut Variables,
    resolved: BTreeMap<String, String>,
    /// The variables that are being resolved. In its own value, the name of a variable means the helper.
    active: Vec<String>,
    generated: Vec<String>,
}

impl Resolver<'_> {
    /// Returns a template for a file, and otherwise a text that Compose still interpolates. A generated value is named
    /// after `owner`.
    fn text(&mut self, mut rest: &str, owner: &str, is_file: bool) -> String {
        let mut done = String::new();
        while let Some(letter) = rest.chars().next() {
            let Some((length, value)) = self.at_start(rest, owner) else {
                done.extend((is_file && letter == '$').then_some('$'));
                done.push(letter);
                rest = &rest[letter.len_utf8()..];
                continue;
            };
            if !self.variables.may_produce(value.len()) {
                break;
            }
            done.push_str(&if is_file { self.variables.expand(&value) } else { value });
            rest = &rest[length..];
        }
        done
    }

    /// The length and the value of the host, variable or helper with which a text begins.
    fn at_start(&mut self, text: &str, owner: &str) -> Option<(usize, String)> {
        if let Some((host, address)) = self.hosts.iter().find(|(host, _)| text.starts_with(host.as_str())) {
            return Some((host.len(), template::variable(&format!("{address}_HOST"))));
        }
        let inner = text.strip_prefix("${")?;
        let expression = &inner[..inner.bytes().take(LONGEST_EXPRESSION).position(|byte| byte == b'}')?];
        let value = self.variable(expression).or_else(|| self.helper(expression, owner))?;
        Some((expression.len() + "${}".len(), value))
    }

    fn variable(&mut self, name: &str) -> Option<String> {
        if self.active.len() > DEEPEST || self.active.iter().any(|active| active == name) {
            return None;
        }
        if !self.resolved.contains_key(name) {
            let written = scalar(self.written.get(name)?);
            self.active.push(name.to_owned());
            let value = self.text(&written, name, false);
            self.active.pop();
            self.resolved.insert(name.to_owned(), value);
        }
        self.resolved.get(name).cloned()
    }

    fn helper(&mut self, expression: &str, owner: &str) -> Option<String> {
        let (helper, argument) = expression.split_once(':').unwrap_or((expression, ""));
        let number = argument.parse::<u32>().ok().filter(|number| *number > 0);
        let random = |format: &str, length: u32| json!({"generate": true, "format": format, "length": length.min(512)});
        let entry = match helper {
            "domain" => {
                let host = self.variables.main_address().map(|address| template::variable(&format!("{address}_HOST")));
                return Some(host.unwrap_or_else(|| "localhost".into()));
            }
            "randomPort" => {
                self.generated.push(String::new());
                return Some((FIRST_PORT + self.generated.len()).to_string());
            }
            "timestamp" | "timestampms" | "timestamps" => match argument.parse::<jiff::Timestamp>() {
                Ok(time) if helper == "timestamps" => return Some(time.as_second().to_string()),
                Ok(time) => return Some(time.as_millisecond().to_string()),
                Err(_) => {
                    json!({"required": true, "description": format!("The time, as Dokploy's {helper} gives it.")})
                }
            },
            "password" => random("lowercase", number.unwrap_or(16)),
            "base64" => random("base64", number.unwrap_or(32)),
            "hash" => random("hex", number.unwrap_or(8)),
            "username" | "email" => random("lowercase", 12),
            "uuid" => json!({"generate": true, "format": "uuid"}),
            // Without a key, nobody can verify the token, so it only has to be random.
            "jwt" if number.is_some() || argument.is_empty() => random("hex", number.unwrap_or(32).saturating_mul(2)),
            "jwt" => self.token(argument),
            _ => return None,
        };
        let value = self.declare(owner, entry);
        Some(if helper == "email" { format!("{value}@example.com") } else { value })
    }

    /// `argument` is `KEY` or `KEY:CLAIMS`, which both name variables.
    fn token(&mut self, argument: &str) -> Value {
        let (key, claims) = argument.split_once(':').unwrap_or((argument, ""));
        let key = self.variable(key).unwrap_or_default();
        let key = self.generated.iter().find(|name| template::variable(name) == key).cloned();
        let claims = self.variable(claims).unwrap_or_else(|| "{}".into());
        match (key, bko_base::json::from_slice::<Value>(claims.as_bytes())) {
            (Some(key), Ok(Value::Object(mut claims))) => {
                claims.entry("iss").or_insert_with(|| "dokploy".into());
                json!({"generate": true, "token": {"signedWith": key, "claims": Value::Object(claims).to_string()}})
            }
            _ => json!({"required": true, "description": format!("A JSON Web Token, as jwt:{argument} in {NAME}.")}),
        }
    }

    fn declare(&mut self, owner: &str, entry: Value) -> String {
        let mut name = owner.to_ascii_uppercase().replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
        let own = template::variable(owner);
        // A line of `.env` may have the name only if it has just this value.
        let is_taken = |name: &String| {
            self.generated.contains(name) || self.env.iter().any(|(other, value)| other == name && *value != own)
        };
        if is_taken(&name) || bko_apps_core::validate::variable(&name).is_err() {
            name = format!("GENERATED_{name}_{}", self.generated.len() + 1);
        }
        let value = self.variables.declare(&name, entry);
        self.variables.set(&name, value.clone());
        self.generated.push(name);
        value
    }
}
