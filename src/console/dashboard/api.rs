//! What the frame asks of the server that it runs in.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::Request;
use axum::http::request::Parts;
use axum::response::Response;
use bko_api::{Caller, Outcome, Route};
use futures::future::BoxFuture;

use crate::receipts::Receipts;

/// Whose browser asks.
pub struct Visitor {
    /// Who that is, with its grants.
    pub caller: Caller,
    /// A secret of this browser's session. The token of its forms is derived from it.
    pub session: String,
}

/// The API of the same process.
pub trait Api: Send + Sync {
    /// The route of an operation. There is none where its family is off.
    fn route(&self, operation: &str) -> Option<&Route>;

    /// The labels of the operations that have one, by their names.
    fn labels(&self) -> BTreeMap<&'static str, &'static str> {
        BTreeMap::new()
    }

    /// The store of receipts that all replicas share. While there is none, each process keeps its own in memory.
    fn receipts(&self) -> Option<Arc<dyn Receipts>> {
        None
    }

    /// Whether a call would be let in.
    ///
    /// # Errors
    /// The refusal that it would get.
    fn authorise(&self, route: &Route, caller: &Caller, project: Option<&str>) -> Outcome<()> {
        bko_api::authorise(route.need, caller, project)
    }

    /// Who sends a request. Any method but GET must come from the dashboard's own origin.
    ///
    /// With `Unauthenticated`, the browser is led to `/auth/signin`.
    fn visitor<'a>(&'a self, head: &'a Parts) -> BoxFuture<'a, Outcome<Visitor>>;

    /// Answers as over HTTP. The request has the browser's credentials and extensions, and the query.
    fn call(
        &self,
        operation: &str,
        parameters: BTreeMap<String, String>,
        request: Request,
    ) -> BoxFuture<'static, Response>;

    /// Hears that a caller was refused the page whose form calls this route. No call was made.
    fn refused(&self, _: &Route, _: &BTreeMap<String, String>, _: &Parts, _: &Caller) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}
