//! Which repository a backup goes to, and the repositories' passwords. Pure.
//!
//! restic cannot change the key of a repository, so whoever once had its password can read all that is added later.
//! When a recipient is removed, backups therefore continue in a new repository with another password.

use std::collections::BTreeSet;

use bko_apps_core::project::keyed;
use bko_apps_data_core::restic;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// The repository of the next backup for these recipients. `records` has the field `about` of each stored backup.
///
/// The first repository is used until one of its recipients is removed. From then on each set of recipients has its
/// own, so the choice stays right after the records that name a removed recipient have expired.
pub(super) fn choose<'a>(secret: &str, recipients: &[String], records: impl Iterator<Item = &'a Value>) -> String {
    let first = restic::repository(secret);
    let current = BTreeSet::from_iter(recipients.iter().map(String::as_str));
    let has_only_current = |about: &Value| {
        about["recipients"].as_array().into_iter().flatten().filter_map(Value::as_str).all(|it| current.contains(it))
    };
    let mut own =
        records.filter(|about| about["repository"].as_str().is_some_and(|name| restic::is_repository_of(secret, name)));
    if own.all(|about| about["repository"] == first && has_only_current(about)) {
        return first;
    }
    format!("{first}-{}", hex::encode(&Sha256::digest(Vec::from_iter(current).join("\n"))[..16]))
}

/// The password of a repository in the folder of one piece of data. It tells nothing about the other passwords.
pub(super) fn password(secret: &str, folder: &str, repository: &str) -> String {
    if repository == restic::repository(secret) {
        restic::password(secret, folder)
    } else {
        restic::password(secret, &format!("{folder}{repository}"))
    }
}

/// Encrypts a password for its way to the project's pod, which is plain HTTP. A second call decrypts it.
///
/// That pod has the first repository's password in its Secret. A token belongs to one run, so no pad is used twice.
pub(super) fn mask(password: &str, first_password: &str, token: &str) -> anyhow::Result<String> {
    let pad = hex::decode(keyed(first_password.as_bytes(), &format!("mask {token}")))?;
    Ok(hex::encode(Vec::from_iter(hex::decode(password)?.iter().zip(pad).map(|(byte, pad)| byte ^ pad))))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn no_backup_goes_where_a_removed_recipient_has_had_the_password() {
        let mut records: Vec<Value> = Vec::new();
        let chosen = ["a", "a b", "a", "a c", "c a", "a", "c"].map(|recipients| {
            let recipients = Vec::from_iter(recipients.split(' ').map(String::from));
            let repository = choose("ab", &recipients, records.iter());
            assert!(restic::is_repository_of("ab", &repository) && !restic::is_repository_of("cd", &repository));
            // All earlier records have expired.
            records = vec![json!({"repository": repository, "recipients": recipients})];
            password("ab", "folder/", &repository)
        });
        assert_eq!(chosen[0], restic::password("ab", "folder/"));
        let first_uses = chosen.each_ref().map(|one| chosen.iter().position(|other| other == one).unwrap());
        assert_eq!(first_uses, [0, 0, 2, 3, 3, 2, 6]);
    }
}
