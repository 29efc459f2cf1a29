//! What buildpacks keep from build to build: their files `store.toml`. Pure.
//!
//! A store is lasting and secret. Heroku's buildpack for Ruby keeps the app's `SECRET_KEY_BASE` there. So the stores
//! of a project are in a Secret, which each build's pod mounts. That pod has no right in the API server and its report
//! is public, so it returns them in a label of its image, sealed with a key that only it and the controller have.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;

/// The Secret of a project.
pub const SECRET: &str = "bko-buildpacks";
/// Where a build's pod has it, if it exists.
pub const FOLDER: &str = "/run/bko/buildpacks";
/// Its key with the stores: a JSON object of texts, by the name of each buildpack's folder.
pub const KEY: &str = "stores.json";
/// Until it has stores, its key with the builder of the app's last image. That builder's cache may have them.
pub const LAST_BUILDER: &str = "last-builder";
/// The label of an image with the sealed value of [`KEY`].
pub const LABEL: &str = "io.shpyrd.buildpacks.stores";
/// The most bytes of that value.
pub const LARGEST: usize = 32 << 10;

/// The value of [`LABEL`]. `token` is the project's for the source store.
pub fn seal(token: &str, stores: &str) -> Option<String> {
    // A nonce that is a keyed hash of the text repeats only with the text.
    let nonce: [u8; NONCE_LEN] = *derive(token, "nonce", stores).as_ref().first_chunk()?;
    let mut bytes = stores.as_bytes().to_vec();
    cipher(token)?.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut bytes).ok()?;
    Some(BASE64_STANDARD.encode([&nonce[..], &bytes].concat()))
}

/// What [`seal`] has sealed with this token, if it is not too large.
pub fn open(token: &str, label: &str) -> Option<Vec<u8>> {
    let mut bytes = BASE64_STANDARD.decode(label).ok()?;
    let (nonce, sealed) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
    let stores = cipher(token)?.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), sealed).ok()?;
    (stores.len() <= LARGEST).then(|| stores.to_vec())
}

/// The stores of two images of one build, which both began with `before`. Each brings those that it has changed.
pub(crate) fn merge(before: &[u8], one: &[u8], other: &[u8]) -> Vec<u8> {
    let read = |bytes: &[u8]| bko_base::json::from_slice::<BTreeMap<String, String>>(bytes).unwrap_or_default();
    let (before, mut all) = (read(before), read(one));
    all.extend(read(other).into_iter().filter(|(buildpack, text)| before.get(buildpack) != Some(text)));
    bko_base::json::to_value(&all).to_string().into_bytes()
}

fn cipher(token: &str) -> Option<LessSafeKey> {
    UnboundKey::new(&CHACHA20_POLY1305, derive(token, "key", "").as_ref()).ok().map(LessSafeKey::new)
}

fn derive(token: &str, purpose: &str, text: &str) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, token.as_bytes()), format!("stores {purpose} {text}").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_image_of_a_build_brings_the_stores_that_it_has_changed() {
        let merged = merge(br#"{"a":"0","b":"0"}"#, br#"{"a":"1","b":"0"}"#, br#"{"a":"0","b":"2","c":"2"}"#);
        assert_eq!(merged, br#"{"a":"1","b":"2","c":"2"}"#);
    }

    #[test]
    fn only_the_projects_token_opens_a_label() {
        let label = seal("push-a:1", "hunter2").unwrap();
        assert_eq!(open("push-a:1", &label).unwrap(), b"hunter2");
        assert!(!BASE64_STANDARD.decode(&label).unwrap().windows(7).any(|bytes| bytes == b"hunter2"));
        assert_ne!(label[..16], seal("push-a:1", "hunter3").unwrap()[..16], "a nonce repeats");
        let large = seal("push-a:1", &"x".repeat(LARGEST + 1)).unwrap();
        for (token, label) in [("push-b:2", &*label), ("push-a:1", &label[4..]), ("push-a:1", ""), ("push-a:1", &large)]
        {
            assert_eq!(open(token, label), None);
        }
    }
}
