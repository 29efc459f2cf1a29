//! The address of a console. Pure.

use std::fmt;
use std::str::FromStr;

use bko_base::network::is_loopback_host;
use serde::{Deserialize, Serialize};
use url::Url;

/// A scheme, a host and a port. Plain HTTP leads only to this machine, so a credential may go to any of them.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct Address(Url);

impl Address {
    /// Whether it is of this machine.
    pub(crate) fn is_loopback(&self) -> bool {
        self.0.host_str().is_some_and(is_loopback_host)
    }

    /// Its host, unless that is an IP address.
    pub(crate) fn name(&self) -> Option<&str> {
        self.0.domain()
    }

    /// The URL of a path below `/api`. Each segment stays one segment, whatever it holds.
    pub(crate) fn api(&self, segments: &[&str]) -> Result<Url, String> {
        check_segments(segments.iter().copied())?;
        let mut url = self.0.clone();
        url.path_segments_mut().map_err(|()| "the address has no path")?.clear().push("api").extend(segments);
        Ok(url)
    }
}

/// Refuses what would name another object in a path than the one that was meant.
pub(crate) fn check_segments<'a>(mut segments: impl Iterator<Item = &'a str>) -> Result<(), String> {
    let odd = segments.find(|it| ["", ".", ".."].contains(it) || it.contains(char::is_control));
    odd.map_or(Ok(()), |odd| Err(format!("{odd:?} is not a valid name")))
}

impl FromStr for Address {
    type Err = String;

    /// No message quotes the text, which may hold a password.
    fn from_str(text: &str) -> Result<Self, String> {
        let text = if text.contains("://") { text.to_owned() } else { format!("https://{}", text.trim()) };
        let url = Url::parse(&text).ok().filter(|url| ["http", "https"].contains(&url.scheme()));
        let url = url.ok_or("expected an address such as https://shpyrd.example.com")?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err("the address must not contain a user name or a password".into());
        }
        if url.path() != "/" || url.query().is_some() || url.fragment().is_some() {
            return Err(format!("expected an address without a path, such as {}", url.origin().ascii_serialization()));
        }
        let address = Self(url);
        if address.0.scheme() == "http" && !address.is_loopback() {
            return Err(
                "the address must begin with https://, because plain HTTP would expose your credentials; only a \
                 port forward on 127.0.0.1 may use http://"
                    .into(),
            );
        }
        Ok(address)
    }
}

impl TryFrom<String> for Address {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Address> for String {
    fn from(address: Address) -> Self {
        address.to_string()
    }
}

impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.0.origin().ascii_serialization())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_spelling_of_an_address_is_the_same_address() {
        for text in ["shpyrd.example.com", "https://Shpyrd.Example.com:443/", " https://shpyrd.example.com\n"] {
            assert_eq!(text.parse::<Address>().unwrap().to_string(), "https://shpyrd.example.com");
        }
    }

    #[test]
    fn plain_http_leads_only_to_this_machine() {
        let is_taken = |host| format!("http://{host}").parse::<Address>().is_ok();
        assert!(["127.0.0.1:8082", "[::1]", "localhost", "shpyrd.apps.localhost"].into_iter().all(is_taken));
        assert!(!["192.0.2.1", "localhost.example.com", "127.0.0.1.example.com"].into_iter().any(is_taken));
    }

    #[test]
    fn a_refusal_quotes_no_password() {
        for text in ["https://ada:hunter2@example.com", "https://example.com/?hunter2", "hunter2://example.com"] {
            assert!(!text.parse::<Address>().unwrap_err().contains("hunter2"), "{text}");
        }
    }

    #[test]
    fn a_name_stays_one_segment() {
        let address: Address = "example.com".parse().unwrap();
        assert_eq!(address.api(&["teams", "a/b?%2e"]).unwrap().path(), "/api/teams/a%2Fb%3F%252e");
        assert!(["", ".", "..", ".\n."].into_iter().all(|name| address.api(&["teams", name]).is_err()));
    }
}
