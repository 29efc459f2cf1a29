//! The command line's sign-in, after RFC 8628: it asks for a code and polls, and a person confirms the code.

use axum::response::{IntoResponse as _, Response};
use bko_api::console::{POLL_DEVICE_SIGN_IN, START_DEVICE_SIGN_IN};
use bko_api::{Call, Caller, Endpoint, Outcome, Problem, Reason};
use bko_api_core::device::{DeviceCode, DevicePoll, DeviceStart, DeviceStatus, user_code};
use bko_api_store::Device;
use minijinja::context;

use super::attempts::{self, Counter, Refusal, network};
use super::pages::{self, Page};
use super::visit::{Visit, enrol_first, event_by, sign_in_first};
use crate::console::Console;
use crate::enrolment;

const PATH: &str = "/auth/device";

pub(super) fn start_endpoint() -> Endpoint {
    START_DEVICE_SIGN_IN.serve(start)
}

pub(super) fn poll_endpoint() -> Endpoint {
    POLL_DEVICE_SIGN_IN.serve(poll)
}

async fn start(call: Call, asked: DeviceStart) -> Outcome<DeviceCode> {
    let console = call.state::<Console>()?;
    console.store.start_device(&asked, &network(&call.source), &format!("{}{PATH}", console.settings.url)).await
}

async fn poll(call: Call, asked: DevicePoll) -> Outcome<DeviceStatus> {
    call.state::<Console>()?.store.poll_device(&asked.device_code.0).await
}

/// Asks for the code, or shows what it belongs to.
pub(super) async fn show(visit: Visit) -> Outcome<Response> {
    let Some(person) = visit.person().await? else { return Ok(sign_in(&visit)) };
    if person.must_set_up_two_factor {
        return Ok(enrol_first(PATH, &[("code", &user_code(visit.fields.get("code")).unwrap_or_default())]));
    }
    if visit.fields.get("code").is_empty() {
        return Ok(form().into_response());
    }
    let page = match find(&visit, &person).await {
        Ok(Device { user_code: code, name: client, source, .. }) => {
            let values =
                context! { email => person.actor(), code, client, source, own_source => network(&visit.source) };
            Page::new("Confirm a command-line sign-in", pages::CONFIRM, values)
        }
        Err(Refusal { problem, wait }) => form().with(&problem).retry_after(wait),
    };
    Ok(page.into_response())
}

pub(super) async fn decide(visit: Visit) -> Outcome<Response> {
    let Some(person) = visit.person().await? else { return Ok(sign_in(&visit)) };
    enrolment::check(&person)?;
    let (approver, action, title, text) = match visit.fields.get("decision") {
        "approve" => (person.id.as_deref(), "confirmDevice", "Confirmed", "You can go back to your terminal."),
        "deny" => (None, "refuseDevice", "Denied", "The command line was not signed in."),
        _ => return Err(Problem::new(Reason::Invalid, "the decision must be \"approve\" or \"deny\"")),
    };
    let device = find(&visit, &person).await?;
    if !visit.console.store.decide_device(&device.user_code, approver).await? {
        return Err(unknown());
    }
    visit.audit(event_by(action, &person, &format!("{} at {}", device.name, device.source)), None).await;
    Ok(Page::message(title, text, ("", "")).into_response())
}

/// Who guessed a code could sign a stranger's command line in to the wrong account.
async fn find(visit: &Visit, person: &Caller) -> Result<Device, Refusal> {
    let (store, counters) = (&visit.console.store, [Counter::new("code", person.actor(), 10)]);
    let code = user_code(visit.fields.get("code")).ok_or_else(unknown)?;
    attempts::count(store, &counters).await?;
    let device = store.device(&code).await?.ok_or_else(unknown)?;
    attempts::forgive(store, &counters).await?;
    Ok(device)
}

fn sign_in(visit: &Visit) -> Response {
    sign_in_first(PATH, &[("code", &user_code(visit.fields.get("code")).unwrap_or_default())])
}

fn form() -> Page {
    Page::new("Sign in on the command line", pages::CODE, context! {})
}

fn unknown() -> Problem {
    Problem::new(Reason::NotFound, "this code is incorrect, already used or expired")
        .hint("check the code, or run bko-install login again")
}
