//! The database as a whole, for whoever has its Secret: an operator, or the Job that backs up.

use tokio::io::{AsyncRead, AsyncWrite};

use crate::address::{Address, Settings};
use crate::{Loaded, Outcome, Summary, dump, kept, load, schema};

/// Leaves out sessions, the audit trail and the times of last use, which change all day. It names no column, so it
/// also reads a database that is not migrated yet.
const ACCESS_HASH: &str = "
  SELECT to_json(encode(sha256(convert_to(coalesce(string_agg(line::text, '' ORDER BY line::text), ''), 'UTF8')), 'hex'))
  FROM (
    SELECT to_jsonb(t) - 'signed_in_at' - 'totp_last_step' AS line FROM bko_console.people t
    UNION ALL SELECT to_jsonb(t) -> 'requires_two_factor' FROM bko_console.workspace t
    UNION ALL SELECT to_jsonb(t) - 'used_at' FROM bko_console.tokens t
    UNION ALL SELECT to_jsonb(t) FROM bko_console.teams t
    UNION ALL SELECT to_jsonb(t) FROM bko_console.team_members t
    UNION ALL SELECT to_jsonb(t) FROM bko_console.grants t
  ) lines";

/// Each call has a connection of its own, and needs no console.
pub struct Database {
    settings: Settings,
}

impl Database {
    /// `key` gives the text under a key of the database's Secret.
    pub fn of(key: impl Fn(&str) -> Option<String>) -> Outcome<Self> {
        Ok(Self { settings: Address::of(key)?.settings()? })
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
        load::read(&self.settings, &schema::FILES, from, replace).await
    }

    /// Returns to the dump that a later release has kept before it migrated.
    pub async fn revert(&self) -> Outcome<Loaded> {
        kept::revert(&self.settings, &schema::FILES).await
    }
}
