//! The values of generated config vars, derived from a random seed. Pure.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::hmac;
use serde_json::{Map, Value};

use crate::api::{ConfigVar, GeneratedFormat, GeneratedToken};
use crate::project;

const DEFAULT_LENGTH: u32 = 64;
/// The default lifetime of a token: 100 years, in seconds.
const TOKEN_LIFETIME: i64 = 36_525 * 24 * 3600;
const HEX: &str = "0123456789abcdef";
const LOWERCASE: &str = "abcdefghijklmnopqrstuvwxyz";
const UPPERCASE: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZ";
const DIGITS: &str = "0123456789";
/// These need no escaping in the password of a URL, or between quotes in a script, JSON or SQL.
const PUNCTUATION: &str = "-_.~!";

/// A random text of the format and length that a variable asks for.
pub(super) fn text(seed: &[u8], name: &str, need: &ConfigVar) -> String {
    if need.format.is_none() && need.length.is_none() {
        return project::keyed(seed, name);
    }
    let (mut bytes, length) = (random_bytes(seed, name), need.length.unwrap_or(DEFAULT_LENGTH) as usize);
    match need.format.unwrap_or_default() {
        GeneratedFormat::Hex => choose(&mut bytes, HEX, length),
        GeneratedFormat::Alphanumeric => choose(&mut bytes, &[LOWERCASE, UPPERCASE, DIGITS].concat(), length),
        GeneratedFormat::Lowercase => choose(&mut bytes, LOWERCASE, length),
        GeneratedFormat::Symbols => with_symbols(&mut bytes, length),
        GeneratedFormat::Base64 => STANDARD.encode(Vec::from_iter(bytes.take(length))),
        GeneratedFormat::Uuid => {
            let [first, second, third, fourth, last] = [8, 4, 3, 3, 12].map(|digits| choose(&mut bytes, HEX, digits));
            format!("{first}-{second}-4{third}-{}{fourth}-{last}", choose(&mut bytes, "89ab", 1))
        }
    }
}

/// HMAC-SHA256 in counter mode. A name has no space, so no two variables share a block.
fn random_bytes(seed: &[u8], name: &str) -> impl Iterator<Item = u8> + use<> {
    let (key, name) = (hmac::Key::new(hmac::HMAC_SHA256, seed), name.to_owned());
    (0..u64::MAX).flat_map(move |block| hmac::sign(&key, format!("{name} {block}").as_bytes()).as_ref().to_vec())
}

/// Bytes beyond the last whole multiple of the alphabet are skipped, so that every character is equally likely.
fn choose(bytes: &mut impl Iterator<Item = u8>, alphabet: &str, length: usize) -> String {
    let size = alphabet.len();
    let fair = bytes.map(usize::from).filter(|byte| *byte < 256 - 256 % size);
    fair.take(length).map(|byte| char::from(alphabet.as_bytes()[byte % size])).collect()
}

/// The text begins with a letter, so that no program takes it for a flag.
fn with_symbols(bytes: &mut impl Iterator<Item = u8>, length: usize) -> String {
    let classes = [LOWERCASE, UPPERCASE, DIGITS, PUNCTUATION];
    loop {
        let text = choose(bytes, &classes.concat(), length.max(classes.len()));
        let has_each = classes.iter().all(|class| text.contains(|c: char| class.contains(c)));
        if has_each && text.starts_with(char::is_alphabetic) {
            return text;
        }
    }
}

/// A JSON Web Token that is signed with HS256. `now` is in seconds since 1970.
pub(super) fn token(wanted: &GeneratedToken, key: &[u8], now: i64) -> String {
    let given = wanted.claims.as_deref().unwrap_or("{}");
    let mut claims: Map<String, Value> = bko_base::json::from_slice(given.as_bytes()).unwrap_or_default();
    claims.entry("iat").or_insert(now.into());
    claims.entry("exp").or_insert((now + TOKEN_LIFETIME).into());
    let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"HS256","typ":"JWT"}"#);
    let signed = format!("{header}.{}", URL_SAFE_NO_PAD.encode(Value::Object(claims).to_string()));
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), signed.as_bytes());
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;

    fn made(name: &str, need: Value) -> String {
        text(&[7; 32], name, &bko_base::json::from_value(&need).unwrap())
    }

    #[test]
    fn a_plain_variable_is_the_keyed_hash_of_its_name() {
        assert_eq!(made("A", json!({"generate": true})), project::keyed(&[7; 32], "A"));
    }

    #[test]
    fn each_format_has_its_length_and_uses_its_whole_alphabet() {
        for (format, size) in [("hex", 16), ("lowercase", 26), ("alphanumeric", 62), ("symbols", 67)] {
            let texts = ["A", "B", "C", "D"].map(|name| made(name, json!({"format": format, "length": 512})));
            assert!(texts.iter().all(|text| text.len() == 512) && texts[0] != texts[1], "{format}");
            assert_eq!(BTreeSet::from_iter(texts.concat().chars()).len(), size, "{format}");
        }
        assert_eq!(STANDARD.decode(made("A", json!({"format": "base64", "length": 32}))).unwrap().len(), 32);
        assert_eq!([made("A", json!({"length": 1})).len(), made("A", json!({"format": "hex"})).len()], [1, 64]);
    }

    #[test]
    fn the_shortest_text_with_symbols_has_one_of_each_kind() {
        let text = made("A", json!({"format": "symbols", "length": 4}));
        for class in [LOWERCASE, UPPERCASE, DIGITS, PUNCTUATION] {
            assert_eq!(text.chars().filter(|c| class.contains(*c)).count(), 1, "{text}");
        }
    }

    #[test]
    fn a_uuid_is_of_version_4() {
        let uuid = made("A", json!({"format": "uuid"}));
        assert_eq!(Vec::from_iter(uuid.split('-').map(str::len)), [8, 4, 4, 4, 12]);
        assert!(&uuid[14..15] == "4" && "89ab".contains(&uuid[19..20]), "{uuid}");
    }

    #[test]
    fn a_token_keeps_its_claims_and_verifies_with_its_key() {
        let wanted = GeneratedToken { claims: Some(r#"{"role": "anon", "iat": 5}"#.into()), ..Default::default() };
        let made = token(&wanted, b"secret", 10);
        let decoded = |part: &str| URL_SAFE_NO_PAD.decode(part).unwrap();
        let (signed, signature) = made.rsplit_once('.').unwrap();
        let key = hmac::Key::new(hmac::HMAC_SHA256, b"secret");
        assert!(hmac::verify(&key, signed.as_bytes(), &decoded(signature)).is_ok());
        let claims: Value = bko_base::json::from_slice(&decoded(signed.split_once('.').unwrap().1)).unwrap();
        assert_eq!(claims, json!({"role": "anon", "iat": 5, "exp": 3_155_760_010_i64}));
    }
}
