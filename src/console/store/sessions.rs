//! Sessions: of a browser, of the command line, and of the edge, which is one host's share in a browser's.

use bko_api_core::problem::{Problem, Reason};
use bko_api_core::tokens::{PREFIX, TokenCounts};
use bko_api_core::valid::{self, LONGEST_LINE, LONGEST_NAME, Secret};
use bko_base::printable;
use jiff::Timestamp;
use serde::Deserialize;

use crate::transaction::Transaction;
use crate::{Hash, Outcome, Store, credentials};

const START: &str = "
  INSERT INTO sessions (hash, person, kind, expires_at, device, source)
  SELECT $1, id, $3, now() + $4 * interval '1 hour', $5, $6 FROM people WHERE id = $2::uuid AND NOT disabled
  RETURNING expires_at, (SELECT email FROM people WHERE id = person)";

const END: &str = "DELETE FROM sessions WHERE id IN (SELECT coalesce(parent, id) FROM sessions WHERE hash = $1)";

const LOGIN: &str = "SELECT id AS person, password_hash AS hash FROM people WHERE email = $1 AND password_hash IS NOT NULL AND NOT disabled";

const STILL: &str = "SELECT FROM people WHERE id = $1::uuid AND password_hash = $2 AND NOT disabled";

const CHANGE_PASSWORD: &str = "UPDATE people SET password_hash = $2, password_is_assigned = false WHERE id = $1::uuid";

/// The person of this account, and the person of this address.
const CANDIDATES: &str = "
  SELECT id, email, coalesce(issuer = $1, false) AS is_linked, coalesce(issuer = $1 AND subject = $2, false) AS is_account
  FROM people WHERE issuer = $1 AND subject = $2 OR email = $3";

const LINK: &str = "
  UPDATE people SET issuer = $2, subject = $3, email = $4, name = coalesce(nullif($5, ''), name), groups = $6
  WHERE id = $1::uuid";

const EDGE_CODE: &str = "
  INSERT INTO edge_codes (hash, session, expires_at)
  SELECT $1, id, now() + interval '1 minute' FROM sessions WHERE hash = $2 AND kind = 'browser' AND expires_at > now()
  RETURNING id";

const REDEEM: &str = "DELETE FROM edge_codes WHERE hash = $1 AND expires_at > now() RETURNING session";

const START_AT_EDGE: &str = "
  INSERT INTO sessions (hash, person, kind, host, parent, expires_at)
  SELECT $1, person, 'edge', $3, id, expires_at FROM sessions WHERE id = $2::uuid AND expires_at > now() FOR KEY SHARE
  RETURNING expires_at, (SELECT email FROM people WHERE id = person)";

/// A person who can sign in with a password.
#[derive(Clone, Deserialize)]
pub struct Login {
    /// The person's uuid.
    pub person: String,
    /// The hash of the password.
    pub hash: String,
}

/// What a provider has said of somebody whose email address it has verified.
#[derive(Clone, Debug)]
pub struct Identity {
    /// The provider.
    pub issuer: String,
    /// The account there, which outlasts a change of the address.
    pub subject: String,
    /// The address.
    pub email: String,
    /// The name, which may be empty.
    pub name: String,
    /// The groups.
    pub groups: Vec<String>,
}

/// Where a session signs in from. The first [`LONGEST_NAME`] characters of each text are stored, as a printable line.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Origin {
    /// The browser or the machine, as the client claims.
    pub device: String,
    /// The client's address.
    pub source: String,
}

/// A session that has just begun.
#[derive(Clone, Debug, Deserialize)]
pub struct Session {
    /// What shows it.
    #[serde(skip)]
    pub secret: Secret,
    /// Whose it is.
    pub email: String,
    /// When it ends.
    pub expires_at: Timestamp,
}

/// A kind of session, and the hours that it lasts.
#[derive(Clone, Copy)]
pub(crate) struct Kind(&'static str, i64);
pub(crate) const BROWSER: Kind = Kind("browser", 12);
pub(crate) const COMMAND_LINE: Kind = Kind("command-line", 30 * 24);

#[derive(Deserialize)]
struct Candidate {
    id: String,
    email: String,
    /// To an account of this provider.
    is_linked: bool,
    is_account: bool,
}

impl Store {
    /// Who has this address and a password, and is not disabled.
    pub async fn password_of(&self, email: &str) -> Outcome<Option<Login>> {
        let db = self.begin().await?;
        let login = db.first(LOGIN, &[&valid::email(email).ok()]).await?;
        db.commit(login).await
    }

    /// Begins a browser's session for somebody whose password has been verified, and who has no second factor.
    pub async fn start_session(&self, login: &Login, origin: &Origin) -> Outcome<Session> {
        let db = self.begin_as(login).await?;
        if db.has_second_factor(&login.person).await? {
            let problem = Problem::new(Reason::Unauthenticated, "this account also needs a two-factor code");
            return Err(problem.hint("sign in again"));
        }
        let session = db.start_session(&login.person, BROWSER, origin).await?;
        db.commit(session).await
    }

    /// Replaces a password that has been verified, and ends all sessions of its person. With `revoke` it also revokes the
    /// person's tokens.
    pub async fn change_password(&self, login: &Login, new_hash: &str, revoke: bool) -> Outcome<TokenCounts> {
        let db = self.begin_as(login).await?;
        db.run(CHANGE_PASSWORD, &[&login.person, &new_hash]).await?;
        db.end_sessions(&login.person).await?;
        let tokens = db.settle_tokens(&login.person, revoke).await?;
        db.commit(tokens).await
    }

    /// Verifying takes long, and the password may have been changed meanwhile.
    pub(crate) async fn begin_as(&self, login: &Login) -> Outcome<Transaction> {
        let db = self.begin_alone().await?;
        if db.run(STILL, &[&login.person, &login.hash]).await? {
            return Ok(db);
        }
        Err(Problem::new(Reason::Unauthenticated, "the password is no longer valid"))
    }

    /// Begins a browser's session for the person of this account, else of this address, else a new one without grants.
    pub async fn start_provider_session(&self, identity: &Identity, origin: &Origin) -> Outcome<Session> {
        let Identity { issuer, subject, .. } = identity;
        valid::filled("issuer", issuer, LONGEST_LINE)?;
        valid::filled("subject", subject, LONGEST_LINE)?;
        let (email, name) = (valid::email(&identity.email)?, printable::line(&identity.name, LONGEST_NAME));
        // No team can follow the others.
        let mut groups = identity.groups.clone();
        groups.retain(|group| valid::filled("group", group, LONGEST_LINE).is_ok());
        let db = self.begin_alone().await?;
        let candidates: Vec<Candidate> = db.all(CANDIDATES, &[issuer, subject, &email]).await?;
        let person = match choose(&candidates, &email)? {
            Some(known) => known.to_owned(),
            None => {
                db.know(vec![email.clone()]).await?;
                db.person(&email).await?.id
            }
        };
        db.run(LINK, &[&person, issuer, subject, &email, &name, &groups]).await?;
        let session = db.start_session(&person, BROWSER, origin).await?;
        db.commit(session).await
    }

    /// Signs out. A browser's session and those of the edge that came from it end together.
    pub async fn end_session(&self, hash: &Hash) -> Outcome<()> {
        let db = self.begin_alone().await?;
        db.run(END, &[&hash.0]).await?;
        db.commit(()).await
    }

    /// A code that carries a browser's session to one host, once and within a minute. None if that session has ended.
    pub async fn edge_code(&self, parent: &Hash, host: &str, state: &str) -> Outcome<Option<Secret>> {
        let _turn = self.strangers_turn().await?;
        let ((code, _), db) = (credentials::secret("")?, self.begin().await?);
        let is_made = db.run(EDGE_CODE, &[&bound(&code.0, host, state).0, &parent.0]).await?;
        db.commit(is_made.then_some(code)).await
    }

    /// The session at the host that the code was made for, if the state too is the same.
    pub async fn redeem_edge_code(&self, code: &str, host: &str, state: &str) -> Outcome<Option<Session>> {
        #[derive(Deserialize)]
        struct Code {
            session: String,
        }
        let _turn = self.strangers_turn().await?;
        let ((secret, hash), db) = (credentials::secret("")?, self.begin().await?);
        let Some(Code { session: parent }) = db.first(REDEEM, &[&bound(code, host, state).0]).await? else {
            return db.commit(None).await;
        };
        let session: Option<Session> = db.first(START_AT_EDGE, &[&hash.0, &parent, &host]).await?;
        if let Some(session) = &session {
            db.pace(&format!("sessions at {host}"), &session.email).await?;
        }
        db.commit(session.map(|session| Session { secret, ..session })).await
    }
}

impl Transaction {
    pub(crate) async fn start_session(
        &self,
        person: &str,
        Kind(kind, hours): Kind,
        origin: &Origin,
    ) -> Outcome<Session> {
        // By the prefix, the edge knows it for ours and keeps it from apps.
        let (secret, hash) = credentials::secret(PREFIX)?;
        let [device, source] = [&origin.device, &origin.source].map(|text| printable::line(text, LONGEST_NAME));
        let session: Option<Session> = self.first(START, &[&hash.0, &person, &kind, &hours, &device, &source]).await?;
        let disabled =
            || Problem::new(Reason::Forbidden, "this account is disabled").hint("ask an administrator to enable it");
        let session = session.ok_or_else(disabled)?;
        self.pace(&format!("{kind} sessions"), &session.email).await?;
        self.run("UPDATE people SET signed_in_at = now() WHERE id = $1::uuid", &[&person]).await?;
        Ok(Session { secret, ..session })
    }

    /// A caller is believed for a moment after its sessions have ended, and must then make nothing that outlasts them.
    pub(crate) async fn still_signed_in(&self, person: &str) -> Outcome<()> {
        if self.run("SELECT FROM sessions WHERE person = $1::uuid LIMIT 1", &[&person]).await? {
            return Ok(());
        }
        Err(Problem::new(Reason::Unauthenticated, "your session has expired or was signed out").hint("sign in again"))
    }

    /// Also those that are confirmed and not yet fetched.
    pub(crate) async fn end_sessions(&self, person: &str) -> Outcome<()> {
        self.run("DELETE FROM sessions WHERE person = $1::uuid", &[&person]).await?;
        self.run("DELETE FROM device_codes WHERE person = $1::uuid", &[&person]).await.map(drop)
    }
}

fn bound(code: &str, host: &str, state: &str) -> Hash {
    Hash::of(&serde_json::json!([code, host, state]).to_string())
}

/// Who signs in. An address that the provider has given to another account does not bring the old one's rights.
fn choose<'a>(candidates: &'a [Candidate], email: &str) -> Outcome<Option<&'a str>> {
    let refused = |error: String, hint| Err(Problem::new(Reason::Forbidden, error).hint(hint));
    match candidates {
        [] => Ok(None),
        [one] if one.is_account || !one.is_linked => Ok(Some(&one.id)),
        [_] => refused(
            format!("{email:?} is linked to another account at the identity provider"),
            "an administrator can run `bko-install people unlink EMAIL`",
        ),
        both => {
            let old = both.iter().find(|it| it.is_account).map_or("", |it| &it.email);
            let error =
                format!("this account is known as {old:?}, but its new address {email:?} belongs to another person");
            refused(error, "an administrator can remove one of the two people")
        }
    }
}
