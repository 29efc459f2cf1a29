//! The temporary person with which a check signs in. It has no role, and only the check knows its secret.

use bko_api_core::tokens::PREFIX;
use tokio_postgres::Client;
use tokio_postgres::types::Type;

use crate::dump::{SETTINGS, failure, run};
use crate::{Outcome, credentials};

/// Deletes the people of checks that were killed, with their sessions. No real address ends in `.invalid`.
pub(crate) const SWEEP: &str =
    "DELETE FROM people WHERE email LIKE '%@sign-in-check.invalid' AND created_at < now() - interval '2 minutes'";

const ADD: &str = "INSERT INTO people (email, name, password_hash) VALUES ($1, 'Sign-in check', $2)";

const ADD_SESSION: &str = "
  INSERT INTO sessions (hash, person, kind, expires_at)
  SELECT $2, id, 'browser', now() + interval '2 minutes' FROM people WHERE email = $1";

/// A person whom the console deletes after two minutes, unless the check has done so.
pub struct TestPerson {
    /// A random address.
    pub email: String,
    /// The secret of a browser's session, if the person has no password.
    pub session: Option<String>,
}

pub(crate) async fn add(client: &Client, password_hash: Option<&str>) -> Outcome<TestPerson> {
    let email = format!("{}@sign-in-check.invalid", hex::encode(credentials::random::<8>()?));
    run(client, &format!("BEGIN; {SETTINGS}; {SWEEP}")).await?;
    client.query_typed(ADD, &[(&email, Type::TEXT), (&password_hash, Type::TEXT)]).await.map_err(failure)?;
    let mut session = None;
    if password_hash.is_none() {
        let (secret, hash) = credentials::secret(PREFIX)?;
        client.query_typed(ADD_SESSION, &[(&email, Type::TEXT), (&hash.0, Type::TEXT)]).await.map_err(failure)?;
        session = Some(secret.0);
    }
    run(client, "COMMIT").await?;
    Ok(TestPerson { email, session })
}

pub(crate) async fn remove(client: &Client, person: &TestPerson) -> Outcome<()> {
    let sql = "DELETE FROM bko_console.people WHERE email = $1";
    client.query_typed(sql, &[(&person.email, Type::TEXT)]).await.map(drop).map_err(failure)
}
