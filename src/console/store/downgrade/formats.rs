//! Converts the values that a later version stores in a form that an earlier one cannot use.

use bko_api_core::audit::{AuditCheck, AuditEntry, AuditEvent};
use tokio_postgres::Client;
use tokio_postgres::types::Type;

use crate::Outcome;
use crate::cipher::{Cipher, PREFIX};
use crate::dump::{Tables, ask, failure, run};
use crate::load::REPLACED;

const TOKEN_COLUMN: &str = "\"tokenId\"";

const SET_HASHES: &str = "
  UPDATE audit SET previous = entry.previous, hash = entry.hash
  FROM json_populate_recordset(NULL::audit, $1::json) entry WHERE audit.sequence = entry.sequence";

const LOWER_DEPLOYERS: &str = "
  WITH granted AS (UPDATE grants SET role = 'viewer' WHERE role = 'deployer' RETURNING id),
    limited AS (UPDATE tokens SET ceiling = jsonb_set(ceiling::jsonb, '{role}', to_jsonb('viewer'::text))::json
      WHERE ceiling->>'role' = 'deployer' RETURNING id)
  SELECT to_json((SELECT count(*) FROM granted) + (SELECT count(*) FROM limited))";

/// Turns every deployer into a viewer, the highest earlier role that has no further right. Returns the loss.
pub(super) async fn lower_deployers(client: &Client) -> Outcome<Option<String>> {
    let count: u64 = ask(client, LOWER_DEPLOYERS).await?;
    Ok((count > 0).then(|| {
        format!("the earlier release has no role deployer, so its grants and tokens ({count}) now have the role viewer")
    }))
}

/// Stores the keys of authenticator apps in plain text. A key that `console_key` does not open stays as it is.
pub(super) async fn decrypt_totp_keys(client: &Client, console_key: &[u8]) -> Outcome<()> {
    let encrypted = format!(
        "SELECT coalesce(json_agg(json_build_array(id, totp_key)), '[]') FROM people
         WHERE starts_with(totp_key, '{PREFIX}')"
    );
    let cipher = Cipher::derive(console_key)?;
    for (person, stored) in ask::<Vec<(String, String)>>(client, &encrypted).await? {
        let Some(key) = cipher.decrypt(&person, &stored) else { continue };
        let sql = "UPDATE people SET totp_key = $3 WHERE id = $1::uuid AND totp_key = $2";
        let updated =
            client.query_typed(sql, &[(&person, Type::TEXT), (&stored, Type::TEXT), (&key.0, Type::TEXT)]).await;
        updated.map_err(failure)?;
    }
    let cancel_setups = "UPDATE sessions SET pending_totp_key = NULL, pending_totp_expires_at = NULL";
    run(client, &format!("{cancel_setups} WHERE starts_with(pending_totp_key, '{PREFIX}')")).await
}

/// An entry's hash covers its token. If the earlier table has no column for that, the chain is hashed again from the
/// first entry with a token on, but only as far as it is intact, so a forged entry still shows. Returns the loss.
pub(super) async fn rehash_audit(client: &Client, earlier: &Tables, later: &Tables) -> Outcome<Option<String>> {
    let has_tokens = |tables: &Tables| tables.get("audit").is_some_and(|it| it.iter().any(|it| it == TOKEN_COLUMN));
    if has_tokens(earlier) || !has_tokens(later) {
        return Ok(None);
    }
    let before_first = format!(
        "SELECT (SELECT json_build_object('entries', sequence - 1, 'hash', previous) FROM {REPLACED}.audit
         WHERE {TOKEN_COLUMN} <> '' ORDER BY sequence LIMIT 1)"
    );
    let Some(mut check) = ask::<Option<AuditCheck>>(client, &before_first).await? else { return Ok(None) };
    let (first, mut hash) = (check.entries + 1, check.hash.clone());
    while check.broken_at.is_none() {
        let next =
            format!("SELECT * FROM {REPLACED}.audit WHERE sequence > {} ORDER BY sequence LIMIT 1000", check.entries);
        let entries: Vec<AuditEntry> =
            ask(client, &format!("SELECT coalesce(json_agg(entry ORDER BY sequence), '[]') FROM ({next}) entry"))
                .await?;
        if entries.is_empty() {
            break;
        }
        check.follow(&entries);
        let mut rehashed = Vec::new();
        for entry in entries.into_iter().take_while(|entry| entry.sequence <= check.entries) {
            let event = AuditEvent { token_id: String::new(), token_name: String::new(), ..entry.event };
            let entry = AuditEntry::after(entry.sequence - 1, &hash, &event);
            hash.clone_from(&entry.hash);
            rehashed.push(entry);
        }
        let rehashed = serde_json::json!(rehashed).to_string();
        client.query_typed(SET_HASHES, &[(&rehashed, Type::TEXT)]).await.map_err(failure)?;
    }
    let head = "UPDATE audit_head SET hash = $1 WHERE hash = $2";
    client.query_typed(head, &[(&hash, Type::TEXT), (&check.hash, Type::TEXT)]).await.map_err(failure)?;
    Ok(Some(format!(
        "the earlier release cannot store which token was used, so the audit entries from number {first} on have lost \
         that field, and have new hashes"
    )))
}
