//! Makes secrets, and finds out whose one is.

use bko_api_core::problem::{Problem, Reason};
use bko_api_core::rights::Caller;
use bko_api_core::valid::Secret;
use serde::Deserialize;
use sha2::{Digest as _, Sha256};

use crate::{Outcome, Store};

const CALLER: &str = r#"
  SELECT credential, p.id, email, name, ceiling, token, "recordsUse",
    credential = 'session' AND password_is_assigned AS "hasAssignedPassword",
    CASE WHEN credential = 'session' AND password_hash IS NOT NULL THEN totp_key IS NOT NULL END AS "hasTwoFactor",
    credential = 'session' AND password_hash IS NOT NULL AND totp_key IS NULL
      AND (SELECT requires_two_factor FROM workspace) AS "mustSetUpTwoFactor",
    ARRAY(SELECT t.name FROM belonging b JOIN teams t ON t.id = b.team WHERE b.person = p.id ORDER BY 1) AS teams,
    ARRAY(SELECT json_build_object('role', role, 'project', nullif(project, '')) FROM grants
          WHERE holder = ANY(p.id || ARRAY(SELECT team FROM belonging WHERE person = p.id))
          GROUP BY project, role ORDER BY project, role) AS grants
  FROM people p JOIN (
    SELECT 'session' AS credential, person, NULL::json AS ceiling, NULL::json AS token, false AS "recordsUse"
    FROM sessions WHERE hash = $1 AND kind = $2 AND host = $3 AND expires_at > now()
    UNION ALL
    SELECT 'token', person, ceiling, json_build_object('id', tokens.id, 'name', tokens.name),
      coalesce(used_at < now() - interval '1 minute', true)
    FROM tokens WHERE hash = $1 AND $2 = 'command-line' AND expires_at > now()
  ) shown ON shown.person = p.id
  WHERE NOT disabled"#;

const USED: &str = "
  UPDATE tokens SET used_at = now() WHERE id IN (
    SELECT id FROM tokens WHERE hash = $1 AND coalesce(used_at < now() - interval '1 minute', true)
    FOR UPDATE SKIP LOCKED)";

/// What is stored of a secret. Secrets are random, so their hashes need neither salt nor slowness.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Hash(pub(crate) String);

impl Hash {
    /// Of a whole token, session or code.
    pub fn of(secret: &str) -> Self {
        Self(hex::encode(Sha256::digest(secret)))
    }
}

/// How a secret has come. Each kind is taken in one way only.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Via {
    /// In a header: a token, or a session of the command line.
    Bearer,
    /// In the console's cookie: a session of a browser.
    Cookie,
    /// In the cookie of this host: a session of the edge.
    Edge(String),
}

impl Store {
    /// Who has this secret, with the grants of this moment. Nobody, if it has ended or the person is disabled.
    pub async fn caller(&self, hash: &Hash, via: &Via) -> Outcome<Option<Caller>> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Found {
            records_use: bool,
            #[serde(flatten)]
            caller: Caller,
        }
        let (kind, host) = match via {
            Via::Bearer => ("command-line", ""),
            Via::Cookie => ("browser", ""),
            Via::Edge(host) => ("edge", host.as_str()),
        };
        let db = self.begin().await?;
        let found: Option<Found> = db.first(CALLER, &[&hash.0, &kind, &host]).await?;
        if found.as_ref().is_some_and(|found| found.records_use) {
            db.run(USED, &[&hash.0]).await?;
        }
        db.commit(found.map(|found| found.caller)).await
    }
}

#[expect(clippy::disallowed_methods, reason = "secrets are random")]
pub(crate) fn random<const N: usize>() -> Outcome<[u8; N]> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes)
        .map_err(|error| Problem::new(Reason::Failed, format!("cannot generate random bytes: {error}")))?;
    Ok(bytes)
}

/// 256 random bits after a prefix, and the hash of both.
pub(crate) fn secret(prefix: &str) -> Outcome<(Secret, Hash)> {
    let secret = format!("{prefix}{}", hex::encode(random::<32>()?));
    let hash = Hash::of(&secret);
    Ok((Secret(secret), hash))
}
