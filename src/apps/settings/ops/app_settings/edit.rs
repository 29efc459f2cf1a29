//! The settings of an app as a person writes them → those of an App. `validate::spec` judges the result. Pure.

use std::collections::BTreeMap;

use bko_apps_core::api::{
    AppSpec, BuildSettings, EdgeSettings, OnFailure, RedirectTarget, Rollout, Strategy, Variable,
};
use bko_apps_core::{quantity, validate};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::settings::ops::process::text;

/// Of `allow`, and of `build.secrets`.
const MOST_NAMES: usize = 100;

/// Changes of an app's settings. What is absent stays.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SettingsChange {
    /// Replaces all of `build` but its `env`. If that differs, a source is built again.
    build: Option<BuildChange>,
    /// Replaces all of `rollout`. It makes no release.
    rollout: Option<RolloutChange>,
    /// Replaces the projects whose pods may connect to this one's, up to 100. It makes no release.
    allow: Option<Vec<String>>,
    /// Replaces all of `edge`. It makes no release.
    edge: Option<EdgeChange>,
    /// A note for the release.
    pub(crate) note: Option<String>,
}

/// How a source is built. What is absent or empty has its default.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct BuildChange {
    /// Default: `auto`.
    strategy: Option<Strategy>,
    /// The builder image of buildpacks, or the frontend's image by digest.
    builder: String,
    /// The builder's buildpacks that run, in this order, up to 20. If it is absent, they stay as they are.
    #[serde(skip_serializing_if = "Option::is_none")]
    buildpacks: Option<Vec<String>>,
    /// The Dockerfile, or the frontend's plan file.
    dockerfile: String,
    /// The stage to build.
    target: String,
    /// Config vars that the build may mount as secrets, up to 100.
    secrets: Vec<String>,
    /// `amd64`, `arm64` or `amd64,arm64`. Default: those of the nodes.
    arch: String,
    /// How long a build may take, up to `2h`.
    timeout: String,
    /// Whether the image runs as root.
    root: Option<bool>,
}

/// The limits of a rollout. What is absent or empty has its default.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct RolloutChange {
    /// Default: `rollback`.
    on_failure: Option<OnFailure>,
    /// How long it may take.
    deadline: String,
    /// How long a new instance must stay ready before an old one goes.
    watch: String,
}

/// What the platform's edge does for the app. What is absent is off.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[expect(clippy::struct_excessive_bools, reason = "switches that are independent of each other")]
struct EdgeChange {
    /// Whether a cookie keeps each visitor on one instance of `web`.
    affinity: bool,
    /// Where visitors end up, if both `HOST` and `www.HOST` are hosts of the app.
    redirect: Option<RedirectTarget>,
    /// Whether answers of text are compressed.
    compress: bool,
    /// Whether browsers are told to use only HTTPS for a year.
    hsts: bool,
    /// Whether that holds for all hosts below the app's too.
    hsts_subdomains: bool,
    /// Whether ACME challenges are answered over HTTPS too.
    cdn: bool,
    /// Whether requests get `X-Request-Id` and `X-Request-Start`. Default: only with `compatibility: heroku`.
    request_headers: Option<bool>,
}

/// Variables that are not secret, to set and to remove. The others stay.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub(crate) struct EnvChange {
    /// Values by name.
    set: BTreeMap<String, String>,
    /// Names to remove.
    unset: Vec<String>,
    /// Whether they are those of `build.env`. If these differ, a source is built again.
    pub(super) for_build: bool,
    /// A note for the release.
    pub(crate) note: Option<String>,
}

impl SettingsChange {
    pub(super) fn apply(&self, spec: &mut AppSpec) -> Result<(), String> {
        if self.build.is_none() && self.rollout.is_none() && self.allow.is_none() && self.edge.is_none() {
            return Err("expected one of build, rollout, allow and edge".into());
        }
        if let Some(build) = &self.build {
            spec.build = build.replacing(&spec.build)?;
        }
        if let Some(RolloutChange { on_failure, deadline, watch }) = &self.rollout {
            spec.rollout = Rollout {
                on_failure: choice(spec.rollout.on_failure, *on_failure),
                deadline: duration("rollout.deadline", deadline)?,
                watch: duration("rollout.watch", watch)?,
                backup: spec.rollout.backup,
            };
        }
        if let Some(allow) = &self.allow {
            spec.allow = names("allow", allow)?;
        }
        if let Some(edge) = self.edge {
            let EdgeChange { affinity, redirect, compress, hsts, hsts_subdomains, cdn, request_headers } = edge;
            spec.edge = EdgeSettings { affinity, redirect, compress, hsts, hsts_subdomains, cdn, request_headers };
        }
        Ok(())
    }
}

impl BuildChange {
    fn replacing(&self, old: &BuildSettings) -> Result<BuildSettings, String> {
        let buildpacks = self.buildpacks.as_ref().unwrap_or(&old.buildpacks);
        bko_apps_core::buildpacks::check(buildpacks).map_err(|fault| format!("build.buildpacks: {fault}"))?;
        let arch = text("build.arch", &self.arch)?;
        let mut arch = Vec::from_iter(arch.iter().flat_map(|all| all.split(',')).map(|one| one.trim().to_owned()));
        // Another order is no reason to build again.
        if arch.iter().rev().eq(&old.arch) {
            arch.reverse();
        }
        Ok(BuildSettings {
            strategy: choice(old.strategy, self.strategy),
            env: old.env.clone(),
            builder: text("build.builder", &self.builder)?,
            buildpacks: buildpacks.clone(),
            dockerfile: text("build.dockerfile", &self.dockerfile)?,
            dockerfile_inline: old.dockerfile_inline.clone(),
            target: text("build.target", &self.target)?,
            r#static: old.r#static.clone(),
            secrets: names("build.secrets", &self.secrets)?,
            arch,
            timeout: duration("build.timeout", &self.timeout)?,
            root: self.root,
        })
    }
}

impl EnvChange {
    pub(super) fn apply(&self, spec: &mut AppSpec) -> Result<(), String> {
        if self.set.is_empty() && self.unset.is_empty() {
            return Err("expected a variable under set or unset".into());
        }
        let variables = if self.for_build { &mut spec.build.env } else { &mut spec.env };
        for name in &self.unset {
            if !variables.iter().any(|one| one.name == *name) {
                // What is no name may be a value, and is not repeated.
                validate::variable(name)?;
                return Err(format!("unset: {name} is not set"));
            }
            variables.retain(|one| one.name != *name);
        }
        for (name, value) in &self.set {
            // Of two with one name, the last counts.
            match variables.iter_mut().rfind(|one| one.name == *name) {
                Some(one) => one.value.clone_from(value),
                None => variables.push(Variable { name: name.clone(), value: value.clone() }),
            }
        }
        Ok(())
    }
}

/// A default stays written out or absent as it was, since any other `build` starts a build.
fn choice<T: Copy + Default + PartialEq>(old: Option<T>, wanted: Option<T>) -> Option<T> {
    if wanted.unwrap_or_default() == old.unwrap_or_default() { old } else { wanted.filter(|it| *it != T::default()) }
}

/// None if it is empty.
fn duration(field: &str, given: &str) -> Result<Option<String>, String> {
    let is_time = |time: &String| {
        let has_known_units = time.chars().all(|it| it.is_ascii_digit() || "hms".contains(it));
        has_known_units && time.ends_with(char::is_alphabetic) && quantity::seconds(Some(time), -1) >= 0
    };
    match text(field, given)? {
        Some(time) if !is_time(&time) => {
            Err(format!("{field}: expected a duration with its unit, such as 30s, 10m or 1h"))
        }
        time => Ok(time),
    }
}

fn names(field: &str, given: &[String]) -> Result<Vec<String>, String> {
    if given.len() > MOST_NAMES {
        return Err(format!("{field}: expected at most {MOST_NAMES} names"));
    }
    let firsts = given.iter().enumerate().filter(|(at, name)| !given[..*at].contains(name));
    Ok(firsts.map(|(_, name)| name.clone()).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn after(spec: &Value, change: Value) -> Result<Value, String> {
        let mut spec: AppSpec = from_value(spec.clone()).unwrap();
        from_value::<SettingsChange>(change).unwrap().apply(&mut spec).map(|()| json!(spec))
    }

    fn after_env(spec: &Value, change: Value) -> Result<Value, String> {
        let mut spec: AppSpec = from_value(spec.clone()).unwrap();
        from_value::<EnvChange>(change).unwrap().apply(&mut spec).map(|()| json!(spec))
    }

    #[test]
    fn a_part_of_the_settings_is_replaced_and_the_others_stay() {
        let env = json!([{"name": "A", "value": "1"}]);
        let old = json!({"build": {"env": env, "target": "old"}, "rollout": {"deadline": "5m"}});
        let build = json!({"strategy": "dockerfile", "target": "", "arch": "arm64", "root": false});
        let want = json!({
            "build": {"strategy": "dockerfile", "env": env, "arch": ["arm64"], "root": false},
            "rollout": {"deadline": "5m"}, "allow": ["b", "a"],
        });
        assert_eq!(after(&old, json!({"build": build, "allow": ["b", "a", "b"]})).unwrap(), want);
        let defaults = json!({"build": {"strategy": "auto"}, "rollout": {"onFailure": "rollback"}, "allow": []});
        assert_eq!(after(&want, defaults).unwrap(), json!({"build": {"env": env}}));
    }

    #[test]
    fn two_architectures_are_named_with_a_comma_and_keep_their_order() {
        let (change, old) = (json!({"build": {"arch": "amd64,arm64"}}), json!({"build": {"arch": ["arm64", "amd64"]}}));
        assert_eq!(after(&json!({}), change.clone()).unwrap(), json!({"build": {"arch": ["amd64", "arm64"]}}));
        assert_eq!(after(&old, change).unwrap(), old);
    }

    #[test]
    fn the_settings_of_the_edge_are_replaced_as_a_whole() {
        let edge = json!({"edge": {"redirect": "apex", "hsts": true, "requestHeaders": false}});
        assert_eq!(after(&json!({"edge": {"affinity": true}}), edge.clone()).unwrap(), edge);
        assert_eq!(after(&edge, json!({"edge": {}})).unwrap(), json!({}));
    }

    #[test]
    fn a_client_that_knows_no_buildpacks_leaves_them() {
        let old = json!({"build": {"buildpacks": ["heroku/go"]}});
        assert_eq!(after(&old, json!({"build": {}})).unwrap(), old);
        assert_eq!(after(&old, json!({"build": {"buildpacks": []}})).unwrap(), json!({}));
        assert!(after(&old, json!({"build": {"buildpacks": [""]}})).unwrap_err().starts_with("build.buildpacks: "));
    }

    #[test]
    fn a_default_that_is_sent_back_starts_no_build() {
        for old in [json!({}), json!({"build": {"strategy": "auto"}})] {
            assert_eq!(after(&old, json!({"build": {"strategy": "auto"}})).unwrap(), old);
        }
    }

    #[test]
    fn a_variable_keeps_its_place_and_those_of_the_build_are_apart() {
        let old = json!({"env": [{"name": "B", "value": "1"}, {"name": "C"}]});
        let want = json!({"env": [{"name": "B", "value": "2"}, {"name": "A", "value": "x y"}]});
        assert_eq!(after_env(&old, json!({"set": {"A": "x y", "B": "2"}, "unset": ["C"]})).unwrap(), want);
        let want = json!({"build": {"env": [{"name": "B", "value": "3"}]}, "env": old["env"]});
        assert_eq!(after_env(&old, json!({"set": {"B": "3"}, "forBuild": true})).unwrap(), want);
    }

    #[test]
    fn a_wrong_setting_names_its_field_and_no_value() {
        let none = json!({});
        for (fault, want) in [
            (after(&none, json!({})), "expected one of"),
            (after(&none, json!({"rollout": {"deadline": "1d"}})), "rollout.deadline: expected a duration"),
            (after(&none, json!({"build": {"timeout": "0"}})), "build.timeout: expected a duration"),
            (after(&none, json!({"allow": vec!["a"; MOST_NAMES + 1]})), "allow: expected at most 100"),
            (after_env(&none, json!({})), "expected a variable"),
            (after_env(&none, json!({"unset": ["A"]})), "unset: A is not set"),
            (after_env(&none, json!({"unset": ["A=canary"]})), "\"A=\" is not a valid variable name"),
        ] {
            let fault = fault.unwrap_err();
            assert!(fault.starts_with(want), "{fault}");
        }
    }
}
