//! The read-only project endpoints. They always answer from memory.

use std::sync::Arc;

use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{Query, RawPathParams, Request, State};
use axum::http::request::Parts;
use axum::http::{Method, Uri};
use axum::response::{IntoResponse, Response};
use bko_farm_core::key::{ProjectKey, Repo};
use bko_farm_core::provisioner::project::{Owner, Selection};

use super::Shared;
use super::answer::{HttpAnswer, HttpRefusal, IGNORED_FIELDS, header_text};
use super::identity::{Identity, may_see};
use super::limit::Caller;
use super::request::BadRequest;
use super::serve::Arrival;

/// Projects of a page unless the caller asks for fewer or more.
pub(super) const PAGE: usize = 100;

/// Most projects of a page.
pub(super) const LARGEST_PAGE: usize = 500;

/// `GET /projects`: what runs where, page by page.
pub(super) async fn list(State(shared): State<Arc<Shared>>, request: Request) -> Response {
    let (head, _body) = request.into_parts();
    match shared.list(head).await {
        Ok((answer, ignored)) => {
            let mut response = answer.into_response();
            if !ignored.is_empty() {
                response.headers_mut().insert(IGNORED_FIELDS, header_text(&ignored.join(", ")));
            }
            response
        }
        Err(refusal) => refusal.into_response(),
    }
}

/// `GET /projects/{key}`: all that is known of one.
pub(super) async fn show(
    State(shared): State<Arc<Shared>>,
    path: Result<RawPathParams, RawPathParamsRejection>,
    request: Request,
) -> Response {
    let key = path.iter().flatten().find_map(|(name, key)| (name == "key").then(|| key.to_owned()));
    let (head, _body) = request.into_parts();
    shared.show(head, &key.unwrap_or_default()).await.into_response()
}

impl Shared {
    /// identify → rate → method.
    async fn reader(&self, asked: &Parts) -> Result<Identity, HttpRefusal> {
        let peer = asked.extensions.get::<Arrival>().map(|arrival| arrival.peer.ip());
        let client = peer.map(|peer| self.config.trusted_proxies.client(peer, &asked.headers));
        let identity = self.identity(&asked.headers, client).await.map_err(|denied| {
            self.metrics.unidentified(denied.as_str());
            HttpRefusal::from(denied)
        })?;
        self.config.rate.take(&Caller::of(&identity, client)).map_err(HttpRefusal::rate_limited)?;
        let reads = asked.method == Method::GET || asked.method == Method::HEAD;
        if reads { Ok(identity) } else { Err(HttpRefusal::read_only()) }
    }

    async fn list(&self, asked: Parts) -> Result<(HttpAnswer, Vec<String>), HttpRefusal> {
        let identity = self.reader(&asked).await?;
        let visible = |key: &str, owner: &Owner| may_see(&identity, key, owner);
        let (selection, ignored) = selection(&asked.uri, &visible)?;
        self.knows_all()?;
        Ok((HttpAnswer::shown(&self.provisioner.projects(&selection))?, ignored))
    }

    /// Refuses until all projects are known: an incomplete list would look complete.
    fn knows_all(&self) -> Result<(), HttpRefusal> {
        if self.provisioner.is_synced() { Ok(()) } else { Err(HttpRefusal::not_synced()) }
    }

    async fn show(&self, asked: Parts, key: &str) -> Result<HttpAnswer, HttpRefusal> {
        let identity = self.reader(&asked).await?;
        self.knows_all()?;
        // Any text may be sent. An invalid key names no project.
        let project = key.parse::<ProjectKey>().ok().and_then(|key| self.provisioner.project(&key));
        // Do not reveal the existence of a project that the caller may not see.
        let project = project.filter(|project| may_see(&identity, &project.summary.key, &project.summary.owner()));
        HttpAnswer::shown(&project.ok_or_else(HttpRefusal::no_such_project)?)
    }
}

/// What a query asks for, and which of its parameters were ignored.
fn selection<'a>(
    uri: &Uri,
    visible: &'a (dyn Fn(&str, &Owner) -> bool + Sync),
) -> Result<(Selection<'a>, Vec<String>), BadRequest> {
    let mut selection = Selection { repo: None, phase: None, after: None, limit: PAGE, visible };
    let (mut seen, mut ignored) = (Vec::new(), Vec::new());
    let query = Query::<Vec<(String, String)>>::try_from_uri(uri).map_err(BadRequest::Query)?;
    for (name, value) in query.0 {
        let Some(name) = PARAMETERS.into_iter().find(|known| *known == name) else {
            ignored.push(name);
            continue;
        };
        if seen.contains(&name) {
            return Err(BadRequest::Parameter { name, want: "given once" });
        }
        seen.push(name);
        let want = |want| move || BadRequest::Parameter { name, want };
        match name {
            "repo" => selection.repo = Some(Repo::normalize(&value).map_err(BadRequest::Key)?),
            "phase" => selection.phase = Some(value.parse().ok().ok_or_else(want(PHASES))?),
            "continue" => {
                selection.after =
                    Some(value.parse().ok().ok_or_else(want("the value that the previous page returned"))?)
            }
            _ => {
                let limit = value.parse().ok().filter(|limit| (1..=LARGEST_PAGE).contains(limit));
                selection.limit = limit.ok_or_else(want("a number from 1 to 500"))?;
            }
        }
    }
    Ok((selection, ignored))
}

const PARAMETERS: [&str; 4] = ["repo", "phase", "continue", "limit"];
const PHASES: &str = "one of Pending, Idle, Scaling, Warm, Failed";
