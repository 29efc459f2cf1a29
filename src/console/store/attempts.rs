//! Failed sign-ins, counted for all replicas together. Keys are hashed: people type passwords into the wrong field.

use std::time::Duration;

use bko_api_core::problem::{Problem, Reason};
use serde::Deserialize;

use crate::transaction::Transaction;
use crate::{Hash, Outcome, Store};

/// What a person without a role can make too, and what the audit trail keeps for ever.
const MOST_IN_AN_HOUR: i64 = 1000;
const HOUR_MILLISECONDS: i64 = 3_600_000;

const COUNT: &str = "
  INSERT INTO failed_sign_ins AS known (hash, count, expires_at) VALUES ($1, 1, now() + $3 * interval '1 millisecond')
  ON CONFLICT (hash) DO UPDATE SET
    count = CASE WHEN known.expires_at > now() THEN known.count + 1 ELSE 1 END,
    expires_at = CASE WHEN known.expires_at > now() AND known.count > 0 THEN known.expires_at ELSE excluded.expires_at END
  WHERE known.count < $2 OR known.expires_at <= now()
  RETURNING count";

const WAIT: &str =
    "SELECT ceil(extract(epoch FROM expires_at - now()))::bigint AS seconds FROM failed_sign_ins WHERE hash = $1";

impl Store {
    /// Counts an attempt as failed before it is judged, so that many at once gain nothing. Once there are `most` in
    /// the window that the first has opened, it counts no more and tells how long to wait.
    pub async fn count_attempt(&self, key: &str, most: u32, window: Duration) -> Outcome<Option<Duration>> {
        #[derive(Deserialize)]
        struct Wait {
            seconds: u64,
        }
        let (hash, window) = (Hash::of(key), i64::from(u32::try_from(window.as_millis()).unwrap_or(u32::MAX)));
        let _turn = self.strangers_turn().await?;
        let db = self.begin().await?;
        if db.run(COUNT, &[&hash.0, &i64::from(most), &window]).await? {
            return db.commit(None).await;
        }
        let Wait { seconds } = db.one(WAIT, &[&hash.0]).await?;
        db.commit(Some(Duration::from_secs(seconds))).await
    }

    /// Takes back one attempt, which has succeeded.
    pub async fn forgive_attempt(&self, key: &str) -> Outcome<()> {
        let (hash, db) = (Hash::of(key), self.begin().await?);
        db.run("UPDATE failed_sign_ins SET count = count - 1 WHERE hash = $1 AND count > 0", &[&hash.0]).await?;
        db.commit(()).await
    }
}

impl Transaction {
    /// Counts one more of what a person makes, or refuses it. `what` is in the plural.
    pub(crate) async fn pace(&self, what: &str, email: &str) -> Outcome<()> {
        let hash = Hash::of(&format!("made {email} {what}"));
        if self.run(COUNT, &[&hash.0, &MOST_IN_AN_HOUR, &HOUR_MILLISECONDS]).await? {
            return Ok(());
        }
        let error = format!("you have reached the limit of {MOST_IN_AN_HOUR} new {what} per hour");
        Err(Problem::new(Reason::TooMany, error).hint("try again later"))
    }
}
