//! Makes an add-on, or changes it. A URL goes in and never comes out, not in errors either. Shell.

use bko_apps_core::api::{
    Binding, DataBackups, MariaDbSpec, ObjectBucketSpec, PostgresSpec, RedisSpec, SecretName, annotation, label,
};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Config;
use bko_apps_data_core::bucket::browsers;
use bko_apps_data_core::dump::job::{BACKUP_URL, CA};
use bko_apps_data_core::postgres::Provider;
use bko_apps_data_core::{backups, mariadb, names, postgres, redis};
use bko_base::value::strict;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::api::{DynamicObject, PostParams};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{Resource, api, bindings, existing, find, patch, request};
use crate::data::ops::{disk_limit, safety};
use crate::ops::context::{Context, Outcome, Reason, ask, because, usage, uuid};
use crate::ops::event::Event;
use crate::projects::ops::lifecycle;

/// What an add-on is to be. It has no `Debug`, since it may hold a password.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "ResourceSettings")]
pub struct Wanted {
    /// Fields of its kind's spec. In a change, the others stay, and `null` brings back a default.
    #[serde(default)]
    pub spec: Map<String, Value>,
    /// For a database that runs elsewhere. It is kept in a Secret, and no answer holds it.
    pub url: Option<String>,
    /// In a change of such a database: a URL that only its backups use. An empty one or a new `url` removes it.
    #[serde(rename = "backupUrl", skip_serializing_if = "Option::is_none")]
    pub backup_url: Option<String>,
    /// Likewise, the authority of its certificate for its backups, in PEM. An empty one removes it.
    #[serde(rename = "backupCa", skip_serializing_if = "Option::is_none")]
    pub backup_ca: Option<String>,
}

impl Wanted {
    /// Asks for the fields of a typed spec that differ from their defaults.
    pub(crate) fn from_spec(spec: &impl Serialize) -> Self {
        Self { spec: bko_base::json::to_value(spec).as_object().cloned().unwrap_or_default(), ..Self::default() }
    }

    /// Whether it names nothing.
    pub fn is_empty(&self) -> bool {
        self.spec.is_empty() && self.secrets().is_empty()
    }

    /// The keys that it changes in the Secret of a database that runs elsewhere. An empty one goes.
    fn secrets(&self) -> Vec<(&'static str, &str)> {
        // Otherwise the backups would go on with the database that the old URL led to.
        let backup_url = self.backup_url.as_deref().or(self.url.as_ref().map(|_| ""));
        let all = [("url", self.url.as_deref()), (BACKUP_URL, backup_url), (CA, self.backup_ca.as_deref())];
        all.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
    }
}

/// Makes one. It finds the data again that one of its name has left.
pub async fn create(ctx: &Context, kind: AddonKind, name: &str, wanted: Wanted) -> Outcome<Resource> {
    names::check(name).map_err(|why| usage(format!("name: {why}")))?;
    let spec = merged(ctx, kind, name, json!({}), &wanted).await?;
    let app = ctx.app().await?;
    lifecycle::renew_roles(ctx).await;
    if find(ctx, kind, name).await?.is_some() {
        let failure = because(Reason::Refused, format!("{kind} {name} already exists"));
        return Err(failure.hint(format!("see `bko-install app {} info {name}`", kind.verb())));
    }
    if kind.has_server() && spec.get("urlFrom").is_none() {
        crate::settings::ops::fit::check_addon(ctx, kind, name, &spec, &[]).await?;
    }
    store_url(ctx, name, &wanted).await?;
    let mut object = DynamicObject::new(name, &kind.resource()).data(json!({"spec": spec}));
    object.labels_mut().insert(label::APP.into(), ctx.name.clone());
    let (api, params) = (api(ctx, kind), PostParams::default());
    let made = request(ctx, format!("create {kind} {name}"), api.create(&params, &object)).await?;
    if wants_backups(&Resource::new(kind, &made, &[])) {
        safety::warn_of_new(ctx, &app, kind.into(), name).await;
    }
    Ok(Resource::new(kind, &made, &bindings(ctx).await?))
}

/// A cache needs none, and the provider of an external database makes them.
fn wants_backups(addon: &Resource) -> bool {
    let is_enabled = |backups: Option<DataBackups>| backups.unwrap_or_default().enabled != Some(false);
    match addon.kind {
        AddonKind::Postgres => addon.spec_as::<PostgresSpec>().url_from.is_none(),
        AddonKind::MariaDb => true,
        AddonKind::Redis => {
            let spec: RedisSpec = addon.spec_as();
            spec.persistent && is_enabled(spec.backups)
        }
        AddonKind::ObjectBucket => is_enabled(addon.spec_as::<ObjectBucketSpec>().backups),
    }
}

/// Makes those that do not exist, with their defaults. A store gets a disk, since it may be meant for a queue.
pub(crate) async fn provide(ctx: &Context, bindings: &[Binding]) -> Outcome {
    if !bindings.is_empty() {
        lifecycle::renew_roles(ctx).await;
    }
    for (kind, name) in bindings.iter().filter_map(|binding| Some((binding.addon_kind()?, &binding.name))) {
        if find(ctx, kind, name).await?.is_none() {
            let is_store = kind == AddonKind::Redis;
            let spec = kind.default_spec();
            create(ctx, kind, name, Wanted { spec, ..Wanted::default() }).await?;
            let more = if is_store { ", and with a persistent disk" } else { "" };
            ctx.emit(Event::Step(format!("Created {kind} {name} with the defaults{more}")));
        }
    }
    Ok(())
}

/// Changes fields of its spec.
pub async fn update(ctx: &Context, kind: AddonKind, name: &str, wanted: Wanted) -> Outcome<Resource> {
    let old = existing(ctx, kind, name).await?;
    let PostgresSpec { provider, url_from, .. } = Resource::new(kind, &old, &[]).spec_as();
    if !wanted.secrets().is_empty() && Provider::named(provider.as_deref()) != Some(Provider::External) {
        return Err(usage(format!("{kind} {name} is not hosted externally, so it does not accept a URL")));
    }
    let secret = url_from.unwrap_or_default().name;
    if wanted.url.is_none() && !wanted.secrets().is_empty() && secret != names::url_secret(name) {
        let failure = usage(format!("{kind} {name} has its URL in your own Secret {secret:?}"));
        return Err(failure.hint(format!("add the key {BACKUP_URL} or {CA} to that Secret")));
    }
    let spec = merged(ctx, kind, name, old.data["spec"].clone(), &wanted).await?;
    if ["size", "instances"].iter().any(|field| wanted.spec.contains_key(*field)) {
        let status: bko_apps_core::api::AddonStatus = Resource::new(kind, &old, &[]).status_as();
        crate::settings::ops::fit::check_addon(ctx, kind, name, &spec, &status.servers).await?;
    }
    if let Some(storage) = wanted.spec.get("storage").and_then(Value::as_str) {
        let before = old.data.pointer("/spec/storage").and_then(Value::as_str).unwrap_or_default();
        disk_limit::check(ctx, (kind.into(), name), before, storage).await?;
    }
    // A new URL changes only a Secret, and the annotation makes the controller look at that.
    let mut annotations = json!({annotation::REQUEST: uuid()?});
    if wanted.spec.contains_key("size") {
        annotations[bko_apps_data_core::resize::REQUEST] = uuid()?.into();
    }
    let change = json!({"metadata": {"annotations": annotations}, "spec": fields(name, &wanted)});
    store_url(ctx, name, &wanted).await?;
    Ok(Resource::new(kind, &patch(ctx, kind, name, change).await?, &bindings(ctx).await?))
}

fn fields(name: &str, wanted: &Wanted) -> Value {
    let mut fields = wanted.spec.clone();
    if wanted.url.is_some() {
        let provider = Some(Provider::External.name().into());
        let url_from = Some(SecretName { name: names::url_secret(name) });
        fields.extend(Wanted::from_spec(&PostgresSpec { provider, url_from, ..PostgresSpec::default() }).spec);
    }
    fields.into()
}

/// The spec that would result, checked.
async fn merged(ctx: &Context, kind: AddonKind, name: &str, mut spec: Value, wanted: &Wanted) -> Outcome<Value> {
    wanted.url.iter().try_for_each(|url| postgres::check_url(url)).map_err(usage)?;
    let is_given = |text: &&String| !text.is_empty();
    wanted.backup_url.iter().filter(is_given).try_for_each(|url| postgres::check_url(url)).map_err(usage)?;
    wanted.backup_ca.iter().filter(is_given).try_for_each(|pem| postgres::check_ca(pem)).map_err(usage)?;
    merge(&mut spec, &fields(name, wanted));
    check(kind, &spec, ctx.config().await.ok().as_ref()).map_err(|why| usage(format!("{kind} {name}: {why}")))?;
    Ok(spec)
}

/// As a merge patch does.
fn merge(into: &mut Value, change: &Value) {
    let Some(fields) = change.as_object() else { return into.clone_from(change) };
    let mut all = into.as_object().cloned().unwrap_or_default();
    fields.iter().for_each(|(name, value)| merge(all.entry(name).or_insert(Value::Null), value));
    all.retain(|_, value| !value.is_null());
    *into = all.into();
}

/// Without the installation's settings, which not everybody may read, the controller checks the values.
fn check(kind: AddonKind, spec: &Value, config: Option<&Config>) -> Result<(), String> {
    // A kind does not write these defaults back, so they would look unknown.
    let is_default = |name: &str, value: &Value| match (kind, name) {
        (AddonKind::Redis, "persistent") | (AddonKind::ObjectBucket, "versioning" | "browsers") => *value == false,
        (AddonKind::ObjectBucket, "origins") => value.as_array().is_some_and(Vec::is_empty),
        (AddonKind::Redis | AddonKind::ObjectBucket, "deletionPolicy") => *value == "Retain",
        _ => false,
    };
    let said = spec.as_object().into_iter().flatten().filter(|(name, value)| !is_default(name, value));
    let said = Value::Object(said.map(|(name, value)| (name.clone(), value.clone())).collect());
    let fault = match kind {
        AddonKind::Postgres => strict::read(&said).and_then(|spec: PostgresSpec| {
            spec.backups.iter().try_for_each(backups::check_database)?;
            Ok(config.and_then(|it| postgres::check(&spec, it).err()))
        }),
        AddonKind::MariaDb => strict::read(&said).and_then(|spec: MariaDbSpec| {
            spec.backups.iter().try_for_each(backups::check_database)?;
            Ok(config.and_then(|it| mariadb::check(&spec, it).err()))
        }),
        AddonKind::Redis => strict::read(&said).and_then(|spec: RedisSpec| {
            spec.backups.iter().try_for_each(backups::check)?;
            Ok(config.and_then(|it| redis::check(&spec, it).err()))
        }),
        AddonKind::ObjectBucket => strict::read(&said).and_then(|spec: ObjectBucketSpec| match spec.max_bytes {
            // So small a number is one that lacks its unit.
            Some(..1024) => Err("maxBytes: expected at least 1024; for example, 10 GiB is 10737418240".into()),
            _ => {
                spec.backups.iter().try_for_each(backups::check)?;
                browsers::check(&spec).map(|()| config.and_then(|it| browsers::unserved(&spec, it)))
            }
        }),
    };
    fault?.map_or(Ok(()), |state| Err(state.message))
}

async fn store_url(ctx: &Context, database: &str, wanted: &Wanted) -> Outcome {
    if wanted.secrets().is_empty() {
        return Ok(());
    }
    let (name, secrets, params) = (names::url_secret(database), ctx.api::<Secret>(), PostParams::default());
    let old = ctx.get::<Secret>(&name).await?;
    if old.as_ref().is_some_and(|old| old.labels().get(label::POSTGRES).is_none_or(|of| of != database)) {
        return Err(
            because(Reason::Refused, format!("a Secret named {name} already exists")).hint("choose another name")
        );
    }
    let (exists, mut secret) = (old.is_some(), old.unwrap_or_default());
    secret.metadata.name = Some(name.clone());
    let data = secret.data.get_or_insert_default();
    if wanted.url.is_some() && wanted.backup_url.is_none() && data.contains_key(BACKUP_URL) {
        ctx.emit(Event::Step("Removed the URL for backups, which belonged to the old URL".into()));
    }
    data.extend(wanted.secrets().into_iter().map(|(key, value)| (key.to_owned(), ByteString(value.into()))));
    data.retain(|_, value| !value.0.is_empty());
    secret.labels_mut().extend([(label::APP.into(), ctx.name.clone()), (label::POSTGRES.into(), database.into())]);
    let put = async {
        if exists { secrets.replace(&name, &params, &secret).await } else { secrets.create(&params, &secret).await }
    };
    ask(format!("write Secret {name}"), put).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_keeps_what_it_does_not_name() {
        let mut spec = json!({"size": "small", "storage": "5Gi", "backups": {"schedule": "0 2 * * *"}});
        merge(&mut spec, &json!({"size": null, "backups": {"retention": "7d"}}));
        assert_eq!(spec, json!({"storage": "5Gi", "backups": {"schedule": "0 2 * * *", "retention": "7d"}}));
    }

    #[test]
    fn what_would_stop_backups_or_their_retention_is_refused() {
        for kind in AddonKind::ALL {
            let checked = |field: &str, text: &str| check(kind, &json!({"backups": {field: text}}), None);
            for (field, text) in [("schedule", "daily"), ("schedule", "61 25 * * *"), ("retention", "7")] {
                assert!(checked(field, text).unwrap_err().starts_with(&format!("backups.{field} {text:?}: ")));
            }
            assert_eq!([checked("schedule", "30 */6 * * *"), checked("retention", "7d")], [Ok(()), Ok(())]);
        }
    }

    #[test]
    fn a_quota_without_its_unit_is_refused() {
        let checked = |bytes: i64| check(AddonKind::ObjectBucket, &json!({"maxBytes": bytes}), None);
        assert!(checked(10).unwrap_err().starts_with("maxBytes: expected at least") && checked(1024).is_ok());
    }

    #[test]
    fn browsers_are_refused_where_the_installation_has_no_host_for_them() {
        let checked = |spec: Value| check(AddonKind::ObjectBucket, &spec, Some(&Config::default()));
        assert!(checked(json!({"browsers": true})).unwrap_err().contains("--set apps.buckets.host="));
        assert_eq!(checked(json!({"browsers": false, "origins": []})), Ok(()));
    }

    #[test]
    fn a_field_of_another_kind_is_refused_and_a_default_is_not() {
        let spec = json!({"persistent": false});
        assert_eq!(check(AddonKind::Redis, &spec, None), Ok(()));
        assert_eq!(check(AddonKind::Redis, &json!({"deletionPolicy": "Retain"}), None), Ok(()));
        assert_eq!(check(AddonKind::Postgres, &spec, None), Err("persistent: unknown field".into()));
    }
}
