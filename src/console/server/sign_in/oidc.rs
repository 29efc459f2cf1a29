//! The two pages of a sign-in at the OpenID provider: the way there, and the way back.

use axum::response::{IntoResponse as _, Response};
use bko_api::{Outcome, Problem, Reason};
use bko_api_store::Identity;
use bko_base::printable::line;
use tracing::warn;

use super::attempts::{self, Counter, Refusal};
use super::browser::{self, OIDC, encode};
use super::keys::{Sealed as _, digest};
use super::pages::{Page, redirect};
use super::provider::{Flow, Provider};
use super::session;
use super::visit::{Visit, event};
use crate::credential::{SESSION_COOKIE, cookie_name};

/// Of one browser at once. A browser keeps only so many cookies of a site, and would drop others for these.
const MOST_FLOWS: usize = 8;

pub(super) async fn begin(visit: Visit) -> Outcome<Response> {
    visit.console.store.state()?;
    match provider(&visit)?.begin(visit.next()).await {
        Ok((url, flow)) => {
            let mut cookies = forget_oldest(&visit);
            cookies.push(visit.set_cookie(&cookie_of(&flow.state), &visit.seal(&flow)?, Flow::SECONDS));
            Ok(redirect(url.as_str(), cookies))
        }
        Err(problem) => Ok(failure(problem.into(), &visit.next())),
    }
}

/// Each flow has its own, so that several tabs can sign in at once.
fn cookie_of(state: &str) -> String {
    format!("{OIDC}{:.12}", digest(state))
}

/// The `Set-Cookie`s that make room for one more flow.
fn forget_oldest(visit: &Visit) -> Vec<String> {
    let prefix = cookie_name(OIDC, visit.is_plain);
    let flows = Vec::from_iter(browser::cookie_names(&visit.headers).filter(|name| name.starts_with(prefix)));
    let excess = (flows.len() + 1).saturating_sub(MOST_FLOWS).min(MOST_FLOWS);
    flows.into_iter().take(excess).map(|name| browser::set_cookie(name, "", 0)).collect()
}

pub(super) async fn finish(visit: Visit) -> Outcome<Response> {
    let cookie = cookie_of(visit.fields.get("state"));
    let flow = visit.cookie(&cookie).and_then(|text| visit.open::<Flow>(text));
    let Some(flow) = flow.filter(|flow| flow.state == visit.fields.get("state")) else {
        let problem = Problem::new(Reason::Invalid, "this sign-in has expired, or was started in another browser");
        return Ok(failure(problem.into(), "/"));
    };
    let (email, started) = match identify(&visit, &flow).await {
        Ok(identity) => (
            identity.email.to_lowercase(),
            visit.console.store.start_provider_session(&identity, &visit.origin()).await.map_err(Refusal::from),
        ),
        Err(refusal) => (String::new(), Err(refusal)),
    };
    visit.audit(event("signIn", &email, "provider"), started.as_ref().err().map(|it| &it.problem)).await;
    Ok(match started {
        Ok(it) => {
            redirect(&flow.next, vec![session::keep(&visit, SESSION_COOKIE, &it), visit.set_cookie(&cookie, "", 0)])
        }
        Err(refusal) => failure(refusal, &flow.next),
    })
}

async fn identify(visit: &Visit, flow: &Flow) -> Result<Identity, Refusal> {
    let (provider, store, error) = (provider(visit)?, &visit.console.store, visit.fields.get("error"));
    if !error.is_empty() {
        let said = line(&format!("{error} {}", visit.fields.get("error_description")), 300);
        return Err(
            Problem::new(Reason::Forbidden, format!("the identity provider did not sign you in: {said}")).into()
        );
    }
    // Each code costs a request to the provider, which would blame the console for a flood of wrong ones.
    let counters = [Counter::of_source("provider", &visit.source, 50)];
    attempts::count(store, &counters).await?;
    let identity = provider.finish(flow, visit.fields.get("code"), visit.now()).await;
    let identity = identity.inspect_err(|problem| warn!(error = %problem, "a sign-in at the provider has failed"))?;
    attempts::forgive(store, &counters).await?;
    Ok(identity)
}

fn provider(visit: &Visit) -> Outcome<&Provider> {
    let provider = visit.console.sign_in.provider.as_ref();
    provider.ok_or_else(|| Problem::new(Reason::NotFound, "no identity provider is configured in console.oidc"))
}

fn failure(Refusal { problem, wait }: Refusal, next: &str) -> Response {
    let again = format!("/auth/signin?{}", encode(&[("next", next)]));
    Page::of(&problem, (&again, "Sign in again")).retry_after(wait).into_response()
}
