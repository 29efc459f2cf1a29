//! People's second factors. A code is used up in the same transaction as the change that it authorises, so it works
//! once across all replicas. The server verifies TOTP codes and limits the guesses.

use bko_api_core::people::Person;
use bko_api_core::problem::{Problem, Reason};
use bko_api_core::rights::Caller;
use bko_api_core::two_factor::{Code, RECOVERY_CODES, RecoveryCodes, TwoFactor, TwoFactorPolicy, recovery_code};
use bko_api_core::valid::Secret;
use deadpool_postgres::Pool;
use serde::Deserialize;

use crate::cipher::{self, Cipher};
use crate::sessions::BROWSER;
use crate::transaction::Transaction;
use crate::{Hash, LOCK_WORKSPACE, Login, Origin, Outcome, Session, Store, credentials};

const STATE: &str = r#"
  SELECT totp_key IS NOT NULL AS enabled, totp_enabled_at AS "enabledAt",
    cardinality(recovery_codes) AS "recoveryCodesLeft", (SELECT requires_two_factor FROM workspace) AS required
  FROM people WHERE id = $1::uuid"#;

const KEY: &str = "SELECT id AS person, totp_key AS key FROM people WHERE id = $1::uuid AND totp_key IS NOT NULL";

const PLAIN_KEYS: &str = "SELECT id AS person, totp_key AS key FROM people WHERE NOT starts_with(totp_key, $1)";

/// Changes nothing if another replica, or the person, has changed the key since it was read.
const REPLACE_KEY: &str = "UPDATE people SET totp_key = $3 WHERE id = $1::uuid AND totp_key = $2";

const CANCEL_PLAIN_SETUPS: &str = "
  UPDATE sessions SET pending_totp_key = NULL, pending_totp_expires_at = NULL WHERE NOT starts_with(pending_totp_key, $1)";

const START_SETUP: &str = "
  UPDATE sessions SET pending_totp_key = $2, pending_totp_expires_at = now() + interval '30 minutes'
  WHERE hash = $1 AND expires_at > now() RETURNING id";

const PENDING_KEY: &str = "
  SELECT person, pending_totp_key AS key FROM sessions
  WHERE hash = $1 AND expires_at > now() AND pending_totp_expires_at > now()";

const ENABLE: &str = "
  UPDATE people SET totp_key = $2, totp_enabled_at = now(), totp_last_step = $3
  WHERE id = $1::uuid AND totp_key IS NULL RETURNING id";

const END_SETUP: &str = "UPDATE sessions SET pending_totp_key = NULL, pending_totp_expires_at = NULL WHERE hash = $1";

const USE_STEP: &str = "
  UPDATE people SET totp_last_step = $3 WHERE id = $1::uuid AND totp_key = $2 AND totp_last_step < $3 RETURNING id";

const USE_RECOVERY_CODE: &str = "
  UPDATE people SET recovery_codes = array_remove(recovery_codes, $2)
  WHERE id = $1::uuid AND $2 = ANY(recovery_codes) RETURNING id";

const DISABLE: &str = "
  UPDATE people SET totp_key = NULL, totp_enabled_at = NULL, totp_last_step = 0, recovery_codes = '{}'
  WHERE id = $1::uuid";

/// What a person presents as the second factor. The store accepts each only once.
pub enum SecondFactor {
    /// The server has verified the code of this time step against this key.
    Totp {
        /// The key of the authenticator app.
        key: Secret,
        /// The time step of the code.
        step: i64,
    },
    /// A recovery code, as [`Code::parse`] gives it.
    Recovery(Secret),
}

/// The key of a person's authenticator app.
pub enum TotpKey {
    /// In Base32.
    Usable(Secret),
    /// It was encrypted with another console key. The person still has a second factor: the recovery codes.
    Undecryptable,
}

#[derive(Deserialize)]
struct StoredKey {
    person: String,
    key: String,
}

impl StoredKey {
    fn decrypt(&self, cipher: &Cipher) -> Option<Secret> {
        cipher.decrypt(&self.person, &self.key)
    }
}

impl Store {
    /// The state of the person with this uuid.
    pub async fn two_factor(&self, person: &str) -> Outcome<TwoFactor> {
        let db = self.begin().await?;
        let state: Option<TwoFactor> = db.first(STATE, &[&person]).await?;
        db.commit(state.ok_or_else(|| Problem::new(Reason::NotFound, "your account no longer exists"))?).await
    }

    /// The TOTP key of a person who has enabled two-factor authentication.
    pub async fn totp_key(&self, login: &Login) -> Outcome<Option<TotpKey>> {
        let db = self.begin().await?;
        let found: Option<StoredKey> = db.first(KEY, &[&login.person]).await?;
        db.commit(found.map(|found| found.decrypt(&self.cipher).map_or(TotpKey::Undecryptable, TotpKey::Usable))).await
    }

    /// Encrypts the keys that an earlier release has stored, which a loaded dump can bring back at any time.
    ///
    /// It takes the pool, because it also runs before a migration, when the store refuses all calls.
    pub(crate) async fn encrypt_totp_keys(&self, pool: &Pool) -> Outcome<()> {
        let db = Transaction::begin(pool, self.trouble.clone()).await?;
        let plain: Vec<StoredKey> = db.all(PLAIN_KEYS, &[&cipher::PREFIX]).await?;
        db.run(CANCEL_PLAIN_SETUPS, &[&cipher::PREFIX]).await?;
        db.commit(()).await?;
        for StoredKey { person, key } in plain {
            let encrypted = self.cipher.encrypt(&person, &Secret(key.clone()))?;
            let db = Transaction::begin(pool, self.trouble.clone()).await?;
            db.run(LOCK_WORKSPACE, &[]).await?;
            db.run(REPLACE_KEY, &[&person, &key, &encrypted]).await?;
            db.commit(()).await?;
        }
        Ok(())
    }

    /// Keeps a new key with the session until a code confirms it.
    pub async fn start_totp_setup(&self, login: &Login, session: &Hash, key: &Secret) -> Outcome<()> {
        let db = self.begin_as(login).await?;
        if db.has_second_factor(&login.person).await? {
            return Err(already_enabled());
        }
        db.current(session).await?;
        db.run(START_SETUP, &[&session.0, &self.cipher.encrypt(&login.person, key)?]).await?;
        db.commit(()).await
    }

    /// The key that this session is setting up.
    pub async fn pending_totp_key(&self, session: &Hash) -> Outcome<Secret> {
        let db = self.begin().await?;
        let key = db.pending_totp_key(session, &self.cipher).await?;
        db.commit(key).await
    }

    /// Enables the session's pending key, whose code of `step` was verified. The person's other sessions are closed,
    /// because a password alone has opened them.
    pub async fn enable_two_factor(&self, session: &Hash, key: &Secret, step: i64) -> Outcome<RecoveryCodes> {
        let db = self.begin_alone().await?;
        let current = db.current(session).await?;
        if db.pending_totp_key(session, &self.cipher).await? != *key {
            return Err(no_setup());
        }
        if !db.run(ENABLE, &[&current.person, &self.cipher.encrypt(&current.person, key)?, &step]).await? {
            return Err(already_enabled());
        }
        db.run(END_SETUP, &[&session.0]).await?;
        db.end_other_sessions(&current).await?;
        let codes = db.replace_recovery_codes(&current.person).await?;
        db.commit(codes).await
    }

    /// Starts a browser's session. `None` means that the second factor is wrong or used.
    pub async fn start_two_factor_session(
        &self,
        login: &Login,
        factor: &SecondFactor,
        origin: &Origin,
    ) -> Outcome<Option<Session>> {
        let Some(db) = self.begin_with(login, factor).await? else { return Ok(None) };
        let session = db.start_session(&login.person, BROWSER, origin).await?;
        db.commit(Some(session)).await
    }

    /// Replaces all recovery codes. `None` means that the second factor is wrong or used.
    pub async fn renew_recovery_codes(&self, login: &Login, factor: &SecondFactor) -> Outcome<Option<RecoveryCodes>> {
        let Some(db) = self.begin_with(login, factor).await? else { return Ok(None) };
        let codes = db.replace_recovery_codes(&login.person).await?;
        db.commit(Some(codes)).await
    }

    /// Uses up a second factor, and changes nothing else. `None` means that it is wrong or used.
    pub async fn use_second_factor(&self, login: &Login, factor: &SecondFactor) -> Outcome<Option<()>> {
        let Some(db) = self.begin_with(login, factor).await? else { return Ok(None) };
        db.commit(Some(())).await
    }

    /// Deletes the key and the recovery codes. `None` means that the second factor is wrong or used.
    pub async fn disable_two_factor(&self, login: &Login, factor: &SecondFactor) -> Outcome<Option<TwoFactor>> {
        let Some(db) = self.begin_with(login, factor).await? else { return Ok(None) };
        db.run(DISABLE, &[&login.person]).await?;
        let state: TwoFactor = db.one(STATE, &[&login.person]).await?;
        db.commit(Some(state)).await
    }

    /// Deletes another person's key and recovery codes, and closes the sessions, since a lost device may have one.
    pub async fn reset_two_factor(&self, by: &Caller, who: &str) -> Outcome<Person> {
        let db = self.begin_alone().await?;
        let person = db.person(who).await?;
        // Otherwise an owner's session could turn its second factor off without presenting it.
        if by.id.as_ref() == Some(&person.id) {
            let problem = Problem::new(Reason::Refused, "you cannot reset your own two-factor authentication");
            return Err(problem.hint(
                "turn it off on your Account page, ask another owner, or run `bko-install cluster reset-two-factor EMAIL`",
            ));
        }
        if !person.has_two_factor {
            let error =
                format!("{:?} does not use two-factor authentication, so there is nothing to reset", person.email);
            return Err(Problem::new(Reason::Refused, error));
        }
        db.run(DISABLE, &[&person.id]).await?;
        db.end_sessions(&person.id).await?;
        db.commit(Person { has_two_factor: false, ..person }).await
    }

    /// Sets whether everybody who has a password needs a second factor.
    pub async fn set_two_factor_policy(&self, policy: TwoFactorPolicy) -> Outcome<TwoFactorPolicy> {
        let db = self.begin_alone().await?;
        db.run("UPDATE workspace SET requires_two_factor = $1", &[&policy.required]).await?;
        db.commit(policy).await
    }

    /// A transaction that has used up the second factor, unless that is wrong or was used before.
    async fn begin_with(&self, login: &Login, factor: &SecondFactor) -> Outcome<Option<Transaction>> {
        let db = self.begin_as(login).await?;
        let is_accepted = match factor {
            SecondFactor::Totp { key, step } => {
                let stored: Option<StoredKey> = db.first(KEY, &[&login.person]).await?;
                match stored.filter(|stored| stored.decrypt(&self.cipher).as_ref() == Some(key)) {
                    Some(stored) => db.run(USE_STEP, &[&login.person, &stored.key, step]).await?,
                    None => false,
                }
            }
            SecondFactor::Recovery(code) => db.run(USE_RECOVERY_CODE, &[&login.person, &Hash::of(&code.0).0]).await?,
        };
        Ok(is_accepted.then_some(db))
    }
}

impl Transaction {
    pub(crate) async fn has_second_factor(&self, person: &str) -> Outcome<bool> {
        self.run(KEY, &[&person]).await
    }

    async fn pending_totp_key(&self, session: &Hash, cipher: &Cipher) -> Outcome<Secret> {
        let found: Option<StoredKey> = self.first(PENDING_KEY, &[&session.0]).await?;
        found.and_then(|found| found.decrypt(cipher)).ok_or_else(no_setup)
    }

    async fn replace_recovery_codes(&self, person: &str) -> Outcome<RecoveryCodes> {
        let (mut recovery_codes, mut hashes) = (Vec::new(), Vec::<String>::new());
        for _ in 0..RECOVERY_CODES {
            let shown = recovery_code(credentials::random()?);
            let (Code::Recovery(plain) | Code::Totp(plain)) = Code::parse(&shown.0)?;
            hashes.push(Hash::of(&plain.0).0);
            recovery_codes.push(shown);
        }
        self.run("UPDATE people SET recovery_codes = $2 WHERE id = $1::uuid", &[&person, &hashes]).await?;
        Ok(RecoveryCodes { recovery_codes })
    }
}

fn already_enabled() -> Problem {
    Problem::new(Reason::Refused, "two-factor authentication is already on for your account")
        .hint("to use another authenticator app, turn it off first")
}

fn no_setup() -> Problem {
    Problem::new(
        Reason::NotFound,
        "the setup of two-factor authentication has expired, or was not started in this session",
    )
    .hint("start the setup again")
}
