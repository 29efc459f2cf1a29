//! One request for a page: what its template knows, its calls of the API, and its HTML. IO: those calls.

mod functions;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, header};
use axum::response::{IntoResponse as _, Response};
use bko_api::{Outcome, Problem, Reason, Route};
use minijinja::Value;
use minijinja::value::Serde;
use serde_json::{Map, json};

use crate::address::{Address, Query, with_query};
use crate::answer::{self, HTML};
use crate::api::{Api, Visitor};
use crate::catalogue::Catalogue;
use crate::lines::Lines;
use crate::page::{Call, Expression, Page, placeholder};
use crate::receipts::Receipts;
use crate::wording;

/// For an operation that streams, where a page reads it to its end.
const WHOLE_STREAM: Duration = Duration::from_secs(5);

/// What templates and expressions see, by name.
pub(crate) type Values = BTreeMap<String, Value>;

pub(crate) struct Visit {
    pub(crate) api: Arc<dyn Api>,
    pub(crate) catalogue: Arc<Catalogue>,
    pub(crate) head: Parts,
    pub(crate) address: Address,
    pub(crate) visitor: Visitor,
    pub(crate) receipts: Arc<dyn Receipts>,
    /// The id of the forms that this request renders.
    pub(crate) form_id: String,
}

pub(crate) fn not_found() -> Problem {
    Problem::new(Reason::NotFound, "there is no such page")
}

pub(crate) fn own_fault(error: impl std::fmt::Display) -> Problem {
    tracing::error!(%error, "cannot render a page");
    Problem::new(Reason::Failed, "the dashboard had an internal error").hint("see the server's log for details")
}

impl Visit {
    /// The same request, with the visitor's session and rights as they are now.
    pub(crate) async fn again(&self) -> Outcome<Self> {
        let visitor = self.api.visitor(&self.head).await?;
        let (api, catalogue) = (Arc::clone(&self.api), Arc::clone(&self.catalogue));
        let (receipts, form_id) = (Arc::clone(&self.receipts), self.form_id.clone());
        Ok(Self { api, catalogue, head: self.head.clone(), address: self.address.clone(), visitor, receipts, form_id })
    }

    /// The page that is asked for, unless its family is off.
    pub(crate) fn page(&self) -> Outcome<(&Page, BTreeMap<String, String>)> {
        let is_on = |page: &&Page| page.required().all(|call| self.api.route(&call.operation).is_some());
        let mut pages = self.catalogue.pages.iter().filter(is_on);
        pages.find_map(|page| Some((page, page.parameters(&self.address.path)?))).ok_or_else(not_found)
    }

    /// The pages of the navigation that the visitor may see, in their order.
    pub(crate) fn entries(&self) -> Vec<&Page> {
        let is_allowed = |call: &Call| functions::may(&*self.api, &self.visitor.caller, &call.operation, None);
        let mut pages = Vec::from_iter(self.catalogue.pages.iter().filter(|page| page.nav.is_some()));
        pages.retain(|page| page.required().all(is_allowed));
        pages.sort_by_key(|page| page.nav.as_ref().map(|nav| nav.order));
        pages
    }

    /// Adds all that the page's template needs to the values, for its first rendering.
    pub(crate) async fn prepare(&self, page: &Page, values: &mut Values) -> Outcome<()> {
        self.read(page, values, false).await?;
        let is_live = page.live.as_ref().map(|live| self.holds(&live.until, values)).transpose()? == Some(false);
        let follows = page.follows.as_ref().map(|it| self.applies(&it.call, values)).transpose()? == Some(true);
        values.insert("is_live".into(), (is_live || follows).into());
        Ok(())
    }

    /// Makes the page's reads, and adds their answers to the values.
    pub(crate) async fn read(&self, page: &Page, values: &mut Values, is_update: bool) -> Outcome<()> {
        let mut problems = BTreeMap::new();
        for (name, read) in &page.reads {
            // A refusal would be written to the audit trail.
            let is_absent = read.optional && self.check(read, values).is_err();
            let answer = if is_absent || (read.once && is_update) || !self.applies(read, values)? {
                Ok(Value::from(()))
            } else {
                self.ask(read, values, None).await
            };
            let value = answer.or_else(|problem| {
                if !read.optional || problem.reason == Reason::Unauthenticated {
                    return Err(problem);
                }
                problems.insert(name, problem);
                Ok(Value::from(()))
            })?;
            values.insert(name.clone(), value);
        }
        values.insert("problems".into(), Serde(problems).into());
        Ok(())
    }

    pub(crate) fn applies(&self, call: &Call, values: &Values) -> Outcome<bool> {
        Ok(call.when.is_null() || self.holds(&call.when, values)?)
    }

    /// Whether the API would let the visitor make a call.
    pub(crate) fn check(&self, call: &Call, values: &Values) -> Outcome<()> {
        let route = self.api.route(&call.operation).ok_or_else(not_found)?;
        let parameters = self.parameters(route, call, values)?;
        self.api.authorise(route, &self.visitor.caller, parameters.get("project").map(String::as_str))
    }

    /// As [`Self::check`], for the call of a page's form. The server is told of a refusal.
    pub(crate) async fn admit(&self, call: &Call, values: &Values) -> Outcome<()> {
        let Err(problem) = self.check(call, values) else { return Ok(()) };
        if let Some(route) = self.api.route(&call.operation).filter(|_| problem.reason == Reason::Forbidden) {
            let parameters = self.parameters(route, call, values)?;
            self.api.refused(route, &parameters, &self.head, &self.visitor.caller).await;
        }
        Err(problem)
    }

    /// The answer of a call, as a template gets it.
    pub(crate) async fn ask(&self, call: &Call, values: &Values, version: Option<HeaderValue>) -> Outcome<Value> {
        let (is_stream, body) = self.call(call, values, version).await?;
        if is_stream {
            let batch = Lines::new(body).within(WHOLE_STREAM).await;
            let batch =
                batch.map_err(|_| Problem::new(Reason::Unavailable, "the stream was cut off").hint("try again"))?;
            return Ok(batch.value(batch.items()));
        }
        let bytes = to_bytes(body, usize::MAX).await.map_err(own_fault)?;
        bko_base::json::from_slice(&bytes).map_err(own_fault)
    }

    /// The body of a success, and whether it is NDJSON.
    pub(crate) async fn call(
        &self,
        call: &Call,
        values: &Values,
        version: Option<HeaderValue>,
    ) -> Outcome<(bool, Body)> {
        let route = self.api.route(&call.operation).ok_or_else(not_found)?;
        let body = Some(self.evaluate(&call.body, values)?).filter(|body| !body.is_null());
        let mut request = Request::new(body.map_or_else(Body::empty, |body| body.to_string().into()));
        *request.method_mut() = route.method.clone();
        let too_long = |_| Problem::new(Reason::Invalid, "the URL is too long");
        *request.uri_mut() = with_query("/", &self.query(call, values)?).parse().map_err(too_long)?;
        *request.extensions_mut() = self.head.extensions.clone();
        let headers = request.headers_mut();
        headers.clone_from(&self.head.headers);
        for name in [header::CONTENT_LENGTH, header::ACCEPT, header::ACCEPT_ENCODING, header::IF_MATCH] {
            headers.remove(name);
        }
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
        headers.extend(version.map(|version| (header::IF_MATCH, version)));
        // A review is also opened from a bookmark or a link. Its check is the page's own call, and changes nothing.
        if route.is_check() {
            headers.insert("sec-fetch-site", HeaderValue::from_static("same-origin"));
        }

        let parameters = self.parameters(route, call, values)?;
        let (head, body) = self.api.call(&call.operation, parameters, request).await.into_parts();
        if head.status.is_success() {
            return Ok((head.headers.get(header::CONTENT_TYPE).is_some_and(|it| it == "application/x-ndjson"), body));
        }
        let bytes = to_bytes(body, usize::MAX).await.map_err(own_fault)?;
        Err(bko_base::json::from_slice(&bytes).map_or_else(own_fault, wording::for_people))
    }

    fn parameters(&self, route: &Route, call: &Call, values: &Values) -> Outcome<BTreeMap<String, String>> {
        let mut all = self.page()?.1;
        all.extend(texts(self.evaluate(&call.path, values)?));
        all.retain(|name, _| route.path.split('/').any(|segment| placeholder(segment) == Some(name)));
        Ok(all)
    }

    fn query(&self, call: &Call, values: &Values) -> Outcome<Query> {
        let Some(names) = call.query.as_array() else { return Ok(texts(self.evaluate(&call.query, values)?)) };
        let mut query = self.address.query.clone();
        query.retain(|name, _| names.iter().any(|wanted| wanted == name));
        Ok(query)
    }

    pub(crate) fn holds(&self, expression: &Expression, values: &Values) -> Outcome<bool> {
        Ok(Value::from(Serde(self.evaluate(expression, values)?)).is_true())
    }

    /// A field whose value is none is left out. An expression that fails blames the visitor's input.
    pub(crate) fn evaluate(&self, expression: &Expression, values: &Values) -> Outcome<serde_json::Value> {
        match expression {
            Expression::String(source) => {
                let compiled = self.catalogue.templates.compile_expression(source).map_err(own_fault)?;
                let wrong = |error: minijinja::Error| error.detail().unwrap_or("this cannot be read").to_owned();
                let value =
                    compiled.eval(values.clone()).map_err(|error| Problem::new(Reason::Invalid, wrong(error)))?;
                Ok(json!(value))
            }
            Expression::Array(items) => items.iter().map(|item| self.evaluate(item, values)).collect(),
            Expression::Object(fields) => {
                let mut evaluated = Map::new();
                for (name, field) in fields {
                    let named = |problem: Problem| Problem { error: format!("{name}: {}", problem.error), ..problem };
                    let value = self.evaluate(field, values).map_err(named)?;
                    evaluated.extend((!value.is_null()).then(|| (name.clone(), value)));
                }
                Ok(evaluated.into())
            }
            literal => Ok(literal.clone()),
        }
    }

    /// A page that is not compressed. It may show a secret, of which a compressed length would tell.
    pub(crate) async fn respond(&self, template: &str, values: &Values) -> Outcome<Response> {
        Ok(answer::text(&HeaderMap::new(), HTML, self.render(template, values).await?))
    }

    /// A page that shows a problem, with that problem's status.
    pub(crate) async fn fail(&self, template: &str, problem: &Problem, values: &mut Values) -> Outcome<Response> {
        values.insert("problem".into(), Serde(problem).into());
        Ok((answer::status(problem), self.respond(template, values).await?).into_response())
    }

    /// On a thread of its own, so a long page delays no other request.
    pub(crate) async fn render(&self, template: &str, values: &Values) -> Outcome<String> {
        let (catalogue, template, values) = (Arc::clone(&self.catalogue), template.to_owned(), values.clone());
        let render = move || catalogue.templates.get_template(&template)?.render(values);
        tokio::task::spawn_blocking(render).await.map_err(own_fault)?.map_err(|error| own_fault(causes(&error)))
    }
}

/// An error in a macro or an included template is the source of the outer one.
fn causes(error: &(dyn std::error::Error + 'static)) -> String {
    Vec::from_iter(std::iter::successors(Some(error), |error| error.source()).map(ToString::to_string)).join(": ")
}

fn texts(fields: serde_json::Value) -> Query {
    let serde_json::Value::Object(fields) = fields else { return Query::new() };
    let text = |value: serde_json::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    fields.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| (name, text(value))).collect()
}
