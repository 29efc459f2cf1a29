//! The kinds of add-ons, and the variables that a binding to one gives. Pure.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::str::FromStr;

use bko_base::{dns, json, printable};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::api::{AddonStatus, Binding};
use crate::data_kind::{BackupMethod, DataKind};

/// The key in the Secret of a bucket for browsers, and what follows the prefix in its variable. It lacks `_URL`, which
/// would make it the variable of a bucket with the prefix `BUCKET_PUBLIC`.
pub const PUBLIC_ENDPOINT: &str = "PUBLIC_ENDPOINT";
/// The annotation of a Release that lists those variables, with commas. It is absent if there are none.
pub const PUBLIC_VARS: &str = "shpyrd.io/public-vars";

/// Bindings of one app.
const MOST: usize = 32;
const LONGEST_PREFIX: usize = 31;
const WANT_KIND: &str = "expected Postgres, MariaDB, Redis or ObjectBucket";

/// A kind of add-on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize, JsonSchema)]
pub enum AddonKind {
    /// A database.
    Postgres,
    /// A key-value store.
    Redis,
    /// A bucket.
    ObjectBucket,
    /// A MariaDB database.
    #[serde(rename = "MariaDB")]
    MariaDb,
}

/// What a binding needs to know of an add-on of any kind.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "Value")]
pub struct Addon {
    /// Its metadata.
    pub metadata: ObjectMeta,
    /// Its state.
    pub status: AddonStatus,
    /// All of it.
    pub object: Value,
}

impl TryFrom<Value> for Addon {
    type Error = serde_json::Error;

    fn try_from(object: Value) -> Result<Self, Self::Error> {
        #[derive(Deserialize)]
        struct Common {
            metadata: ObjectMeta,
            status: Option<AddonStatus>,
        }
        let Common { metadata, status } = json::from_value(&object)?;
        Ok(Self { metadata, status: status.unwrap_or_default(), object })
    }
}

impl AddonKind {
    /// All of them.
    pub const ALL: [Self; 4] = [Self::Postgres, Self::Redis, Self::ObjectBucket, Self::MariaDb];

    /// As objects and bindings have it.
    pub fn name(self) -> &'static str {
        self.row().data.name
    }

    /// The label that has the add-on's name on all that it is made of, its pods too.
    pub fn label(self) -> &'static str {
        self.row().label
    }

    /// Whether it runs in its project, with a pod and a claim.
    pub fn has_server(self) -> bool {
        self.endpoint().is_some()
    }

    /// Whether it is an SQL database, which is backed up by dumps.
    pub fn is_database(self) -> bool {
        self.row().data.backup_method == BackupMethod::Dump
    }

    /// The spec of one that a deploy makes, because it binds one that does not exist.
    pub fn default_spec(self) -> Map<String, Value> {
        self.row().switched_on.iter().map(|field| ((*field).to_owned(), true.into())).collect()
    }

    /// The StatefulSet, the NetworkPolicy and, unless it is a database, the Service of a server.
    pub fn server(self, name: &str) -> String {
        format!("{name}-{}", self.container())
    }

    /// The pod of a server that CloudNativePG does not run.
    pub fn pod(self, name: &str) -> String {
        format!("{}-0", self.server(name))
    }

    /// Its one container.
    pub fn container(self) -> String {
        self.name().to_lowercase()
    }

    /// Its claim. That of a Volume begins with `vol-`.
    pub fn claim(self, name: &str) -> String {
        format!("{}-{name}", self.container())
    }

    /// Its resource at the API server.
    pub const fn plural(self) -> &'static str {
        self.row().data.plural
    }

    /// The resource of its status.
    pub(crate) const fn status(self) -> &'static str {
        self.row().status
    }

    /// Its word below `app` on the command line.
    pub const fn verb(self) -> &'static str {
        self.row().data.verb
    }

    /// The first word of its variables, unless a binding names another.
    pub const fn prefix(self) -> &'static str {
        self.row().prefix
    }
}

impl Display for AddonKind {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// It takes a kind's name or its verb, in any case.
impl FromStr for AddonKind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        DataKind::named(text).and_then(DataKind::addon).ok_or(WANT_KIND)
    }
}

impl Binding {
    /// Its kind, unless that is misspelt.
    pub fn addon_kind(&self) -> Option<AddonKind> {
        AddonKind::ALL.into_iter().find(|kind| kind.name() == self.kind)
    }

    /// Whether it is to this add-on.
    pub fn is_to(&self, kind: AddonKind, name: &str) -> bool {
        self.addon_kind() == Some(kind) && self.name == name
    }

    /// The spec with which a deploy creates its add-on, if that does not exist.
    pub fn new_spec(&self) -> Map<String, Value> {
        let mut spec = self.addon_kind().map(AddonKind::default_spec).unwrap_or_default();
        spec.extend(self.version.clone().map(|version| ("version".to_owned(), version.into())));
        spec
    }

    /// The names of its variables.
    pub fn variables(&self) -> Vec<String> {
        self.sources().into_iter().map(|(name, ..)| name).collect()
    }

    /// Each name, what its value begins with, and the Secret's key for the rest.
    pub fn sources(&self) -> Vec<(String, &'static str, &'static str)> {
        let Some(kind) = self.addon_kind() else { return Vec::new() };
        kind.row().variables.iter().map(|(end, start, key)| (self.variable(kind, end), *start, *key)).collect()
    }

    /// The further variable that a bucket gives while it serves browsers.
    pub fn public_variable(&self) -> Option<String> {
        self.addon_kind().filter(|kind| *kind == AddonKind::ObjectBucket).map(|it| self.variable(it, PUBLIC_ENDPOINT))
    }

    fn variable(&self, kind: AddonKind, end: &str) -> String {
        format!("{}_{end}", self.prefix.as_deref().unwrap_or(kind.prefix()).to_ascii_uppercase())
    }
}

impl Display for Binding {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind, self.name)
    }
}

/// Checks the bindings of an app.
///
/// # Errors
/// The first that is wrong, or that gives a variable of an earlier one.
pub fn check(bindings: &[Binding]) -> Result<(), String> {
    if bindings.len() > MOST {
        return Err(format!("expected at most {MOST}"));
    }
    let mut givers = BTreeMap::new();
    for binding in bindings {
        let shown = |text| printable::line(text, 64);
        if binding.addon_kind().is_none() {
            return Err(format!("kind: {WANT_KIND}, found \"{}\"", shown(&binding.kind)));
        }
        if !dns::is_label(&binding.name) {
            return Err(format!("\"{}\" is not a valid add-on name: use a-z, 0-9 and -", shown(&binding.name)));
        }
        if let Some(prefix) = binding.prefix.as_ref().filter(|prefix| !is_prefix(prefix)) {
            let want = format!("use up to {LONGEST_PREFIX} letters, digits and _, starting with a letter");
            return Err(format!("\"{}\" is not a valid prefix: {want}", shown(prefix)));
        }
        let is_version = |text: &str| text.len() <= 8 && text.split('.').all(|part| part.parse::<u8>().is_ok());
        let has_server = binding.addon_kind().is_some_and(AddonKind::has_server);
        if let Some(version) = binding.version.as_ref().filter(|version| !has_server || !is_version(version)) {
            let want = "use a number such as \"18\", and none for a bucket";
            return Err(format!("\"{}\" is not a valid version of {binding}: {want}", shown(version)));
        }
        for name in binding.variables() {
            if let Some(other) = givers.insert(name.clone(), binding) {
                return Err(format!("{other} and {binding} both set {name}: give one of them another prefix"));
            }
        }
    }
    Ok(())
}

fn is_prefix(text: &str) -> bool {
    let is_word = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    is_word && text.len() <= LONGEST_PREFIX && text.starts_with(|first: char| first.is_ascii_alphabetic())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn binding(kind: &str, name: &str, prefix: Option<&str>) -> Binding {
        Binding { kind: kind.into(), name: name.into(), prefix: prefix.map(Into::into), version: None }
    }

    #[test]
    fn a_prefix_replaces_the_first_word() {
        let want = ["JOBS_URL", "JOBS_HOST", "JOBS_PORT", "JOBS_PASSWORD"];
        assert_eq!(binding("Redis", "queue", Some("jobs")).variables(), want);
        assert!(binding("ObjectBucket", "files", Some("AWS")).variables().contains(&"AWS_ACCESS_KEY_ID".into()));
    }

    #[test]
    fn a_version_reaches_the_spec_of_a_new_add_on() {
        let of = |kind: &str, version: &str| Binding { version: Some(version.into()), ..binding(kind, "db", None) };
        assert_eq!(of("Postgres", "18").new_spec()["version"], "18");
        assert_eq!(binding("Redis", "db", None).new_spec(), AddonKind::Redis.default_spec());
        assert_eq!(check(&[of("MariaDB", "11.8")]), Ok(()));
        for wrong in [of("Postgres", "latest"), of("ObjectBucket", "1")] {
            assert!(check(&[wrong]).unwrap_err().contains("is not a valid version"));
        }
    }

    #[test]
    fn what_is_misspelt_or_given_twice_is_refused() {
        let db = binding("Postgres", "db", None);
        for (second, want) in [
            (binding("Postgres", "other", None), "Postgres db and Postgres other both set DATABASE_URL"),
            (binding("Redis", "cache", Some("database")), "Postgres db and Redis cache both set DATABASE_URL"),
            (binding("postgres", "other", None), "kind: expected Postgres"),
            (binding("Redis", "../db", None), "\"../db\" is not a valid add-on name"),
            (binding("Redis", "cache", Some("")), "\"\" is not a valid prefix"),
        ] {
            let fault = check(&[db.clone(), second]).unwrap_err();
            assert!(fault.starts_with(want), "{fault}");
        }
        assert_eq!(check(&[db, binding("Postgres", "db", Some("REPORTS"))]), Ok(()));
    }
}
