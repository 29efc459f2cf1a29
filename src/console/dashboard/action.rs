//! What a form does. IO: its body, one call of the API, and its receipt.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse as _, Response};
use bko_api::{LONGEST_BODY, Outcome, Problem, Reason, Route};
use minijinja::value::Serde;
use serde_json::json;
use subtle::ConstantTimeEq as _;
use url::form_urlencoded;

use crate::address::{Query, with_parameter};
use crate::answer::redirect;
use crate::fields;
use crate::page::Action;
use crate::receipts::{self, Receipt};
use crate::visit::{Values, Visit, own_fault};

const BODY_TIMEOUT: Duration = Duration::from_secs(30);
const YEAR: u32 = 365 * 86_400;
/// The start of the name of a cookie that marks a suggestion as dismissed. The suggestion's key follows.
pub(crate) const DISMISSED_COOKIE: &str = "dismissed-";

pub(crate) type Form = BTreeMap<String, String>;

/// The fields of a form that one of our pages has made for this session.
pub(crate) async fn form(visit: &Visit, body: Body) -> Outcome<Form> {
    let bytes = tokio::time::timeout(BODY_TIMEOUT, to_bytes(body, LONGEST_BODY)).await;
    let bytes = bytes.map_err(|_| Problem::new(Reason::Timeout, "the form took too long to arrive"))?;
    let bytes = bytes.map_err(|_| Problem::new(Reason::TooLarge, "the form is incomplete, or larger than 1 MiB"))?;
    // A browser sends each line break of a text area as CRLF.
    let fields = form_urlencoded::parse(&bytes).map(|(name, value)| (name.into(), value.replace("\r\n", "\n")));
    let mut form: Form = fields.collect();
    let sent = form.remove("form-token").unwrap_or_default();
    let (token, form_id) = sent.split_once('.').unwrap_or_default();
    if !bool::from(token.as_bytes().ct_eq(visit.form_token().as_bytes())) {
        let error = "this form belongs to another session, so nothing was changed";
        return Err(Problem::new(Reason::Forbidden, error).hint("reload the page"));
    }
    form.insert("form-id".into(), form_id.into());
    Ok(form)
}

/// Answers a form. It runs as a task, because a second click cancels the first request, which must leave its receipt.
pub(crate) async fn submit(visit: Arc<Visit>, form: Form, values: Values) -> Outcome<Response> {
    tokio::spawn(async move { act_once(&visit, &form, values).await }).await.map_err(own_fault)?
}

async fn act_once(visit: &Visit, form: &Form, mut values: Values) -> Outcome<Response> {
    let (page, _) = visit.page()?;
    let action = page.action.as_ref().ok_or_else(|| Problem::new(Reason::MethodNotAllowed, "this page has no form"))?;
    let is_change = !visit.api.route(&action.call.operation).is_some_and(Route::is_check);
    let id = receipts::id(visit, form);
    // This comes before the reads, because the first request may have deleted what they read.
    if is_change && let Some(first) = receipts::claim(visit, &id).await? {
        return conclude(visit, "done.html", &first, Some(id.as_str()), values).await;
    }
    let prepared = visit.prepare(page, &mut values).await;
    let outcome = match prepared.clone() {
        Ok(()) => act(visit, action, form, &mut values).await,
        Err(problem) => Err(problem),
    };
    let is_stored = is_change && receipts::settle(visit, &id, outcome.as_ref().ok()).await;
    prepared?;
    match outcome {
        Ok(receipt) => conclude(visit, &page.template, &receipt, is_stored.then_some(id.as_str()), values).await,
        Err(problem) => {
            fields::add_to(&mut values, &action.call, &problem);
            visit.fail(&page.template, &problem, &mut values).await
        }
    }
}

/// Sends the browser to the receipt's location, or else shows the template. `id` is `None` unless the receipt is stored.
async fn conclude(
    visit: &Visit,
    template: &str,
    receipt: &Receipt,
    id: Option<&str>,
    mut values: Values,
) -> Outcome<Response> {
    values.insert("action_warnings".into(), Serde(&receipt.warnings).into());
    match (receipt.location.as_deref(), id) {
        (None, _) => visit.respond(template, &values).await,
        (Some(location), _) if receipt.warnings.is_empty() => Ok(redirect(location)),
        (Some(location), Some(id)) => Ok(redirect(&with_parameter(location, receipts::PARAMETER, id))),
        (Some(location), None) => {
            values.insert("next".into(), location.into());
            visit.respond("done.html", &values).await
        }
    }
}

/// Makes the call, and adds its `answer` to the values.
async fn act(visit: &Visit, action: &Action, form: &Form, values: &mut Values) -> Outcome<Receipt> {
    for (error, condition) in &action.requires {
        if !visit.holds(condition, values)? {
            return Err(Problem::new(Reason::Invalid, error));
        }
    }
    // What the person has confirmed is the state that the form was made for.
    let version = form.get("version").map(HeaderValue::try_from).transpose();
    let version =
        version.map_err(|_| Problem::new(Reason::Invalid, "version: expected the value that the page provided"))?;
    let answer = visit.ask(&action.call, values, version).await?;
    let warnings = receipts::warnings(&json!(answer));
    values.insert("answer".into(), answer);
    Ok(Receipt { location: visit.evaluate(&action.then, values)?.as_str().map(str::to_owned), warnings })
}

/// Keeps the theme in a cookie, and leads back.
pub(crate) fn choose_theme(visit: &Visit, form: &Form) -> Response {
    let chosen = form.get("theme").map(String::as_str);
    let theme = ["light", "dark"].into_iter().find(|theme| Some(*theme) == chosen).unwrap_or("auto");
    set_cookie(visit, form, &format!("theme={theme}"))
}

/// Keeps in a cookie that the visitor has dismissed a suggestion, and leads back.
pub(crate) fn dismiss(visit: &Visit, form: &Form) -> Outcome<Response> {
    let key = form.get("key").filter(|key| bko_base::dns::is_label(key));
    let invalid = || Problem::new(Reason::Invalid, "key: expected up to 63 lower-case letters, digits and hyphens");
    Ok(set_cookie(visit, form, &format!("{DISMISSED_COOKIE}{}=1", key.ok_or_else(invalid)?)))
}

/// Sets the cookie `NAME=VALUE` for a year, and leads to the page in the field `back`.
fn set_cookie(visit: &Visit, form: &Form, cookie: &str) -> Response {
    let back = form.get("back").map(String::as_str).filter(|back| back.bytes().all(|byte| byte.is_ascii_graphic()));
    let cookie = format!("{cookie}; Path=/; Max-Age={YEAR}; SameSite=Lax; HttpOnly");
    ([(header::SET_COOKIE, cookie)], redirect(&visit.address.to(back.unwrap_or("/"), &Query::new()))).into_response()
}
