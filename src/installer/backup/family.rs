//! Backups as the installer sees them: three components, and the formats of their values. Pure.

use bko_backup::Recipient;
use bko_base::error::one_line;
use bko_base::value::Format;
use bko_core::bundle::embedded::Folder;
use bko_core::family::{Family, KeptKey};
use include_dir::include_dir;

use crate::own_key;

static FOLDERS: [Folder; 3] = [
    ("manifests/backup", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/backup")),
    ("manifests/backup-place", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/backup-place")),
    ("manifests/backup-reader", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/backup-reader")),
];

/// It has no custom resources, and so no group.
pub const FAMILY: Family = Family {
    formats: &[
        Format::text(
            "backup-url",
            "a location such as s3://bucket/prefix, with a bucket of 3 characters or more, or a folder such as /mnt/backups",
            |text| Ok(is_place(text)),
        ),
        Format::text("backup-schedule", "a cron line of five fields such as 0 3 * * *", |text| Ok(is_schedule(text))),
        Format::text("age-recipient", "a public key of age", recipient),
    ],
    derive_secrets: own_key::derive_recipient,
    kept_keys: &[KeptKey {
        namespace: "",
        name: own_key::SECRET,
        why: "it decrypts the backups, and the next installation reuses it",
    }],
    warnings: |rendered| Vec::from_iter(own_key::is_used(rendered).then(|| own_key::REMINDER.to_owned())),
    ..Family::new("backup", "", &FOLDERS)
};

/// Its error does not quote a private key that was given by mistake.
fn recipient(text: &str) -> Result<bool, String> {
    text.parse::<Recipient>().map(|_| true).map_err(|error| one_line(&error))
}

pub(crate) fn is_place(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-._/".contains(c);
    if let Some(rest) = text.strip_prefix("s3://") {
        return rest.find('/').unwrap_or(rest.len()) >= 3 && rest.chars().all(is_plain);
    }
    let names = text.strip_prefix('/').unwrap_or_default().trim_end_matches('/');
    names.chars().all(is_plain) && names.split('/').all(|name| !matches!(name, "" | "." | ".."))
}

/// The API server judges the fields themselves.
fn is_schedule(text: &str) -> bool {
    let is_field = |field: &str| field.chars().all(|c| c.is_ascii_alphanumeric() || "*/,-?".contains(c));
    text.split_whitespace().count() == 5 && text.split_whitespace().all(is_field)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_place_is_a_bucket_or_a_whole_path() {
        for text in ["s3://abc", "s3://abc/prod", "/mnt", "/mnt/nas/bko/"] {
            assert!(is_place(text), "{text}");
        }
        for text in ["s3://ab/c", "/", "mnt/nas", "/mnt/../etc", "//nas/share", "/mnt/a b", "file:///mnt"] {
            assert!(!is_place(text), "{text}");
        }
    }
}
