//! Settings. Those of a file hold for its later statements and for nothing else, also behind a pooler.

use std::time::Duration;

use bko_sql_core::{Entry, Outcome, Problem, Query};

use super::home::identifier;
use super::{Postgres, literal, milliseconds};
use crate::target::PATIENCE;

/// Takes back all that a file has done to the session. Behind a pooler, the encoding was a setting too.
pub(super) const TIDY: &str =
    "RESET SESSION AUTHORIZATION; RESET ROLE; RESET ALL; DISCARD TEMP; SET client_encoding = 'UTF8'";

impl Postgres {
    /// What every statement runs under, as statements with the scope `LOCAL` or `SESSION`.
    pub(super) fn own_settings(&self, scope: &str) -> String {
        let path: Vec<_> = self.home.search_path.iter().map(|schema| literal(schema)).collect();
        let path = (!path.is_empty()).then(|| format!("SET {scope} search_path = {};", path.join(", ")));
        path.into_iter().chain(self.is_timed.then(|| format!("SET {scope} transaction_timeout = 0;"))).collect()
    }

    /// To follow a setting. A dump switches off the limits that end a frozen holder and a statement without end.
    pub(super) fn guards(&self, timeout: Duration) -> String {
        let [idle, statement] = [self.options.lock_ttl, timeout].map(milliseconds);
        // For a pod, whose DSN has the path, `RESET` returns to that.
        let path: Vec<_> = self.home.search_path.iter().map(|schema| identifier(schema)).collect();
        let path = (!path.is_empty()).then(|| {
            format!(
                "SELECT set_config(name, {}, false) FROM pg_settings WHERE name = 'search_path' AND source <> 'session';",
                literal(&path.join(", "))
            )
        });
        let path = path.unwrap_or_default();
        format!(
            "\n; {path} SET LOCAL idle_in_transaction_session_timeout = {idle};
             SELECT set_config('statement_timeout', '{statement}', true)
             WHERE current_setting('statement_timeout')::interval NOT BETWEEN '1 ms' AND '{statement} ms'"
        )
    }

    /// Makes our own settings and then the file's earlier ones, in the open transaction. A failure ends that.
    pub(super) async fn replay(
        &mut self,
        own: &str,
        settings: &[String],
        timeout: Duration,
    ) -> Result<Option<Outcome>, Problem> {
        if own.is_empty() && settings.is_empty() {
            return Ok(None);
        }
        let sql = format!("{own}{}{}", settings.join(";\n"), self.guards(timeout));
        let Err(rejection) = self.wire.run(&[&sql], PATIENCE).await? else { return Ok(None) };
        self.roll_back().await?;
        Ok(Some(Outcome::Failed(format!("an earlier setting of the file: {}", rejection.message))))
    }

    /// A statement as it is sent. The comment finds it in `pg_stat_activity`.
    pub(super) fn tagged(&self, query: &Query, row: &Entry) -> String {
        format!("/* {} */ {}", row.detail.query_id, self.home.instead_of(&query.text).as_ref().unwrap_or(&query.text))
    }
}
