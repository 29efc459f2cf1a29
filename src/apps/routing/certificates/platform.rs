//! The source `platform`. IO: the Secret with the authority.

use std::sync::{Arc, Mutex};

use bko_apps_core::edge::AUTHORITY_SECRET;
use bko_runtime::lock;
use bko_runtime::requests::Error;
use bko_runtime::watches::Lookout;
use jiff::Timestamp;

use crate::authority::Authority;
use crate::failure::{Failure, Reason};
use crate::record::{Held, Offer};
use crate::store::{self, CERTIFICATE, KEY, Store};

/// What the Secret held when it was last read.
#[derive(Default)]
pub(crate) struct Platform(Mutex<Option<Reading>>);

#[derive(Clone)]
struct Reading {
    /// That of the Secret; absent while it has never been read.
    version: Option<String>,
    authority: Result<Arc<Authority>, Failure>,
}

impl Platform {
    /// Reads the authority, and makes one if the Secret is empty. Returns whether requests need a pass.
    pub(crate) async fn refresh(&self, store: &Store, lookout: &Lookout, now: Timestamp) -> bool {
        let known = lock(&self.0).clone();
        let version = known.as_ref().and_then(|known| known.version.as_deref());
        let reading = match lookout.look(read(store, version, now)).await.unwrap_or(Ok(None)) {
            Ok(Some(reading)) => reading,
            Ok(None) | Err(Error::Overtaken) => return false,
            // An outage of the API server takes no authority away.
            Err(_) if version.is_some() => return false,
            Err(error) => Reading { version: None, authority: Err(store::not_installed(&error)) },
        };
        if let Err(failure) = &reading.authority {
            if known.is_some_and(|known| known.authority.err().as_ref() == Some(failure)) {
                *lock(&self.0) = Some(reading);
                return false;
            }
            tracing::warn!(error = %failure, "the platform's CA cannot sign");
        }
        *lock(&self.0) = Some(reading);
        true
    }

    pub(crate) fn offer(&self, host: &str, held: Option<&Held>, now: Timestamp) -> Offer {
        let authority = lock(&self.0).as_ref().map(|reading| reading.authority.clone());
        match authority {
            None => Offer::trying(),
            Some(Err(failure)) => failure.into(),
            Some(Ok(authority)) => offer(&authority, host, held, now),
        }
    }
}

/// `None` if the Secret still has the known version.
async fn read(store: &Store, known: Option<&str>, now: Timestamp) -> Result<Option<Reading>, Error> {
    let mut secret = store.installed(AUTHORITY_SECRET).await?;
    if secret.metadata.resource_version.as_deref() == known {
        return Ok(None);
    }
    if store::entry(&secret, CERTIFICATE).is_empty() && store::entry(&secret, KEY).is_empty() {
        let (certificate, key) = Authority::generate(now).map_err(|failure| Error::Failed(failure.message))?;
        store::set(&mut secret, CERTIFICATE, &certificate);
        store::set(&mut secret, KEY, &key);
        secret = store.own_secrets.update(AUTHORITY_SECRET, &secret).await?.decode()?;
        tracing::info!("created the platform's CA");
    }
    let authority = Authority::read(store::entry(&secret, CERTIFICATE), store::entry(&secret, KEY));
    Ok(Some(Reading { version: secret.metadata.resource_version, authority: authority.map(Arc::new).map_err(invalid) }))
}

fn invalid(failure: Failure) -> Failure {
    Failure { reason: Reason::InvalidAuthority, ..failure.in_secret(AUTHORITY_SECRET) }
}

fn offer(authority: &Authority, host: &str, held: Option<&Held>, now: Timestamp) -> Offer {
    let (origin, end) = (format!("platform {}", authority.pair.fingerprint()), authority.pair.not_after);
    match held.filter(|held| held.origin == origin) {
        Some(held) if now < held.renew_at() => Offer::rest(held.renew_at()),
        // A new one would end no later.
        Some(held) if held.pair.not_after >= end && now < end => {
            Offer::expiring("platform's CA", end, &format!("replace it in the Secret {AUTHORITY_SECRET:?}"))
        }
        _ => match authority.sign(host, now) {
            Ok(pair) => Offer { pair: Some(pair), origin, ..Offer::default() },
            Err(failure) => invalid(failure).into(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pair::tests::{DAY, now};
    use crate::record::Note;

    fn authority() -> Authority {
        let (certificate, key) = Authority::generate(now()).unwrap();
        Authority::read(certificate.as_bytes(), key.as_bytes()).unwrap()
    }

    fn signed(authority: &Authority, obtained_at: Timestamp) -> Held {
        let Offer { pair, origin, .. } = offer(authority, "a.example", None, obtained_at);
        Held { pair: pair.unwrap(), origin, obtained_at }
    }

    #[test]
    fn a_leaf_is_signed_anew_when_it_is_due_or_its_authority_is_replaced() {
        let (first, second) = (authority(), authority());
        let held = signed(&first, now());
        let renews = |by: &Authority, days: i32| offer(by, "a.example", Some(&held), now() + DAY * days).pair.is_some();
        assert_eq!([renews(&first, 59), renews(&first, 60), renews(&second, 0)], [false, true, true]);
    }

    #[test]
    fn the_end_of_the_authority_is_told_and_not_chased() {
        let authority = authority();
        let end = authority.pair.not_after;
        let held = signed(&authority, end - DAY * 30);
        for (at, want) in [(end - DAY, Reason::Expiring), (end, Reason::InvalidAuthority)] {
            let Offer { pair, note, .. } = offer(&authority, "a.example", Some(&held), at);
            assert!(pair.is_none() && matches!(note, Note::Failed(failure) if failure.reason == want));
        }
    }
}
