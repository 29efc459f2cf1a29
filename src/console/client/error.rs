//! What went wrong with a request, as an exit code, a message and a hint. Pure.

use std::fmt;

use bko_base::error::{Code, Failure, Problem, Reason, not_ready};
pub(crate) use bko_base::error::{failed, usage};
use bko_base::printable::{self, clip, printable};
use bko_runtime::http_client::{causes, of_tls};
use reqwest::StatusCode;

use crate::address::Address;

/// Of a server's message, in characters.
const LONGEST_MESSAGE: usize = 8000;

/// The console was not reached, or its answer did not arrive.
#[derive(Debug)]
struct Away(String);

impl fmt::Display for Away {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0)
    }
}

impl std::error::Error for Away {}

/// A problem as a command ends with it.
pub fn failure(problem: Problem) -> Failure {
    let usual = match problem.reason {
        Reason::Forbidden => Some("`bko-install whoami` shows your roles"),
        Reason::Outdated => Some("somebody else changed it in the meantime; review the current state and try again"),
        Reason::DatabaseUnavailable => {
            Some("try again later, or have an administrator run `bko-install cluster check`")
        }
        _ => None,
    };
    let shown = |text: &str| clip(&printable(text), LONGEST_MESSAGE);
    let hint = problem.hint.as_deref().or(usual).map(shown);
    Failure::new(problem.exit_code(), Problem { error: shown(&problem.error), hint, ..problem })
}

/// The reason that the console has given for a failure, if it has.
pub fn reason(failure: &Failure) -> Option<Reason> {
    Some(failure.cause()?.reason)
}

/// Whether the same request may succeed later: the console or what it needs is away, or a stream was cut.
pub fn is_temporary(failure: &Failure) -> bool {
    failure.error.as_ref().is_some_and(anyhow::Error::is::<Away>)
        || matches!(reason(failure), Some(Reason::Unavailable | Reason::DatabaseUnavailable))
}

pub(crate) fn cut(address: &impl fmt::Display) -> Failure {
    Failure::new(Code::NotReady, Away(format!("the response from {address} was cut off"))).hint("try again")
}

pub(crate) fn silent(address: &Address) -> Failure {
    not_ready(format!("the request to {address} timed out"))
}

pub(crate) fn unreached(address: &Address, error: &reqwest::Error) -> Failure {
    let why = causes(error).last().map(ToString::to_string).unwrap_or_default();
    match of_tls(error).map(ToString::to_string) {
        Some(why) if why.contains("certificate") => {
            failed(format!("the certificate of {address} is not trusted: {why}")).hint(
                "if the platform uses its own certificate authority, pass its file in SHPYRD_CA_FILE or to \
                 `bko-install login --ca-file`",
            )
        }
        Some(why) => failed(format!("the TLS handshake with {address} failed: {why}"))
            .hint("if this is a port forward, use an http:// address"),
        None if error.is_connect() => Failure::new(Code::NotReady, Away(format!("cannot reach {address}: {why}")))
            .hint("check the address, the network and HTTPS_PROXY"),
        None => Failure::new(Code::NotReady, Away(format!("the connection to {address} was interrupted: {why}"))),
    }
}

/// An answer that no console gives. Its body is never shown.
pub(crate) fn foreign(address: &Address, status: StatusCode, content_type: &str) -> Failure {
    let kind = printable::line(content_type.split(';').next().unwrap_or_default(), 60);
    let kind = if kind.is_empty() { kind } else { format!(" with {kind}") };
    let what = format!("{address} responded with {status}{kind}, which is not a response of the console's API");
    match status.as_u16() {
        502..=504 => Failure::new(Code::NotReady, Away(what)).hint("a proxy cannot reach the console; try again"),
        300..400 => failed(what).hint("redirects are not followed; use the console's own address"),
        413 => failed(what).hint("a proxy in front of the console limits the size of requests"),
        _ => failed(what).hint("check that this is the console's address, and that no proxy responds in its place"),
    }
}

/// JSON of another form. The parser's other messages quote values, which may be secret.
pub(crate) fn unreadable(address: &impl fmt::Display, error: &serde_json::Error) -> Failure {
    let why = Some(error.to_string()).filter(|why| why.starts_with("missing field"));
    let why = why.unwrap_or_else(|| format!("unexpected content at column {}", error.column()));
    failed(format!("cannot read the response from {address}: {why}"))
        .hint("check that this is the console's address, and use the same version of bko-install as the console")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_keeps_its_reason_and_moves_no_cursor() {
        let failure = failure(Problem::new(Reason::Outdated, "old\x1b[2J").hint("\x07"));
        assert_eq!((failure.code, reason(&failure)), (Code::Refused, Some(Reason::Outdated)));
        assert_eq!(failure.error.unwrap().to_string() + &failure.hint.unwrap(), "old\u{fffd}[2J\u{fffd}");
    }

    #[test]
    fn an_unreachable_database_points_to_the_check_of_the_cluster() {
        let hint = failure(Problem::new(Reason::DatabaseUnavailable, "away")).hint.unwrap();
        assert!(hint.contains("cluster check"), "{hint}");
    }

    #[test]
    fn only_an_outage_is_temporary() {
        let address = "example.com".parse().unwrap();
        let of_proxy = |status| is_temporary(&foreign(&address, status, "text/html"));
        assert_eq!([StatusCode::BAD_GATEWAY, StatusCode::FOUND].map(of_proxy), [true, false]);
        let of_console = |reason| is_temporary(&failure(Problem::new(reason, "")));
        assert_eq!([Reason::DatabaseUnavailable, Reason::TooMany].map(of_console), [true, false]);
    }
}
