//! How to mend a failed call of the routing API. Pure.

use std::error::Error as _;
use std::net::IpAddr;

use bko_farm_core::identity::TokenRefusal;
use bko_runtime::http_client::HttpError;

use crate::client::{ApiError, Shown, TokenError};

/// A hint for a failed call. It depends on the credential that was sent.
pub(crate) fn hint(error: &ApiError, shown: Shown) -> Option<String> {
    Some(match error {
        ApiError::Refused { status, text, .. } => match status.as_u16() {
            401 => unauthorized(text, shown).into(),
            // Any other reason speaks for itself.
            403 if status.canonical_reason().is_some_and(|phrase| text.starts_with(phrase)) => {
                "the farm does not allow this caller to build this repository: see docs/farm/identity.md".into()
            }
            404 => "check that this is the address of the routing API; `bko-install credentials` prints it".into(),
            _ => return None,
        },
        ApiError::Http(error) => match (error.innermost(), error) {
            (HttpError::NotTrusted { why, .. }, _) => distrusted(why).into(),
            (HttpError::Proxy(status), _) if status.as_u16() == 407 => {
                "the proxy's URL needs USER:PASSWORD@ before its host".into()
            }
            (HttpError::UnknownProxy(_), _) | (_, HttpError::Through { .. }) => {
                "check that this is the right proxy; hosts listed in no_proxy are reached directly".into()
            }
            (HttpError::Resolve { .. }, _) => {
                "check BUILDKIT_OPERATOR_BUILDD_URL; if it is right, `bko-install cluster check` shows the DNS \
                     record to create, or set BUILDKIT_OPERATOR_GATEWAY_IP to the gateway's address"
                    .into()
            }
            (HttpError::Connect { address, source }, _) if address.starts_with('/') => match source.kind() {
                std::io::ErrorKind::PermissionDenied => {
                    "only the user who runs `bko-install up` may open the socket: other users on this host need \
                         its --api-listen, and other hosts its --domain"
                        .into()
                }
                _ => "no farm is running there: start one with `bko-install up`".into(),
            },
            (HttpError::Connect { address, .. }, _) if is_loopback(address) => format!(
                "`bko-install up` serves that address with --api-listen {address}, and warns at startup if it \
                     skips the default; check BUILDKIT_OPERATOR_BUILDD_URL: `bko-install credentials` prints it"
            ),
            (HttpError::Connect { address, .. }, _) if address.contains(".localhost:") => FORWARD.into(),
            (HttpError::Connect { .. }, _) => UNREACHABLE.into(),
            _ => "check BUILDKIT_OPERATOR_BUILDD_URL: `bko-install credentials` prints it".into(),
        },
        ApiError::Token(TokenError::Refused { .. } | TokenError::NoToken) => {
            "the job needs the permission `id-token: write`".into()
        }
        ApiError::Token(TokenError::Read(..)) => return None,
        ApiError::Token(error) => return error.source().map(|_| "check that the job can reach the CI system".into()),
        ApiError::Foreign(_) => "use the direct address of the routing API; redirects are not followed".into(),
    })
}

/// The hint for another machine that accepts no connection.
const UNREACHABLE: &str = "check BUILDKIT_OPERATOR_BUILDD_URL, and the gateway's address (DNS or \
    BUILDKIT_OPERATOR_GATEWAY_IP) and port; for a node port, run `bko-install credentials --gateway-port PORT`";

/// The hint for a name below `.localhost` at which nobody listens.
const FORWARD: &str = "that name refers to this machine: start the port forward that `bko-install credentials` prints, or check \
     BUILDKIT_OPERATOR_BUILDD_URL; for a node port, run that command with --gateway-port, and set \
     BUILDKIT_OPERATOR_GATEWAY_IP to a node's address";

/// Whether `HOST:PORT` is a loopback address.
fn is_loopback(address: &str) -> bool {
    address.rsplit_once(':').is_some_and(|(host, _)| host.parse().is_ok_and(|host: IpAddr| host.is_loopback()))
}

/// Picks a hint by the message of the TLS library.
fn distrusted(why: &str) -> &'static str {
    let why = why.to_lowercase();
    if why.contains("expired") {
        "`bko-install cluster init` renews the farm's own certificates; also check this machine's clock"
    } else if why.contains("not valid for") || why.contains("notvalidforname") {
        "use a name that the certificate has: `bko-install credentials` prints the address"
    } else {
        "pass the CA of the routing API with --api-ca; `bko-install credentials` prints it"
    }
}

/// Picks a hint by why the token was refused, or else by the credential that was sent.
fn unauthorized(text: &str, shown: Shown) -> &'static str {
    match (TokenRefusal::read(text), shown) {
        (Some(TokenRefusal::Claim(why)), _) if why == TokenRefusal::NO_RULE => {
            "add a rule for the service account to `oidc.providers`: see docs/farm/identity.md"
        }
        (Some(TokenRefusal::Malformed(_) | TokenRefusal::Claim(_)), _) => {
            "BUILDKIT_OPERATOR_TOKEN or BUILDKIT_OPERATOR_ID_TOKEN does not contain a valid identity token: see \
                 docs/farm/identity.md"
        }
        (Some(TokenRefusal::Expired), _) => {
            "an identity token expires within minutes: request it in the job that builds, instead of passing it \
                 between jobs"
        }
        (Some(TokenRefusal::Audience), _) => {
            "request the audience that the farm expects: --oidc-audience, or in GitLab `aud:` of the id_token; \
                 the default is `buildkit-operator`"
        }
        (Some(TokenRefusal::UnknownIssuer), _) => {
            "the farm does not know this CI system: add it to `oidc.providers` of the installation, docs/farm/identity.md"
        }
        (Some(TokenRefusal::Signature | TokenRefusal::UnknownKey), _) => {
            "the token is forged, or the CI system's keys have just changed: try again in a minute"
        }
        (Some(TokenRefusal::TooEarly), _) => "the clocks of the CI system and of the farm differ",
        (_, Shown::Nothing) => {
            "set BUILDKIT_OPERATOR_TOKEN (`bko-install credentials`), or give the job an identity token \
                 (GitHub: `permissions: id-token: write`; Forgejo: `enable-openid-connect: true`; GitLab: \
                 `id_tokens`). A pull request from a fork has neither: see docs/farm/ci.md"
        }
        (_, Shown::Token) => {
            "the token is wrong, or has been rotated: `bko-install credentials` prints the valid one. A wrong \
                 --admin-token fails even if another token is valid"
        }
        (_, Shown::Identity | Shown::FreshIdentity) => {
            "the farm does not accept identity tokens from CI systems yet (`oidc.providers`, \
                 docs/farm/identity.md): set BUILDKIT_OPERATOR_TOKEN, which `bko-install credentials` prints"
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_401_has_the_hint_for_its_reason() {
        for (refused, want) in [
            (TokenRefusal::Expired, "expires within minutes"),
            (TokenRefusal::Audience, "--oidc-audience"),
            (TokenRefusal::UnknownIssuer, "oidc.providers"),
            (TokenRefusal::Signature, "try again in a minute"),
            (TokenRefusal::UnknownKey, "try again in a minute"),
            (TokenRefusal::TooEarly, "clocks"),
            (TokenRefusal::Malformed("it has no signature"), "not contain a valid identity token"),
            (TokenRefusal::Claim("\"ref\" is missing".into()), "not contain a valid identity token"),
        ] {
            let hint = unauthorized(&format!("Unauthorized: {refused}"), Shown::Identity);
            assert!(hint.contains(want), "{refused}: {hint}");
        }
        for (shown, want) in [
            (Shown::Nothing, "give the job an identity token"),
            (Shown::Token, "has been rotated"),
            (Shown::FreshIdentity, "does not accept identity tokens"),
        ] {
            assert!(unauthorized("Unauthorized", shown).contains(want), "{shown:?}");
        }
    }

    #[test]
    fn an_address_of_this_machine_where_nobody_listens_has_its_hint() {
        let hint = |address: &str| {
            let source = std::io::ErrorKind::ConnectionRefused.into();
            hint(&ApiError::Http(HttpError::Connect { address: address.into(), source }), Shown::Token).unwrap()
        };
        assert!(hint("127.0.0.1:8080").contains("--api-listen 127.0.0.1:8080"));
        assert!(hint("api.buildkit.localhost:1234").contains("port forward"));
        assert!(hint("192.0.2.7:8080").starts_with("check BUILDKIT_OPERATOR_BUILDD_URL"));
        for address in ["192.0.2.7:1234", "api.buildkit.localhost:1234"] {
            assert!(hint(address).contains("--gateway-port") && hint(address).contains("GATEWAY_IP"), "{address}");
        }
    }

    #[test]
    fn a_name_that_does_not_resolve_points_to_the_record() {
        let error = HttpError::Resolve { host: "api.b.test".into(), source: std::io::ErrorKind::NotFound.into() };
        assert!(hint(&ApiError::Http(error), Shown::Token).unwrap().contains("shows the DNS record"));
    }

    #[test]
    fn a_certificate_has_the_hint_for_its_fault() {
        use rustls::CertificateError::{Expired, NotValidForName, UnknownIssuer};
        for (fault, want) in [(Expired, "cluster init"), (NotValidForName, "a name that"), (UnknownIssuer, "--api-ca")]
        {
            assert!(distrusted(&fault.to_string()).contains(want), "{fault}");
        }
    }
}
