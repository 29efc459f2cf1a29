//! A bucket: its name in Garage, its key, and what its status says.

pub mod browsers;
pub mod route;
pub mod xml;

use bko_apps_core::api::{BucketStatus, ObjectBucket};
use bko_apps_core::bindings::PUBLIC_ENDPOINT;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::pass::{Pass, State};
use crate::project::text;

/// The region that Garage wants in signatures.
pub const REGION: &str = "garage";
/// Between two looks at a bucket that is ready. Garage hashes the admin token anew for each request.
pub const LOOK_EVERY: SignedDuration = SignedDuration::from_mins(2);

/// An access key, as Garage's admin API has it.
#[derive(Clone, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Key {
    /// Its public half.
    pub access_key_id: String,
    /// Its secret half.
    pub secret_access_key: String,
}

impl Key {
    /// That of a Secret, if it has the form of Garage's keys.
    pub fn of(secret: &Secret) -> Option<Self> {
        let is_hex = |text: &str, digits| text.len() == digits && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let (id, secret) = (text(secret, "AWS_ACCESS_KEY_ID")?, text(secret, "AWS_SECRET_ACCESS_KEY")?);
        (is_hex(id.strip_prefix("GK")?, 24) && is_hex(secret, 64))
            .then(|| Self { access_key_id: id.into(), secret_access_key: secret.into() })
    }
}

/// What a bucket holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub struct Usage {
    /// The size of its objects.
    pub bytes: i64,
    /// Their number.
    pub objects: i64,
}

/// Its name in S3, where all projects meet. The hash keeps apart what a hyphen or the limit of 63 characters would not.
pub fn name(namespace: &str, name: &str) -> String {
    let plain = |letter: char| if letter.is_ascii_alphanumeric() { letter } else { '-' };
    let readable: String = format!("{namespace}-{name}").chars().map(plain).take(42).collect();
    let hash = hex::encode(&Sha256::digest(format!("{namespace}/{name}"))[..10]);
    format!("{}-{hash}", readable.trim_end_matches('-'))
}

/// The Secret that opens it.
pub fn secret_name(bucket: &ObjectBucket) -> String {
    let usual = || format!("{}-object-storage", bucket.metadata.name.as_deref().unwrap_or_default());
    bucket.spec.secret_name.clone().unwrap_or_else(usual)
}

/// The state of every bucket while the installation has no Garage.
pub fn switched_off() -> State {
    let cure = "ask an administrator to run `bko-install cluster init --set apps.buckets.enabled=true`";
    State::failed("BucketsOff", format!("buckets are disabled in this installation: {cure}"))
}

/// The state of a new bucket whose name has objects that the project has no key of.
pub fn of_another_project() -> State {
    let cure = "restore the Secret that gave access to them, or choose another name; --delete-data would delete them";
    State::failed(
        "OtherData",
        format!("objects already exist under this name, perhaps from an earlier project: {cure}"),
    )
}

/// Puts the key into the project's Secret, and names both in the status.
///
/// # Errors
/// The Secret's name is taken.
pub fn publish(
    pass: &mut Pass<'_>,
    bucket: &ObjectBucket,
    status: &mut BucketStatus,
    key: &Key,
    endpoint: &str,
) -> Result<(), State> {
    let name = name(pass.namespace, pass.name);
    let public = browsers::endpoint(&bucket.spec, pass.config);
    let mut keys = vec![
        ("AWS_ACCESS_KEY_ID", key.access_key_id.as_str()),
        ("AWS_SECRET_ACCESS_KEY", &key.secret_access_key),
        ("AWS_ENDPOINT_URL", endpoint),
        ("AWS_REGION", REGION),
        ("BUCKET", &name),
    ];
    // No key is ever taken out of a Secret, so this one is emptied.
    let was_public = pass.own_secret(&secret_name(bucket))?.is_some_and(|live| text(live, PUBLIC_ENDPOINT).is_some());
    keys.extend(public.as_deref().or(was_public.then_some("")).map(|url| (PUBLIC_ENDPOINT, url)));
    pass.keep_secret(secret_name(bucket), "Opaque", &keys)?;
    (status.addon.endpoint, status.addon.credentials_secret) = (Some(endpoint.into()), Some(secret_name(bucket)));
    (status.bucket, status.public_endpoint) = (Some(name), public);
    Ok(())
}

/// Notes a usage that has changed. Each write of a status brings another pass, so a bucket that is being filled would
/// be written without end: its usage waits for the next look, or for a change of the spec.
pub fn measure(status: &mut BucketStatus, usage: Usage, generation: Option<i64>, now: Timestamp) {
    let is_fresh = status.measured_at.as_ref().is_some_and(|at| now.duration_since(at.0).abs() < LOOK_EVERY / 2);
    let is_due = !is_fresh || status.addon.observed_generation != generation;
    if is_due && (status.bytes, status.objects) != (Some(usage.bytes), Some(usage.objects)) {
        (status.bytes, status.objects, status.measured_at) = (Some(usage.bytes), Some(usage.objects), Some(Time(now)));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::json;

    use super::*;

    #[test]
    fn names_are_valid_and_no_two_are_alike() {
        let long = "x".repeat(30);
        let names = [
            name("app-a", "b-c"),
            name("app-a-b", "c"),
            name("app-a", "b.c"),
            name(&format!("app-{long}"), &format!("{long}-1")),
            name(&format!("app-{long}"), &format!("{long}-2")),
            name(&format!("app-{long}"), "abcdef-g"),
        ];
        assert_eq!(BTreeSet::from_iter(&names).len(), names.len());
        for name in &names {
            let is_plain = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
            assert!(is_plain && name.len() <= 63 && !name.contains("--"), "{name}");
        }
    }

    #[test]
    fn a_name_never_changes_since_stored_data_is_found_by_it() {
        assert_eq!(name("app-shop", "files"), "app-shop-files-ab382e5ea41fe34fbb51");
    }

    #[test]
    fn only_a_key_in_garages_form_is_taken_from_a_secret() {
        let of = |id: &str, secret: &str| {
            let data = [("AWS_ACCESS_KEY_ID", id), ("AWS_SECRET_ACCESS_KEY", secret)];
            let data = data.map(|(key, text)| (key.to_owned(), k8s_openapi::ByteString(text.into())));
            Key::of(&Secret { data: Some(data.into()), ..Secret::default() }).map(|key| json!(key))
        };
        let (id, secret) = (format!("GK{}", "a".repeat(24)), "0".repeat(64));
        assert_eq!(of(&id, &secret), Some(json!({"accessKeyId": id, "secretAccessKey": secret})));
        assert_eq!([of("GK&search=a", &secret), of(&id[2..], &secret), of(&id, "short")], [None, None, None]);
    }

    #[test]
    fn usage_is_noted_when_it_has_changed_and_not_at_once_again() {
        let (mut status, begin) = (BucketStatus::default(), Timestamp::UNIX_EPOCH);
        let mut noted = |bytes, generation, seconds| {
            measure(
                &mut status,
                Usage { bytes, objects: 1 },
                Some(generation),
                begin + SignedDuration::from_secs(seconds),
            );
            status.addon.observed_generation = Some(generation);
            (status.bytes.unwrap(), status.measured_at.as_ref().unwrap().0.as_second())
        };
        assert_eq!(noted(1, 1, 0), (1, 0));
        assert_eq!(noted(2, 1, 1), (1, 0));
        assert_eq!(noted(3, 2, 2), (3, 2));
        assert_eq!(noted(4, 2, 120), (4, 120));
        assert_eq!(noted(4, 2, 9000), (4, 120));
    }
}
