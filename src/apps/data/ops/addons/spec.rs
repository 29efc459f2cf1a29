//! Creates an add-on or changes its spec, after checking the spec that would result. Shell.

use bko_apps_core::api::{Binding, MariaDbSpec, ObjectBucketSpec, PostgresSpec, RedisSpec, annotation, label};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Config;
use bko_apps_data_core::bucket::browsers;
use bko_apps_data_core::{backups, mariadb, names, postgres, redis};
use bko_base::value::strict;
use kube::ResourceExt as _;
use kube::api::{DynamicObject, PostParams};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::external::Secrets;
use super::{Resource, bindings};
use crate::data::ops::backups::is_cache;
use crate::data::ops::objects::{api, existing, find, patch, request, status};
use crate::data::ops::{disk_limit, safety};
use crate::ops::context::{Context, Outcome, Reason, because, usage, uuid};
use crate::ops::event::Event;
use crate::projects::ops::lifecycle;

/// What an add-on is to be. It has no `Debug`, since it may hold a password.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ResourceSettings {
    /// Fields of its kind's spec. In a change, the others stay, and `null` or `""` brings back a default.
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

/// An add-on to make. It has no `Debug`, since it may hold a password.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewResource {
    /// Its kind.
    pub kind: AddonKind,
    /// Its name.
    pub name: String,
    /// Fields of its kind's spec.
    #[serde(default)]
    pub spec: Map<String, Value>,
    /// For a database that runs elsewhere. It is kept in a Secret, and no answer holds it.
    pub url: Option<String>,
}

impl ResourceSettings {
    /// Whether these settings change nothing.
    pub(crate) fn is_empty(&self) -> bool {
        self.spec.is_empty() && self.url.is_none() && self.backup_url.is_none() && self.backup_ca.is_none()
    }
}

/// Creates an add-on. It takes over any data that a deleted add-on of the same name has left.
pub(crate) async fn create(ctx: &Context, new: NewResource) -> Outcome<Resource> {
    let (kind, name, secrets) = (new.kind, &new.name, Secrets { url: new.url, ..Secrets::default() });
    names::check(name).map_err(|why| usage(format!("name: {why}")))?;
    secrets.check()?;
    let spec = merged(ctx, kind, json!({}), &secrets.with_reference(name, new.spec)).await?;
    let app = ctx.app().await?;
    lifecycle::renew_roles(ctx).await;
    if find(ctx, kind.into(), name).await?.is_some() {
        let failure = because(Reason::Refused, format!("{kind} {name} already exists"));
        return Err(failure.hint(format!("see `bko-install app {} info {name}`", kind.verb())));
    }
    if kind.has_server() && spec.get("urlFrom").is_none() {
        crate::settings::ops::fit::check_addon(ctx, kind, name, &spec, &[]).await?;
    }
    secrets.store(ctx, name).await?;
    let mut object = DynamicObject::new(name, &kind.resource()).data(json!({"spec": spec}));
    object.labels_mut().insert(label::APP.into(), ctx.name.clone());
    let (api, params) = (api(ctx, kind.into()), PostParams::default());
    let made = request(ctx, format!("create {kind} {name}"), api.create(&params, &object)).await?;
    if wants_backups(kind, &spec) {
        safety::warn_of_new(ctx, &app, kind.into(), name).await;
    }
    Ok(Resource::new(kind, &made, &bindings(ctx).await?))
}

/// Whether the platform should back up this add-on. A cache needs no backups, and an external database's provider makes
/// its own.
fn wants_backups(kind: AddonKind, spec: &Value) -> bool {
    !is_cache(kind.into(), spec) && spec["urlFrom"].is_null() && spec["backups"]["enabled"] != false
}

/// Creates the bound add-ons that do not exist, with default settings. A Redis gets a disk, since it may hold a queue.
pub(crate) async fn provide(ctx: &Context, bindings: &[Binding]) -> Outcome {
    if !bindings.is_empty() {
        lifecycle::renew_roles(ctx).await;
    }
    for (kind, binding) in bindings.iter().filter_map(|binding| Some((binding.addon_kind()?, binding))) {
        let name = &binding.name;
        if find(ctx, kind.into(), name).await?.is_none() {
            let spec = binding.new_spec();
            // A deploy may create several, so its error names the add-on.
            let checked = check(kind, &Value::Object(spec.clone()), ctx.config().await.ok().as_ref());
            checked.map_err(|why| usage(format!("{binding}: {why}")))?;
            create(ctx, NewResource { kind, name: name.clone(), spec, url: None }).await?;
            let more = if kind == AddonKind::Redis { ", and with a persistent disk" } else { "" };
            ctx.emit(Event::Step(format!("Created {kind} {name} with the defaults{more}")));
        }
    }
    Ok(())
}

/// Changes fields of an add-on's spec.
pub(crate) async fn update(ctx: &Context, kind: AddonKind, name: &str, change: ResourceSettings) -> Outcome<Resource> {
    let ResourceSettings { spec: fields, url, backup_url, backup_ca } = change;
    let (old, secrets) = (existing(ctx, kind.into(), name).await?, Secrets { url, backup_url, backup_ca });
    secrets.check_for(&Resource::new(kind, &old, &[]))?;
    secrets.check()?;
    let mut fields = secrets.with_reference(name, fields);
    clear_empty_texts(&mut fields);
    let spec = merged(ctx, kind, old.data["spec"].clone(), &fields).await?;
    if ["size", "instances"].iter().any(|field| fields.get(*field).is_some()) {
        crate::settings::ops::fit::check_addon(ctx, kind, name, &spec, &status(&old).servers).await?;
    }
    if let Some(storage) = fields["storage"].as_str() {
        let before = old.data.pointer("/spec/storage").and_then(Value::as_str).unwrap_or_default();
        disk_limit::check(ctx, (kind.into(), name), before, storage).await?;
    }
    // A new URL changes only a Secret, and the annotation makes the controller look at that.
    let mut annotations = json!({annotation::REQUEST: uuid()?});
    if fields.get("size").is_some() {
        annotations[bko_apps_data_core::resize::REQUEST] = uuid()?.into();
    }
    let change = json!({"metadata": {"annotations": annotations}, "spec": fields});
    secrets.store(ctx, name).await?;
    Ok(Resource::new(kind, &patch(ctx, kind.into(), name, change).await?, &bindings(ctx).await?))
}

/// Makes a merge patch remove each field whose text is empty, which is how a form asks for the default.
pub(crate) fn clear_empty_texts(patch: &mut Value) {
    match patch {
        Value::Object(fields) => fields.values_mut().for_each(clear_empty_texts),
        other if other.as_str() == Some("") => *other = Value::Null,
        _ => {}
    }
}

/// Applies the merge patch `fields` to a spec, and checks the result.
async fn merged(ctx: &Context, kind: AddonKind, mut spec: Value, fields: &Value) -> Outcome<Value> {
    merge(&mut spec, fields);
    check(kind, &spec, ctx.config().await.ok().as_ref()).map_err(usage)?;
    Ok(spec)
}

/// Applies a JSON merge patch.
pub(crate) fn merge(into: &mut Value, change: &Value) {
    let Some(fields) = change.as_object() else { return into.clone_from(change) };
    let mut all = into.as_object().cloned().unwrap_or_default();
    fields.iter().for_each(|(name, value)| merge(all.entry(name).or_insert(Value::Null), value));
    all.retain(|_, value| !value.is_null());
    *into = all.into();
}

/// Validates an add-on's spec. Without `config`, which not every user may read, the checks that need it are left to the
/// controller.
fn check(kind: AddonKind, spec: &Value, config: Option<&Config>) -> Result<(), String> {
    // A kind does not write these defaults back, so they would look unknown.
    let is_default = |name: &str, value: &Value| match (kind, name) {
        (AddonKind::Redis, "persistent") | (AddonKind::ObjectBucket, "versioning" | "browsers") => *value == false,
        (AddonKind::ObjectBucket, "origins") => value.as_array().is_some_and(Vec::is_empty),
        (AddonKind::Redis | AddonKind::ObjectBucket, "deletionPolicy") => *value == "Retain",
        _ => false,
    };
    let non_default = spec.as_object().into_iter().flatten().filter(|(name, value)| !is_default(name, value));
    let non_default = Value::Object(non_default.map(|(name, value)| (name.clone(), value.clone())).collect());
    let fault = match kind {
        AddonKind::Postgres => strict::read(&non_default).and_then(|spec: PostgresSpec| {
            spec.backups.iter().try_for_each(backups::check_database)?;
            Ok(config.and_then(|it| postgres::check(&spec, it).err()))
        }),
        AddonKind::MariaDb => strict::read(&non_default).and_then(|spec: MariaDbSpec| {
            spec.backups.iter().try_for_each(backups::check_database)?;
            Ok(config.and_then(|it| mariadb::check(&spec, it).err()))
        }),
        AddonKind::Redis => strict::read(&non_default).and_then(|spec: RedisSpec| {
            spec.backups.iter().try_for_each(backups::check)?;
            Ok(config.and_then(|it| redis::check(&spec, it).err()))
        }),
        AddonKind::ObjectBucket => strict::read(&non_default).and_then(|spec: ObjectBucketSpec| match spec.max_bytes {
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
    fn an_empty_text_brings_back_the_default() {
        let mut spec = json!({"size": "small", "maxBytes": 2048, "backups": {"schedule": "0 2 * * *"}});
        let mut change = json!({"size": "", "maxBytes": "", "backups": {"schedule": "", "retention": "7d"}});
        clear_empty_texts(&mut change);
        merge(&mut spec, &change);
        assert_eq!(spec, json!({"backups": {"retention": "7d"}}));
    }

    #[test]
    fn what_would_stop_backups_or_their_retention_is_refused() {
        for kind in AddonKind::ALL {
            let checked = |field: &str, text: &str| check(kind, &json!({"backups": {field: text}}), None);
            for (field, text) in [("schedule", "daily"), ("schedule", "61 25 * * *"), ("retention", "7")] {
                let fault = checked(field, text).unwrap_err();
                assert!(fault.starts_with(&format!("backups.{field}: ")) && fault.contains(&format!("{text:?}")));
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
