//! Searches of the log store, which the forwarder answers through the API server's proxy. Shell.

use axum::response::Response;
use bko_api::need::VIEWER;
use bko_api::{Call, Lines, Operation};
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::project::{FORWARDER, PUSH_SECRET};
use bko_apps_drains::store::wire::{Around, Found, PROXY, SERVICE, Search, StoredLine, TOKEN_HEADER};
use bko_base::mask::Masker;
use bko_base::printable;
use bko_base::value::syntax;
use http::{HeaderValue, StatusCode};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Status;
use k8s_openapi::jiff::Timestamp;
use kube::client::Body;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::feed::{Feed, KEEP_ALIVE, feeding};
use crate::api::stream::{Item, Line};
use crate::logs::ops::logs::{Entry, Excerpt, has_words, terms};
use crate::ops::Event;
use crate::ops::context::{Context, Failure, Outcome, Reason, ask, because, timestamp, usage};

/// The number of lines that a search returns unless the caller sets a limit.
const DEFAULT_LIMIT: u32 = 500;

/// Which lines of the log store are wanted.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct StoredLogSearch {
    /// Only those of a process type or add-on, such as `web`, or of one of its pods, such as `web/shop-web-5d8f7-x2k4p`.
    pub of: Option<String>,
    /// Only those with all of these words and quoted phrases, in any case.
    pub q: Option<String>,
    /// Only those that contain this literal text, in any case. With `q`, it may have 256 characters.
    pub text: Option<String>,
    /// Only those from this time on: a duration before now such as `2h`, or a time in RFC 3339.
    pub since: Option<String>,
    /// Only those up to this time, in the same forms.
    pub until: Option<String>,
    /// How many of the newest matching lines are returned, from 1 to 5000. Default: 500.
    pub limit: Option<u32>,
    /// Also this many lines of the same instance before and after each match, from 0 to 100. At most 100 matches are
    /// then returned.
    pub context: Option<u32>,
    /// The number of lines before each match. It overrides `context`.
    pub before_context: Option<u32>,
    /// The number of lines after each match. It overrides `context`.
    pub after_context: Option<u32>,
}

pub(crate) const SEARCH_STORED_LOGS: Operation<StoredLogSearch, (), Lines<Item>> =
    Operation::get("/api/projects/{project}/logs/stored", "searchStoredLogs", VIEWER)
        .summary("Searches the log store.");

pub(super) async fn search(call: Call, query: StoredLogSearch) -> Outcome<Response> {
    let search = stored_search(query)?;
    let feed = Feed::of(&call, true);
    let (ctx, sink) = (feeding(&call, &feed).await?, feed.clone());
    let mut found = find(&ctx, &search).await?;
    if let Some(masker) = feed.masker() {
        found.lines = without_masked_matches(found.lines, &search, &masker);
    }
    let work = async move {
        let warnings = warnings(&found);
        for StoredLine { time, instance, pod, text, context } in found.lines {
            let line = Line { id: None, time: Some(time), instance: Some(instance), pod: Some(pod), text, context };
            sink.send(Item::Line(line)).await?;
        }
        for warning in warnings {
            sink.send(Item::Event(Event::Warning(warning))).await?;
        }
        Ok(())
    };
    feed.answer(work, KEEP_ALIVE).await
}

/// Converts a query into a search. An empty parameter counts as absent, since a form sends its empty fields too.
fn stored_search(query: StoredLogSearch) -> Outcome<Search> {
    let given = |value: Option<String>| value.filter(|value| !value.is_empty());
    let time = |name, text| given(text).map(|text| parse_time(name, &text)).transpose();
    let of = given(query.of);
    let mut names = of.iter().flat_map(|of| of.splitn(2, '/')).map(str::to_owned);
    let words = query.q.iter().flat_map(|words| terms(words)).map(str::to_owned);
    let search = Search {
        process: names.next(),
        pod: names.next(),
        texts: words.chain(given(query.text)).collect(),
        since: time("since", query.since)?,
        until: time("until", query.until)?,
        limit: query.limit.unwrap_or(DEFAULT_LIMIT),
        around: Around::new(query.context, query.before_context, query.after_context),
    };
    search.validate().map_err(usage)?;
    Ok(search)
}

/// Reads a bound of a time range: a duration before now, or a time with its zone. `name` is the parameter.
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
    duration.map_or_else(|| with_numeric_zone(text).parse().ok(), |duration| now.checked_sub(duration).ok())
}

/// Rewrites a zone as the dashboard prints it, such as `UTC`, `UTC+1` or `UTC−3:30`, into that of RFC 3339.
fn with_numeric_zone(text: &str) -> String {
    let Some((time, offset)) = text.split_once(" UTC") else { return text.into() };
    let mut letters = offset.chars();
    let sign = letters.next().map_or('+', |sign| if sign == '−' { '-' } else { sign });
    let (hours, minutes) = letters.as_str().split_once(':').unwrap_or((letters.as_str(), "00"));
    format!("{time}{sign}{hours:0>2}:{minutes}")
}

/// The app's stored lines that match a search.
async fn find(ctx: &Context, search: &Search) -> Outcome<Found> {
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

/// The store searches the raw text. This drops the lines that match only by a secret, and their context.
fn without_masked_matches(lines: Vec<StoredLine>, search: &Search, masker: &Masker) -> Vec<StoredLine> {
    let words = Vec::from_iter(search.texts.iter().map(|text| text.to_lowercase()));
    let mut excerpt = Excerpt::new(search.around);
    let kept = lines.into_iter().flat_map(|StoredLine { time, instance, pod, text, context }| {
        let is_match = !context && (words.is_empty() || has_words(&text, &words, Some(masker)));
        excerpt.take(Entry { time, instance, pod, message: text }, is_match)
    });
    let stored = |(Entry { time, instance, pod, message: text }, context): (Entry, bool)| StoredLine {
        time,
        instance,
        pod,
        text,
        context,
    };
    kept.map(stored).collect()
}

/// The warnings about lines that are missing from a result.
fn warnings(found: &Found) -> Vec<String> {
    let matches = || found.lines.iter().filter(|line| !line.context);
    let older = matches().next().filter(|_| found.has_more).map(|first| {
        let (count, time) = (matches().count(), first.time);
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

/// Converts an error response into a failure. The forwarder responds in plain text, and the API server with a Status.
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
        for text in ["13:00:00 UTC", "14:00:00 UTC+1", "18:30 UTC+5:30", "10:00:00 UTC−3", "03:00:00 UTC-10"] {
            let time = time_before(&format!("2026-03-02 {text}"), now);
            assert_eq!(time.unwrap().to_string(), "2026-03-02T13:00:00Z", "{text}");
        }
        for text in ["", "2", "-2h", "30M", "14:00", "2026-03-02", "2026-03-02T14:00", "yesterday", "99999999y"] {
            assert_eq!(time_before(text, now), None, "{text}");
        }
    }

    #[test]
    fn a_match_within_a_secret_is_dropped_with_its_context() {
        let lines = [("a", true), ("key correct-horse", false), ("b", true), ("c", true), ("Corrected", false)];
        let lines = lines.map(|(text, context)| {
            let (instance, pod) = ("web.1".into(), "shop-a".into());
            StoredLine { time: Timestamp::UNIX_EPOCH, instance, pod, text: text.into(), context }
        });
        let search =
            Search { texts: vec!["CORR".into()], around: Around::new(Some(1), None, None), ..Search::default() };
        let kept = without_masked_matches(lines.into(), &search, &Masker::new(["correct-horse"]));
        let kept = Vec::from_iter(kept.iter().map(|line| (line.text.as_str(), line.context)));
        assert_eq!(kept, [("c", true), ("Corrected", false)]);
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
