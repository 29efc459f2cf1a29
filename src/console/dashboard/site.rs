//! The paths below `/ui`. IO: requests, and the API of the same process.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use bko_api::{Outcome, Problem, Reason, Room, refusal};
use minijinja::value::Serde;
use minijinja::{Value, context};
use tokio_util::sync::CancellationToken;

use crate::address::{Address, Query};
use crate::answer::{self, HTML, redirect};
use crate::api::Api;
use crate::catalogue::{self, Catalogue, Section};
use crate::page::Page;
use crate::receipts::{self, InMemory, Receipts};
use crate::visit::{Values, Visit, not_found, own_fault};
use crate::{action, events, wording};

/// Pages that are kept up to date at once, in one process and for one caller.
const VIEWERS: usize = 1024;
const VIEWERS_OF_ONE: usize = 128;
/// The console's only pages for somebody who must set up two-factor authentication first.
const TWO_FACTOR_SETUP: &str = "/account/two-factor";

struct Site {
    api: Arc<dyn Api>,
    sections: Vec<Section>,
    catalogue: Arc<Catalogue>,
    viewers: Arc<Room>,
    /// Used while the server has no store of receipts.
    own_receipts: Arc<dyn Receipts>,
    closing: CancellationToken,
}

/// Serves `/ui`. Live updates end with `closing`.
///
/// # Errors
/// When a `pages.yaml` or a template cannot be read.
pub fn router(api: Arc<dyn Api>, sections: Vec<Section>, closing: CancellationToken) -> anyhow::Result<Router> {
    let catalogue = Arc::new(load(&*api, &sections)?);
    let viewers = Room::new("live pages", VIEWERS, VIEWERS_OF_ONE, Default::default());
    let site = Site { api, sections, catalogue, viewers, own_receipts: Arc::new(InMemory::default()), closing };
    let pages = get(serve).post(serve).with_state(Arc::new(site));
    Ok(Router::new()
        .route("/ui", get(async || redirect("ui/")))
        .route("/ui/", pages.clone())
        .route("/ui/{*path}", pages))
}

/// The pages, each at the path that it has beside the families that are on.
fn load(api: &dyn Api, sections: &[Section]) -> anyhow::Result<Catalogue> {
    let mut catalogue = Catalogue::load(sections)?;
    let stays = |page: &&Page| page.aside.is_none() && page.required().all(|call| api.route(&call.operation).is_some());
    let taken = Vec::from_iter(catalogue.pages.iter().filter(stays).map(|page| page.path.clone()));
    for page in catalogue.pages.iter_mut().filter(|page| taken.contains(&page.path)) {
        if let Some(aside) = page.aside.take() {
            page.path = aside;
        }
    }
    Ok(catalogue)
}

async fn serve(State(site): State<Arc<Site>>, request: Request) -> Response {
    let address = Address::new(&request.uri().path()["/ui".len()..], request.uri().query().unwrap_or_default());
    let is_form = request.method() == Method::POST;
    let answered = site.answer(request, address.clone()).await;
    answer::complete(answered.unwrap_or_else(|problem| unavailable(&site.catalogue, &address, is_form, problem)))
}

impl Site {
    async fn answer(&self, request: Request, mut address: Address) -> Outcome<Response> {
        let (head, body) = request.into_parts();
        // These apply to this request only, so the page's links must not carry them on.
        let (last, receipt) = (address.query.remove("last"), address.query.remove(receipts::PARAMETER));
        let catalogue = match catalogue::source() {
            Some(_) => Arc::new(load(&*self.api, &self.sections).map_err(|error| own_fault(format!("{error:#}")))?),
            None => Arc::clone(&self.catalogue),
        };
        if let Some(path) = address.path.strip_prefix("/assets/") {
            return asset(&catalogue, path, &head.headers);
        }
        if is_embedded(&head.headers) {
            return Err(Problem::new(Reason::Forbidden, "another site may only link to a page of the dashboard"));
        }
        let wants_events = head.headers.get(header::ACCEPT).is_some_and(|media| media == "text/event-stream");
        let visitor = match self.api.visitor(&head).await {
            Err(problem) if wants_events => return Ok(refusal(&problem)),
            Err(problem) if problem.reason == Reason::Unauthenticated => {
                let next = head.uri.path_and_query().map(ToString::to_string).unwrap_or_default();
                return Ok(redirect(&address.to("/../auth/signin", &Query::from([("next".into(), next)]))));
            }
            visitor => visitor?,
        };
        let (api, form_id) = (Arc::clone(&self.api), receipts::new_form_id()?);
        let receipts = api.receipts().unwrap_or_else(|| Arc::clone(&self.own_receipts));
        let visit = Arc::new(Visit { api, catalogue, head, address, visitor, receipts, form_id });
        if wants_events && visit.head.method == Method::GET {
            // Anybody may have accounts at the provider, so all without a grant share their places.
            let caller = &visit.visitor.caller;
            let place = self.viewers.take(if caller.grants.is_empty() { "" } else { caller.actor() })?;
            return Ok(events::serve(visit, last, place, self.closing.clone()));
        }
        let mut values = visit.values();
        if let Some(id) = receipt.filter(|_| visit.head.method == Method::GET) {
            let warnings = receipts::find(&visit, &id).await?.map(|receipt| receipt.warnings);
            values.insert("action_warnings".into(), Serde(warnings.unwrap_or_default()).into());
        }
        match page(&visit, body, &mut values).await {
            Err(problem) => visit.fail("problem.html", &problem, &mut values).await,
            answer => answer,
        }
    }
}

/// An app is of the same site, so a browser sends the session's cookie with its images, frames and scripts' requests.
/// It could not read the answers, but would take the visitor's places and be refused in the visitor's name.
fn is_embedded(request: &HeaderMap) -> bool {
    request.get("sec-fetch-site").is_some_and(|site| site == "same-site" || site == "cross-site")
        && request.get("sec-fetch-dest").is_some_and(|place| place != "document")
}

async fn page(visit: &Arc<Visit>, body: Body, values: &mut Values) -> Outcome<Response> {
    let form = if visit.head.method == Method::POST { Some(action::form(visit, body).await?) } else { None };
    match (visit.address.path.as_str(), &form) {
        ("/theme", Some(form)) => return Ok(action::choose_theme(visit, form)),
        ("/dismiss", Some(form)) => return action::dismiss(visit, form),
        (path, None) if visit.visitor.caller.must_set_up_two_factor && !path.starts_with(TWO_FACTOR_SETUP) => {
            return Ok(redirect(&visit.address.to(TWO_FACTOR_SETUP, &Query::new())));
        }
        ("/", None) => match visit.entries().as_slice() {
            [] => return Ok(answer::text(&visit.head.headers, HTML, visit.render("welcome.html", values).await?)),
            all @ [first, ..] if all.iter().all(|page| page.path != "/") => {
                return Ok(redirect(&visit.address.to(&first.path, &Query::new())));
            }
            _ => {}
        },
        _ => {}
    }
    let (page, _) = visit.page()?;
    values.insert("form".into(), Serde(&form).into());
    let is_sent = form.is_some();
    // With `form-edit`, a review returns to the form that has led to it, and nothing is called.
    if let Some(form) = form.filter(|form| !form.contains_key("form-edit")) {
        return action::submit(Arc::clone(visit), form, values.clone()).await;
    }
    visit.prepare(page, values).await?;
    for call in Vec::from_iter(page.offered()) {
        visit.admit(call, values).await?;
    }
    if is_sent {
        return visit.respond(&page.template, values).await;
    }
    let shown = answer::text(&visit.head.headers, HTML, visit.render(&page.template, values).await?);
    Ok(if page.terminal.is_some() { answer::allow_inline_styles(shown) } else { shown })
}

/// Where nobody is known, or the page's own templates fail.
fn unavailable(catalogue: &Catalogue, address: &Address, is_form: bool, problem: Problem) -> Response {
    let (problem, link) = (wording::for_people(problem), |path: &str| address.to(path, &Query::new()));
    let values = context! {
        problem => Value::from(Serde(&problem)),
        assets => link(&format!("/assets/{}", catalogue.hash)),
        home => link("/"),
        address => address.to(&address.path, &address.query),
        is_form,
    };
    match catalogue.templates.get_template("unavailable.html").and_then(|template| template.render(values)) {
        Ok(html) => (answer::status(&problem), answer::text(&HeaderMap::new(), HTML, html)).into_response(),
        Err(error) => refusal(&own_fault(error)),
    }
}

/// During an upgrade a page may name the assets of another version. It gets ours, and must not keep them.
fn asset(catalogue: &Catalogue, path: &str, request: &HeaderMap) -> Outcome<Response> {
    let (hash, name) = path.split_once('/').ok_or_else(not_found)?;
    let media = match name.rsplit('.').next() {
        Some("css") => "text/css; charset=utf-8",
        Some("js" | "mjs") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => return Err(not_found()),
    };
    let caching = if hash == catalogue.hash { "public, max-age=31536000, immutable" } else { "no-store" };
    let text = catalogue.assets.get(name).ok_or_else(not_found)?.clone();
    Ok(([(header::CACHE_CONTROL, caching)], answer::text(request, media, text)).into_response())
}

#[cfg(test)]
mod tests;
