//! Reads from a response whether a forge limits requests, and for how long. Pure.
//!
//! GitHub answers 403 or 429, with `Retry-After`, with `X-RateLimit-*`, or with only a message. GitLab answers 429, with
//! `Retry-After` and `RateLimit-*` or with neither. A proxy in front of Gitea or Forgejo may use any of these headers.

use jiff::Timestamp;
use jiff::fmt::rfc2822::DateTimeParser;
use reqwest::StatusCode;
use reqwest::header::HeaderMap;

/// GitHub's quota lasts an hour. A wrong header must not stop deploys for longer.
const MAX_WAIT_SECONDS: i64 = 3600;
/// A smaller reset is a number of seconds, as some proxies send it, and not a Unix time.
const MIN_UNIX_TIME: i64 = 1_000_000_000;

/// Whether a rate limit is why the request was refused.
pub(crate) fn is_refusal(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> bool {
    if status != StatusCode::FORBIDDEN {
        return status == StatusCode::TOO_MANY_REQUESTS;
    }
    headers.contains_key("retry-after")
        || exhausted_quota(headers).is_some()
        || String::from_utf8_lossy(body).to_lowercase().contains("rate limit")
}

/// The prefix of the headers that say that no request is left.
pub(crate) fn exhausted_quota(headers: &HeaderMap) -> Option<&'static str> {
    ["x-ratelimit", "ratelimit"].into_iter().find(|prefix| number(headers, &format!("{prefix}-remaining")) == Some(0))
}

/// For how many seconds the headers ask the client to send nothing.
pub(crate) fn wait_seconds(headers: &HeaderMap, now: Timestamp) -> Option<i64> {
    // The times are those of the forge's clock, which may differ from ours.
    let now = date(headers, "date").unwrap_or(now.as_second());
    let retry = number(headers, "retry-after").or_else(|| Some(date(headers, "retry-after")? - now));
    let reset = exhausted_quota(headers).and_then(|prefix| number(headers, &format!("{prefix}-reset")));
    let reset = reset.map(|reset| if reset < MIN_UNIX_TIME { reset } else { reset - now });
    retry.max(reset).map(|seconds| seconds.clamp(1, MAX_WAIT_SECONDS))
}

fn number(headers: &HeaderMap, name: &str) -> Option<i64> {
    headers.get(name)?.to_str().ok()?.parse().ok()
}

fn date(headers: &HeaderMap, name: &str) -> Option<i64> {
    DateTimeParser::new().parse_timestamp(headers.get(name)?.as_bytes()).ok().map(Timestamp::as_second)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(lines: &'static str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in lines.lines().filter_map(|line| line.split_once(": ")) {
            headers.insert(name, value.parse().unwrap());
        }
        headers
    }

    #[test]
    fn a_rate_limit_is_not_mistaken_for_a_missing_right() {
        for (status, lines, body, want) in [
            (403, "x-ratelimit-remaining: 0", "", true),
            (403, "retry-after: 7", "", true),
            (403, "x-ratelimit-remaining: 9", "You have exceeded a secondary rate limit.", true),
            (429, "", "", true),
            (403, "x-ratelimit-remaining: 9", "Resource not accessible", false),
            (404, "x-ratelimit-remaining: 0", "", false),
            (200, "", "Add a rate limit", false),
        ] {
            let status = StatusCode::from_u16(status).unwrap();
            assert_eq!(is_refusal(status, &headers(lines), body.as_bytes()), want, "{status} {lines}");
        }
    }

    #[test]
    fn the_wait_follows_the_headers_and_the_clock_of_the_forge() {
        // Fri, 15 Jan 2027 08:00:00 GMT
        let now = Timestamp::from_second(1_800_000_000).unwrap();
        for (lines, want) in [
            ("x-ratelimit-remaining: 0\nx-ratelimit-reset: 1800000900", Some(900)),
            ("x-ratelimit-remaining: 0\nx-ratelimit-reset: 1800000900\nretry-after: 7", Some(900)),
            ("x-ratelimit-remaining: 9\nx-ratelimit-reset: 1800000900\nretry-after: 7", Some(7)),
            ("ratelimit-remaining: 0\nratelimit-reset: 1800000900\ndate: Fri, 15 Jan 2027 08:14:00 GMT", Some(60)),
            ("ratelimit-remaining: 0\nratelimit-reset: 30", Some(30)),
            ("ratelimit-remaining: 0\nratelimit-reset: 1700000000", Some(1)),
            ("retry-after: Fri, 15 Jan 2027 08:02:00 GMT", Some(120)),
            ("retry-after: 999999999999", Some(3600)),
            ("retry-after: soon", None),
        ] {
            assert_eq!(wait_seconds(&headers(lines), now), want, "{lines}");
        }
    }
}
