//! A line of Traefik's access log, in JSON, as a line of the process `router`.
//!
//! Only failed and slow requests give a line. The edge's configuration filters in the same way, unless
//! `edge.accessLog` asks for every request.

use std::time::Duration;

use bko_base::printable;
use serde::Deserialize;

use crate::edge;

/// The process under which these lines appear.
pub const PROCESS: &str = "router";
/// A request that takes longer is slow. The edge's `minDuration` is the same.
const SLOW: Duration = Duration::from_secs(2);
/// The edge retries a refused connection for longer than this.
const RETRIED: Duration = Duration::from_secs(2);
/// Traefik's status of a request whose client left before the response.
const CLIENT_LEFT: u16 = 499;
/// The most characters of the texts that a visitor chooses.
const LONGEST_METHOD: usize = 20;
const LONGEST_HOST: usize = 253;
const LONGEST_PATH: usize = 500;

/// One request, by the names of Traefik's fields. Durations are in nanoseconds.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Request {
    request_method: String,
    request_path: String,
    #[serde(default)]
    request_host: String,
    /// Zero for a WebSocket.
    downstream_status: u16,
    /// Zero if the request was not passed to the app.
    #[serde(default)]
    origin_status: u16,
    duration: u64,
    /// The time of the last attempt to reach the app.
    #[serde(default)]
    origin_duration: u64,
    kubernetes_ingress_name: Option<String>,
    service_name: Option<String>,
    /// Traefik reports its own errors as the app's status, but those have neither of these two headers.
    #[serde(rename = "downstream_Date")]
    date: Option<String>,
    #[serde(default, rename = "downstream_Content-Type")]
    content_type: String,
}

impl Request {
    /// Reads a line of the edge's log, if it describes a request.
    pub fn parse(line: &[u8]) -> Option<Self> {
        bko_base::json::from_slice(line).ok()
    }

    /// The service whose route took the request: an [`edge::service_name`], or a site's. A visitor cannot choose it.
    pub fn service(&self) -> Option<String> {
        // A request that reached no instance has no service, and Traefik before 3.7 names no Ingress.
        self.kubernetes_ingress_name.as_deref().map(edge::service_of_route).or_else(|| self.service_name.clone())
    }

    /// The line of a failed or slow request. It has no query string.
    pub fn line(&self) -> Option<String> {
        let (status, duration) = (self.downstream_status, Duration::from_nanos(self.duration));
        let is_stream = status < 200 || self.content_type.starts_with("text/event-stream");
        let level = match status {
            500..=599 => "error",
            _ if duration > SLOW && !is_stream => "slow",
            _ => return None,
        };
        let path = self.request_path.split(['?', '#']).next().unwrap_or_default();
        let (method, host) = (word(&self.request_method, LONGEST_METHOD), word(&self.request_host, LONGEST_HOST));
        let (path, millis) = (word(path, LONGEST_PATH), duration.as_millis());
        let cause = self.cause().map(|cause| format!(" cause=\"{cause}\"")).unwrap_or_default();
        Some(format!(
            "at={level} method={method} host={host} path=\"{path}\" status={status} duration={millis}ms{cause}"
        ))
    }

    fn cause(&self) -> Option<&'static str> {
        let has_reached_app = self.origin_status != 0;
        let is_from_app = has_reached_app && (self.date.is_some() || !self.content_type.is_empty());
        let was_retried = Duration::from_nanos(self.duration.saturating_sub(self.origin_duration)) > RETRIED;
        Some(match self.downstream_status {
            500..=599 if is_from_app => "the app returned this status",
            502 if has_reached_app && was_retried => {
                "no instance accepted the connection; the app may be restarting, or not listening on its port"
            }
            502 if has_reached_app => "the connection to the app was closed without a response",
            504 if has_reached_app => "the connection to the app timed out",
            500..=599 if has_reached_app => "the app's response could not be read",
            503 if self.date.is_none() => "the app has no running instance",
            503 | 504 => "the platform answered instead of the app, which is in maintenance mode or has not woken up",
            500..=599 => "the platform failed before it passed the request to the app",
            CLIENT_LEFT => "the client closed the connection before the app responded",
            _ => return None,
        })
    }
}

/// A visitor's text as one value of a line: bounded, and without a character that could begin another field.
fn word(text: &str, longest: usize) -> String {
    let word = printable::line(text, longest).replace(' ', "%20").replace('"', "%22").replace('\\', "%5C");
    if text.chars().nth(longest).is_some() { word + "…" } else { word }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const DATE: &str = "Thu, 01 Jan 2026 00:00:00 GMT";

    /// The fields are those that Traefik 3.7.1 logs for an app that closes the connection.
    fn request(changes: Value) -> Request {
        let mut fields = json!({
            "DownstreamStatus": 502, "Duration": 12_163_714, "OriginDuration": 2_460_704, "OriginStatus": 502,
            "RequestHost": "shop.example.org", "RequestMethod": "GET", "RequestPath": "/drop?token=1",
            "KubernetesIngressName": edge::route_name("a--b"), "downstream_Content-Type": "", "level": "info", "msg": "",
        });
        fields.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        Request::parse(fields.to_string().as_bytes()).unwrap()
    }

    #[test]
    fn a_failed_request_has_its_cause_and_no_query() {
        let line = "at=error method=GET host=shop.example.org path=\"/drop\" status=502 duration=12ms \
                    cause=\"the connection to the app was closed without a response\"";
        assert_eq!(request(json!({})).line().unwrap(), line);
        for (changes, cause) in [
            (json!({"downstream_Date": DATE}), "the app returned this status"),
            (json!({"Duration": 3_900_000_000_u64}), "no instance accepted the connection"),
            (json!({"DownstreamStatus": 504, "OriginStatus": 504}), "timed out"),
            (
                json!({"DownstreamStatus": 503, "OriginStatus": 0, "downstream_Content-Type": "text/plain"}),
                "no running",
            ),
            (json!({"DownstreamStatus": 503, "OriginStatus": 0, "downstream_Date": DATE}), "maintenance mode"),
        ] {
            let line = request(changes).line().unwrap();
            assert!(line.contains(cause), "{line}");
        }
    }

    #[test]
    fn a_slow_request_is_logged_but_not_a_quick_one_or_a_stream() {
        let line = |status: u16, seconds: u64, content_type: &str| {
            let nanos = seconds * 1_000_000_000;
            request(json!({"DownstreamStatus": status, "Duration": nanos, "downstream_Content-Type": content_type}))
                .line()
        };
        let slow = "at=slow method=GET host=shop.example.org path=\"/drop\" status=200 duration=8000ms";
        assert_eq!(line(200, 8, "text/html").unwrap(), slow);
        assert!(line(499, 8, "").unwrap().contains("the client closed"));
        assert_eq!([line(404, 1, ""), line(0, 8, ""), line(200, 8, "text/event-stream")], [None, None, None]);
    }

    #[test]
    fn a_visitor_chooses_neither_the_project_nor_a_field() {
        let path = format!("/\" status=200\n\x1b{}", "x".repeat(9000));
        let request = request(json!({"RequestHost": edge::service_name("other"), "RequestPath": path}));
        assert_eq!(request.service(), Some(edge::service_name("a--b")));
        let line = request.line().unwrap();
        assert!(line.contains("path=\"/%22%20status=200%20\u{fffd}x") && line.contains("x…\" status=502"), "{line}");
        assert!(line.len() < 1000 && Request::parse(br#"{"level":"error","message":"x"}"#).is_none());
    }
}
