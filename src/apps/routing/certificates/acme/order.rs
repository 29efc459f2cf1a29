//! One order of one host's certificate, and why it failed. IO: the authority.

use std::time::Duration;

use bko_base::clock::Clock;
use bko_runtime::http_client;
use http::StatusCode;
use instant_acme::{
    AuthorizationStatus, ChallengeType, Error, Identifier, NewOrder, Order, OrderStatus, Problem, RetryPolicy,
};
use jiff::Timestamp;
use rcgen::{CertificateParams, DistinguishedName, KeyPair};

use super::account::Account;
use super::pause;
use super::renewal::Id;
use super::transport::Busy;
use crate::failure::{Failure, Reason};
use crate::pair::Pair;

const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_secs(90));
const TIMEOUT: Duration = Duration::from_secs(240);
/// For faults that the authority expects a client to get over at once.
const TRIES: usize = 3;

pub(super) async fn run(account: &Account, host: &str, replaces: Option<&Id>, clock: &Clock) -> Result<Pair, Failure> {
    let ordered =
        tokio::time::timeout(TIMEOUT, persist(account, host, replaces)).await.unwrap_or(Err(Error::Timeout(None)));
    let (chain, key) = ordered.map_err(|error| explain(&error, &account.settings.directory, clock.now()))?;
    let checked = Pair::read(chain.as_bytes(), key.as_bytes()).and_then(|pair| {
        pair.serves(host)?;
        // The authority's clock may be ahead.
        pair.is_valid(clock.now().max(pair.not_before))?;
        Ok(pair)
    });
    checked.map_err(|failure| failure.of("the CA's response"))
}

fn is(problem: &Problem, kind: &str) -> bool {
    problem.r#type.as_deref().and_then(|urn| urn.strip_prefix("urn:ietf:params:acme:error:")) == Some(kind)
}

async fn persist(account: &Account, host: &str, replaces: Option<&Id>) -> Result<(String, String), Error> {
    for _ in 1..TRIES {
        match order(account, host, replaces).await {
            Err(Error::Api(problem)) if is(&problem, "badNonce") => {}
            Err(Error::Api(problem)) if is(&problem, "accountDoesNotExist") => account.end_session().await,
            outcome => return outcome,
        }
    }
    order(account, host, replaces).await
}

/// The chain and a new key, in PEM.
async fn order(account: &Account, host: &str, replaces: Option<&Id>) -> Result<(String, String), Error> {
    let mut order = begin(account, host, replaces).await?;
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization?;
        if authorization.status == AuthorizationStatus::Pending {
            let challenge = authorization.challenge(ChallengeType::Http01);
            challenge.ok_or(Error::Unsupported("the HTTP-01 challenge"))?.set_ready().await?;
        }
    }
    match order.poll_ready(&POLLING).await {
        Ok(OrderStatus::Ready) => {}
        Ok(_) => return Err(refusal(&mut order).await.unwrap_or(Error::Str("the reason why the order is invalid"))),
        Err(error @ Error::Api(_)) => return Err(refusal(&mut order).await.unwrap_or(error)),
        Err(error) => return Err(error),
    }
    let (request, key) = signing_request(host).map_err(|error| Error::Other(error.into()))?;
    order.finalize_csr(&request).await?;
    // The certificate exists by now, and counts against the limits whether it is fetched or not.
    let chain = match order.poll_certificate(&POLLING).await {
        Err(Error::Other(_) | Error::Api(_)) => order.poll_certificate(&POLLING).await,
        chain => chain,
    };
    Ok((chain?, key))
}

/// An order that names the certificate which it replaces may be spared the authority's limits.
async fn begin(account: &Account, host: &str, replaces: Option<&Id>) -> Result<Order, Error> {
    let (session, identifiers) = (account.session().await?, [Identifier::Dns(host.into())]);
    if let Some(id) = replaces {
        match session.new_order(&NewOrder::new(&identifiers).replaces(id.clone())).await {
            Ok(order) => return Ok(order),
            Err(Error::Other(cause)) if cause.is::<Busy>() => return Err(Error::Other(cause)),
            // The authority may not know of that, and the certificate may be another account's or replaced already.
            Err(_) => {}
        }
    }
    session.new_order(&NewOrder::new(&identifiers)).await
}

/// Why a challenge has failed. The order itself seldom says.
async fn refusal(order: &mut Order) -> Option<Error> {
    let mut authorizations = order.authorizations();
    let mut authorization = authorizations.next().await?.ok()?;
    let state = authorization.refresh().await.ok()?;
    state.challenges.iter().find_map(|challenge| challenge.error.clone()).map(Error::Api)
}

fn signing_request(host: &str) -> Result<(Vec<u8>, String), rcgen::Error> {
    let (mut params, key) = (CertificateParams::new([host.to_owned()])?, KeyPair::generate()?);
    params.distinguished_name = DistinguishedName::new();
    Ok((params.serialize_request(&key)?.der().to_vec(), key.serialize_pem()))
}

fn explain(error: &Error, directory: &str, now: Timestamp) -> Failure {
    let limited = |detail: &str| {
        let what = format!("the CA's rate limit was reached: {detail}");
        Failure::new(Reason::RateLimited, what, "wait, or give the host another issuer")
    };
    let unavailable = |why: String| {
        let hint = "check the CA's status, the cluster's connection to it, and edge.certificates.acme.caBundle";
        Failure::new(Reason::Unavailable, format!("no usable response from {directory}: {why}"), hint)
    };
    match error {
        Error::Api(problem) => {
            let details = problem.detail.iter().chain(problem.subproblems.iter().filter_map(|it| it.detail.as_ref()));
            let detail = details.map(String::as_str).collect::<Vec<_>>().join("; ");
            if is(problem, "rateLimited") {
                return limited(&detail);
            }
            let kind = problem.r#type.as_deref().and_then(|urn| urn.rsplit(':').next()).unwrap_or("unknown reason");
            let hint = match kind {
                "externalAccountRequired" => {
                    "configure the external account in a cert-manager issuer, and set \
                         edge.certificates.certManager.name to that issuer"
                }
                "invalidContact" | "unsupportedContact" => "set edge.certificates.acme.email to another address",
                _ => "check the host's A, AAAA and CAA records, and that port 80 is open to the internet",
            };
            Failure::new(Reason::Refused, format!("the CA refused the request ({kind}): {detail}"), hint)
        }
        Error::Other(cause) => match cause.downcast_ref::<Busy>() {
            Some(busy) => {
                let is_limit = busy.status == StatusCode::TOO_MANY_REQUESTS;
                let failure = if is_limit { limited(&busy.detail) } else { unavailable(busy.to_string()) };
                Failure { retry_at: pause::retry_after(&busy.retry_after, now), ..failure }
            }
            None => unavailable(http_client::causes(&**cause).last().map(ToString::to_string).unwrap_or_default()),
        },
        error => unavailable(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::pair::tests::{DAY, now};

    fn problem(kind: &str) -> Failure {
        let problem = json!({"type": format!("urn:ietf:params:acme:error:{kind}"), "detail": "no\n\u{1b}[2J"});
        explain(&Error::Api(bko_base::json::from_value(&problem).unwrap()), "https://ca.example", now())
    }

    #[test]
    fn a_refusal_has_the_authoritys_words_as_text() {
        assert!(problem("caa").message.starts_with("the CA refused the request (caa): no \u{fffd}[2J; hint: "));
        assert_eq!([problem("caa").reason, problem("rateLimited").reason], [Reason::Refused, Reason::RateLimited]);
    }

    #[test]
    fn a_refusal_of_the_account_does_not_blame_the_host() {
        for (kind, value) in [("externalAccountRequired", "certManager.name"), ("invalidContact", "acme.email")] {
            let message = problem(kind).message;
            assert!(message.contains(value) && !message.contains("port 80"), "{message}");
        }
    }

    #[test]
    fn a_busy_authority_names_the_next_attempt() {
        for (code, reason) in [(429, Reason::RateLimited), (503, Reason::Unavailable)] {
            let status = StatusCode::from_u16(code).unwrap();
            let busy = Busy { status, retry_after: "86400".into(), detail: String::new() };
            let failure = explain(&Error::Other(busy.into()), "https://ca.example", now());
            assert_eq!((failure.reason, failure.retry_at), (reason, Some(now() + DAY)));
        }
    }
}
