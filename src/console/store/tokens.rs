//! People's tokens.

use bko_api_core::page::{Page, PageQuery};
use bko_api_core::problem::{Problem, Reason};
use bko_api_core::rights::{Caller, Credential, Grant, Right};
use bko_api_core::tokens::{IssuedToken, MOST_DAYS, MOST_TOKENS, NewToken, PREFIX, Token, TokenCounts, USUAL_DAYS};
use bko_api_core::valid::{self, LONGEST_NAME};
use serde::Deserialize;

use crate::list::Columns;
use crate::transaction::Transaction;
use crate::{Outcome, Store, credentials};

/// Those of person `$1`, or all.
const TOKENS: &str = r#"
  SELECT email || ' ' || t.name || ' ' || t.id AS key, t.id, t.name, email, ceiling, t.created_at AS "createdAt",
    expires_at AS "expiresAt", used_at AS "usedAt",
    EXISTS (SELECT FROM grants g WHERE g.holder = p.id AND g.role = 'owner') AS "ofOwner"
  FROM tokens t JOIN people p ON p.id = t.person
  WHERE ($1 IS NULL OR person = $1::uuid)"#;

const COLUMNS: Columns = Columns { searched: "name, email", sorted: &["name", "email", "usedAt", "expiresAt"] };

const ROOM: &str = "
  SELECT gen_random_uuid() AS id FROM tokens WHERE person = $1::uuid AND expires_at > now() HAVING count(*) < $2";

const ADD: &str = "
  INSERT INTO tokens (id, hash, person, name, ceiling, expires_at)
  VALUES ($1::uuid, $2, $3::uuid, $4, $5::json, now() + $6 * interval '1 day')";

const VALID: &str = "SELECT count(*) FROM tokens WHERE person = $1::uuid AND expires_at > now()";

/// A token that was made for two weeks or less is meant to expire.
const EXPIRING: &str = "
  AND NOT p.disabled AND used_at > now() - interval '30 days' AND expires_at < now() + interval '14 days'
  AND expires_at > t.created_at + interval '14 days' ORDER BY expires_at, t.id LIMIT 100";

impl Store {
    /// The tokens that are in use, and have expired or will within two weeks.
    pub async fn expiring_tokens(&self) -> Outcome<Vec<Token>> {
        let db = self.begin().await?;
        let tokens = db.all(&format!("{TOKENS}{EXPIRING}"), &[&None::<&str>]).await?;
        db.commit(tokens).await
    }

    /// The tokens of the person with this uuid, or with `None` everybody's.
    pub async fn tokens(&self, person: Option<&str>, query: &PageQuery) -> Outcome<Page<Token>> {
        let db = self.begin().await?;
        let page = db.page(TOKENS, &[&person], &COLUMNS, query).await?;
        db.commit(page).await
    }

    /// Makes a token for a person who has signed in.
    pub async fn add_token(&self, by: &Caller, new: &NewToken) -> Outcome<IssuedToken> {
        #[derive(Deserialize)]
        struct Room {
            id: String,
        }
        let Some(person) = by.id.as_deref().filter(|_| by.credential == Credential::Session) else {
            return Err(Problem::new(Reason::Forbidden, "a token cannot create tokens")
                .hint("sign in with `bko-install login`"));
        };
        valid::filled("name", &new.name, LONGEST_NAME)?;
        let days = i64::from(valid::number("days", new.days.unwrap_or(USUAL_DAYS), MOST_DAYS)?);
        let ceiling = new.ceiling.as_ref().map(ceiling).transpose()?;
        let db = self.begin_alone().await?;
        db.still_signed_in(person).await?;
        db.pace("tokens", by.actor()).await?;
        let Some(Room { id }) = db.first(ROOM, &[&person, &i64::from(MOST_TOKENS)]).await? else {
            let error = format!("you have reached the limit of {MOST_TOKENS} tokens");
            return Err(Problem::new(Reason::Refused, error).hint("revoke a token that you no longer need"));
        };
        let (token, hash) = credentials::secret(&format!("{PREFIX}{id}_"))?;
        db.run(ADD, &[&id, &hash.0, &person, &new.name, &ceiling, &days]).await?;
        let about = db.one(&format!("{TOKENS} AND t.id = $2::uuid"), &[&person, &id]).await?;
        db.commit(IssuedToken::new(token, about, by)).await
    }

    /// Ends a token, if it is the caller's own or the caller may change its person.
    pub async fn revoke_token(&self, by: &Caller, id: &str) -> Outcome<Token> {
        let (db, id) = (self.begin_alone().await?, Some(id).filter(|id| valid::is_uuid(id)));
        let one = format!("{TOKENS} AND t.id = $2::uuid");
        let token: Token = db.first(&one, &[&None::<&str>, &id]).await?.ok_or_else(no_token)?;
        let is_own = by.id.is_some() && db.run(&one, &[&by.id, &id]).await?;
        let (right, error) = if token.of_owner && by.may(Right::ManagePlatform, None) {
            (Right::ManageOwners, "only an owner may revoke an owner's token")
        } else {
            (Right::ManagePlatform, "revoking another person's token needs at least the role platform-admin")
        };
        if !is_own && !by.may(right, None) {
            return Err(
                Problem::new(Reason::Forbidden, error).hint("ask the person who created the token, or an owner")
            );
        }
        db.run("DELETE FROM tokens WHERE id = $1::uuid", &[&token.id]).await?;
        db.commit(token).await
    }
}

impl Transaction {
    /// Revokes all tokens of a person if `revoke` says so, and counts them either way.
    pub(crate) async fn settle_tokens(&self, person: &str, revoke: bool) -> Outcome<TokenCounts> {
        #[derive(Deserialize)]
        struct Counted {
            count: u32,
        }
        let Counted { count } = self.one(VALID, &[&person]).await?;
        if !revoke {
            return Ok(TokenCounts { revoked_tokens: 0, remaining_tokens: count });
        }
        self.run("DELETE FROM tokens WHERE person = $1::uuid", &[&person]).await?;
        Ok(TokenCounts { revoked_tokens: count, remaining_tokens: 0 })
    }
}

fn no_token() -> Problem {
    Problem::new(Reason::NotFound, "this token does not exist")
}

/// As it is stored.
fn ceiling(Grant { role, project }: &Grant) -> Outcome<String> {
    if let Some(project) = project {
        valid::label("ceiling.project", project)?;
        if role.is_of_platform() {
            let error = format!("the role {} applies to all projects, so it cannot be limited to one", role.as_str());
            return Err(Problem::new(Reason::Invalid, error));
        }
    }
    Ok(serde_json::json!({"role": role, "project": project}).to_string())
}
