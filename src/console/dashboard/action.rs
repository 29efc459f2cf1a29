//! What a form does. IO: its body, and one call of the API.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::{HeaderValue, header};
use axum::response::{IntoResponse as _, Response};
use bko_api::{LONGEST_BODY, Outcome, Problem, Reason};
use subtle::ConstantTimeEq as _;
use url::form_urlencoded;

use crate::address::Query;
use crate::answer::redirect;
use crate::page::Action;
use crate::visit::{Values, Visit};

const BODY_TIMEOUT: Duration = Duration::from_secs(30);
const YEAR: u32 = 365 * 86_400;

pub(crate) type Form = BTreeMap<String, String>;

/// The fields of a form that one of our pages has made for this session.
pub(crate) async fn form(visit: &Visit, body: Body) -> Outcome<Form> {
    let bytes = tokio::time::timeout(BODY_TIMEOUT, to_bytes(body, LONGEST_BODY)).await;
    let bytes = bytes.map_err(|_| Problem::new(Reason::Timeout, "the form took too long to arrive"))?;
    let bytes = bytes.map_err(|_| Problem::new(Reason::TooLarge, "the form is incomplete, or larger than 1 MiB"))?;
    // A browser sends each line break of a text area as CRLF.
    let fields = form_urlencoded::parse(&bytes).map(|(name, value)| (name.into(), value.replace("\r\n", "\n")));
    let mut form: Form = fields.collect();
    let token = form.remove("form-token").unwrap_or_default();
    if !bool::from(token.as_bytes().ct_eq(visit.form_token().as_bytes())) {
        let error = "this form belongs to another session, so nothing was changed";
        return Err(Problem::new(Reason::Forbidden, error).hint("reload the page"));
    }
    Ok(form)
}

/// Adds `answer` to the values, and says where the browser goes next.
pub(crate) async fn act(visit: &Visit, action: &Action, form: &Form, values: &mut Values) -> Outcome<Option<String>> {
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
    values.insert("answer".into(), answer);
    Ok(visit.evaluate(&action.then, values)?.as_str().map(str::to_owned))
}

/// Keeps the theme in a cookie, and leads back.
pub(crate) fn choose_theme(visit: &Visit, form: &Form) -> Response {
    let field = |name| form.get(name).map_or("", String::as_str);
    let theme = ["light", "dark"].into_iter().find(|theme| *theme == field("theme")).unwrap_or("auto");
    let back = Some(field("back")).filter(|back| back.bytes().all(|byte| byte.is_ascii_graphic()));
    let cookie = format!("theme={theme}; Path=/; Max-Age={YEAR}; SameSite=Lax; HttpOnly");
    ([(header::SET_COOKIE, cookie)], redirect(&visit.address.to(back.unwrap_or("/"), &Query::new()))).into_response()
}
