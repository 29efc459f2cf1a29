//! Which variables differ between two releases. Values are compared here, and only names come out. Shell.

use std::collections::BTreeMap;

use bko_apps_core::api::{Release, annotation};
use bko_apps_core::project;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ops::context::{Context, Outcome};

type Values = BTreeMap<String, ByteString>;

/// How the environment changes.
#[derive(Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "VariableChanges")]
pub(crate) struct Differences {
    /// Config vars.
    pub(crate) config: Names,
    /// Variables of `env`, of the installation and of bindings.
    pub(crate) other: Names,
}

/// Names of variables.
#[derive(Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "VariableNames")]
pub(crate) struct Names {
    /// Those that come.
    added: Vec<String>,
    /// Those that get another value.
    changed: Vec<String>,
    /// Those that go.
    removed: Vec<String>,
}

impl Names {
    fn between(old: &Values, new: &Values) -> Self {
        let only = |here: &Values, there: &Values| here.keys().filter(|it| !there.contains_key(*it)).cloned().collect();
        let changed = new.iter().filter(|(name, value)| old.get(*name).is_some_and(|was| was != *value));
        let changed = changed.map(|(name, _)| name.clone()).collect();
        Self { added: only(new, old), changed, removed: only(old, new) }
    }
}

/// It has no `Debug`, since it holds values.
#[derive(Default)]
struct Environment {
    config: Values,
    other: Values,
}

impl Environment {
    fn of(secret: Secret) -> Self {
        let names = secret.annotations().get(annotation::CONFIG_VARS).cloned().unwrap_or_default();
        let is_config = |(name, _): &(String, ByteString)| names.split(',').any(|listed| listed == name);
        let (config, other) = secret.data.into_iter().flatten().partition(is_config);
        Self { config, other }
    }

    /// Without a release it is empty. None if its Secret is gone.
    async fn read(ctx: &Context, release: Option<&Release>) -> Outcome<Option<Self>> {
        let Some(release) = release else { return Ok(Some(Self::default())) };
        Ok(ctx.get::<Secret>(&release.spec.env_secret).await?.map(Self::of))
    }

    fn against(&self, new: &Self) -> Differences {
        let config = Names::between(&self.config, &new.config);
        Differences { config, other: Names::between(&self.other, &new.other) }
    }
}

/// From one release to another. None if that is no longer known.
pub(crate) async fn between(ctx: &Context, old: Option<&Release>, new: &Release) -> Outcome<Option<Differences>> {
    let (old, new) = tokio::try_join!(Environment::read(ctx, old), Environment::read(ctx, Some(new)))?;
    Ok(old.zip(new).map(|(old, new)| old.against(&new)))
}

/// What a rollback does. It replaces the config vars as they are now, which a failed release may have left ahead of the
/// live one.
pub(crate) async fn restored(ctx: &Context, live: Option<&Release>, target: &Release) -> Outcome<Option<Differences>> {
    let name = project::config_secret(&ctx.name);
    let (live, target, present) =
        tokio::try_join!(Environment::read(ctx, live), Environment::read(ctx, Some(target)), ctx.get::<Secret>(&name))?;
    let config = present.and_then(|secret| secret.data).unwrap_or_default();
    Ok(target.map(|target| Environment { config, ..live.unwrap_or_default() }.against(&target)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn environment(config: &str, values: &[(&str, &str)]) -> Environment {
        let data = values.iter().map(|(name, value)| (name.to_string(), ByteString(value.as_bytes().into())));
        let mut secret = Secret { data: Some(data.collect()), ..Secret::default() };
        secret.annotations_mut().insert(annotation::CONFIG_VARS.into(), config.into());
        Environment::of(secret)
    }

    #[test]
    fn a_difference_has_names_and_no_values() {
        let old = environment("KEY,OLD,SAME", &[("KEY", "canary1"), ("OLD", "x"), ("SAME", "x"), ("LOG", "info")]);
        let new = environment("KEY,NEW,SAME", &[("KEY", "canary2"), ("NEW", "x"), ("SAME", "x"), ("LOG", "debug")]);
        let want = json!({
            "config": {"added": ["NEW"], "changed": ["KEY"], "removed": ["OLD"]},
            "other": {"added": [], "changed": ["LOG"], "removed": []},
        });
        assert_eq!(json!(old.against(&new)), want);
        assert_eq!(old.against(&old), Differences::default());
    }
}
