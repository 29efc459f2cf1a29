//! Masks known secrets and whatever looks like one, and searches the result again. Pure.

use std::collections::{BTreeSet, HashMap};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use bko_base::mask::{self, Masker};
use bko_base::percent;
use serde_json::Value;

use super::{quotes, shapes};

/// A `Masker` hides all text once it knows too much, so each one gets only this many bytes of secrets.
const BYTES_PER_MASKER: usize = 32 * 1024;

/// A `Masker` recognises the Base64 form of secrets up to this length, so longer ones are split.
const PART_BYTES: usize = 1024;

/// The final search ignores shorter secrets, which would match punctuation and numbers of JSON by chance.
const PREFIX_BYTES: usize = 8;

/// No masked text contains these.
const MARKERS: [&str; 2] = ["-----BEGIN ", shapes::AGE_KEY];

/// It has no `Debug`, because it holds secrets.
pub(super) struct Redactor {
    maskers: Vec<Masker>,
    /// Each form of each secret, by its first bytes.
    searched: HashMap<Vec<u8>, Vec<String>>,
}

impl Redactor {
    pub(super) fn new<'a>(secrets: impl IntoIterator<Item = &'a str>) -> Self {
        let mut redactor = Self { maskers: vec![Masker::new([])], searched: HashMap::new() };
        MARKERS.into_iter().for_each(|marker| redactor.search_for(marker.to_owned()));
        let mut bytes = 0;
        for part in secrets.into_iter().flat_map(str::lines).flat_map(parts) {
            for form in forms(part) {
                bytes += form.len();
                if bytes > BYTES_PER_MASKER {
                    redactor.maskers.push(Masker::new([]));
                    bytes = form.len();
                }
                if let Some(masker) = redactor.maskers.last_mut() {
                    masker.hide(&form);
                }
                redactor.search_for(form);
            }
            redactor.search_for(STANDARD_NO_PAD.encode(part));
        }
        redactor
    }

    fn search_for(&mut self, text: String) {
        if let Some(prefix) = text.as_bytes().get(..PREFIX_BYTES).map(<[u8]>::to_vec) {
            self.searched.entry(prefix).or_default().push(text);
        }
    }

    pub(super) fn text(&self, text: &str) -> String {
        shapes::hide(&self.maskers.iter().fold(text.to_owned(), |text, masker| masker.text(&text)))
    }

    /// Masks names and values one by one, so that the result is still JSON.
    pub(super) fn json(&self, value: &Value) -> Value {
        match value {
            Value::String(text) => self.text(quotes::without_command_output(text)).into(),
            Value::Number(number) if self.finds_secret(&number.to_string()) => shapes::MASK.into(),
            Value::Array(items) => items.iter().map(|item| self.json(item)).collect(),
            Value::Object(fields) => fields.iter().map(|(name, field)| (self.text(name), self.json(field))).collect(),
            other => other.clone(),
        }
    }

    /// Whether a text has a known secret or a key. This plain search shares no code with the masking.
    pub(super) fn finds_secret(&self, text: &str) -> bool {
        let bytes = text.as_bytes();
        bytes.windows(PREFIX_BYTES).enumerate().any(|(at, prefix)| {
            self.searched.get(prefix).into_iter().flatten().any(|secret| bytes[at..].starts_with(secret.as_bytes()))
        })
    }
}

fn parts(mut line: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    while !line.is_empty() {
        let (part, rest) = line.split_at(mask::head(line, PART_BYTES).len());
        parts.push(part.trim());
        line = rest;
    }
    parts
}

/// A secret as it is, and as URLs and JSON spell it. A `Masker` adds the standard Base64 form by itself.
fn forms(secret: &str) -> BTreeSet<String> {
    let (in_url, in_json) = (percent::encode(secret), Value::from(secret).to_string());
    let in_json = in_json[1..in_json.len() - 1].to_owned();
    let mut forms = BTreeSet::from([secret.to_owned(), in_url.replace("%20", "+"), in_url, in_json]);
    forms.extend(Some(URL_SAFE_NO_PAD.encode(secret)).filter(|encoded| encoded.contains(['-', '_'])));
    forms
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_known_secret_is_masked_and_found_in_each_encoding() {
        let secret = "p@ss w/\"rd?>>1";
        let redactor = Redactor::new([secret]);
        let (standard, url_safe) = (STANDARD_NO_PAD.encode(secret), URL_SAFE_NO_PAD.encode(secret));
        let in_urls = ["p%40ss%20w%2F%22rd%3F%3E%3E1", "p%40ss+w%2F%22rd%3F%3E%3E1"];
        for form in [secret, r#"p@ss w/\"rd?>>1"#, standard.as_str(), url_safe.as_str(), in_urls[0], in_urls[1]] {
            let text = format!("sent {form} twice");
            let masked = redactor.text(&text);
            assert!(masked.starts_with("sent ***") && masked.ends_with(" twice") && masked.len() < 18, "{masked}");
            assert!(redactor.finds_secret(&text) && !redactor.finds_secret(&masked), "{form}");
        }
    }

    #[test]
    fn more_secrets_than_one_masker_holds_leave_other_text_readable() {
        use sha2::Digest as _;
        let secrets = Vec::from_iter((0..1500_u32).map(|n| hex::encode(sha2::Sha256::digest(n.to_be_bytes()))));
        let redactor = Redactor::new(secrets.iter().map(String::as_str));
        assert_eq!(redactor.text(&format!("from {} to {}", secrets[0], secrets[1499])), "from *** to ***");
    }

    #[test]
    fn masked_json_keeps_its_structure() {
        let value = json!({"key": "-----BEGIN X-----\nAAAA\n-----END X-----", "hunter22": [1, 47114711, true]});
        let masked = Redactor::new(["hunter22", "47114711"]).json(&value);
        assert_eq!(masked, json!({"key": "***\n***\n***", "***": [1, "***", true]}));
    }
}
