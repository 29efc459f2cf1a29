//! What a server has before setup changes it. IO: the API server, and the path of the recovery file.

use std::path::Path;

use bko_base::error::{Failure, failed};
use bko_base::names::OPERATOR_NAMESPACE;
use bko_core::plan::Progress;
use bko_engine::cli::Global;
use bko_engine::cli::bundle::{BundleArgs, Recorded};
use kube::Client;
use serde_json::Value;

use super::rules::LOCATION;
use crate::installation::{self, Found, Installation};
use crate::note::JOURNAL;
use crate::own_key;
use crate::recovery::RecoveryFile;

/// What k3s's cluster has.
#[derive(Default)]
pub(super) struct Existing {
    pub(super) installed: Option<(Found, Installation)>,
    pub(super) is_restoring: bool,
    /// The public key that the installation has made for its backups.
    own_key: Option<String>,
    /// Whether a recovery file was written for that key and the present location.
    pub(super) has_recovery_file: bool,
}

impl Existing {
    pub(super) async fn read(client: &Client, global: &Global) -> Result<Self, Failure> {
        let found = installation::find(client, global, None).await?;
        let namespace = found.as_ref().map_or(OPERATOR_NAMESPACE, |found| found.namespace.as_str());
        let is_restoring = JOURNAL.read::<Value>(client, namespace).await?.is_some();
        let written_for = own_key::written_for(client, namespace).await?;
        let Some(found) = found else { return Ok(Self { is_restoring, ..Self::default() }) };
        let (settings, stored) = (&found.record.run.settings, found.stored.as_ref());
        let installation = Installation::render(client, global, &BundleArgs::default(), settings, stored)?;
        let own_key = own_key::read(&installation).await.ok().map(|identity| identity.recipient().to_string());
        let has_recovery_file = written_for.as_deref() == Some(installation.text(LOCATION));
        Ok(Self { installed: Some((found, installation)), is_restoring, own_key, has_recovery_file })
    }

    /// A value of the installation; empty if there is none.
    pub(super) fn text(&self, name: &str) -> &str {
        self.installed.as_ref().map_or("", |(_, installation)| installation.text(name))
    }

    pub(super) fn recorded(&self) -> Recorded {
        let Some((found, _)) = &self.installed else { return Recorded::default() };
        let settings = found.record.run.settings.clone();
        Recorded {
            profile: Some(settings.profile),
            overrides: settings.overrides,
            defaults: settings.defaults,
            release: None,
        }
    }

    /// The installed version, unless no run has finished yet.
    pub(super) fn version(&self) -> Option<&str> {
        let record = &self.installed.as_ref()?.0.record;
        let mut runs = record.history.iter().map(|revision| &revision.run).chain([&record.run]);
        runs.any(|run| run.state == Progress::Installed).then_some(record.run.version.as_str())
    }

    pub(super) fn has_key_of(&self, file: &RecoveryFile) -> bool {
        self.own_key == Some(file.identity.recipient().to_string())
    }
}

/// Finds now what would keep the last step from writing the recovery file.
pub(super) fn require_writable(path: &Path, existing: &Existing) -> Result<(), Failure> {
    let hint = "choose another path with --recovery-file";
    if let Ok(old) = path.symlink_metadata()
        && !(old.is_file() && (old.len() == 0 || RecoveryFile::read(path).is_ok_and(|file| existing.has_key_of(&file))))
    {
        return Err(failed(format!("{} exists, and is not this installation's recovery file", path.display()))
            .hint(format!("if it is that of a lost server, pass it as --restore; otherwise move it away, or {hint}")));
    }
    // This file has no name, so nothing is left behind.
    let tried = tempfile::tempfile_in(path.parent().unwrap_or(path));
    tried.map(drop).map_err(|error| failed(format!("cannot write {}: {error}", path.display())).hint(hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_file_is_not_replaced_by_the_recovery_file() {
        let (folder, existing) = (tempfile::tempdir().unwrap(), Existing::default());
        require_writable(&folder.path().join("new.txt"), &existing).unwrap();
        require_writable(&folder.path().join("missing/new.txt"), &existing).unwrap_err();
        let mut other = tempfile::NamedTempFile::new_in(folder.path()).unwrap();
        std::io::Write::write_all(&mut other, b"notes").unwrap();
        require_writable(other.path(), &existing).unwrap_err();
    }
}
