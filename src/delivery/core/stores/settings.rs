//! A store's settings, with each `${KEY}` filled from its Secret in one pass. Pure.

use std::collections::BTreeMap;

use bko_base::percent;
use k8s_openapi::ByteString;

use super::Problem;
use crate::api::Store;
use crate::label_syntax::is_plain;

/// The data of a Secret.
pub type SecretData = BTreeMap<String, ByteString>;

pub(super) type Settings = BTreeMap<String, String>;

/// The setting that holds a whole DSN.
pub(super) const CONNECTION_STRING: &str = "connection_string";

/// Bytes of all filled settings. A key that is named many times must not fill the server's memory, and Linux starts
/// no program with a variable of more than 128 KiB.
const LIMIT: usize = 40 << 10;

/// The Secret that a store reads, unless none of its settings names a key.
pub fn secret_name(store: &Store) -> Option<&str> {
    let mut values = store.spec.connection.values().chain(store.spec.secrets.values());
    let named = store.spec.secret_ref.as_ref().map(|secret| secret.name.as_str());
    named.or(store.metadata.name.as_deref()).filter(|_| values.any(|value| value.contains("${")))
}

/// `connection` and `secrets` as one map; `secrets` wins.
pub(super) fn fill(store: &Store, secret: Option<&SecretData>) -> Result<Settings, Problem> {
    let mut filler = Filler { name: secret_name(store).unwrap_or_default(), secret, room: LIMIT };
    let templates = store.spec.connection.iter().chain(&store.spec.secrets);
    templates.map(|(setting, template)| Ok((setting.clone(), filler.fill(setting, template)?))).collect()
}

struct Filler<'a> {
    name: &'a str,
    secret: Option<&'a SecretData>,
    room: usize,
}

impl Filler<'_> {
    fn fill(&mut self, setting: &str, template: &str) -> Result<String, Problem> {
        self.spend(setting.len() + template.len())?;
        let in_url = setting == CONNECTION_STRING && template.contains("://");
        let (mut filled, mut rest) = (String::new(), template);
        while let Some((before, after)) = rest.split_once("${") {
            filled += before;
            if before.ends_with('$') {
                filled.push('{');
                rest = after;
                continue;
            }
            let (key, after) = after.split_once('}').filter(|(key, _)| is_key(key)).ok_or_else(|| {
                Problem::invalid(format!("setting {setting:?} has a \"${{\" without a key; write \"$${{\" to keep it"))
            })?;
            let value = self.value(setting, key)?;
            self.spend(value.len())?;
            filled += &if in_url { percent::encode(&value) } else { value };
            rest = after;
        }
        filled += rest;
        // A container runtime refuses such a variable, and may quote it.
        if filled.contains('\0') {
            return Err(Problem::invalid(format!("setting {setting:?} has a NUL byte")));
        }
        Ok(filled)
    }

    fn value(&self, setting: &str, key: &str) -> Result<String, Problem> {
        let needs = format!("setting {setting:?} needs ${{{key}}}, but Secret {:?}", self.name);
        let secret = self.secret.ok_or_else(|| {
            Problem::new("SecretNotFound", format!("{needs} does not exist; create it in the Store's namespace"))
        })?;
        let value =
            secret.get(key).ok_or_else(|| Problem::new("SecretKeyMissing", format!("{needs} has no such key")))?;
        String::from_utf8(value.0.clone())
            .map_err(|_| Problem::invalid(format!("{needs} does not contain UTF-8 text under that key")))
    }

    fn spend(&mut self, bytes: usize) -> Result<(), Problem> {
        let advice = "for \"ca\", use the bundle of the database's region instead of a global one";
        let too_large = || Problem::invalid(format!("the settings exceed {} KiB; {advice}", LIMIT >> 10));
        self.room = self.room.checked_sub(bytes).ok_or_else(too_large)?;
        Ok(())
    }
}

/// Whether the text can be a key of a Secret. Host names have the same characters.
pub(super) fn is_key(text: &str) -> bool {
    (1..=253).contains(&text.len()) && is_plain(text)
}
