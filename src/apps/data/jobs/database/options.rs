//! The options of an application's URL, as libpq takes them. Drivers have options of their own, which libpq refuses,
//! and name files that only the application has. Pure.

use bko_base::pem;

/// The options of libpq that do not begin with `ssl`. The password is taken out before.
const KNOWN: [&str; 27] = [
    "application_name",
    "channel_binding",
    "client_encoding",
    "connect_timeout",
    "dbname",
    "fallback_application_name",
    "gssdelegation",
    "gssencmode",
    "gsslib",
    "host",
    "hostaddr",
    "keepalives",
    "keepalives_count",
    "keepalives_idle",
    "keepalives_interval",
    "krbsrvname",
    "load_balance_hosts",
    "max_protocol_version",
    "min_protocol_version",
    "options",
    "port",
    "require_auth",
    "requirepeer",
    "requiressl",
    "target_session_attrs",
    "tcp_user_timeout",
    "user",
];
/// What is said about TLS by these becomes `sslmode` and the file of authorities.
const TRANSLATED: [&str; 5] = ["ssl", "sslaccept", "sslfactory", "sslmode", "sslrootcert"];

/// The query for libpq, and whether it verifies the server. `has_ca` says that it has an authority of its own.
pub(super) fn translate(pairs: &[&str], has_ca: bool) -> (String, bool) {
    let value = |key: &str| pairs.iter().rev().find_map(|pair| pair.strip_prefix(key)?.strip_prefix('='));
    let named = value("sslmode").map(str::to_lowercase);
    let mode = match named.as_deref() {
        Some("disable") => Some("disable"),
        Some("no-verify") => Some("require"),
        _ if value("sslaccept") == Some("strict") || value("sslrootcert") == Some("system") => Some("verify-full"),
        // Anybody can get a certificate from a public authority, so only its name says something.
        Some("verify-ca") if !has_ca => Some("verify-full"),
        // With `prefer`, a certificate that fails would lead to a connection without TLS.
        None | Some("allow" | "prefer" | "require") if has_ca => Some("verify-ca"),
        None if matches!(value("ssl"), Some("true" | "1" | "require" | "no-verify")) => Some("require"),
        other => other,
    };
    // An unknown option about TLS stays and is refused, since the connection might be weaker without it.
    let stays = |key: &str| KNOWN.contains(&key) || (key.starts_with("ssl") && !TRANSLATED.contains(&key));
    let kept = pairs.iter().filter(|pair| pair.split_once('=').is_some_and(|(key, _)| stays(key)));
    let all = kept.map(ToString::to_string).chain(mode.map(|mode| format!("sslmode={mode}")));
    (Vec::from_iter(all).join("&"), mode.is_some_and(|mode| mode.starts_with("verify-")))
}

/// The public authorities in PEM. The makers' image of PostgreSQL has none.
pub(super) fn public_authorities() -> String {
    webpki_root_certs::TLS_SERVER_ROOT_CERTS.iter().map(|root| pem::encode(pem::CERTIFICATE, root)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_driver_means_reaches_libpq_and_is_never_weaker() {
        for (query, has_ca, wanted, verifies) in [
            ("schema=public&pgbouncer=true&connect_timeout=5", false, "connect_timeout=5", false),
            ("sslmode=no-verify", true, "sslmode=require", false),
            ("ssl=true", false, "sslmode=require", false),
            ("sslmode=require&sslrootcert=/app/ca.pem", false, "sslmode=require", false),
            ("sslmode=require&sslrootcert=/app/ca.pem", true, "sslmode=verify-ca", true),
            ("sslmode=require&sslaccept=strict", false, "sslmode=verify-full", true),
            ("sslrootcert=system", false, "sslmode=verify-full", true),
            ("sslmode=verify-ca", false, "sslmode=verify-full", true),
            ("sslmode=verify-full", true, "sslmode=verify-full", true),
            ("sslmode=disable", true, "sslmode=disable", false),
            ("sslmod=verify-full", false, "sslmod=verify-full", false),
        ] {
            let pairs = Vec::from_iter(query.split('&'));
            assert_eq!(translate(&pairs, has_ca), (wanted.to_owned(), verifies), "{query}");
        }
    }
}
