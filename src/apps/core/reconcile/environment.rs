//! The environment of a release: globals, then `env`, then config vars, then bindings.

use std::collections::BTreeMap;

use bko_base::json;
use bko_base::mask::Masker;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::context::Pass;
use super::{Write, bindings};
use crate::api::{Binding, Release, annotation, label};
use crate::validate::{self, Problem};
use crate::{project, render};

pub(super) type Variables = BTreeMap<String, ByteString>;

#[derive(Clone)]
pub(super) struct Environment {
    all: Variables,
    /// The names of those that are config vars.
    config: Vec<String>,
    /// The names of those that come from bindings. What they hide is no part of the release.
    bound: Vec<String>,
}

/// The config vars as they are now.
pub(super) fn config_vars(pass: &Pass<'_>) -> Variables {
    pass.secret(&project::config_secret(pass.name)).and_then(|secret| secret.data.clone()).unwrap_or_default()
}

/// The Secret that holds them, or one to create.
pub(super) fn config_secret(pass: &Pass<'_>) -> Secret {
    let name = project::config_secret(pass.name);
    pass.secret(&name).cloned().unwrap_or_else(|| {
        // Config vars outlive their App.
        Secret { metadata: ObjectMeta { owner_references: None, ..pass.metadata(name) }, ..Secret::default() }
    })
}

/// The write of that Secret, once it is changed.
pub(super) fn store(secret: &Secret) -> Write {
    if secret.metadata.resource_version.is_some() { Write::update(secret) } else { Write::create(secret) }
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
        Self { all, config: config.keys().cloned().collect(), bound: Vec::new() }
    }

    pub(super) fn of(secret: &Secret) -> Self {
        let [config, bound] = [annotation::CONFIG_VARS, annotation::BOUND_VARS].map(|key| {
            let names = secret.metadata.annotations.as_ref().and_then(|all| all.get(key));
            names.iter().flat_map(|names| names.split_terminator(',')).map(str::to_owned).collect()
        });
        Self { all: secret.data.clone().unwrap_or_default(), config, bound }
    }

    /// The same with these variables of bindings. What a binding had hidden is taken from the App.
    pub(super) fn with_bound(mut self, pass: &Pass<'_>, values: &Variables) -> Self {
        if !self.bound.is_empty() {
            let wanted = Self::wanted(pass, &config_vars(pass));
            self.all.retain(|name, _| !self.bound.contains(name));
            self.all.extend(wanted.all.into_iter().filter(|(name, _)| self.bound.contains(name)));
            self.config.extend(wanted.config.into_iter().filter(|name| self.bound.contains(name)));
            self.config.sort();
            self.config.dedup();
        }
        self.config.retain(|name| !values.contains_key(name));
        self.all.extend(values.clone());
        Self { bound: values.keys().cloned().collect(), ..self }
    }

    /// The same with the present config vars. What a config var had hidden is taken from the App.
    pub(super) fn with_config(mut self, pass: &Pass<'_>) -> Self {
        let wanted = Self::wanted(pass, &config_vars(pass));
        self.all.retain(|name, _| !self.config.contains(name));
        let is_config_var = |name: &String| self.config.contains(name) || wanted.config.contains(name);
        self.all.extend(wanted.all.into_iter().filter(|(name, _)| is_config_var(name)));
        Self { config: wanted.config, ..self }
    }

    /// The environment of a release with the present config vars, or the wanted one if that is lost.
    pub(super) fn following(pass: &Pass<'_>, hash: &str) -> Self {
        Self::find(pass, hash).map_or_else(|| Self::wanted(pass, &config_vars(pass)), |old| old.with_config(pass))
    }

    /// The environment with this hash: that of any release, the wanted one, or one that follows a release's.
    pub(super) fn find(pass: &Pass<'_>, hash: &str) -> Option<Self> {
        let release = pass.releases.iter().find(|release| release.spec.env_hash == hash);
        Self::find_bound(pass, hash, release.map_or(&[][..], |release| &release.spec.bindings))
    }

    /// The same for a release with these bindings, which need not exist yet.
    pub(super) fn find_bound(pass: &Pass<'_>, hash: &str, bound: &[Binding]) -> Option<Self> {
        let same = pass.releases.iter().filter(|release| release.spec.env_hash == hash);
        let kept = same.filter_map(|release| pass.secret(&release.spec.env_secret)).map(Self::of);
        let all = pass.releases.iter().rev().filter_map(|release| pass.secret(&release.spec.env_secret));
        let following = all.map(Self::of).flat_map(|old| [old.clone().with_config(pass), old]);
        let values = bindings::candidates(pass, bound);
        let unbound = [Self::wanted(pass, &config_vars(pass))].into_iter().chain(following);
        let made = unbound.flat_map(|base| values.iter().map(move |values| base.clone().with_bound(pass, values)));
        kept.chain(made).find(|found| found.hash(pass) == hash)
    }

    /// The values that are text.
    pub(super) fn texts(&self) -> Vec<&str> {
        self.all.values().filter_map(|value| str::from_utf8(&value.0).ok()).collect()
    }

    pub(super) fn get(&self, name: &str) -> Option<&[u8]> {
        self.all.get(name).map(|value| value.0.as_slice())
    }

    /// The names of those that the buckets among these bindings give for browsers.
    pub(super) fn public(&self, bindings: &[Binding]) -> Vec<String> {
        bindings.iter().filter_map(Binding::public_variable).filter(|name| self.bound.contains(name)).collect()
    }

    pub(super) fn hash(&self, pass: &Pass<'_>) -> String {
        keyed(pass, &json::to_value(&(&self.all, &self.config)))
    }

    pub(super) fn check(&self) -> Result<(), Problem> {
        let wrong =
            |fault| Problem::new("InvalidVariable", format!("config vars: {fault}; remove it with `app config unset`"));
        self.config.iter().try_for_each(|name| validate::variable(name)).map_err(wrong)?;
        let mut all = self.all.iter().map(|(name, value)| (name.as_str(), value.0.as_slice()));
        if let Some((name, _)) = all.clone().find(|(_, value)| value.contains(&0) || str::from_utf8(value).is_err()) {
            return Err(wrong(format!("the value of {name} is not valid UTF-8 text")));
        }
        let too_many = |fault| format!("{fault}; remove some config vars or entries of env");
        validate::Total::of(all.clone()).check().map_err(|fault| Problem::new("InvalidVariable", too_many(fault)))?;
        all.try_for_each(|(name, value)| {
            validate::value(name, value).map_err(|fault| match self.config.iter().any(|own| own == name) {
                true => wrong(fault),
                false => Problem::new("InvalidVariable", format!("apps.globals: {fault}")),
            })
        })
    }

    pub(super) fn secret(&self, release: &Release) -> Secret {
        let spec = &release.spec;
        let owned = render::owned_by(release, &spec.app, spec.env_secret.clone());
        let mut metadata = render::labelled(owned, label::RELEASE, spec.number);
        let annotations = metadata.annotations.insert([(annotation::CONFIG_VARS.into(), self.config.join(","))].into());
        annotations.extend((!self.bound.is_empty()).then(|| (annotation::BOUND_VARS.into(), self.bound.join(","))));
        Secret { metadata, immutable: Some(true), data: Some(self.all.clone()), ..Secret::default() }
    }

    /// Hides the values of config vars, and the passwords of add-ons.
    pub(super) fn masker(&self) -> Masker {
        let has_password =
            |name: &str| ["_URL", "_PASSWORD", "_SECRET_ACCESS_KEY"].iter().any(|end| name.ends_with(end));
        let names = self.config.iter().chain(self.bound.iter().filter(|name| has_password(name)));
        let mut masker = Masker::new([]);
        for (name, value) in names.filter_map(|name| Some((name, str::from_utf8(&self.all.get(name)?.0).ok()?))) {
            masker.hide_variable(name, value);
        }
        masker
    }
}
