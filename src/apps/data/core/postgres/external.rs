//! A database that somebody else runs. Only its URL is known.

use bko_apps_core::api::PostgresSpec;
use percent_encoding::percent_decode_str;
use url::{Host, Url};

use super::PORT;
use crate::database::Credentials;
use crate::dump::job::{BACKUP_URL, CA};
use crate::pass::{Pass, Phase, State};
use crate::project::text;

const LONGEST_URL: usize = 2048;
const LONGEST_CA: usize = 512 << 10;
const WANT: &str = "expected postgres://USER:PASSWORD@HOST[:PORT]/DATABASE, with special characters percent-encoded";
/// In a query these would overrule the URL for some drivers, and not for the single variables.
const OVERRULING: [&str; 7] = ["host", "hostaddr", "port", "user", "password", "dbname", "service"];

pub(super) fn state() -> State {
    State::new(
        Phase::Ready,
        "External",
        "the database is hosted externally; its URL is well formed, but no connection was tested",
    )
}

pub(super) fn credentials(pass: &Pass<'_>, spec: &PostgresSpec) -> Result<Credentials, State> {
    let name = spec.url_from.as_ref().map_or("", |from| &from.name);
    let Some(url) = pass.project.secret(name).and_then(|secret| text(secret, "url")) else {
        let message =
            format!("the Secret \"{name}\" is missing or has no key url: create it in namespace {}", pass.namespace);
        return Err(State::new(Phase::Pending, "SecretMissing", message));
    };
    parse(url.trim())
        .map_err(|fault| State::failed("InvalidSecret", format!("the url in the Secret \"{name}\" {fault}: {WANT}")))
}

/// What the backups of a database use, and its app does not.
#[derive(Default)]
pub(crate) struct Access {
    /// In place of the app's URL, which may lead to a pooler.
    pub(crate) url: Option<String>,
    /// The authority of the server's certificate in PEM, or nothing.
    pub(crate) ca: String,
}

/// Reads the Secret of an external database. A fault in it fails the backup, and not the database.
pub(crate) fn access(pass: &Pass<'_>, url_secret: Option<&str>) -> Result<Access, String> {
    let Some(name) = url_secret else { return Ok(Access::default()) };
    let checked = |key: &str, check: fn(&str) -> Result<(), String>| {
        let found = pass.project.secret(name).and_then(|secret| text(secret, key));
        let found = found.map(str::trim).filter(|found| !found.is_empty());
        found.map(check).transpose().map_err(|why| format!("the key {key} of the Secret \"{name}\": {why}"))?;
        Ok::<_, String>(found.map(String::from))
    };
    Ok(Access { url: checked(BACKUP_URL, check_url)?, ca: checked(CA, check_ca)?.unwrap_or_default() })
}

/// Whether this could be the authority of a database's certificate.
///
/// # Errors
/// What is wanted, without any of the text.
pub fn check_ca(pem: &str) -> Result<(), String> {
    let is_fit = pem.len() <= LONGEST_CA && pem.contains("-----BEGIN CERTIFICATE-----") && !pem.contains("PRIVATE KEY");
    is_fit
        .then_some(())
        .ok_or_else(|| "the CA must be PEM certificates of at most 512 KiB, without a private key".into())
}

/// Whether a database could have this URL.
///
/// # Errors
/// What is wrong and what is wanted, without any of the URL.
pub fn check_url(url: &str) -> Result<(), String> {
    parse(url).map(drop).map_err(|fault| format!("the URL {fault}: {WANT}"))
}

/// An error quotes nothing of the URL.
fn parse(text: &str) -> Result<Credentials, &'static str> {
    let url = Url::parse(text).map_err(|_| "is not a valid URL with a single host")?;
    let faults = [
        (text.len() > LONGEST_URL, "has more than 2048 characters"),
        (!["postgres", "postgresql"].contains(&url.scheme()), "has the wrong scheme"),
        (url.fragment().is_some() || text.matches('@').count() > 1, "contains an unencoded # or a second @"),
        (text.contains(|it: char| it.is_whitespace() || it.is_control()), "contains white space"),
        (url.query_pairs().any(|(key, _)| OVERRULING.contains(&&*key)), "overrides one of its own parts in its query"),
    ];
    if let Some((_, fault)) = faults.into_iter().find(|(is_wrong, _)| *is_wrong) {
        return Err(fault);
    }
    let host = match url.host().ok_or("has no host")? {
        Host::Ipv6(address) => address.to_string(),
        Host::Domain(name) if name.contains([',', '%']) => return Err("is not a valid URL with a single host"),
        other => other.to_string(),
    };
    let (username, dbname) = (decode(url.username())?, decode(url.path().strip_prefix('/').unwrap_or_default())?);
    if username.is_empty() || dbname.is_empty() {
        return Err("is missing the user or the database");
    }
    let password = decode(url.password().unwrap_or_default())?;
    Ok(Credentials { username, password, host, port: url.port().unwrap_or(PORT), dbname, uri: text.into() })
}

fn decode(part: &str) -> Result<String, &'static str> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let text = percent_decode_str(part).decode_utf8().ok().filter(|text| !text.contains('\0'));
    text.filter(|_| part.split('%').skip(1).all(is_escape)).map(Into::into).ok_or("contains an invalid % escape")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_of_a_url_are_decoded_and_the_url_stays_as_it_is() {
        let text = "postgres://a%40b:p%2Fw+%23%25@[2001:db8::1]:6432/my%20db?sslmode=verify-full";
        let found = parse(text).unwrap();
        assert_eq!([&found.username, &found.password, &found.dbname, &found.uri], ["a@b", "p/w+#%", "my db", text]);
        assert_eq!([found.endpoint(), found.host], ["[2001:db8::1]:6432", "2001:db8::1"]);
        assert_eq!(parse("postgresql://u:p@db.example.com/d").unwrap().endpoint(), "db.example.com:5432");
    }

    #[test]
    fn a_url_that_drivers_would_read_in_different_ways_is_refused() {
        for (text, fault) in [
            ("mysql://u:p@h/d", "has the wrong scheme"),
            ("postgres://u:p@ss@h/d", "contains an unencoded # or a second @"),
            ("postgres://u:12#3@h/d", "contains an unencoded # or a second @"),
            ("postgres://u:100%@h/d", "contains an invalid % escape"),
            ("postgres://u:p%00@h/d", "contains an invalid % escape"),
            ("postgres://u:p\tq@h/d", "contains white space"),
            ("postgres://u:p@a,b/d", "is not a valid URL with a single host"),
            ("postgres://u:p@h/d?host=other", "overrides one of its own parts in its query"),
            ("postgres://u:p@h", "is missing the user or the database"),
        ] {
            assert_eq!(parse(text).err(), Some(fault), "{text}");
        }
    }
}
