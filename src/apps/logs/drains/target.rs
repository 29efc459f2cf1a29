//! What a drain may name: a receiver, a format and headers. Pure.
//!
//! A URL may hold a token anywhere after its host, so no error repeats it.

use base64::Engine as _;
use bko_apps_core::api::LogDrainSpec;
use bko_base::dns;
use http::header::{CONNECTION, CONTENT_LENGTH, HOST, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::percent_decode_str;
use url::Url;

pub use crate::format::Format;
use crate::frames::{LONGEST_DATA, STRUCTURED_DATA, is_structured_data};

/// The most drains of one project.
pub const MOST_DRAINS: usize = 8;
const LONGEST_URL: usize = 2048;
const MOST_HEADERS: usize = 16;
const LONGEST_HEADER: usize = 8192;

/// Where lines go, and how.
pub struct Target {
    pub(crate) url: Url,
    /// A name, or an address without brackets.
    pub host: String,
    pub(crate) port: u16,
    /// What the receiver gets.
    pub format: Format,
}

impl Target {
    /// Reads a drain. The error begins with the field that is wrong.
    pub fn of(spec: &LogDrainSpec) -> Result<Self, String> {
        let url = parse(&spec.url)?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err("url: must not contain a user or password; put an Authorization header into the Secret".into());
        }
        let is_syslog = url.scheme().starts_with("syslog");
        let is_named = |format: &Format| spec.format.as_deref().is_none_or(|name| name == format.name());
        let format = Format::ALL.into_iter().filter(|format| format.is_syslog() == is_syslog).find(is_named);
        let format = format
            .ok_or("format: expected json, loki or betterstack for HTTP, and syslog or syslog-lines for syslog")?;
        if is_syslog && (url.path().len() > 1 || url.query().is_some()) {
            return Err("url: syslog has no path and no query".into());
        }
        if !spec.headers_from.as_deref().is_none_or(dns::is_name) {
            return Err("headersFrom: expected the name of a Secret, as NAME or as {name: NAME}".into());
        }
        let port = url.port_or_known_default().unwrap_or(if url.scheme() == "syslog" { 514 } else { 6514 });
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']).to_owned();
        Ok(Self { url, host, port, format })
    }

    /// Checks [`headers`] for this receiver.
    pub fn headers<'a>(&self, pairs: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> Result<HeaderMap, String> {
        let all = headers(pairs)?;
        let data = all.get(STRUCTURED_DATA);
        if self.format.is_syslog() && all.len() > usize::from(data.is_some()) {
            return Err(format!("headers: syslog has no headers but {STRUCTURED_DATA}, and no user or password"));
        }
        if self.format.is_syslog() && data.is_some_and(|data| !is_structured_data(data.as_bytes())) {
            let form = r#"[ID NAME="VALUE"], with \ before each ", \ and ] of a value"#;
            return Err(format!("header {STRUCTURED_DATA}: expected up to {LONGEST_DATA} bytes of {form}"));
        }
        Ok(all)
    }

    /// Whether it is HTTP without TLS.
    pub(crate) fn is_http(&self) -> bool {
        self.url.scheme() == "http"
    }
}

fn parse(text: &str) -> Result<Url, String> {
    let is_plain = text.len() <= LONGEST_URL && !text.contains(|c: char| c.is_whitespace() || c.is_control());
    let has_scheme =
        ["https://", "http://", "syslog://", "syslog+tls://"].iter().any(|scheme| text.starts_with(scheme));
    let url = Url::parse(text).ok().filter(|url| is_plain && has_scheme && url.has_host() && url.port() != Some(0));
    let wanted = "https://HOST/PATH, http://HOST/PATH, syslog://HOST:PORT or syslog+tls://HOST:PORT";
    url.ok_or_else(|| format!("url: expected {wanted}, without spaces and in at most {LONGEST_URL} bytes"))
}

/// A URL as people may see it: without what follows its host.
pub fn shown(text: &str) -> String {
    let Ok(url) = parse(text) else { return "…".into() };
    let port = url.port().map(|port| format!(":{port}")).unwrap_or_default();
    let rest = if url.path().len() > 1 || url.query().is_some() { "/…" } else { "" };
    format!("{}://{}{port}{rest}", url.scheme(), url.host_str().unwrap_or_default())
}

/// Says so if a URL asks for another format than the one of this name. It is no error, since a proxy may take any.
pub fn format_advice(url: &str, format: &str) -> Option<&'static str> {
    let is_loki = parse(url).is_ok_and(|url| url.path().trim_end_matches('/').ends_with("/loki/api/v1/push"));
    (is_loki && format != Format::Loki.name()).then_some("the URL looks like Loki's, which needs the format loki")
}

/// A URL without its user and password, and the value of the header `Authorization` that stands for them.
pub fn without_user(text: &str) -> Result<(String, Option<String>), String> {
    let mut url = parse(text)?;
    if url.username().is_empty() && url.password().is_none() {
        return Ok((text.into(), None));
    }
    let pair = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    let basic = base64::engine::general_purpose::STANDARD.encode(Vec::from_iter(percent_decode_str(&pair)));
    url.set_password(None).and_then(|()| url.set_username("")).map_err(|()| "url: expected a host")?;
    Ok((url.into(), Some(format!("Basic {basic}"))))
}

/// Checks headers. The error counts them, since a name that is wrong may be a part of a value.
pub fn headers<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> Result<HeaderMap, String> {
    let mut all = HeaderMap::new();
    for ((name, value), at) in pairs.into_iter().zip(1..) {
        // It is also a key of a Secret.
        let is_plain = name.len() <= 128 && name.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it));
        let name = HeaderName::try_from(name).ok().filter(|_| is_plain);
        let name = name.ok_or_else(|| format!("header {at}: expected a name of up to 128 letters, digits, - and _"))?;
        if [HOST, CONNECTION, CONTENT_LENGTH, TRANSFER_ENCODING].contains(&name) {
            return Err(format!("header {at}: the forwarder sets {name} itself"));
        }
        let value = HeaderValue::from_bytes(value.trim_ascii()).ok().filter(|value| value.len() <= LONGEST_HEADER);
        let mut value =
            value.ok_or_else(|| format!("header {at}: expected one line of up to {LONGEST_HEADER} bytes"))?;
        value.set_sensitive(true);
        if at > MOST_HEADERS || all.insert(name, value).is_some() {
            return Err(format!("header {at}: expected at most {MOST_HEADERS} headers, and each name once"));
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(url: &str, format: Option<&str>) -> Result<(String, u16, Format), String> {
        let spec = LogDrainSpec { url: url.into(), format: format.map(Into::into), ..LogDrainSpec::default() };
        Target::of(&spec).map(|target| (target.host, target.port, target.format))
    }

    #[test]
    fn a_scheme_has_its_port_and_its_formats() {
        assert_eq!(of("https://a.example/in", None), Ok(("a.example".into(), 443, Format::Json)));
        assert_eq!(of("https://[2001:db8::1]:8/", Some("loki")), Ok(("2001:db8::1".into(), 8, Format::Loki)));
        assert_eq!(of("syslog://a.example", None), Ok(("a.example".into(), 514, Format::Syslog)));
        assert_eq!(of("syslog+tls://a.example/", None), Ok(("a.example".into(), 6514, Format::Syslog)));
        assert!(of("https://a.example", Some("syslog")).is_err() && of("syslog://a.example", Some("json")).is_err());
        assert_eq!(of("http://a.example", Some("betterstack")), Ok(("a.example".into(), 80, Format::BetterStack)));
        assert_eq!(of("syslog://a", Some("syslog-lines")), Ok(("a".into(), 514, Format::SyslogLines)));
    }

    #[test]
    fn the_only_header_of_syslog_is_its_structured_data() {
        let target = Target::of(&LogDrainSpec { url: "syslog://a".into(), ..LogDrainSpec::default() }).unwrap();
        assert_eq!(target.headers([("structured-data", &b"[a@1]\n"[..])]).unwrap()[STRUCTURED_DATA], "[a@1]");
        for name in ["Structured-Data", "Authorization"] {
            let error = target.headers([(name, &b"canary"[..])]).unwrap_err();
            assert!(error.contains("Structured-Data") && !error.contains("canary"), "{error}");
        }
    }

    #[test]
    fn no_part_of_a_credential_is_repeated() {
        for url in ["ftp://a/canary", "https://u:canary@a", "syslog://a/canary", "https://a/can ary", "canary", ""] {
            assert!(!of(url, None).unwrap_err().contains("canary") && !shown(url).contains("canary"), "{url}");
        }
        assert_eq!(shown("https://u:canary@a.example:8443/canary?key=canary"), "https://a.example:8443/…");
        assert_eq!(shown("syslog+tls://a.example:6514"), "syslog+tls://a.example:6514");
        let moved = ("https://a.example/in".into(), Some("Basic dTpAcA==".into()));
        assert_eq!(without_user("https://u:%40p@a.example/in"), Ok(moved));
        for (name, value) in [("Bearer canary", "x"), ("A", "canary\r\nB: c"), ("Host", "canary")] {
            assert!(!headers([(name, value.as_bytes())]).unwrap_err().contains("canary"));
        }
        assert_eq!(headers([("X-Key", &b"canary\n"[..])]).unwrap()["x-key"], "canary");
    }
}
