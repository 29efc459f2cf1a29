//! What a drain's own settings add to a trouble with its receiver. Pure.

use std::error::Error;
use std::io::{self, ErrorKind};

use bko_runtime::http_client::{causes, of_tls};

use crate::ledger::Trouble;
use crate::target::{Target, format_advice};

/// Said after a failure that a port without TLS would cause. Nothing for a URL without TLS.
pub(crate) fn no_tls(target: &Target) -> &'static str {
    match target.url.scheme() {
        "https" => "; the port may not use TLS, so choose a TLS port, or use http:// in an allowed network",
        "syslog+tls" => "; the port may not use TLS, so choose a TLS port, or use syslog://",
        _ => "",
    }
}

/// A port without TLS answers a handshake with something else, or hangs up.
pub(crate) fn on_connecting(trouble: Trouble, error: &(dyn Error + 'static), target: &Target) -> Trouble {
    let mut kinds = causes(error).filter_map(|cause| cause.downcast_ref::<io::Error>()).map(io::Error::kind);
    let is_ended = kinds.any(|kind| matches!(kind, ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset));
    let is_garbled = matches!(of_tls(error), Some(rustls::Error::InvalidMessage(_)));
    Trouble { message: format!("{trouble}{}", if is_ended || is_garbled { no_tls(target) } else { "" }), ..trouble }
}

/// `secret` is the name of the one with the headers.
pub(crate) fn on_answer(trouble: Trouble, target: &Target, secret: Option<&str>) -> Trouble {
    let format = format_advice(target.url.as_str(), target.format.name());
    let message = match (trouble.reason, format, secret) {
        (Trouble::LINES_REFUSED, Some(advice), _) => format!("{trouble}; {advice}"),
        (Trouble::UNAUTHORIZED, _, Some(secret)) => format!("{trouble}, which are the keys of Secret {secret}"),
        _ => return trouble,
    };
    Trouble { message, ..trouble }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::LogDrainSpec;

    use super::*;
    use crate::verdict::judge;

    fn target(url: &str, format: Option<&str>) -> Target {
        let spec = LogDrainSpec { url: url.into(), format: format.map(Into::into), ..LogDrainSpec::default() };
        Target::of(&spec).unwrap()
    }

    #[test]
    fn a_handshake_that_is_garbled_or_ended_suggests_a_port_without_tls() {
        let said = |url: &str, error: io::Error| {
            on_connecting(Trouble::new("Unreachable", "no"), &error, &target(url, None)).message
        };
        let garbled = rustls::Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType);
        let garbled = io::Error::other(io::Error::new(ErrorKind::InvalidData, garbled));
        assert!(
            said("https://a", garbled)
                .ends_with("not use TLS, so choose a TLS port, or use http:// in an allowed network")
        );
        for kind in [ErrorKind::UnexpectedEof, ErrorKind::ConnectionReset] {
            assert!(
                said("syslog+tls://a", kind.into()).ends_with("not use TLS, so choose a TLS port, or use syslog://")
            );
            assert!(said("https://a", io::Error::other(io::Error::from(kind))).contains("not use TLS"));
            assert_eq!(said("http://a", kind.into()), "no");
        }
        assert_eq!(said("https://a", ErrorKind::ConnectionRefused.into()), "no");
    }

    #[test]
    fn a_refusal_names_the_format_of_loki_or_the_secret() {
        let said = |status: u16, path: &str, format: Option<&str>, secret: Option<&str>| {
            let trouble = judge(status.try_into().unwrap(), b"").unwrap_err();
            on_answer(trouble, &target(&format!("https://a{path}"), format), secret).message
        };
        let (push, bare) = ("/canary/loki/api/v1/push?canary", "the receiver answers 400 Bad Request");
        assert_eq!(
            said(400, push, None, None),
            format!("{bare}; the URL looks like Loki's, which needs the format loki")
        );
        assert_eq!(said(400, push, Some("loki"), Some("h")), bare);
        assert_eq!(said(400, "/in", None, None), bare);
        assert!(said(403, push, None, Some("h")).ends_with("the drain's headers, which are the keys of Secret h"));
        assert!(said(403, push, None, None).ends_with("the drain's headers"));
    }
}
