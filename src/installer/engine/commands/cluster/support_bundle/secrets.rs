//! Finds the secret values in the platform's Secrets, so that they can be masked elsewhere. Pure.
//!
//! A Secret also holds hosts, user names and certificates. Masking those would make the bundle unreadable.

use std::collections::BTreeSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_base::mask::variables;
use bko_base::object::Live;
use serde_json::Value;

/// Masking takes memory and time for each byte that it knows.
const MAX_BYTES: usize = 1024 * 1024;

/// Under a key that is not named like a secret, a shorter value is a setting.
const SHORTEST_UNNAMED: usize = 6;

/// Keys whose values say where to connect, and as whom.
const PUBLIC_KEYS: [&str; 9] =
    ["user", "username", "host", "port", "database", "dbname", "namespace", "region", "aws_region"];

/// Helm keeps a whole compressed release in such a Secret, and none of our pods reads it.
const HELM_RELEASE: &str = "helm.sh/release.v1";

/// It has no `Debug`, because it holds secrets.
#[derive(Default)]
pub(super) struct KnownSecrets {
    values: BTreeSet<String>,
    bytes: usize,
    /// Namespaces with Secrets whose values are not all known.
    incomplete: BTreeSet<String>,
}

impl KnownSecrets {
    /// Learns the values of a live Secret.
    pub(super) fn add(&mut self, secret: &Value) {
        let data = secret["data"].as_object().filter(|_| secret["type"] != HELM_RELEASE);
        for (key, encoded) in data.into_iter().flatten() {
            let found = of_encoded(key, encoded.as_str().unwrap_or_default());
            let bytes: usize = found.iter().map(String::len).sum();
            if self.bytes + bytes > MAX_BYTES {
                self.mark_incomplete(Live(secret).namespace().unwrap_or_default());
            } else {
                self.bytes += bytes;
                self.values.extend(found);
            }
        }
    }

    pub(super) fn mark_incomplete(&mut self, namespace: &str) {
        self.incomplete.insert(namespace.to_owned());
    }

    /// Whether all Secrets that the pods of this namespace can mount are known.
    pub(super) fn covers(&self, namespace: &str) -> bool {
        !self.incomplete.contains(namespace)
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &str> {
        self.values.iter().map(String::as_str)
    }
}

fn of_encoded(key: &str, encoded: &str) -> Vec<String> {
    let bytes = STANDARD.decode(encoded).unwrap_or_default();
    let mut found = match std::str::from_utf8(&bytes) {
        Ok(text) => of_text(key, text.trim()),
        Err(_) => vec![encoded.to_owned(), hex::encode(&bytes)],
    };
    found.retain(|secret| variables::can_be_secret(secret));
    found
}

fn of_text(key: &str, text: &str) -> Vec<String> {
    if text.starts_with("-----BEGIN CERTIFICATE-----") && !text.contains("PRIVATE KEY") {
        return Vec::new();
    }
    if text.starts_with("-----BEGIN ") {
        return text.lines().filter(|line| !line.starts_with("-----")).map(str::to_owned).collect();
    }
    if let Ok(document @ (Value::Object(_) | Value::Array(_))) = serde_json::from_str::<Value>(text) {
        return of_json(key, &document);
    }
    if text.contains('\n') {
        return text.lines().flat_map(|line| of_line(key, line.trim())).collect();
    }
    let is_public = PUBLIC_KEYS.contains(&key.to_ascii_lowercase().as_str());
    let mut found = of_setting(key, text);
    if !is_public && !text.contains("://") && text.len() >= SHORTEST_UNNAMED {
        found.push(text.to_owned());
    }
    found
}

/// The secrets in a line of a configuration file, or of a list of tokens.
fn of_line(key: &str, line: &str) -> Vec<String> {
    let is_name = |name: &str| name.len() < 40 && !name.contains("://");
    match line.split_once(": ").or_else(|| line.split_once('=')).filter(|(name, _)| is_name(name)) {
        Some((name, value)) if !value.trim_matches('=').is_empty() => {
            of_setting(name, value.trim().trim_matches(['"', '\'']))
        }
        _ => of_setting(key, line),
    }
}

fn of_json(name: &str, value: &Value) -> Vec<String> {
    match value {
        Value::Object(fields) => fields.iter().flat_map(|(name, field)| of_json(name, field)).collect(),
        Value::Array(items) => items.iter().flat_map(|item| of_json(name, item)).collect(),
        // Docker's login is `USER:PASSWORD` in Base64.
        Value::String(login) if name == "auth" => {
            let decoded = String::from_utf8(STANDARD.decode(login).unwrap_or_default()).unwrap_or_default();
            let password = decoded.split_once(':').map(|(_, password)| password.to_owned());
            password.into_iter().chain([login.clone()]).collect()
        }
        Value::String(text) => of_setting(name, text),
        _ => Vec::new(),
    }
}

/// The secrets in a value, by its name and its look. If a URL has no login, its path may be the credential.
fn of_setting(name: &str, value: &str) -> Vec<String> {
    let url = value.split_once("://").map(|(_, url)| url).filter(|url| !url.contains('@'));
    let path = url.and_then(|url| url.split_once('/')).map(|(_, path)| path);
    let path = path.filter(|path| path.len() >= SHORTEST_UNNAMED);
    variables::secrets(name, value).into_iter().chain(path).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn secret(key: &str, value: &[u8]) -> Value {
        json!({"metadata": {"namespace": "a"}, "data": {key: STANDARD.encode(value)}})
    }

    #[test]
    fn the_secret_parts_of_a_value_are_known_and_its_hosts_are_not() {
        let none: &[&str] = &[];
        for (key, value, want) in [
            ("anything", "plain words\n", &["plain words"][..]),
            ("pin", "4711", &["4711"]),
            ("username", "console", none),
            ("url", "postgres://console:hunter22@db.example.org/console", &["hunter22"]),
            ("url", "https://push.example.org/my-topic", &["my-topic"]),
            ("config", "region: north\npassword: \"hunter\"\nAPI_KEY=abcd", &["abcd", "hunter"]),
            (".dockerconfigjson", r#"{"auths":{"example.org":{"auth":"bWU6aHVudGVy"}}}"#, &["bWU6aHVudGVy", "hunter"]),
            ("tls.key", "-----BEGIN PRIVATE KEY-----\nMIIE\n-----END PRIVATE KEY-----", &["MIIE"]),
            ("tls.crt", "-----BEGIN CERTIFICATE-----\nMIIE\n-----END CERTIFICATE-----", none),
        ] {
            let mut known = KnownSecrets::default();
            known.add(&secret(key, value.as_bytes()));
            assert_eq!(Vec::from_iter(known.values()), want, "{key}");
        }
        let mut known = KnownSecrets::default();
        known.add(&secret("seed", &[0xff, 0xfe, 0xfd]));
        assert_eq!(Vec::from_iter(known.values()), ["//79", "fffefd"]);
    }

    #[test]
    fn a_namespace_with_too_much_to_mask_is_not_covered() {
        let mut known = KnownSecrets::default();
        known.add(&secret("blob", &vec![0xff; MAX_BYTES / 2]));
        assert!(!known.covers("a") && known.covers("b"));
    }
}
