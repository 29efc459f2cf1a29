//! The dashboard at `/ui`: its frame calls the dispatcher, as the browser would over HTTP.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::Request;
use axum::http::request::Parts;
use axum::response::Response;
use bko_api::{Caller, Folder, Outcome, Part, Problem, Reason, Route, refusal};
use bko_api_core::audit::AuditEvent;
use bko_api_store::Store;
use bko_dashboard::{Api, Receipts, Section, Visitor};
use futures::FutureExt as _;
use futures::future::{self, BoxFuture};
use include_dir::include_dir;

use crate::console::Console;
use crate::credential::Source;
use crate::dispatch::{Dispatcher, Served};
use crate::endpoints::OWN;
use crate::{projects, rules, trail};

static PAGES: Folder = ("src/console/server/pages", include_dir!("$CARGO_MANIFEST_DIR/pages"));

/// The pages of a console with these parts.
pub fn sections<'a>(parts: impl IntoIterator<Item = &'a Part>) -> Vec<Section> {
    let of_parts = parts.into_iter().flat_map(|part| part.pages.iter().map(|folder| (part.family, folder)));
    [(OWN, &PAGES)].into_iter().chain(of_parts).collect()
}

pub(crate) struct Operations {
    console: Arc<Console>,
    dispatcher: Arc<Dispatcher>,
    /// Those of the families that are installed.
    by_id: BTreeMap<&'static str, Arc<Served>>,
}

impl Operations {
    pub(crate) fn new(console: Arc<Console>, dispatcher: Arc<Dispatcher>, all: &[Arc<Served>]) -> Arc<Self> {
        let installed = all.iter().filter(|served| served.state.is_some());
        let by_id = installed.map(|served| (served.endpoint.route.id, Arc::clone(served))).collect();
        Arc::new(Self { console, dispatcher, by_id })
    }
}

struct StoredReceipts(Store);

impl Receipts for StoredReceipts {
    fn claim<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Outcome<bool>> {
        self.0.claim_receipt(key).boxed()
    }

    fn read<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Outcome<Option<String>>> {
        self.0.receipt(key).boxed()
    }

    fn write<'a>(&'a self, key: &'a str, text: Option<&'a str>) -> BoxFuture<'a, Outcome<()>> {
        self.0.write_receipt(key, text).boxed()
    }
}

impl Api for Operations {
    fn route(&self, operation: &str) -> Option<&Route> {
        self.by_id.get(operation).map(|served| &served.endpoint.route)
    }

    fn labels(&self) -> BTreeMap<&'static str, &'static str> {
        self.by_id.iter().filter_map(|(id, served)| Some((*id, served.endpoint.route.label?))).collect()
    }

    /// The admin token also works without the database, so its forms must too.
    fn receipts(&self) -> Option<Arc<dyn Receipts>> {
        self.console.store.state().ok()?;
        Some(Arc::new(StoredReceipts(self.console.store.clone())))
    }

    fn authorise(&self, route: &Route, caller: &Caller, project: Option<&str>) -> Outcome<()> {
        projects::authorise(
            &self.console.settings.creators,
            route,
            &self.console.within(caller.clone(), project),
            project,
        )
    }

    fn visitor<'a>(&'a self, head: &'a Parts) -> BoxFuture<'a, Outcome<Visitor>> {
        let source = head.extensions.get::<Source>().map_or("", |source| source.0.as_str());
        Box::pin(async move {
            let (caller, secret) = self.console.callers.of_page(&head.headers, &head.method, source).await?;
            Ok(Visitor { caller, session: secret.into() })
        })
    }

    fn call(
        &self,
        operation: &str,
        parameters: BTreeMap<String, String>,
        request: Request,
    ) -> BoxFuture<'static, Response> {
        match self.by_id.get(operation) {
            Some(served) => Arc::clone(&self.dispatcher).answer(Arc::clone(served), parameters, request).boxed(),
            None => future::ready(refusal(&Problem::new(Reason::NotFound, "there is no such operation"))).boxed(),
        }
    }

    fn refused(
        &self,
        route: &Route,
        parameters: &BTreeMap<String, String>,
        head: &Parts,
        caller: &Caller,
    ) -> BoxFuture<'_, ()> {
        let mut event = rules::event(route, parameters, head);
        trail::attribute(&mut event, caller);
        let (object, outcome) = (format!("{} via=page", event.object), format!("{:?}", Reason::Forbidden));
        self.console.trail.add(AuditEvent { object, outcome, ..event }).boxed()
    }
}
