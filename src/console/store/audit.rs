//! The audit trail. No entry is ever changed, and only the oldest ones expire.
//!
//! An expiry appends a *checkpoint*: an entry whose object is `v1:NUMBER:HASH` of the last deleted one. The chain is
//! checked from the newest checkpoint on, so a deletion without one still shows.

use bko_api_core::audit::{AuditCheck, AuditEntry, AuditEvent, AuditQuery, LONGEST_FIELD, OK};
use bko_api_core::page::{self, Page};
use bko_api_core::problem::{Problem, Reason};
use bko_api_core::valid;
use jiff::Timestamp;
use serde::Deserialize;

use crate::transaction::Transaction;
use crate::{Outcome, Store};

const HEAD: &str = "SELECT sequence, hash FROM audit_head";

const APPEND: &str = r#"
  INSERT INTO audit (
    sequence, time, actor, credential, action, object, project, source, outcome, "tokenId", "tokenName", previous, hash)
  SELECT
    sequence, time, actor, credential, action, object, project, source, outcome, "tokenId", "tokenName", previous, hash
  FROM json_populate_recordset(NULL::audit, $1::json)"#;

const NEWEST: &str = r#"
  SELECT * FROM audit
  WHERE sequence < $1 AND ($2 IS NULL OR actor = $2) AND ($3 IS NULL OR action = $3) AND ($4 IS NULL OR project = $4)
    AND ($5 IS NULL OR outcome = $5) AND ($6 IS NULL OR time >= $6::timestamptz) AND ($7 IS NULL OR "tokenId" = $7)
  ORDER BY sequence DESC LIMIT $8"#;

const OLDEST: &str = "SELECT * FROM audit WHERE sequence > $1 AND sequence <= $2 ORDER BY sequence LIMIT 1000";

/// The last entry of the next batch to expire. The limit moves once a day, so that checkpoints are few.
const LAST_EXPIRED: &str = "
  SELECT sequence, hash FROM (
    SELECT sequence, hash, max(time) OVER (ORDER BY sequence) AS latest FROM audit ORDER BY sequence LIMIT 10000) oldest
  WHERE latest < date_trunc('day', $1::timestamptz) - $2 * interval '1 day' ORDER BY sequence DESC LIMIT 1";

const CHECKPOINT: &str = "
  SELECT split_part(object, ':', 2)::bigint AS entries, split_part(object, ':', 3) AS hash FROM audit
  WHERE actor = $1 AND action = $2 AND object ~ '^v1:[0-9]{1,18}:' ORDER BY sequence DESC LIMIT 1";
const CHECKPOINT_ACTOR: &str = "console";
const CHECKPOINT_ACTION: &str = "expireAudit";

/// The advisory lock that keeps entries from expiring while the chain is checked.
const EXPIRY_LOCK: i64 = i64::from_be_bytes(*b"bkoaudit");

#[derive(Deserialize)]
struct Head {
    sequence: i64,
    hash: String,
}

impl Store {
    /// Adds events in their order, all or none. After an error it may be either.
    pub async fn append_audit(&self, events: &[AuditEvent]) -> Outcome<()> {
        if events.is_empty() {
            return Ok(());
        }
        Self::append(self.begin().await?, events).await
    }

    /// Adds an event that every replica observes, unless its project has an entry with that action and object.
    pub async fn append_audit_once(&self, event: &AuditEvent) -> Outcome<()> {
        let stored = AuditEntry::after(0, "", event).event;
        let db = self.begin().await?;
        db.run(&format!("{HEAD} FOR UPDATE"), &[]).await?;
        let same = "SELECT FROM audit WHERE project = $1 AND action = $2 AND object = $3";
        if db.run(same, &[&stored.project, &stored.action, &stored.object]).await? {
            return db.commit(()).await;
        }
        Self::append(db, &[stored]).await
    }

    async fn append(db: Transaction, events: &[AuditEvent]) -> Outcome<()> {
        let mut head: Head = db.one(&format!("{HEAD} FOR UPDATE"), &[]).await?;
        let mut entries = Vec::new();
        for event in events {
            let entry = AuditEntry::after(head.sequence, &head.hash, event);
            head = Head { sequence: entry.sequence, hash: entry.hash.clone() };
            entries.push(entry);
        }
        db.run(APPEND, &[&serde_json::json!(entries).to_string()]).await?;
        db.run("UPDATE audit_head SET sequence = $1, hash = $2", &[&head.sequence, &head.hash]).await?;
        db.commit(()).await
    }

    /// Entries, the newest first.
    pub async fn audit(&self, query: &AuditQuery) -> Outcome<Page<AuditEntry>> {
        let AuditQuery { actor, action, project, outcome, token_id, since, after, limit } = query;
        // A pasted value often ends in a space, which no stored one does.
        let filters = [actor, action, project, outcome, token_id].map(|text| text.as_deref().map(str::trim));
        for (field, text) in ["actor", "action", "project", "outcome", "tokenId"].into_iter().zip(filters) {
            valid::line(field, text.unwrap_or_default(), LONGEST_FIELD)?;
        }
        let [actor, action, project, outcome, token_id] = filters;
        let before = after.as_deref().map_or(Ok(i64::MAX), str::parse);
        let before = before
            .map_err(|_| Problem::new(Reason::Invalid, "after: expected the `next` value of the previous page"))?;
        let (size, since) = (page::size(*limit)?, since.map(|since| since.max(Timestamp::UNIX_EPOCH).to_string()));
        let (actor, most) = (actor.map(str::to_ascii_lowercase), i64::from(size) + 1);
        let db = self.begin().await?;
        let entries = db.all(NEWEST, &[&before, &actor, &action, &project, &outcome, &since, &token_id, &most]).await?;
        db.commit(Page::of(entries, size, |entry: &AuditEntry| entry.sequence.to_string())).await
    }

    /// Deletes one batch of the entries that are older than `days`, and returns whether there were any. Only age
    /// counts, so no flood of new entries displaces an older one.
    pub async fn expire_audit(&self, days: u32, now: Timestamp) -> Outcome<bool> {
        let db = self.begin().await?;
        if !db.run("SELECT WHERE pg_try_advisory_xact_lock($1)", &[&EXPIRY_LOCK]).await? {
            return db.commit(false).await;
        }
        let last: Option<Head> = db.first(LAST_EXPIRED, &[&now.to_string(), &i64::from(days)]).await?;
        let Some(Head { sequence, hash }) = last else { return db.commit(false).await };
        db.run("DELETE FROM audit WHERE sequence <= $1", &[&sequence]).await?;
        let checkpoint = AuditEvent {
            time: now,
            actor: CHECKPOINT_ACTOR.into(),
            action: CHECKPOINT_ACTION.into(),
            object: format!("v1:{sequence}:{hash}"),
            outcome: OK.into(),
            ..AuditEvent::default()
        };
        Self::append(db, &[checkpoint]).await.map(|()| true)
    }

    /// Follows the chain of hashes from the first entry that has not expired to the one that is the newest now.
    pub async fn check_audit(&self) -> Outcome<AuditCheck> {
        let db = self.begin().await?;
        db.run("SELECT FROM pg_advisory_xact_lock_shared($1)", &[&EXPIRY_LOCK]).await?;
        let head: Head = db.one(HEAD, &[]).await?;
        let checkpoint: Option<AuditCheck> = db.first(CHECKPOINT, &[&CHECKPOINT_ACTOR, &CHECKPOINT_ACTION]).await?;
        let mut check = checkpoint.unwrap_or_default();
        while check.broken_at.is_none() && check.entries < head.sequence {
            let entries: Vec<AuditEntry> = db.all(OLDEST, &[&check.entries, &head.sequence]).await?;
            check.broken_at = entries.is_empty().then_some(check.entries + 1);
            check.follow(&entries);
        }
        check.broken_at = check.broken_at.or((check.hash != head.hash).then_some(head.sequence));
        db.commit(check).await
    }
}
