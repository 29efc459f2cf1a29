//! When the authority wants a certificate renewed, by RFC 9773. IO: the authority.
//!
//! Its advice only brings a renewal forward, as before a revocation. Without any, the usual time holds.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_base::elapsed;
use bko_runtime::lock;
use bko_runtime::queue::Key;
use instant_acme::{CertificateIdentifier, Error};
use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use tokio_util::task::AbortOnDropHandle;
use x509_parser::extensions::ParsedExtension;

use super::transport::Transport;
use super::{Client, pause};
use crate::pair::{self, Pair};
use crate::record::Held;

/// Between two questions, unless the authority names a time, and the bounds of that.
const USUAL: Duration = Duration::from_secs(6 * 3600);
const SHORTEST: Duration = Duration::from_secs(60);
const LONGEST: Duration = Duration::from_secs(24 * 3600);
const AFTER_FAILURE: Duration = Duration::from_secs(3600);
/// An authority that wants every certificate renewed at once does not get one order after another.
const LEAST_AGE: SignedDuration = SignedDuration::from_hours(1);

/// What an authority knows a certificate by.
pub(super) type Id = CertificateIdentifier<'static>;

pub(super) fn id(pair: &Pair) -> Option<Id> {
    let leaf = pair::parse(pair.chain.first()?).ok()?;
    let signer = leaf.extensions().iter().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(signer) => signer.key_identifier.as_ref(),
        _ => None,
    })?;
    Some(CertificateIdentifier::new(signer.0.into(), leaf.raw_serial().into()))
}

/// When a certificate is due, with this advice.
pub(super) fn due(held: &Held, advised: Option<Timestamp>) -> Timestamp {
    let earliest = held.obtained_at.checked_add(LEAST_AGE).unwrap_or(Timestamp::MAX);
    advised.map_or(Timestamp::MAX, |at| at.max(earliest)).min(held.renew_at())
}

/// The advice on one certificate, which is asked for as long as this lives.
pub(super) struct Advice {
    pub(super) id: Id,
    at: Arc<Mutex<Option<Timestamp>>>,
    _task: AbortOnDropHandle<()>,
}

impl Advice {
    /// The request `name` gets a pass when the advice changes.
    pub(super) fn start(client: Arc<Client>, name: &str, id: Id) -> Self {
        let at = Arc::new(Mutex::new(None));
        let task = tokio::spawn(follow(client, name.to_owned(), id.to_string(), at.clone()));
        Self { id, at, _task: AbortOnDropHandle::new(task) }
    }

    pub(super) fn at(&self) -> Option<Timestamp> {
        *lock(&self.at)
    }
}

async fn follow(client: Arc<Client>, name: String, id: String, known: Arc<Mutex<Option<Timestamp>>>) {
    loop {
        let rest = match ask(&client, &id).await {
            Ok((at, rest)) => {
                let before = std::mem::replace(&mut *lock(&known), at);
                if before != at {
                    client.queue.add(Key::new("", &name));
                }
                rest
            }
            Err(error) => {
                let error = bko_base::printable::line(&error.to_string(), 500);
                tracing::info!(certificate = name, %error, "the CA provides no renewal information");
                AFTER_FAILURE
            }
        };
        tokio::time::sleep(rest).await;
    }
}

/// The advice, and the time until the next question. It needs no account.
async fn ask(client: &Client, id: &str) -> Result<(Option<Timestamp>, Duration), Error> {
    let _place = client.questions.acquire().await;
    let transport = Transport::new(&client.settings.acme.ca_bundle)?;
    let (directory, _) = transport.get(&client.settings.acme.directory).await?;
    let Some(url) = directory["renewalInfo"].as_str() else { return Ok((None, LONGEST)) };
    let (answer, retry_after) = transport.get(&format!("{}/{id}", url.trim_end_matches('/'))).await?;
    let at = within(&answer["suggestedWindow"], id).ok_or(Error::Str("a window that ends after its start"))?;
    let now = client.clock.now();
    let rest = pause::retry_after(&retry_after, now).map_or(USUAL, |next| elapsed::between(now, next));
    Ok((Some(at), rest.clamp(SHORTEST, LONGEST)))
}

/// A time in the window. It differs between certificates, which spreads their orders, and outlasts a restart.
fn within(window: &Value, id: &str) -> Option<Timestamp> {
    let time = |name: &str| window[name].as_str()?.parse::<Timestamp>().ok();
    let (start, end) = (time("start")?, time("end")?);
    let share = id.bytes().fold(0, u8::wrapping_add);
    (start < end).then(|| start + end.duration_since(start) / 256 * i32::from(share))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::pair::tests::{DAY, now, pair, self_signed};

    #[test]
    fn a_certificate_is_named_as_in_the_example_of_the_standard() {
        let (certificate, key) = self_signed(&["a.example"], |params| {
            params.serial_number = Some(vec![0x00, 0x87, 0x65, 0x43, 0x21].into());
            let signer = hex::decode("69885b6b87464041e1b37b847ba0ae2cde01c8d4").unwrap();
            params.key_identifier_method = rcgen::KeyIdMethod::PreSpecified(signer);
            params.use_authority_key_identifier_extension = true;
        });
        let named = id(&Pair::read(certificate.as_bytes(), key.as_bytes()).unwrap()).unwrap();
        assert_eq!(named.to_string(), "aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE");
        assert_eq!(id(&pair(&["a.example"])), None);
    }

    #[test]
    fn advice_brings_a_renewal_forward_but_not_into_the_first_hour() {
        let held = Held { pair: pair(&["a.example"]), origin: String::new(), obtained_at: now() };
        let advised = [None, Some(80), Some(10), Some(-1)].map(|days| due(&held, days.map(|days| now() + DAY * days)));
        assert_eq!(advised, [now() + DAY * 60, now() + DAY * 60, now() + DAY * 10, now() + LEAST_AGE]);
    }

    #[test]
    fn the_time_lies_in_a_window_that_is_one() {
        let (start, end) = ("2030-01-01T00:00:00Z", "2030-01-02T00:00:00Z");
        let [one, other] = ["a.b", "a.c"].map(|id| within(&json!({"start": start, "end": end}), id).unwrap());
        assert!(one != other && [one, other].iter().all(|at| (now()..now() + DAY).contains(at)));
        for window in [json!({"start": end, "end": start}), json!({"start": start}), json!("soon")] {
            assert_eq!(within(&window, "a.b"), None);
        }
    }
}
