//! Whether the servers that are to be installed understand what they are told:
//! their rendered files are read by their own parsers, so that
//! nothing is installed that refuses to start. Pure.

use bko_base::fault::{Fault, Faults};
use bko_base::object::Object;
use bko_core::manifest::Rendered;

use crate::config::{FILE, FarmConfig, GATEWAY_CONFIG_MAP, SERVER_CONFIG_MAP};
use crate::defaults::ProjectDefaults;
use crate::identity::config::{Config, Sources};

/// Nothing, when all is understood.
///
/// # Errors
/// Every file that a server would refuse.
pub fn check(rendered: &Rendered) -> Result<(), Faults> {
    let faults: Vec<Fault> =
        rendered.objects.iter().filter(|object| object.id.kind == "ConfigMap").flat_map(files).collect();
    if faults.is_empty() { Ok(()) } else { Err(Faults(faults)) }
}

type Parser = fn(&str) -> Result<(), String>;

/// The files that servers read, by the names of their ConfigMap and key.
const FILES: [(&str, &str, Parser); 4] = [
    (SERVER_CONFIG_MAP, FILE, config),
    (GATEWAY_CONFIG_MAP, FILE, config),
    ("buildkit-operator-oidc", "oidc.yaml", identities),
    ("buildkit-operator-project-defaults", "rules.yaml", rules),
];

fn files(object: &Object) -> Vec<Fault> {
    let own = FILES.iter().filter(|(name, _, _)| object.id.name == *name);
    let read = own.filter_map(|(_, key, parse)| Some((key, parse(object.body["data"][*key].as_str()?).err()?)));
    read.map(|(key, what)| {
        Fault::of(object.source.clone(), format!("{}: the server would reject \"{key}\": {what}", object.id))
    })
    .collect()
}

fn config(text: &str) -> Result<(), String> {
    text.parse::<FarmConfig>().map(drop).map_err(|error| error.to_string())
}

fn identities(text: &str) -> Result<(), String> {
    let file = Some(("oidc.yaml".to_owned(), text.to_owned()));
    Config::read(Sources { file, ..Sources::default() }).map(drop).map_err(|fault| fault.what)
}

fn rules(text: &str) -> Result<(), String> {
    ProjectDefaults::read(text).map(drop).map_err(|fault| fault.to_string())
}
