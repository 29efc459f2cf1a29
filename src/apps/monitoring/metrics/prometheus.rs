//! The HTTP API of Prometheus. IO: HTTP, and the files of its credentials.
#![expect(clippy::disallowed_methods, reason = "shell: credentials are read anew, since they may change")]

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bko_base::printable;
use bko_runtime::http_client::read_bounded;
use http::Method;
use reqwest::RequestBuilder;
use serde::Deserialize;

use crate::series::{Labels, Series, Window};

const TIMEOUT: Duration = Duration::from_secs(20);
/// Most bytes of an answer.
const LARGEST: usize = 32 << 20;

pub(crate) struct Prometheus {
    pub(crate) http: reqwest::Client,
    pub(crate) url: url::Url,
    /// A folder with the file `token`, or with `username` and `password`.
    pub(crate) credentials: Option<PathBuf>,
}

#[derive(Deserialize)]
struct Answer {
    data: Data,
}

#[derive(Deserialize)]
struct Data {
    result: Vec<Row>,
}

#[derive(Deserialize)]
struct Row {
    metric: Labels,
    value: Option<(f64, String)>,
    #[serde(default)]
    values: Vec<(f64, String)>,
}

impl Prometheus {
    pub(crate) fn request(&self, method: Method, path: &str) -> Result<RequestBuilder> {
        let request = self.http.request(method, format!("{}{path}", self.url.as_str().trim_end_matches('/')));
        let Some(folder) = &self.credentials else { return Ok(request) };
        let read = |name| std::fs::read_to_string(folder.join(name)).ok().map(|text| text.trim().to_owned());
        match (read("token"), read("username"), read("password")) {
            (Some(token), ..) => Ok(request.bearer_auth(token)),
            (_, Some(name), password @ Some(_)) => Ok(request.basic_auth(name, password)),
            _ => bail!("the Secret in prometheus.secret needs the key token, or the keys username and password"),
        }
    }

    /// The body of a successful answer.
    pub(crate) async fn call(&self, method: Method, path: &str, query: &[(&str, String)]) -> Result<Vec<u8>> {
        let sent = self.request(method, path)?.query(query).timeout(TIMEOUT).send().await;
        let mut answer = sent.map_err(reqwest::Error::without_url).context("Prometheus does not answer")?;
        let body = read_bounded(&mut answer, LARGEST).await.map_err(reqwest::Error::without_url);
        let (status, body) = (answer.status(), body.context("the response from Prometheus was interrupted")?);
        ensure!(body.len() <= LARGEST, "the answer of Prometheus has more than 32 MiB: choose a shorter range");
        let excerpt = || printable::line(&String::from_utf8_lossy(&body), 300);
        ensure!(status.is_success(), "Prometheus answers {status}: {}", excerpt());
        Ok(body)
    }

    /// Evaluates a query at one time.
    pub(crate) async fn at(&self, query: String, time: i64) -> Result<Series> {
        parse(&self.call(Method::GET, "/api/v1/query", &[("query", query), ("time", seconds(time))]).await?)
    }

    /// Evaluates it at the start of a window, and at the end of each step.
    pub(crate) async fn over(&self, query: String, window: &Window) -> Result<Series> {
        let (start, end, step) = (seconds(window.start), seconds(window.end()), seconds(window.step));
        let query = [("query", query), ("start", start), ("end", end), ("step", step)];
        parse(&self.call(Method::GET, "/api/v1/query_range", &query).await?)
    }
}

fn seconds(millis: i64) -> String {
    (millis / 1000).to_string()
}

fn parse(body: &[u8]) -> Result<Series> {
    let answer: Answer =
        bko_base::json::from_slice(body).context("the response does not come from a Prometheus server")?;
    let sample = |(time, text): (f64, String)| {
        Some(((time * 1000.0).round() as i64, text.parse().ok().filter(|value: &f64| value.is_finite())?))
    };
    let series = |Row { mut metric, value, values }| {
        // Functions differ in whether they keep it.
        metric.remove("__name__");
        (metric, values.into_iter().chain(value).filter_map(sample).collect())
    };
    Ok(answer.data.result.into_iter().map(series).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::series::tests::series;

    #[test]
    fn vectors_and_matrices_are_read_and_another_server_is_no_empty_answer() {
        let body = br#"{"data": {"result": [
            {"metric": {"__name__": "up", "pod": "a"}, "value": [1, "1e+06"]},
            {"metric": {"pod": "b"}, "values": [[1.0, "NaN"], [2, "3"]]}]}}"#;
        assert_eq!(parse(body).unwrap(), series(&[("pod=a", &[(1, 1e6)]), ("pod=b", &[(2, 3.0)])]));
        assert!(parse(b"<html>").is_err() && parse(b"{}").is_err());
    }
}
