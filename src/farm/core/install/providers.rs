//! Warns of identity providers that are allowed but risky. Pure.

use bko_core::manifest::Rendered;
use bko_core::preflight::Finding;

use super::check;
use crate::identity::config::{Config, Sources};

/// One line for each, beginning with its value.
pub(super) fn warnings(rendered: &Rendered) -> Vec<String> {
    let files = rendered.objects.iter().filter(|object| object.id.kind == "ConfigMap");
    let files = files.filter_map(|object| object.body.pointer("/data/oidc.yaml")?.as_str());
    // A file that is wrong keeps the installation from being rendered.
    let read =
        |text: &str| Config::read(Sources { file: Some((String::new(), text.to_owned())), ..Sources::default() });
    let providers = files.filter_map(|text| read(text).ok().flatten()).flat_map(|config| config.providers);
    providers.enumerate().filter_map(|(at, one)| Some(format!("oidc.providers[{at}].{}", one.warning()?))).collect()
}

pub(super) fn findings(rendered: &Rendered) -> Vec<Finding> {
    let warn = |warning| check::IDENTITY.warn(warning, "docs/farm/identity.md describes the fields of a provider");
    warnings(rendered).into_iter().map(warn).collect()
}
