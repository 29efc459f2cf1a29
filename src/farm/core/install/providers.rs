//! Refuses identity providers that would admit nobody, and warns of those that are allowed but risky. Pure.

use std::collections::BTreeSet;

use bko_base::fault::Fault;
use bko_base::object::BOOTSTRAP;
use bko_base::shell;
use bko_core::manifest::Rendered;
use bko_core::preflight::Finding;
use serde_json::{Value, json};

use super::check;
use crate::identity::allowlist::Pattern;
use crate::identity::config::{Config, Sources};

const NO_ALLOWLIST: &str = "oidc.repoAllowlist is empty, so no CI job of oidc.providers could build";
const EXAMPLE: &str = "--set 'oidc.repoAllowlist=[github.com/acme/*]'";
const EVERYBODY: &str = "the pattern * admits every repository of a provider, including those of strangers";

fn configs(rendered: &Rendered) -> impl Iterator<Item = Config> {
    let files = rendered.objects.iter().filter(|object| object.id.kind == "ConfigMap");
    let files = files.filter_map(|object| object.body.pointer("/data/oidc.yaml")?.as_str());
    // A file that is wrong keeps the installation from being rendered.
    let read =
        |text: &str| Config::read(Sources { file: Some((String::new(), text.to_owned())), ..Sources::default() });
    files.filter_map(move |text| read(text).ok().flatten())
}

fn lacks_allowlist(rendered: &Rendered) -> bool {
    configs(rendered).any(|config| config.lacks_allowlist())
}

/// One line for each, beginning with its value.
pub(super) fn warnings(rendered: &Rendered) -> Vec<String> {
    let providers = configs(rendered).flat_map(|config| config.providers);
    providers.enumerate().filter_map(|(at, one)| Some(format!("oidc.providers[{at}].{}", one.warning()?))).collect()
}

/// Refuses an export without an allowlist. In a cluster [`findings`] does that, and can name the repositories.
pub(super) fn export_fault(rendered: &Rendered) -> Option<Fault> {
    let is_export = rendered.policies.contains_key(BOOTSTRAP.1);
    (is_export && lacks_allowlist(rendered)).then(|| {
        Fault::of("oidc.providers", format!("{NO_ALLOWLIST}: list your repositories with {EXAMPLE}; {EVERYBODY}"))
    })
}

/// `projects` are the cluster's BuildProjects.
pub(super) fn findings(rendered: &Rendered, projects: &[Value]) -> Vec<Finding> {
    let warn = |warning| check::IDENTITY.warn(warning, "docs/farm/identity.md describes the fields of a provider");
    let refusal = lacks_allowlist(rendered).then(|| check::IDENTITY.fail(NO_ALLOWLIST, allowlist_hint(projects)));
    refusal.into_iter().chain(warnings(rendered).into_iter().map(warn)).collect()
}

fn allowlist_hint(projects: &[Value]) -> String {
    let repository = |project: &Value| match project["spec"]["repo"].as_str()?.parse().ok()? {
        Pattern::Exactly(repo) => Some(repo.to_string()),
        Pattern::Any | Pattern::Below(_) => None,
    };
    // Apps add their own repositories to the list.
    let built: BTreeSet<String> =
        projects.iter().filter_map(repository).filter(|repo| !repo.starts_with("apps/")).collect();
    if built.is_empty() {
        return format!("list your repositories with {EXAMPLE}; {EVERYBODY}");
    }
    format!(
        "these repositories have built here, so remove any that you do not know, and run: bko-install cluster init \
         --set {}",
        shell::quote_always(&format!("oidc.repoAllowlist={}", json!(built)))
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hint_lists_each_repository_that_has_built_and_no_pattern() {
        let repositories = [
            "github.com/acme/shop",
            "https://GitHub.com/acme/shop.git",
            "github.com/acme/blog",
            "apps/app-shop/build-web",
            "github.com/*",
            "*",
            "",
        ];
        let hint = allowlist_hint(&repositories.map(|repo| json!({"spec": {"repo": repo}})));
        let command =
            r#"bko-install cluster init --set 'oidc.repoAllowlist=["github.com/acme/blog","github.com/acme/shop"]'"#;
        assert!(hint.ends_with(command), "{hint}");
        assert!(allowlist_hint(&[]).contains(EXAMPLE));
    }
}
