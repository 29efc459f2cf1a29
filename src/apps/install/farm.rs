//! What apps need of the farm's values. Pure.

use bko_apps_core::config::{AUDIENCE, REGISTRY};
use bko_core::profile::Values;
use serde_json::{Value, json};

use super::{is_on, private_images, relayed};

/// The repositories that the farm knows apps as.
const REPOSITORIES: &str = "apps/*";
const CLASS: &str = "daemon.priorityClassName";

/// Nothing that is there already, so an installation that has its apps stays as it is.
pub(super) fn brings(values: &Values) -> Vec<(&'static str, Value)> {
    let list = |name: &str| values.get(name).and_then(Value::as_array).cloned().unwrap_or_default();
    let with = |name: &'static str, item: Value| (name, Value::from([list(name), vec![item]].concat()));
    let mut brought = Vec::new();
    brought.extend(providers(list("oidc.providers")).map(|all| ("oidc.providers", Value::from(all))));
    let allowed = list("oidc.repoAllowlist");
    if !allowed.is_empty() && !allowed.iter().any(|pattern| pattern == "*" || pattern == REPOSITORIES) {
        brought.push(with("oidc.repoAllowlist", json!(REPOSITORIES)));
    }
    let is_bundled = values.get("apps.registry.external").is_some_and(|external| external == "");
    let trusted = list("registries.ownAuthority");
    let mut needed = vec![json!(REGISTRY)];
    let private = private_images::images(values);
    let mut of_builds = super::images::BUILD_IMAGES.iter().flat_map(|(value, _)| private_images::texts(values, value));
    needed.extend((!private.is_empty()).then(|| json!(relayed::HOST)));
    needed.extend(of_builds.any(|image| private.contains(&image)).then(|| json!(relayed::BUILDER_HOST)));
    needed.retain(|host| !trusted.contains(host));
    if is_bundled && !needed.is_empty() {
        brought.push(("registries.ownAuthority", Value::from([trusted, needed].concat())));
    }
    let of_apps = json!({"repo": REPOSITORIES});
    let has_rule = list("projects.defaults").iter().any(|rule| rule["match"] == of_apps);
    if !has_rule && is_on(values, "apps.builds.daemonRule") {
        let resources = json!({"requests": {"cpu": "50m", "memory": "128Mi"}});
        brought.push(with("projects.defaults", json!({"match": of_apps, "resources": resources})));
    }
    let has_no_class = values.get(CLASS).is_some_and(|class| class == "");
    if has_no_class && is_on(values, "apps.builds.giveWay") {
        brought.push((CLASS, json!("bko-builds")));
    }
    brought
}

/// The providers, so that they know the builds of apps. The cluster can be the issuer of only one, so if that has
/// another audience, nothing is added and the rendering says so.
fn providers(mut all: Vec<Value>) -> Option<Vec<Value>> {
    let rule = json!({"namespace": "app-*", "serviceAccount": "build-*", "repo": "apps/{namespace}/{serviceAccount}"});
    let is_kubernetes = |one: &Value| one["type"].as_str().is_some_and(|kind| kind.eq_ignore_ascii_case("kubernetes"));
    let has_rule = |one: &Value| one["rules"].as_array().is_some_and(|rules| rules.contains(&rule));
    if all.iter().any(|one| is_kubernetes(one) && one["audience"] == AUDIENCE && has_rule(one)) {
        return None;
    }
    match all.iter().position(|one| is_kubernetes(one) && one["issuer"].is_null()) {
        None => all.push(json!({"type": "kubernetes", "audience": AUDIENCE, "rules": [rule]})),
        // The first rule that matches counts, and the user's may match every account.
        Some(own) if all[own]["audience"] == AUDIENCE => all[own]["rules"].as_array_mut()?.insert(0, rule),
        Some(_) => return None,
    }
    Some(all)
}
