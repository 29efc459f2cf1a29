//! The TLS configuration for each `sslmode`.

use bko_delivery_core::stores::{Login, Problem, TlsMode};
use rustls::ClientConfig;

pub(crate) fn config(login: &Login) -> Result<ClientConfig, Problem> {
    if login.tls == TlsMode::VerifyCa && login.ca.is_none() {
        return Err(Problem::invalid("sslmode verify-ca needs setting \"ca\""));
    }
    bko_sql::tls::config(login.ca.as_deref(), login.tls == TlsMode::VerifyFull)
        .map_err(|_| Problem::invalid("setting \"ca\" does not contain a PEM certificate"))
}
