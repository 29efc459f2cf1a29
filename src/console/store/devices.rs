//! The codes by which the command line signs in.

use bko_api_core::device::{self, ALPHABET, CODE_SECONDS, DeviceCode, DeviceStart, DeviceStatus, POLL_SECONDS};
use bko_api_core::problem::{Problem, Reason};
use bko_api_core::valid::{self, LONGEST_NAME};
use bko_base::printable;
use jiff::Timestamp;
use serde::Deserialize;

use crate::sessions::{COMMAND_LINE, Origin, Session};
use crate::{Hash, Outcome, Store, credentials};

/// Anybody may ask for codes. These many may be open, from one address and in all.
const MOST_OF_SOURCE: i64 = 50;
const MOST: i64 = 10_000;

const START: &str = "
  INSERT INTO device_codes (hash, user_code, name, source, expires_at)
  SELECT $1, $2, $3, $4, now() + $5 * interval '1 second' FROM device_codes WHERE expires_at > now()
  HAVING count(*) FILTER (WHERE source = $4) < $6 AND count(*) < $7
  ON CONFLICT DO NOTHING RETURNING id";

const OPEN: &str = "
  SELECT user_code, name, source, created_at FROM device_codes
  WHERE user_code = $1 AND NOT decided AND expires_at > now()";

const DECIDE: &str = "
  UPDATE device_codes SET decided = true, person = (SELECT id FROM people WHERE id = $2::uuid AND NOT disabled)
  WHERE user_code = $1 AND NOT decided AND expires_at > now() RETURNING id";

const WAITS: &str = "SELECT decided, person FROM device_codes WHERE hash = $1 AND expires_at > now()";

const REDEEM: &str = "DELETE FROM device_codes WHERE hash = $1 RETURNING name AS device, source";

/// A command line that waits for a person's decision.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Device {
    /// The code that it shows.
    pub user_code: String,
    /// What it says that its machine is called.
    pub name: String,
    /// The address that it has asked from.
    pub source: String,
    /// When.
    pub created_at: Timestamp,
}

#[derive(Deserialize)]
struct Code {
    decided: bool,
    person: Option<String>,
}

impl Store {
    /// Makes the codes of one sign-in.
    pub async fn start_device(&self, start: &DeviceStart, source: &str, verification_uri: &str) -> Outcome<DeviceCode> {
        valid::line("name", &start.name, LONGEST_NAME)?;
        let ((device_code, hash), user_code) = (credentials::secret("")?, user_code()?);
        let (source, seconds) = (printable::line(source, LONGEST_NAME), i64::from(CODE_SECONDS));
        let _turn = self.strangers_turn().await?;
        let db = self.begin().await?;
        if !db.run(START, &[&hash.0, &user_code, &start.name, &source, &seconds, &MOST_OF_SOURCE, &MOST]).await? {
            let error = format!(
                "too many sign-in codes are pending: the limit is {MOST_OF_SOURCE} per IP address, and {MOST} in total"
            );
            return Err(Problem::new(Reason::TooMany, error).hint("try again in a few minutes"));
        }
        let (verification_uri, expires_in, interval) = (verification_uri.to_owned(), CODE_SECONDS, POLL_SECONDS);
        db.commit(DeviceCode { device_code, user_code, verification_uri, expires_in, interval }).await
    }

    /// Who waits with the code that a person has typed.
    pub async fn device(&self, user_code: &str) -> Outcome<Option<Device>> {
        let db = self.begin().await?;
        let device = db.first(OPEN, &[&device::user_code(user_code)]).await?;
        db.commit(device).await
    }

    /// Confirms a code as the person with this uuid, or with `None` denies it. It tells whether the code was open.
    pub async fn decide_device(&self, user_code: &str, person: Option<&str>) -> Outcome<bool> {
        let db = self.begin_alone().await?;
        if let Some(person) = person {
            db.still_signed_in(person).await?;
        }
        let was_open = db.run(DECIDE, &[&device::user_code(user_code), &person]).await?;
        db.commit(was_open).await
    }

    /// What has become of a code. A confirmed one turns into a session, once.
    pub async fn poll_device(&self, device_code: &str) -> Outcome<DeviceStatus> {
        let _turn = self.strangers_turn().await?;
        let (hash, db) = (Hash::of(device_code), self.begin().await?);
        let code = db.first(WAITS, &[&hash.0]).await?;
        let person = match db.commit(code).await? {
            None => return Ok(DeviceStatus::Expired),
            Some(Code { decided: false, .. }) => return Ok(DeviceStatus::Pending),
            Some(Code { person: None, .. }) => return Ok(DeviceStatus::Denied),
            Some(Code { person: Some(person), .. }) => person,
        };
        let db = self.begin_alone().await?;
        let origin: Option<Origin> = db.first(REDEEM, &[&hash.0]).await?;
        let Some(origin) = origin else { return db.commit(DeviceStatus::Expired).await };
        let Session { secret, email, expires_at } = db.start_session(&person, COMMAND_LINE, &origin).await?;
        db.commit(DeviceStatus::Approved { token: secret, email, expires_at }).await
    }
}

fn user_code() -> Outcome<String> {
    let (number, base) = (u64::from_le_bytes(credentials::random()?), ALPHABET.len() as u64);
    let letter = |place| char::from(ALPHABET[(number / base.pow(place) % base) as usize]);
    Ok((0..4).map(letter).chain(['-']).chain((4..8).map(letter)).collect())
}
