//! The methods with which a [`Pass`] reads, creates, updates and deletes the Kubernetes objects of an add-on.
//!
//! In: the live objects, and a desired object or a name. Out: typed objects, and writes in the plan. IO: none.
//!
//! An object belongs to an add-on if it has the add-on's name in a label, so a new add-on finds the data that an
//! earlier one of the same name has left. Updates are merged into the live JSON, which keeps the fields of others.

use bko_apps_core::api::{API_VERSION, annotation, label};
use bko_base::json;
use bko_base::object::Live;
use bko_base::write::Write;
use bko_workload::fields::MetadataExt as _;
use bko_workload::{live, no_op, owner, parts};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use k8s_openapi::{ByteString, Resource};
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Pass, State, hash, name_taken};
use crate::names::MANAGED_BY;

impl<'a> Pass<'a> {
    /// The metadata of an object that outlives the add-on, such as its disk.
    pub fn kept(&self, name: String) -> ObjectMeta {
        let labels = [(label::APP, self.app()), (label::MANAGED_BY, MANAGED_BY), (self.kind.label(), self.name)];
        parts::metadata(self.namespace, &name, &labels)
    }

    /// The metadata of an object that Kubernetes deletes with the add-on.
    pub fn owned(&self, name: String) -> ObjectMeta {
        let uid = self.metadata.uid.as_deref().unwrap_or_default();
        let addon = owner::reference(API_VERSION, self.kind.name(), self.name, uid);
        let controller = OwnerReference { controller: Some(true), ..addon };
        ObjectMeta { owner_references: Some(vec![controller]), ..self.kept(name) }
    }

    /// The add-on's live object of this kind and name as JSON, if it exists.
    ///
    /// # Errors
    /// The object exists, and does not belong to the add-on.
    pub fn own(&self, kind: &str, name: &str) -> Result<Option<&'a Value>, State> {
        match self.project.object(kind, name) {
            Some(live) if Live(live).label(self.kind.label()) != Some(self.name) => Err(name_taken(kind, name)),
            found => Ok(found),
        }
    }

    /// The add-on's live object of type `K` with this name. Fails if it is not the add-on's, or cannot be decoded.
    pub(crate) fn get<K: Resource + DeserializeOwned>(&self, name: &str) -> Result<Option<K>, State> {
        self.own(K::KIND, name)?.map(decode).transpose()
    }

    /// All live objects of type `K` in the project, including those that do not belong to the add-on.
    pub(crate) fn list<K: Resource + DeserializeOwned>(&self) -> Result<Vec<K>, State> {
        self.project.objects.iter().filter(|object| Live(object).kind() == Some(K::KIND)).map(decode).collect()
    }

    /// The add-on's live Secret of this name, if it exists.
    ///
    /// # Errors
    /// The Secret exists, and does not belong to the add-on.
    pub fn own_secret(&self, name: &str) -> Result<Option<&'a Secret>, State> {
        match self.project.secret(name) {
            Some(live) if live.metadata.label(self.kind.label()) != Some(self.name) => Err(name_taken("Secret", name)),
            found => Ok(found),
        }
    }

    /// Creates an object of the [`KINDS`](crate::project::KINDS), or gives the live one the fields of `desired`.
    /// A null removes a field, and an omitted field stays. Returns whether the object was already up to date.
    ///
    /// # Errors
    /// An object of this name exists, and does not belong to the add-on.
    pub fn keep(&mut self, desired: Value) -> Result<bool, State> {
        let checksum = hash(&desired.to_string());
        let identity = Live(&desired);
        let Some(live) = self.own(identity.kind().unwrap_or_default(), identity.name().unwrap_or_default())? else {
            self.write(Write::Create(stamp(desired, &checksum)));
            return Ok(false);
        };
        if has_current_stamp(Live(live), &checksum) {
            return Ok(true);
        }
        let mut updated = live.clone();
        json::merge(&mut updated, desired);
        // Another version of the controller may have hashed the same fields in another order. Its stamp stays, so that
        // the add-on remains ready through an upgrade and a rollback.
        if no_op::is_no_op(live, &updated) {
            return Ok(true);
        }
        self.write(Write::Update(stamp(updated, &checksum)));
        Ok(false)
    }

    /// Creates a Secret that outlives the add-on, or sets these keys in it. Returns whether it was already up to date.
    ///
    /// # Errors
    /// A Secret of this name exists, and does not belong to the add-on.
    pub(crate) fn keep_secret(&mut self, name: String, type_: &str, keys: &[(&str, &str)]) -> Result<bool, State> {
        self.keep_marked_secret(name, type_, keys, None)
    }

    /// Creates or updates a Secret that outlives the add-on, with these keys and the label `mark` set to `true`.
    pub(crate) fn keep_marked_secret(
        &mut self,
        name: String,
        type_: &str,
        keys: &[(&str, &str)],
        mark: Option<&str>,
    ) -> Result<bool, State> {
        let live = self.own_secret(&name)?;
        let new = || Secret { metadata: self.kept(name), type_: Some(type_.into()), ..Secret::default() };
        let mut secret = live.cloned().unwrap_or_else(new);
        let data = keys.iter().map(|(key, text)| ((*key).to_owned(), ByteString(text.as_bytes().into())));
        secret.data.get_or_insert_default().extend(data);
        secret.metadata.labels.get_or_insert_default().extend(mark.map(|mark| (mark.to_owned(), "true".to_owned())));
        match live {
            Some(live) if *live == secret => return Ok(true),
            Some(_) => self.write(Write::update(&secret)),
            None => self.write(Write::create(&secret)),
        }
        Ok(false)
    }

    /// Deletes an object or a Secret, if it exists and belongs to the add-on.
    pub fn delete(&mut self, kind: &str, name: &str) {
        let secret = self.own_secret(name).ok().flatten().filter(|_| kind == "Secret");
        let without_data = secret.map(|live| Secret { metadata: live.metadata.clone(), ..Secret::default() });
        let live = without_data.as_ref().map(json::to_value).or_else(|| self.own(kind, name).ok().flatten().cloned());
        self.plan.writes.extend(live.filter(|live| !Live(live).is_terminating()).map(Write::Delete));
    }
}

/// Decodes a live object. A failure stops the pass, so that the object is never taken for absent.
pub(crate) fn decode<K: DeserializeOwned>(object: &Value) -> Result<K, State> {
    let [kind, name] = [Live(object).kind(), Live(object).name()].map(Option::unwrap_or_default);
    let unreadable = |error| State::failed("UnreadableObject", format!("cannot read the {kind} \"{name}\": {error}"));
    json::from_value(object).map_err(unreadable)
}

/// Annotates an object with the checksum of its desired fields, and with the generation that writing it will give it.
fn stamp(mut object: Value, checksum: &str) -> Value {
    let generation = Live(&object).generation().unwrap_or(0) + 1;
    live::annotate(&mut object, annotation::HASH, Some(checksum.into()));
    live::annotate(&mut object, annotation::GENERATION, Some(generation.to_string()));
    object
}

/// Whether the controller last wrote an object with this checksum, and nobody has changed its spec since.
fn has_current_stamp(live: Live<'_>, checksum: &str) -> bool {
    let written = live.annotation(annotation::GENERATION).and_then(|text| text.parse::<i64>().ok());
    live.annotation(annotation::HASH) == Some(checksum) && written >= Some(live.generation().unwrap_or(0))
}
