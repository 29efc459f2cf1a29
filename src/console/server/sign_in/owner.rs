//! The first owner signs up by a one-time link.
//!
//! Its code is the fragment, as in [`super::link`]. Nothing is stored of it: every link ends when there is an owner,
//! and the last owner stays.

use axum::response::Response;
use bko_api::console::CREATE_OWNER_LINK;
use bko_api::{Call, Endpoint, Outcome, Problem, Reason};
use bko_api_core::account::OwnerLink;
use bko_api_core::valid::{self, SHORTEST_PASSWORD, Secret};
use bko_api_store::Session;
use minijinja::context;
use serde::{Deserialize, Serialize};

use super::keys::Sealed;
use super::pages::{Page, redirect};
use super::visit::{Visit, event};
use super::{link, session};
use crate::console::Console;
use crate::credential::{SESSION_COOKIE, bearer};

const FORM: &str = include_str!("pages/owner.html");
const ANOTHER: &str = "run `bko-install cluster owner-link` for a new one";

/// It names the admin token that made it, and so ends with that.
#[derive(Deserialize, Serialize)]
struct Invitation {
    token: String,
}

impl Sealed for Invitation {
    const PURPOSE: &str = "first owner";
    const SECONDS: i64 = 3600;
}

pub(super) fn endpoint() -> Endpoint {
    CREATE_OWNER_LINK.serve(create)
}

async fn create(call: Call) -> Outcome<OwnerLink> {
    let console = call.state::<Console>()?;
    let is_admin = bearer(&call.headers).is_some_and(|token| console.callers.is_admin_token(token));
    let Some(token) = console.callers.admin_token.mark().filter(|_| is_admin) else {
        return Err(Problem::new(Reason::Forbidden, "only the admin token can create this link").hint(ANOTHER));
    };
    is_open(&console).await?;
    let code = console.sign_in.keys.seal(&Invitation { token }, console.clock.now().as_second())?;
    Ok(OwnerLink { path: format!("/auth/owner#{code}"), expires_in_seconds: Invitation::SECONDS })
}

async fn is_open(console: &Console) -> Outcome<()> {
    console.store.lacks_owner().await?;
    if !console.settings.passwords {
        let problem = Problem::new(Reason::Refused, "signing up needs a password, but console.passwords is false");
        return Err(problem.hint("run `bko-install people add EMAIL --role owner` with the admin token"));
    }
    Ok(())
}

/// It tells a stranger nothing, not even whether there is an owner.
pub(super) async fn form() -> Response {
    link::allow_script(page("", ""))
}

fn page(code: &str, email: &str) -> Page {
    Page::new("Sign up", FORM, context! { code, email, shortest => SHORTEST_PASSWORD, script => link::script() })
}

pub(super) async fn sign_up(visit: Visit) -> Outcome<Response> {
    // What is no address may be a password, so it is neither shown nor audited.
    let email = valid::email(visit.fields.get("email").trim()).unwrap_or_default();
    let started = start(&visit, &email).await;
    visit.audit(event("signUp", &email, "first owner"), started.as_ref().err()).await;
    match started {
        Ok(started) => Ok(redirect("/ui/", vec![session::keep(&visit, SESSION_COOKIE, &started)])),
        // The address bar has lost the code, so the form keeps it for another try.
        Err(problem) if !matches!(problem.reason, Reason::Unauthenticated | Reason::Refused) => {
            Ok(link::allow_script(page(link::code(&visit), &email).with(&problem)))
        }
        Err(problem) => Err(problem),
    }
}

async fn start(visit: &Visit, email: &str) -> Outcome<Session> {
    let (console, password) = (&visit.console, visit.fields.get("password"));
    let token = console.callers.admin_token.mark();
    if visit.open::<Invitation>(link::code(visit)).is_none_or(|link| Some(link.token) != token) {
        return Err(Problem::new(Reason::Unauthenticated, "this link has expired or is incomplete").hint(ANOTHER));
    }
    is_open(console).await?;
    valid::email(email)?;
    if password != visit.fields.get("again") {
        return Err(Problem::new(Reason::Invalid, "the passwords do not match"));
    }
    let hash = console.sign_in.hasher.hash(&Secret(password.into())).await?;
    console.store.start_session(&console.store.add_first_owner(email, &hash).await?, &visit.origin()).await
}
