//! The functions that can handle an operation, and how their query and body are read from a request.

use std::time::Duration;

use axum::body::Body;
use axum::extract::Query;
use bko_base::error::Failure;
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, TryFutureExt as _};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;

use crate::{Call, Content, LONGEST_BODY, Outcome, Problem, Reason, Upload};

const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// An async function that takes a [`Call`], then the query `Q` and the body `B` if the operation has them.
///
/// `Shape` only keeps the implementations for the different lists of parameters apart, and is inferred.
pub trait Handler<Q, B, Shape>: Copy + Send + Sync + 'static {
    /// What the function returns when it succeeds.
    type Value: 'static;

    /// The kind of body that the function reads.
    fn request() -> Content {
        Content::Nothing
    }

    /// Reads the parameters, and calls the function. An empty body is read as `{}`.
    fn run(self, call: Call, body: Body) -> BoxFuture<'static, Outcome<Self::Value>>;
}

/// The errors that a handler may fail with.
pub trait IntoProblem: 'static {
    /// The error as the API reports it.
    fn into_problem(self) -> Problem;
}

impl IntoProblem for Problem {
    fn into_problem(self) -> Problem {
        self
    }
}

impl IntoProblem for Failure {
    fn into_problem(self) -> Problem {
        Failure::into_problem(self)
    }
}

/// The shape `fn(Call)`.
pub struct CallOnly;
/// The shape `fn(Call, Q)`.
pub struct WithQuery;
/// The shape `fn(Call, B)`.
pub struct WithBody;
/// The shape `fn(Call, Q, B)`.
pub struct WithQueryAndBody;
/// The shape `fn(Call, Body)`.
pub struct WithUpload;

impl<H, F, T: 'static, E: IntoProblem> Handler<(), (), CallOnly> for H
where
    H: Fn(Call) -> F + Copy + Send + Sync + 'static,
    F: Future<Output = Result<T, E>> + Send + 'static,
{
    type Value = T;

    fn run(self, call: Call, _: Body) -> BoxFuture<'static, Outcome<T>> {
        self(call).map_err(E::into_problem).boxed()
    }
}

impl<H, F, T: 'static, E: IntoProblem, Q: DeserializeOwned + Send + 'static> Handler<Q, (), WithQuery> for H
where
    H: Fn(Call, Q) -> F + Copy + Send + Sync + 'static,
    F: Future<Output = Result<T, E>> + Send + 'static,
{
    type Value = T;

    fn run(self, call: Call, _: Body) -> BoxFuture<'static, Outcome<T>> {
        Box::pin(async move {
            let query = query(&call)?;
            self(call, query).await.map_err(E::into_problem)
        })
    }
}

impl<H, F, T: 'static, E: IntoProblem, B: DeserializeOwned + JsonSchema + Send + 'static> Handler<(), B, WithBody> for H
where
    H: Fn(Call, B) -> F + Copy + Send + Sync + 'static,
    F: Future<Output = Result<T, E>> + Send + 'static,
{
    type Value = T;

    fn request() -> Content {
        Content::json::<B>()
    }

    fn run(self, call: Call, body: Body) -> BoxFuture<'static, Outcome<T>> {
        Box::pin(async move {
            let body = read(body).await?;
            self(call, body).await.map_err(E::into_problem)
        })
    }
}

impl<
    H,
    F,
    T: 'static,
    E: IntoProblem,
    Q: DeserializeOwned + Send + 'static,
    B: DeserializeOwned + JsonSchema + Send + 'static,
> Handler<Q, B, WithQueryAndBody> for H
where
    H: Fn(Call, Q, B) -> F + Copy + Send + Sync + 'static,
    F: Future<Output = Result<T, E>> + Send + 'static,
{
    type Value = T;

    fn request() -> Content {
        Content::json::<B>()
    }

    fn run(self, call: Call, body: Body) -> BoxFuture<'static, Outcome<T>> {
        Box::pin(async move {
            let body = read(body).await?;
            let query = query(&call)?;
            self(call, query, body).await.map_err(E::into_problem)
        })
    }
}

impl<H, F, T: 'static, E: IntoProblem> Handler<(), Upload, WithUpload> for H
where
    H: Fn(Call, Body) -> F + Copy + Send + Sync + 'static,
    F: Future<Output = Result<T, E>> + Send + 'static,
{
    type Value = T;

    fn request() -> Content {
        Content::Bytes
    }

    fn run(self, call: Call, body: Body) -> BoxFuture<'static, Outcome<T>> {
        self(call, body).map_err(E::into_problem).boxed()
    }
}

fn query<Q: DeserializeOwned>(call: &Call) -> Outcome<Q> {
    let read = Query::try_from_uri(&call.uri).map(|Query(query)| query);
    read.map_err(|error| Problem::new(Reason::Invalid, error.body_text()))
}

async fn read<T: DeserializeOwned>(body: Body) -> Outcome<T> {
    let whole = async {
        let (mut chunks, mut bytes) = (body.into_data_stream(), Vec::new());
        while let Some(chunk) = chunks.next().await {
            bytes.extend(chunk.map_err(|_| Problem::new(Reason::Invalid, "the request body is incomplete"))?);
            if bytes.len() > LONGEST_BODY {
                return Err(Problem::new(
                    Reason::TooLarge,
                    format!("the request body is larger than {LONGEST_BODY} bytes"),
                ));
            }
        }
        Ok(bytes)
    };
    let late = |_| {
        Problem::new(Reason::Timeout, format!("the request body did not arrive within {} s", BODY_TIMEOUT.as_secs()))
    };
    let bytes = tokio::time::timeout(BODY_TIMEOUT, whole).await.map_err(late)??;
    parse(if bytes.is_empty() { b"{}" } else { &bytes })
}

fn parse<T: DeserializeOwned>(bytes: &[u8]) -> Outcome<T> {
    let invalid = |what: String| Problem::new(Reason::Invalid, what);
    let value: serde_json::Value = bko_base::json::from_slice(bytes)
        .map_err(|error| invalid(format!("the request body is not valid JSON: {error}")))?;
    // A struct would also be read from a list of its fields.
    if !value.is_object() {
        return Err(invalid("the request body must be a JSON object".into()));
    }
    typed(value)
}

pub(crate) fn typed<T: DeserializeOwned>(value: serde_json::Value) -> Outcome<T> {
    serde_path_to_error::deserialize(value).map_err(|error| {
        let message = error.inner().to_string();
        // Such a message quotes the value, which may be a password.
        let quotes =
            ["invalid type", "invalid value", "unknown variant"].iter().any(|start| message.starts_with(start));
        let wanted =
            message.rsplit_once(", expected ").filter(|_| quotes).map(|(_, wanted)| format!("expected {wanted}"));
        Problem::new(Reason::Invalid, format!("{}: {}", error.path(), wanted.unwrap_or(message)))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn a_wrong_value_is_named_by_its_place_and_not_quoted() {
        let refused = parse::<BTreeMap<String, String>>(br#"{"PIN": 4711}"#).unwrap_err();
        assert_eq!((refused.reason, &*refused.error), (Reason::Invalid, "PIN: expected a string"));
    }
}
