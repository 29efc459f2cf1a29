//! What the name of a bucket and the URL of its server may be.

use bko_base::dns;

/// Reads the name of a bucket or a region. Clients put it into a comma-separated option.
///
/// # Errors
/// It is empty or has another character.
pub fn name(text: &str) -> Result<String, String> {
    let valid = !text.is_empty() && text.bytes().all(is_plain);
    if valid {
        Ok(text.to_owned())
    } else {
        Err("expected a name of letters, digits, \"-\", \"_\" and \".\"".to_owned())
    }
}

/// Reads the URL of a server; empty means the default.
///
/// # Errors
/// It is no plain HTTP or HTTPS URL. The error does not repeat it.
pub fn url(text: &str) -> Result<String, String> {
    let valid = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://")).is_some_and(|rest| {
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, port) = authority.rsplit_once(':').unwrap_or((authority, "443"));
        let named = dns::is_name(host) && port.parse::<u16>().is_ok();
        (named || authority.parse::<std::net::SocketAddr>().is_ok()) && path.bytes().all(|b| b == b'/' || is_plain(b))
    });
    if valid || text.is_empty() {
        return Ok(text.to_owned());
    }
    Err("expected a URL such as https://host.example.com, in lower case, without user, password and query".to_owned())
}

fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-_.".contains(&byte)
}
