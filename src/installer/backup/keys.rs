//! The Secrets that an installation cannot do without, found by one rule: a Secret of one of its own namespaces is
//! saved if a component declares it, or if a value, an installed object or a saved object there has its name. The
//! Secrets of own components are saved wherever they are.

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use bko_base::json;
use bko_base::object::{Live, Object, ObjectId};
use bko_core::manifest::{self, Declarations, Rendered};
use bko_core::plan::Record;
use bko_core::profile::Values;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::Value;

use crate::api;
use crate::contract::Saved;
use crate::installation::Installation;

/// How an exported installation goes on without a Secret that is lost.
const EXPORT_REMEDY: &str = "delete the export's bootstrap Job and apply it again to create a new one; if the CA's key is kept outside the \
     cluster, export with certs.mode=provided";

/// The type of the Secrets that are valid in one cluster only.
const TOKEN: &str = "kubernetes.io/service-account-token";

/// The installation's own namespaces: those in which its programs have accounts or rights, or its keys lie. The
/// namespaces of clients are not, since their certificates are issued anew.
pub fn homes<'a>(rendered: &'a Rendered, values: &Values) -> BTreeSet<&'a str> {
    let clients = values.get("certs.extraClientNamespaces").and_then(Value::as_array);
    let is_client = |namespace: &str| clients.is_some_and(|all| all.iter().any(|client| client == namespace));
    let used = rendered.objects.iter().filter(|object| !manifest::is_own(object)).filter_map(|object| {
        let (kind, namespace) = (&object.id.kind, object.id.namespace.as_deref()?);
        let is_used = kind == "ServiceAccount" || (kind == "Role" && !is_client(namespace));
        is_used.then_some(namespace)
    });
    let declared = rendered.generated.iter().chain(&rendered.expected).map(|secret| secret.namespace.as_str());
    used.chain(declared).chain([rendered.operator_namespace.as_str()]).collect()
}

/// Reads them. One that the installer or an export has made and that is gone fails the backup, because a restore
/// would make another in silence.
pub(crate) async fn collect(installation: &Installation, record: &Record, saved: &[&Saved]) -> Result<Vec<Value>> {
    let (rendered, values) = (&installation.rendered, installation.values.tree());
    let random = rendered.generated.iter().chain(&rendered.expected).map(|secret| (&secret.namespace, &secret.name));
    let declared: Vec<_> =
        random.chain(rendered.certificates.iter().map(|spec| (&spec.namespace, &spec.secret))).collect();
    let (made, remedy) = if record.inventory.is_empty() {
        (made_by_export(installation).await?, EXPORT_REMEDY)
    } else {
        let inventory = record.inventory.iter().map(|entry| entry.id.clone());
        let inventory = inventory.filter(|id| own_secrets(rendered).all(|secret| secret.id != *id));
        (inventory.collect(), "run `bko-install cluster init` to create a new one")
    };
    let mut keys = Vec::new();
    for home in homes(rendered, &installation.values) {
        let secrets = api::list(&installation.client, &format!("/api/v1/namespaces/{home}/secrets")).await?;
        let mut made = made.iter().filter(|id| id.kind == "Secret" && id.namespace.as_deref() == Some(home));
        if let Some(id) = made.find(|id| secrets.iter().all(|secret| Live(secret).name() != Some(&id.name))) {
            bail!("{id} is missing: restore it, or {remedy}");
        }
        let here = |object: &&Value| Live(object).namespace() == Some(home);
        let installed = rendered.objects.iter().map(|object| &*object.body);
        let objects: Vec<&Value> = installed.chain(saved.iter().map(|saved| &saved.object)).filter(here).collect();
        let mut names = BTreeSet::new();
        objects.iter().copied().chain([&values]).for_each(|value| texts(value, &mut names));
        // Those that are rendered are made again, and those that a family saves come back with its objects.
        for secret in objects.iter().filter(|object| Live(object).kind() == Some("Secret")) {
            names.remove(Live(secret).name().unwrap_or_default());
        }
        names.extend(declared.iter().filter(|(namespace, _)| *namespace == home).map(|(_, name)| name.as_str()));
        let is_named = |secret: &Value| Live(secret).name().is_some_and(|name| names.contains(name));
        let is_token = |secret: &Value| secret["type"] == TOKEN;
        keys.extend(secrets.into_iter().filter(|secret| is_named(secret) && !is_token(secret)));
    }
    keys.retain(|key| !is_own(rendered, key));
    keys.extend(read_own(installation).await?);
    Ok(keys)
}

/// The Secrets of own components that are worth saving.
fn own_secrets(rendered: &Rendered) -> impl Iterator<Item = &Object> {
    rendered.objects.iter().filter(|object| manifest::is_own_secret(object) && object.body["type"] != TOKEN)
}

/// Whether a live Secret belongs to an own component. One that was made by hand for an export has no label.
pub(crate) fn is_own(rendered: &Rendered, key: &Value) -> bool {
    own_secrets(rendered).any(|secret| is_same(&secret.id, key))
}

fn is_same(id: &ObjectId, key: &Value) -> bool {
    Live(key).name() == Some(id.name.as_str()) && Live(key).namespace() == id.namespace.as_deref()
}

/// The live Secrets of own components. A run that failed early has made neither a Secret nor the Role to read it, and
/// that must not stop all backups.
async fn read_own(installation: &Installation) -> Result<Vec<Value>> {
    let ids: Vec<&ObjectId> = own_secrets(&installation.rendered).map(|secret| &secret.id).collect();
    let mut live = Vec::new();
    for ObjectId { namespace, name, .. } in ids {
        let path = format!("/api/v1/namespaces/{}/secrets/{name}", namespace.as_deref().unwrap_or_default());
        match api::get(&installation.client, &path).await {
            Err(error) if api::is_forbidden(&error) => {}
            found => live.extend(found?),
        }
    }
    Ok(live)
}

/// A line for each Secret of an own component that is not among the saved keys.
pub(crate) fn missed_own(rendered: &Rendered, keys: &[Value]) -> Vec<String> {
    let missed = own_secrets(rendered).filter(|secret| !keys.iter().any(|key| is_same(&secret.id, key)));
    missed
        .map(|it| format!("{} of component \"{}\", which is missing or cannot be read", it.id, it.component))
        .collect()
}

/// The Secrets that an export's bootstrap Job makes. The declarations in the cluster come first, because a newer
/// executable may declare Secrets that this installation never had.
async fn made_by_export(installation: &Installation) -> Result<Vec<ObjectId>> {
    let namespace = &installation.rendered.operator_namespace;
    let path = format!("/api/v1/namespaces/{namespace}/configmaps/{}", Declarations::CONFIG_MAP);
    let map = api::find(&installation.client, &path).await?.map(|answer| answer.decode::<ConfigMap>()).transpose()?;
    let text = map.and_then(|map| map.data?.remove(Declarations::KEY));
    let applied = text.and_then(|text| json::from_slice::<Declarations>(text.as_bytes()).ok());
    let mut declared: Declarations = applied.unwrap_or_else(|| installation.rendered.declarations());
    // These are never made where the authority's key is kept outside the cluster.
    declared.certificates.retain(|spec| !spec.optional);
    Ok(declared.places().map(|(namespace, name)| ObjectId::core("Secret", Some(&namespace), &name)).collect())
}

fn texts<'a>(value: &'a Value, all: &mut BTreeSet<&'a str>) {
    match value {
        Value::String(text) => all.extend([text.as_str()]),
        Value::Array(items) => items.iter().for_each(|item| texts(item, all)),
        Value::Object(map) => map.values().for_each(|item| texts(item, all)),
        _ => {}
    }
}
