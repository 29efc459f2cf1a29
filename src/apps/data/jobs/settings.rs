//! The settings of a database and of its role, which `pg_restore` does not bring back. IO: the database.
//!
//! A value may be a secret. So it is on no disk unencrypted, and a message names only the setting.

mod archive;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;

use anyhow::Context as _;
use bko_backup::{Identity, Recipient};
use serde::{Deserialize, Serialize};

use crate::database::Database;
use crate::program::listed;

const SEARCH_PATH: &str = "search_path";
const DEFAULT_SEARCH_PATH: &str = "\"$user\", public";
/// They name roles, tablespaces or libraries of the source's server. Without those, no session might start.
const OF_THE_SERVER: [&str; 6] = [
    "role",
    "session_authorization",
    "default_tablespace",
    "temp_tablespaces",
    "local_preload_libraries",
    "session_preload_libraries",
];
/// They decide what an index, a generated column or a materialized view holds. So may any setting with a dot.
const SHAPING: [&str; 7] =
    ["TimeZone", "DateStyle", "IntervalStyle", "default_text_search_config", "lc_monetary", "lc_numeric", "lc_time"];
/// How much of those with a dot a session gets. All that a client sends as it connects must fit into 10,000 bytes.
const CUSTOM_BYTES: usize = 3000;

/// A later one overrules an earlier one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
enum Scope {
    Database,
    Role,
    RoleInDatabase,
}

/// An entry of `pg_db_role_setting`.
#[derive(Clone, PartialEq, Deserialize, Serialize)]
struct Setting {
    scope: Scope,
    name: String,
    value: String,
}

/// What `sql/settings.sql` prints. Records hold it, so its fields must stay.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Settings {
    /// The role whose database it is.
    role: String,
    /// Whether `$user` in a search path names a schema.
    has_own_schema: bool,
    settings: Vec<Setting>,
    /// What no restore can change, such as the encoding.
    server: BTreeMap<String, String>,
}

/// The names of the settings that a database does not have after a restore.
#[derive(Default)]
pub(crate) struct LeftOut {
    /// Its owner may not set them.
    privileged: BTreeSet<String>,
    /// The server does not take them, or has stored another value.
    pub(crate) refused: BTreeSet<String>,
}

impl Settings {
    pub(crate) fn read(database: &Database) -> anyhow::Result<Self> {
        let printed = database.ask(include_str!("sql/settings.sql")).context("cannot read the database's settings")?;
        serde_json::from_str(&printed).ok().context("unexpected output from psql: expected settings")
    }

    /// Encrypted, in hex.
    pub(crate) fn seal(&self, recipients: &[Recipient]) -> anyhow::Result<String> {
        let mut cipher = bko_backup::encrypt(recipients, Vec::new())?;
        cipher.write_all(&serde_json::to_vec(self)?)?;
        Ok(hex::encode(cipher.finish()?))
    }

    pub(crate) fn open(sealed: &str, key: Identity) -> anyhow::Result<Self> {
        let damaged = "the settings in the dump's record are damaged";
        let bytes = hex::decode(sealed).context(damaged)?;
        let plain =
            bko_backup::decrypt(&[key], bytes.as_slice()).context("the project's key cannot decrypt the dump")?;
        serde_json::from_reader(plain).ok().context(damaged)
    }

    /// The value of each setting in a new session of the role.
    fn effective(&self) -> BTreeMap<&str, &str> {
        let mut all = Vec::from_iter(&self.settings);
        all.sort_by_key(|setting| setting.scope);
        let default = [(SEARCH_PATH, DEFAULT_SEARCH_PATH)];
        default.into_iter().chain(all.iter().map(|it| (it.name.as_str(), it.value.as_str()))).collect()
    }

    /// The same for the role of `target`. Under another name, `$user` would no longer find the role's schema.
    pub(crate) fn moved_to(mut self, target: &Self) -> Self {
        let path = self.effective().get(SEARCH_PATH).copied().unwrap_or_default().to_owned();
        let is_user = |schema: &str| schema.trim().trim_matches('"') == "$user";
        if self.has_own_schema && self.role != target.role && path.split(',').any(is_user) {
            let own = identifier(&self.role);
            let value = Vec::from_iter(path.split(',').map(|it| if is_user(it) { own.as_str() } else { it })).join(",");
            self.settings.retain(|it| (it.scope, it.name.as_str()) != (Scope::RoleInDatabase, SEARCH_PATH));
            self.settings.push(Setting { scope: Scope::RoleInDatabase, name: SEARCH_PATH.into(), value });
        }
        self
    }

    /// The way into `database` on which the dump's functions run as they did for the application.
    pub(crate) fn for_loading(&self, database: &Database) -> anyhow::Result<Database> {
        let mut wanted = self.effective();
        // A dump names what is PostgreSQL's own without a schema, so nothing may come before that.
        let path = format!("pg_catalog, {}", wanted.get(SEARCH_PATH).unwrap_or(&DEFAULT_SEARCH_PATH));
        let mut bytes = 0;
        wanted.retain(|name, value| {
            let size = name.len() + value.len();
            let fits = name.contains('.') && bytes + size <= CUSTOM_BYTES;
            bytes += if fits { size } else { 0 };
            fits || SHAPING.contains(name)
        });
        wanted.insert(SEARCH_PATH, &path);
        let usable: Vec<String> = database.run(include_str!("sql/usable.sql"), &wanted)?;
        Ok(database.with(wanted.into_iter().filter(|(name, _)| usable.iter().any(|it| it == name))))
    }

    /// Stores them in one transaction, reads them back, and compares.
    pub(crate) fn apply(&self, database: &Database) -> anyhow::Result<LeftOut> {
        let is_portable = |setting: &&Setting| !OF_THE_SERVER.contains(&setting.name.as_str());
        let portable = Vec::from_iter(self.settings.iter().filter(is_portable));
        let forbidden: Vec<String> =
            database.run(include_str!("sql/apply.sql"), &portable).context("cannot restore the settings")?;
        let (found, mut left_out) = (Self::read(database)?, LeftOut::default());
        for setting in self.settings.iter().filter(|setting| !found.settings.contains(setting)) {
            let is_privileged = !is_portable(&setting) || forbidden.contains(&setting.name);
            let names = if is_privileged { &mut left_out.privileged } else { &mut left_out.refused };
            names.insert(setting.name.clone());
        }
        Ok(left_out)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.settings.is_empty()
    }

    /// How the server of `target` differs in what decides the answers to queries.
    pub(crate) fn unlike(&self, target: &Self) -> Option<String> {
        // Servers spell these in several ways.
        let plain = |value: &str| value.to_lowercase().replace('-', "").replace("etc/", "").replace("gmt", "utc");
        let differences = self.server.iter().filter_map(|(what, was)| {
            let is = target.server.get(what).filter(|is| plain(is) != plain(was))?;
            Some(format!("{what} {was} (here {is})"))
        });
        let differences = Vec::from_iter(differences).join(", ");
        (!differences.is_empty())
            .then(|| format!("queries may return different results, since the source had {differences}"))
    }
}

impl LeftOut {
    /// What a person must do after a restore.
    pub(crate) fn warning(&self) -> Option<String> {
        let causes = [
            (&self.privileged, "which a superuser must set with ALTER DATABASE or ALTER ROLE"),
            (&self.refused, "which this server does not accept"),
        ];
        let causes = causes.iter().filter(|(names, _)| !names.is_empty());
        let told = Vec::from_iter(causes.map(|(names, why)| format!("{}, {why}", listed(names.iter()))));
        (!told.is_empty()).then(|| format!("a restore skips the settings {}", told.join(", and ")))
    }
}

/// A name as an element of a search path.
fn identifier(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| c.is_ascii_lowercase() || c == '_')
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_');
    if is_plain { name.into() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn of(role: &str, settings: Value, server: Value) -> Settings {
        let all = json!({"role": role, "hasOwnSchema": true, "settings": settings, "server": server});
        bko_base::json::from_value(&all).unwrap()
    }

    #[test]
    fn the_schema_of_a_role_stays_on_the_path_of_a_role_with_another_name() {
        let paths = json!([
            {"scope": "role", "name": SEARCH_PATH, "value": "\"$user\", \"a,b\""},
            {"scope": "database", "name": SEARCH_PATH, "value": "overruled"},
        ]);
        let path = |role, settings: &Value| {
            let moved = of(role, settings.clone(), json!({})).moved_to(&of("app", json!([]), json!({})));
            moved.effective()[SEARCH_PATH].to_owned()
        };
        assert_eq!(path("My shop", &paths), "\"My shop\", \"a,b\"");
        assert_eq!(path("app", &paths), "\"$user\", \"a,b\"");
        assert_eq!(path("shop", &json!([])), "shop, public");
    }

    #[test]
    fn another_collation_is_named_and_another_spelling_is_not() {
        let server = |collation, zone| of("app", json!([]), json!({"collation": collation, "TimeZone": zone}));
        assert_eq!(server("C.utf8", "GMT").unlike(&server("C.UTF-8", "Etc/UTC")), None);
        let said = server("en_US.UTF-8", "UTC").unlike(&server("C.UTF-8", "UTC")).unwrap();
        assert!(said.ends_with("the source had collation en_US.UTF-8 (here C.UTF-8)"), "{said}");
    }
}
