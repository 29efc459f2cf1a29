//! The results of the dashboard's forms, kept for a day so that each form acts once on all replicas together.

use serde::Deserialize;

use crate::{Outcome, Store};

const CLAIM: &str = "
  INSERT INTO _bko_receipts AS known (hash, receipt, expires_at) VALUES ($1, '', now() + interval '1 day')
  ON CONFLICT (hash) DO UPDATE SET receipt = '', expires_at = excluded.expires_at WHERE known.expires_at <= now()
  RETURNING hash";

impl Store {
    /// Stores an empty receipt, unless there is one. Only the caller that has stored it gets true.
    pub async fn claim_receipt(&self, hash: &str) -> Outcome<bool> {
        let db = self.begin().await?;
        let is_first = db.run(CLAIM, &[&hash]).await?;
        db.commit(is_first).await
    }

    /// The text of a receipt. It is empty until the form has succeeded.
    pub async fn receipt(&self, hash: &str) -> Outcome<Option<String>> {
        #[derive(Deserialize)]
        struct Row {
            receipt: String,
        }
        let db = self.begin().await?;
        let sql = "SELECT receipt FROM _bko_receipts WHERE hash = $1 AND expires_at > now()";
        let row: Option<Row> = db.first(sql, &[&hash]).await?;
        db.commit(row.map(|row| row.receipt)).await
    }

    /// Replaces the text of a claimed receipt. `None` deletes the receipt.
    pub async fn write_receipt(&self, hash: &str, text: Option<&str>) -> Outcome<()> {
        let db = self.begin().await?;
        match text {
            Some(text) => db.run("UPDATE _bko_receipts SET receipt = $2 WHERE hash = $1", &[&hash, &text]).await?,
            None => db.run("DELETE FROM _bko_receipts WHERE hash = $1", &[&hash]).await?,
        };
        db.commit(()).await
    }
}
