//! Addresses of pages. All are relative, so the dashboard works below any path. Pure.

use std::collections::BTreeMap;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use url::form_urlencoded;

const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

pub(crate) type Query = BTreeMap<String, String>;

/// Of the page that is shown.
#[derive(Clone, Debug)]
pub(crate) struct Address {
    /// Below `/ui`, as it was sent.
    pub(crate) path: String,
    /// Without empty values, which a form sends for each field that is left alone.
    pub(crate) query: Query,
}

impl Address {
    pub(crate) fn new(path: &str, query: &str) -> Self {
        let query = form_urlencoded::parse(query.as_bytes()).filter(|(_, value)| !value.is_empty());
        Self { path: path.into(), query: query.map(|(name, value)| (name.into(), value.into())).collect() }
    }

    /// The way from here to a path below `/ui`.
    pub(crate) fn to(&self, path: &str, query: &Query) -> String {
        let up = "../".repeat(self.path.matches('/').count().saturating_sub(1));
        let up = if up.is_empty() { "./" } else { &up };
        format!("{up}{}", with_query(path.trim_start_matches('/'), query))
    }
}

pub(crate) fn segment(text: &str) -> String {
    utf8_percent_encode(text, SEGMENT).to_string()
}

pub(crate) fn with_query(path: &str, query: &Query) -> String {
    let given = query.iter().filter(|(_, value)| !value.is_empty());
    match form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish() {
        query if query.is_empty() => path.into(),
        query => format!("{path}?{query}"),
    }
}

/// An address with one more parameter, which must need no escaping.
pub(crate) fn with_parameter(address: &str, name: &str, value: &str) -> String {
    let (before, fragment) = address.split_at(address.find('#').unwrap_or(address.len()));
    format!("{before}{}{name}={value}{fragment}", if before.contains('?') { '&' } else { '?' })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parameter_joins_the_query_before_the_fragment() {
        assert_eq!(["./a", "./a?q=1#b"].map(|it| with_parameter(it, "n", "2")), ["./a?n=2", "./a?q=1&n=2#b"]);
    }

    #[test]
    fn an_address_leads_to_its_page_below_any_path() {
        for from in ["/", "/teams", "/teams/a%2Fb/edit"] {
            let here = url::Url::parse(&format!("https://example.test/prefix/ui{from}")).unwrap();
            let go = |path: &str, query: &Query| here.join(&Address::new(from, "").to(path, query)).unwrap();
            assert_eq!(go("/", &Query::new()).as_str(), "https://example.test/prefix/ui/");
            assert_eq!(go("//other.test", &Query::new()).host_str(), Some("example.test"));
            let query = Address::new("/", "q=a%26b&sort=").query;
            let found = go(&format!("/people/{}", segment("a/?#")), &query);
            assert_eq!(found.as_str(), "https://example.test/prefix/ui/people/a%2F%3F%23?q=a%26b");
        }
    }
}
