//! The database as a whole, for whoever has its Secret: an operator, or the Job that backs up.

use tokio::io::{AsyncRead, AsyncWrite};

use crate::address::{Address, Settings};
use crate::{
    Downgraded, Loaded, Outcome, Rehearsed, Summary, TestPerson, downgrade, dump, kept, load, rehearsal, schema,
    test_person, unavailable,
};

/// Leaves out sessions, the audit trail and the times of last use, which change all day, and the people of sign-in
/// checks. It names no column that a later version adds, so it also reads a database that is not migrated yet.
const ACCESS_HASH: &str = "
  SELECT to_json(encode(sha256(convert_to(coalesce(string_agg(line::text, '' ORDER BY line::text), ''), 'UTF8')), 'hex'))
  FROM (
    SELECT to_jsonb(t) - 'signed_in_at' - 'totp_last_step' AS line FROM bko_console.people t
    WHERE email NOT LIKE '%@sign-in-check.invalid'
    UNION ALL SELECT to_jsonb(t) -> 'requires_two_factor' FROM bko_console.workspace t
    UNION ALL SELECT to_jsonb(t) - 'used_at' FROM bko_console.tokens t
    UNION ALL SELECT to_jsonb(t) FROM bko_console.teams t
    UNION ALL SELECT to_jsonb(t) FROM bko_console.team_members t
    UNION ALL SELECT to_jsonb(t) FROM bko_console.grants t
  ) lines";

/// Each call has a connection of its own, and needs no console.
pub struct Database {
    settings: Settings,
    migrations: Vec<schema::File>,
}

impl Database {
    /// `key` gives the text under a key of the database's Secret.
    pub fn of(key: impl Fn(&str) -> Option<String>) -> Outcome<Self> {
        Ok(Self { settings: Address::of(key)?.settings()?, migrations: schema::FILES.to_vec() })
    }

    /// The version to which this executable migrates a database.
    pub fn known_version() -> usize {
        schema::FILES.len()
    }

    /// The database as a later release sees it, which has one more migration.
    #[must_use]
    pub fn with_migration(mut self, name: &'static str, sql: &'static str) -> Self {
        self.migrations.push((name, sql));
        self
    }

    /// The number of the last migration that was applied, or 0.
    pub async fn version(&self) -> Outcome<usize> {
        dump::version(&self.settings.client().await?).await
    }

    /// Logs in, if the URL leaves it to the default that the server's certificate is verified.
    pub async fn try_default_tls(&self) -> Outcome<()> {
        if self.settings.verifies_by_default { self.settings.client().await.map(drop) } else { Ok(()) }
    }

    /// Writes all rows as they were at one moment. Consoles go on meanwhile.
    pub async fn dump(&self, to: impl AsyncWrite + Unpin) -> Outcome<Summary> {
        dump::write(&self.settings.client().await?, to).await
    }

    /// A hash that changes with people, their second factors, teams, roles and tokens.
    pub async fn access_hash(&self) -> Outcome<String> {
        dump::ask(&self.settings.client().await?, ACCESS_HASH).await
    }

    /// Replaces all rows by those of a dump, or changes nothing. A database with people stays unless `replace` is set.
    /// It then has the dump's version, and the consoles migrate it.
    pub async fn load(&self, from: impl AsyncRead + Unpin, replace: bool) -> Outcome<Loaded> {
        load::read(&self.settings, &self.migrations, from, replace).await
    }

    /// Returns to the dump that a later release has kept before it migrated.
    pub async fn revert(&self) -> Outcome<Loaded> {
        kept::revert(&self.settings, &self.migrations).await
    }

    /// Tries the pending migrations on a copy, and changes nothing. The error names the migration that fails.
    pub async fn rehearse(&self) -> Outcome<Rehearsed> {
        rehearsal::rehearse(&self.settings.client().await?, &self.migrations).await
    }

    /// Undoes the migrations after `version`, and keeps what people have changed since. `None` if there are none.
    /// No console of a later version may run, because it would migrate again.
    pub async fn downgrade(&self, version: usize, console_key: &[u8]) -> Outcome<Option<Downgraded>> {
        match self.migrations.get(..version) {
            Some(files) => downgrade::downgrade(&self.settings, files, console_key).await,
            None if self.version().await? <= version => Ok(None),
            None => Err(unavailable(format!("cannot return to version {version}, which this release does not know"))
                .hint("roll back with the executable of the installed release")),
        }
    }

    /// Adds a temporary person without a role. Without a password, the person gets a session.
    pub async fn add_test_person(&self, password_hash: Option<&str>) -> Outcome<TestPerson> {
        test_person::add(&self.settings.client().await?, password_hash).await
    }

    /// Deletes that person, with all sessions.
    pub async fn remove_test_person(&self, person: &TestPerson) -> Outcome<()> {
        test_person::remove(&self.settings.client().await?, person).await
    }
}
