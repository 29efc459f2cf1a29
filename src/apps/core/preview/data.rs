//! Who may begin with a copy of whose data. The consent of the source's admin is noted on the source's namespace, which
//! no developer can write, and carries the SQL that scrubs the copy, so that no pull request can change that.

use std::collections::BTreeSet;

use bko_base::json;
use bko_base::object::Live;
use bko_workload::live;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use kube_core::ResourceExt as _;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::making::{Origin, Preview};
use crate::api::{App, Postgres, PostgresSpec, Recovery};
use crate::bindings::AddonKind;
use crate::config::Config;

/// On the namespace of the source: its [`Consent`]s in JSON.
pub const CONSENTS: &str = "shpyrd.io/preview-data";
/// On the namespace of a preview that was created without a source of data. Deployers have a developer's rights there,
/// so it never gets a copy later.
pub const RULED_OUT: &str = "shpyrd.io/preview-without-data";
/// On a database of a preview that begins as a copy, for those who see only its metadata. It gives no right.
const COPY_OF: &str = "shpyrd.io/copy-of";

/// An admin's word that the previews of one app may begin with one database, once it is scrubbed.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub struct Consent {
    /// That app.
    pub app: String,
    /// The UID of its App. A later app of its name has another.
    pub uid: String,
    /// The database that is copied.
    pub database: String,
    /// The database of the previews that gets the copy.
    pub into: String,
    /// The SQL.
    pub scrub: String,
    /// Whose word it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// When it was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Time>,
}

/// Those on a namespace. An annotation that cannot be read allows nothing.
pub fn consents(source: &ObjectMeta) -> Vec<Consent> {
    let text = source.annotations.as_ref().and_then(|all| all.get(CONSENTS));
    text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// Those that hold for the previews of this parent.
pub fn given_to(parent: &App, source: &ObjectMeta) -> Vec<Consent> {
    let holds = |one: &Consent| Some(&one.uid) == parent.metadata.uid.as_ref() && binds(parent, &one.into);
    consents(source).into_iter().filter(holds).collect()
}

fn binds(app: &App, database: &str) -> bool {
    app.spec.bindings.iter().any(|binding| binding.is_to(AddonKind::Postgres, database))
}

/// The app that a parent names as the source of its previews' data.
pub fn source(parent: &App) -> Option<&str> {
    parent.spec.review.as_ref()?.data_from.as_deref()
}

/// The app and its database that a database claims to be a copy of, by `APP/DATABASE` in `spec.recovery.from`.
pub fn claimed(database: &Postgres) -> Option<(&str, &str)> {
    database.spec.recovery.as_ref()?.from.split_once('/')
}

/// Whether a database of a preview was made as a copy.
pub fn is_copy(database: &ObjectMeta) -> bool {
    database.annotations.as_ref().is_some_and(|all| all.contains_key(COPY_OF))
}

/// Whether the preview with this namespace has no copy, and can get none. That of an earlier release may have one.
pub fn is_ruled_out(namespace: &ObjectMeta) -> bool {
    namespace.annotations.as_ref().is_some_and(|all| all.contains_key(RULED_OUT))
}

/// The consent by which the project with the namespace `own` may have what one of its databases has [`claimed`].
/// `source` is the namespace of that app. Nothing that a developer can write decides.
///
/// # Errors
/// There is none. The words do not tell whether the app or its database exist.
pub fn consent(own: &ObjectMeta, (app, database): (&str, &str), source: &ObjectMeta) -> Result<Consent, String> {
    let (parent, origin) =
        super::parent(own).zip(Origin::of(own)).ok_or("only a preview can start with the data of another app")?;
    if origin.from_fork {
        return Err("previews of forks do not get a copy of the data".into());
    }
    if is_ruled_out(own) {
        return Err("this preview was created without data, and cannot get a copy later: an admin can make it start \
            afresh with `bko-install app destroy --delete-data`"
            .into());
    }
    let holds = |one: &Consent| Some(&one.uid) == origin.parent.as_ref() && one.database == database;
    consents(source).into_iter().find(holds).ok_or_else(|| {
        format!(
            "the previews of {parent} are not allowed to copy the database {database} of {app}: an admin of \
                 {app} can allow it with `bko-install app previews data allow {parent} --database {database} \
                 --scrub FILE -a {app}`"
        )
    })
}

impl Preview {
    /// Lets the database `into` among its [`objects`](Self::objects) begin as a copy of `model`, which is of the app
    /// `source`. It gets what it needs to hold that. The database of a fork stays empty.
    pub fn copy(&self, objects: &mut [Value], into: &str, (source, model): (&str, &Postgres), config: &Config) {
        let identity = (Some(AddonKind::Postgres.name()), Some(into));
        let is_it = |object: &&mut Value| (Live(object).kind(), Live(object).name()) == identity;
        let Some(database) = objects.iter_mut().find(is_it).filter(|_| !self.from_fork) else { return };
        let from = format!("{source}/{}", model.name_any());
        live::annotate(database, COPY_OF, Some(from.clone()));
        let spec = &mut database["spec"];
        let own: PostgresSpec = json::from_value(spec).unwrap_or_default();
        let extensions = BTreeSet::from_iter(own.extensions.iter().chain(&model.spec.extensions));
        // No server reads the dump of a later version.
        let major = own.version.and_then(|version| version.parse::<u32>().ok()).max(dumped_by(model, config));
        let changes = PostgresSpec {
            recovery: Some(Recovery { from, ..Recovery::default() }),
            storage: model.spec.storage.clone(),
            extensions: extensions.into_iter().cloned().collect(),
            version: major.map(|major| major.to_string()),
            ..PostgresSpec::default()
        };
        // If the source has the default disk, the copy needs that too.
        if let Some(fields) = spec.as_object_mut() {
            fields.remove("storage");
        }
        json::merge(spec, json::to_value(&changes));
    }
}

/// The major version that dumps a database. For an external one that names none, it is the installation's newest.
pub fn dumped_by(database: &Postgres, config: &Config) -> Option<u32> {
    let chosen = database.status.as_ref().and_then(|status| status.version.as_ref());
    match chosen.or(database.spec.version.as_ref()) {
        Some(version) => version.parse().ok(),
        None => config.addons.postgres.keys().filter_map(|major| major.parse().ok()).max(),
    }
}
