//! Searches of the log store, which the forwarder answers through the API server's proxy. Shell.

use bko_apps_core::config::NAMESPACE;
use bko_apps_core::project::{FORWARDER, PUSH_SECRET};
use bko_apps_drains::store::wire::{Found, PROXY, SERVICE, Search, TOKEN_HEADER};
use bko_base::printable;
use bko_base::value::syntax;
use http::{HeaderValue, StatusCode};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use k8s_openapi::jiff::Timestamp;
use kube::client::Body;

use crate::ops::context::{Context, Failure, Outcome, Reason, ask, because, timestamp, usage};

/// Reads a bound of a time range: a duration before now, or a time with its zone. `name` is the flag or parameter.
pub(crate) fn parse_time(name: &str, text: &str) -> Outcome<Timestamp> {
    time_before(text.trim(), timestamp()).ok_or_else(|| {
        usage(format!("{name} \"{}\" is not a valid time", printable::line(text, 60))).hint(
            "use a duration such as 30m, 2h or 3d, or a time with its zone such as 2026-03-02T14:00Z or 2026-03-02T14:00+01:00",
        )
    })
}

fn time_before(text: &str, now: Timestamp) -> Option<Timestamp> {
    // The parser of durations would read `30M` as months.
    let duration = syntax::duration(text).filter(|_| !text.contains('M'));
    duration.map_or_else(|| text.parse().ok(), |duration| now.checked_sub(duration).ok())
}

/// The app's stored lines that match a search.
pub(crate) async fn find(ctx: &Context, search: &Search) -> Outcome<Found> {
    let secret = ctx.get::<Secret>(PUSH_SECRET).await?;
    let token = secret.and_then(|secret| secret.data?.remove("token")).unwrap_or_default();
    let mut token = HeaderValue::from_bytes(token.0.trim_ascii())?;
    token.set_sensitive(true);
    let search = bko_base::json::to_value(search).to_string();
    let search = String::from_iter(url::form_urlencoded::byte_serialize(search.as_bytes()));
    let request = http::Request::get(format!("{PROXY}/apps/{}/logs?search={search}", ctx.name));
    let request = request.header(TOKEN_HEADER, token).body(Body::empty())?;
    let answer = async {
        let (head, body) = ctx.client.send(request).await?.into_parts();
        Ok((head.status, body.collect_bytes().await?))
    };
    match ask("search the stored logs", answer).await? {
        (StatusCode::OK, body) => Ok(bko_base::json::from_slice(&body)?),
        (status, body) => Err(refusal(&ctx.name, status, &String::from_utf8_lossy(&body))),
    }
}

/// What the reader must know about lines that a result lacks.
pub(crate) fn warnings(found: &Found) -> Vec<String> {
    let older = found.lines.first().filter(|_| found.has_more).map(|first| {
        let (count, time) = (found.lines.len(), first.time);
        format!("only the newest {count} matching lines are shown; for older ones, search again until {time}")
    });
    let dropped = (found.dropped > 0).then(|| {
        format!(
            "{} lines of this time range were not stored, because the app exceeded its daily log limit",
            found.dropped
        )
    });
    older.into_iter().chain(dropped).collect()
}

/// The forwarder answers in plain text, and the API server with a Status.
fn refusal(app: &str, status: StatusCode, text: &str) -> Failure {
    let of_api_server = serde_json::from_str::<Status>(text).unwrap_or_default();
    let cause = printable::line(of_api_server.message.as_deref().unwrap_or(text), 500);
    let failure = because(Reason::Unavailable, format!("cannot search the stored logs: {cause}"));
    let is_absent = of_api_server.details.and_then(|details| details.kind).as_deref() == Some("services");
    match status.as_u16() {
        400 => usage(cause),
        404 if is_absent => because(Reason::Refused, "this installation has no log store, so only live logs are available")
            .hint("an administrator can add it with `bko-install cluster init --set apps.drains.enabled=true --set apps.logs.enabled=true`"),
        401 => failure.hint(format!("the controller writes the token to the project's Secret {PUSH_SECRET}; try again in a moment")),
        403 => failure.hint(format!(
            "searching needs the Role bko-developer in {NAMESPACE}, which may get services/proxy of {SERVICE}; `bko-install cluster init` updates it"
        )),
        409 => failure.hint(format!("an administrator grants access by running `bko-install app create {app}` again")),
        _ => failure.hint(format!(
            "live logs still work; an administrator can check the store with `bko-install cluster status` and `kubectl -n {NAMESPACE} logs deployment/{FORWARDER}`"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_a_duration_or_has_its_zone() {
        let now: Timestamp = "2026-03-02T15:00:00Z".parse().unwrap();
        for text in ["2h", "1h 60m", "2026-03-02T13:00Z", "2026-03-02 14:00+01:00", "2026-03-02T13:00:00.000Z"] {
            assert_eq!(time_before(text, now).unwrap().to_string(), "2026-03-02T13:00:00Z", "{text}");
        }
        for text in ["", "2", "-2h", "30M", "14:00", "2026-03-02", "2026-03-02T14:00", "yesterday", "99999999y"] {
            assert_eq!(time_before(text, now), None, "{text}");
        }
    }

    #[test]
    fn an_absent_store_differs_from_one_that_is_down() {
        let problem = |status, text| refusal("shop", StatusCode::from_u16(status).unwrap(), text).into_problem();
        let absent = problem(404, r#"{"message": "not found", "details": {"kind": "services"}}"#);
        assert!(absent.reason == Reason::Refused && absent.hint.unwrap().contains("apps.logs.enabled=true"));
        let down = problem(502, "connection refused");
        assert!(down.reason == Reason::Unavailable && down.hint.unwrap().contains("live logs still work"));
    }
}
