//! The paths below `/ui`. IO: requests, and the API of the same process.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use bko_api::{Outcome, Problem, Reason, Room, refusal};
use minijinja::value::Serde;
use tokio_util::sync::CancellationToken;

use crate::address::{Address, Query};
use crate::answer::{self, HTML, redirect};
use crate::api::Api;
use crate::catalogue::{self, Catalogue, Section};
use crate::page::Page;
use crate::visit::{Values, Visit, not_found, own_fault};
use crate::{action, events, text};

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
    closing: CancellationToken,
}

/// Serves `/ui`. Live updates end with `closing`.
///
/// # Errors
/// When a `pages.yaml` or a template cannot be read.
pub fn router(api: Arc<dyn Api>, sections: Vec<Section>, closing: CancellationToken) -> anyhow::Result<Router> {
    let catalogue = Arc::new(load(&*api, &sections)?);
    let viewers = Room::new("live pages", VIEWERS, VIEWERS_OF_ONE, Default::default());
    let pages = get(serve).post(serve).with_state(Arc::new(Site { api, sections, catalogue, viewers, closing }));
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
    answer::complete(site.answer(request).await.unwrap_or_else(|problem| plain(&problem)))
}

impl Site {
    async fn answer(&self, request: Request) -> Outcome<Response> {
        let (head, body) = request.into_parts();
        let mut address = Address::new(&head.uri.path()["/ui".len()..], head.uri.query().unwrap_or_default());
        // It is of this one stream, and belongs in no link.
        let last = address.query.remove("last");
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
        let visit = Arc::new(Visit { api: Arc::clone(&self.api), catalogue, head, address, visitor });
        if wants_events && visit.head.method == Method::GET {
            // Anybody may have accounts at the provider, so all without a grant share their places.
            let caller = &visit.visitor.caller;
            let place = self.viewers.take(if caller.grants.is_empty() { "" } else { caller.actor() })?;
            return Ok(events::serve(visit, last, place, self.closing.clone()));
        }
        let mut values = visit.values();
        match page(&visit, body, &mut values).await {
            Err(problem) => failure(&visit, "problem.html", &problem, &mut values).await,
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

async fn page(visit: &Visit, body: Body, values: &mut Values) -> Outcome<Response> {
    let form = if visit.head.method == Method::POST { Some(action::form(visit, body).await?) } else { None };
    match (visit.address.path.as_str(), &form) {
        ("/theme", Some(form)) => return Ok(action::choose_theme(visit, form)),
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
    visit.read(page, values, false).await?;
    let is_live = page.live.as_ref().map(|live| visit.holds(&live.until, values)).transpose()? == Some(false);
    let follows = page.follows.as_ref().map(|follow| visit.applies(&follow.call, values)).transpose()? == Some(true);
    values.insert("is_live".into(), (is_live || follows).into());
    let Some(form) = form else {
        for call in Vec::from_iter(page.offered()) {
            visit.admit(call, values).await?;
        }
        let shown = answer::text(&visit.head.headers, HTML, visit.render(&page.template, values).await?);
        return Ok(if page.terminal.is_some() { answer::allow_inline_styles(shown) } else { shown });
    };
    let action = page.action.as_ref().ok_or_else(|| Problem::new(Reason::MethodNotAllowed, "this page has no form"))?;
    match action::act(visit, action, &form, values).await {
        Ok(Some(location)) => Ok(redirect(&location)),
        // It may show a new secret, of which a compressed length would tell.
        Ok(None) => Ok(answer::text(&HeaderMap::new(), HTML, visit.render(&page.template, values).await?)),
        Err(problem) => failure(visit, &page.template, &problem, values).await,
    }
}

fn status(problem: &Problem) -> StatusCode {
    StatusCode::from_u16(problem.reason.status()).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR)
}

async fn failure(visit: &Visit, template: &str, problem: &Problem, values: &mut Values) -> Outcome<Response> {
    values.insert("problem".into(), Serde(problem).into());
    Ok((status(problem), answer::text(&HeaderMap::new(), HTML, visit.render(template, values).await?)).into_response())
}

/// Where nobody is known, or no template works.
fn plain(problem: &Problem) -> Response {
    let (error, hint) = (text::message(&problem.error), text::message(problem.hint.as_deref().unwrap_or_default()));
    let head =
        r#"<!doctype html><html lang="en"><meta name="color-scheme" content="light dark"><title>No page</title>"#;
    let html = format!("{head}<main><h1>This page cannot be shown</h1><p>{error}</p><p>{hint}</p></main>");
    (status(problem), answer::text(&HeaderMap::new(), HTML, html)).into_response()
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
