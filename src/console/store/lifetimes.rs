//! Records which incarnation of its project each grant and limited token belongs to, and revokes them when it ends.
//!
//! Dumps leave these records out. A grant without a record, as after an upgrade or a restore, belongs to the next
//! project that is seen under its name.

use bko_api_core::lifetime::{Incarnation, Inventory};
use serde::Deserialize;
use serde_json::json;

use crate::{Outcome, Store};

/// Replicas take turns. Unlike a row lock, this writes nothing.
const LOCK: &str = "SELECT FROM pg_advisory_xact_lock(1651208033)";

const PERMITS: &str = "
  SELECT id, project, incarnation FROM (
    SELECT id, project FROM grants UNION ALL SELECT id, ceiling->>'project' FROM tokens
  ) permits LEFT JOIN _bko_lifetimes_v1 USING (id)
  WHERE project <> ''";

const RECORD: &str = "
  INSERT INTO _bko_lifetimes_v1 SELECT * FROM json_populate_recordset(NULL::_bko_lifetimes_v1, $1::json)
  ON CONFLICT (id) DO UPDATE SET incarnation = excluded.incarnation";

const PRUNE: &str = "
  DELETE FROM _bko_lifetimes_v1 l
  WHERE NOT EXISTS (SELECT FROM grants WHERE id = l.id) AND NOT EXISTS (SELECT FROM tokens WHERE id = l.id)";

/// A grant in a project, or a token that is limited to one.
#[derive(Deserialize)]
struct Permit {
    id: String,
    project: String,
    incarnation: Option<Incarnation>,
}

impl Store {
    /// Revokes the grants and tokens of projects that have ended, and returns the names of those projects.
    pub async fn reconcile_projects(&self, inventory: &Inventory) -> Outcome<Vec<String>> {
        let db = self.begin().await?;
        db.run(LOCK, &[]).await?;
        let permits: Vec<Permit> = db.all(PERMITS, &[]).await?;
        let (mut ended, mut revoked, mut records) = (Vec::new(), Vec::new(), Vec::new());
        for Permit { id, project, incarnation } in permits {
            if incarnation.as_ref().is_some_and(|known| inventory.has_ended(&project, known)) {
                revoked.push(id);
                ended.push(project);
            } else if let Some(present) = inventory.to_record(&project, incarnation.as_ref()) {
                records.push(json!({"id": id, "incarnation": present}));
            }
        }
        db.run("DELETE FROM grants WHERE id = ANY($1::uuid[])", &[&revoked]).await?;
        db.run("DELETE FROM tokens WHERE id = ANY($1::uuid[])", &[&revoked]).await?;
        db.run(RECORD, &[&json!(records).to_string()]).await?;
        db.run(PRUNE, &[]).await?;
        ended.sort();
        ended.dedup();
        db.commit(ended).await
    }
}
