//! The environment of a release: globals, then `env`, then config vars.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use serde_json::json;

use super::pass::Pass;
use crate::api::{Release, annotation, label};
use crate::validate::{self, Problem};
use crate::{project, render};

pub(super) type Variables = BTreeMap<String, ByteString>;

/// Shorter values are too common in a log to be hidden.
const SHORTEST_HIDDEN: usize = 6;

#[derive(Clone)]
pub(super) struct Environment {
    all: Variables,
    /// The names of those that are config vars.
    config: Vec<String>,
}

/// The config vars as they are now.
pub(super) fn config_vars(pass: &Pass<'_>) -> Variables {
    pass.secret(&project::config_secret(pass.name)).and_then(|secret| secret.data.clone()).unwrap_or_default()
}

pub(super) fn globals(pass: &Pass<'_>) -> Variables {
    let choice = &pass.app.spec.globals;
    let chosen = pass.config.globals.iter().filter(|(name, _)| !choice.disabled && !choice.exclude.contains(name));
    chosen.map(|(name, value)| (name.clone(), ByteString(value.clone().into_bytes()))).collect()
}

/// A hash from which no value can be guessed.
pub(super) fn keyed(pass: &Pass<'_>, value: &serde_json::Value) -> String {
    project::keyed(&pass.settings.key, &format!("environment {} {value}", pass.id))[..32].to_owned()
}

impl Environment {
    /// What the App asks for, with these config vars.
    pub(super) fn wanted(pass: &Pass<'_>, config: &Variables) -> Self {
        let mut all = globals(pass);
        all.extend(pass.app.spec.env.iter().map(|one| (one.name.clone(), ByteString(one.value.clone().into_bytes()))));
        all.extend(config.clone());
        Self { all, config: config.keys().cloned().collect() }
    }

    pub(super) fn of(secret: &Secret) -> Self {
        let names = secret.metadata.annotations.as_ref().and_then(|all| all.get(annotation::CONFIG_VARS));
        let config = names.iter().flat_map(|names| names.split_terminator(',')).map(str::to_owned).collect();
        Self { all: secret.data.clone().unwrap_or_default(), config }
    }

    /// The environment with this hash: the wanted one, or that of any release.
    pub(super) fn find(pass: &Pass<'_>, hash: &str) -> Option<Self> {
        let same = pass.releases.iter().filter(|release| release.spec.env_hash == hash);
        let kept = same.filter_map(|release| pass.secret(&release.spec.env_secret)).map(Self::of);
        kept.chain([Self::wanted(pass, &config_vars(pass))]).find(|found| found.hash(pass) == hash)
    }

    pub(super) fn hash(&self, pass: &Pass<'_>) -> String {
        keyed(pass, &json!([self.all, self.config]))
    }

    pub(super) fn config_vars(&self) -> Variables {
        self.all.iter().filter(|(name, _)| self.config.contains(name)).map(|(k, v)| (k.clone(), v.clone())).collect()
    }

    pub(super) fn check(&self) -> Result<(), Problem> {
        let wrong =
            |fault| Problem::new("InvalidVariable", format!("config vars: {fault}; `app config unset` removes it"));
        self.config.iter().try_for_each(|name| validate::variable(name)).map_err(wrong)?;
        match self.all.iter().find(|(_, value)| value.0.contains(&0) || str::from_utf8(&value.0).is_err()) {
            Some((name, _)) => Err(wrong(format!("the value of {name} is not text"))),
            None => Ok(()),
        }
    }

    pub(super) fn secret(&self, release: &Release) -> Secret {
        let spec = &release.spec;
        let mut metadata = render::labelled(
            render::owned_by(release, &spec.app, spec.env_secret.clone()),
            label::RELEASE,
            spec.number,
        );
        metadata.annotations = Some([(annotation::CONFIG_VARS.into(), self.config.join(","))].into());
        Secret { metadata, immutable: Some(true), data: Some(self.all.clone()), ..Secret::default() }
    }

    /// A log without the values of config vars.
    pub(super) fn hide(&self, log: &str) -> String {
        let config = self.config_vars();
        let mut lines: Vec<&str> =
            config.values().filter_map(|value| str::from_utf8(&value.0).ok()).flat_map(str::lines).collect();
        lines.retain(|line| line.len() >= SHORTEST_HIDDEN);
        lines.sort_by_key(|line| std::cmp::Reverse(line.len()));
        lines.into_iter().fold(log.to_owned(), |log, value| log.replace(value, "***"))
    }
}
