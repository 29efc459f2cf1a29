//! A certificate of the installation's issuer, for a host whose own has come to cover a host of somebody else.
//!
//! In: the refusal, and what is served. Out: what to serve. IO: that of the issuers.

use bko_apps_core::api::Issuer;
use bko_runtime::requests::Error;
use jiff::SignedDuration;

use crate::cert_manager;
use crate::failure::Failure;
use crate::index::Ask;
use crate::pass::Context;
use crate::record::{Held, Note, Offer, Record};

/// Nothing tells a request for a Secret that an issuer has become usable.
const RETRY_INTERVAL: SignedDuration = SignedDuration::from_secs(60);

/// What the issuer offers. `covered` is the foreign host that the `held` certificate covers, which is served until a
/// replacement has come.
pub(crate) async fn offer(
    context: &Context,
    ask: &Ask,
    (held, covered): (&Held, Option<&str>),
    refusal: Failure,
    record: &Record,
) -> Result<Offer, Error> {
    let (edge, host, now) = (&context.config.edge, &ask.request.host, context.clock.now());
    let mut offer = match edge.issuer {
        Issuer::Platform => context.platform.offer(host, Some(held), now),
        Issuer::Acme => context.acme.offer(&ask.request, Some(held), record),
        Issuer::CertManager => cert_manager::offer(&context.store, &edge.cert_manager, ask, now).await?,
    };
    // A wildcard loses against the other host's own certificate. One with that very name could be served in its place,
    // so it does not outlast a failed order.
    let competes = covered.is_some_and(|covered| held.pair.names.iter().any(|name| name == covered));
    let has_failed = matches!(offer.note, Note::Failed(_)) || record.shown.retry_at.is_some();
    if competes && has_failed && offer.pair.is_none() {
        let Offer { pair, origin, .. } = context.platform.offer(host, None, now);
        (offer.pair, offer.origin) = (pair, origin);
    }
    offer.note = match offer.note {
        Note::Failed(failure) => {
            Note::Failed(failure.of(&format!("{}, and its replacement has failed", refusal.problem.error)))
        }
        // The record holds the pause after a failed order.
        Note::Trying if record.shown.retry_at.is_some() => Note::Trying,
        _ => Note::Failed(refusal),
    };
    offer.until = offer.until.or(Some(now + RETRY_INTERVAL));
    Ok(offer)
}
