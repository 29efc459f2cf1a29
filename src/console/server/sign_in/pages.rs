//! The pages of signing in. None needs a script, and all that is put into them is escaped. Pure.

use std::sync::LazyLock;
use std::time::Duration;

use axum::http::{HeaderName, StatusCode, header};
use axum::response::{AppendHeaders, Html, IntoResponse, Response};
use base64::Engine as _;
use bko_api::{Problem, Reason, refusal};
use minijinja::{Environment, Value, context};
use sha2::{Digest as _, Sha256};

const FRAME: &str = include_str!("pages/page.html");
const STYLE: &str = include_str!("pages/page.css");
const MESSAGE: &str = include_str!("pages/message.html");
pub(super) const SIGN_IN: &str = include_str!("pages/sign_in.html");
pub(super) const TWO_FACTOR: &str = include_str!("pages/two_factor.html");
pub(super) const SIGN_OUT: &str = include_str!("pages/sign_out.html");
pub(super) const SIGNED_OUT: &str = include_str!("pages/signed_out.html");
pub(super) const CODE: &str = include_str!("pages/code.html");
pub(super) const CONFIRM: &str = include_str!("pages/confirm.html");

/// With `no-referrer`, a browser would not name the origin of a form.
const ALWAYS: [(HeaderName, &str); 3] = [
    (header::CACHE_CONTROL, "no-store"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "same-origin"),
];

/// A page carries an empty icon. Without one, Firefox asks for `/favicon.ico`, and reports that as a violation.
static POLICY: LazyLock<String> = LazyLock::new(|| {
    let hash = base64::engine::general_purpose::STANDARD.encode(Sha256::digest(STYLE));
    format!("default-src 'none'; style-src 'sha256-{hash}'; img-src data:; base-uri 'none'; frame-ancestors 'none'")
});

pub(super) struct Page {
    status: StatusCode,
    title: &'static str,
    alert: String,
    template: &'static str,
    values: Value,
    leads_away: bool,
    retry_after: Option<Duration>,
}

impl Page {
    pub(super) fn new(title: &'static str, template: &'static str, values: Value) -> Self {
        Self {
            status: StatusCode::OK,
            title,
            alert: String::new(),
            template,
            values,
            leads_away: false,
            retry_after: None,
        }
    }

    /// A text and a link. Either may be empty.
    pub(super) fn message(title: &'static str, text: &str, (link, label): (&str, &str)) -> Self {
        Self::new(title, MESSAGE, context! { text, link, label })
    }

    /// One that tells only of a problem.
    pub(super) fn of(problem: &Problem, link: (&str, &str)) -> Self {
        let title = match problem.reason {
            Reason::Unauthenticated => "Not signed in",
            Reason::Forbidden => "Not allowed",
            Reason::NotFound => "Not found",
            Reason::TooMany => "Too many attempts",
            Reason::Unavailable | Reason::DatabaseUnavailable => "Sign-in is unavailable",
            _ => "The request failed",
        };
        Self::message(title, "", link).with(problem)
    }

    /// The same with a problem at its top, and that problem's status.
    pub(super) fn with(self, problem: &Problem) -> Self {
        self.for_operators(&for_visitors(problem))
    }

    /// As [`Self::with`], but it tells why the database is away.
    pub(super) fn for_operators(self, problem: &Problem) -> Self {
        let alert: Vec<_> = [&problem.error].into_iter().chain(&problem.hint).map(|text| sentence(text)).collect();
        let status = StatusCode::from_u16(problem.reason.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        Self { status, alert: alert.join(" "), ..self }
    }

    /// Tells programs how long to wait, as its problem tells people.
    pub(super) fn retry_after(self, retry_after: Option<Duration>) -> Self {
        Self { retry_after, ..self }
    }

    /// A browser holds every redirect after a form to `form-action`, also the app's own, which may go anywhere.
    pub(super) fn leading_away(self, leads_away: bool) -> Self {
        Self { leads_away, ..self }
    }

    fn html(&self) -> Result<String, minijinja::Error> {
        // The name's ending turns escaping on.
        let render = |template, values| Environment::new().render_named_str("page.html", template, values);
        let body = Value::from_safe_string(render(self.template, self.values.clone())?);
        let style = Value::from_safe_string(STYLE.into());
        render(FRAME, context! { title => self.title, alert => self.alert.as_str(), style, body })
    }
}

impl IntoResponse for Page {
    fn into_response(self) -> Response {
        let policy = format!("{}; form-action 'self'{}", *POLICY, if self.leads_away { " https:" } else { "" });
        let wait = self.retry_after.map(|wait| [(header::RETRY_AFTER, wait.as_secs().to_string())]);
        match self.html() {
            Ok(html) => {
                (self.status, ALWAYS, [(header::CONTENT_SECURITY_POLICY, policy)], wait, Html(html)).into_response()
            }
            Err(error) => refusal(&Problem::new(Reason::Failed, error)),
        }
    }
}

/// Why the database is away is for operators, who have it in the log and from the API. A visitor can only wait.
pub(super) fn for_visitors(problem: &Problem) -> Problem {
    if problem.reason != Reason::DatabaseUnavailable {
        return problem.clone();
    }
    Problem::new(problem.reason, "the sign-in service is unavailable")
        .hint("try again in a few minutes; if the problem persists, contact this site's administrator")
}

/// Sends the browser on, and sets these cookies.
pub(super) fn redirect(location: &str, cookies: Vec<String>) -> Response {
    let cookies = AppendHeaders(cookies.into_iter().map(|cookie| (header::SET_COOKIE, cookie)));
    (StatusCode::SEE_OTHER, ALWAYS, [(header::LOCATION, location)], cookies).into_response()
}

fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).chain(['.']).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_page_escapes_its_text_and_has_the_style_that_its_policy_names() {
        let text = r#""><b>"#;
        let values = context! {
            text, link => text, label => text, provider => text, passwords => true, query => text, next => text,
            email => text, app => text, host => text, code => text, client => text, source => text, own_source => "other",
        };
        for template in [MESSAGE, SIGN_IN, TWO_FACTOR, SIGN_OUT, SIGNED_OUT, CODE, CONFIRM] {
            let page = Page::new("Title", template, values.clone()).with(&Problem::new(Reason::Invalid, text));
            let html = page.html().unwrap();
            assert!(html.contains("&gt;&lt;b&gt;") && !html.contains("<b>") && !html.contains("&lt;p"), "{html}");
            assert!(html.contains(&format!("<style>{STYLE}</style>")), "{html}");
        }
    }

    #[test]
    fn the_policy_allows_the_icon() {
        assert!(FRAME.contains(r#"<link rel="icon" href="data:,">"#) && POLICY.contains("; img-src data:;"));
    }

    #[test]
    fn a_problem_gives_its_status_and_is_told_in_sentences() {
        let page = Page::of(&Problem::new(Reason::TooMany, "too many").hint("wait"), ("", ""));
        assert_eq!((page.status.as_u16(), &*page.alert), (429, "Too many. Wait."));
    }

    #[test]
    fn only_a_form_on_the_way_to_an_app_may_lead_away() {
        let policy = |away| {
            let answer = Page::new("Title", CODE, context! {}).leading_away(away).into_response();
            answer.headers()[header::CONTENT_SECURITY_POLICY].to_str().unwrap().to_owned()
        };
        assert!(policy(false).ends_with("form-action 'self'") && policy(true).ends_with("form-action 'self' https:"));
    }
}
