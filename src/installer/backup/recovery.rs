//! `cluster recovery-file`: writes the one file that a restore needs beside the bucket's key. IO: the API server, and
//! that file.

mod file;

use std::fs::File;
use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use bko_base::error::{Failure, Reason, because, refused, usage};
use bko_engine::cli::{Global, Output, OutputArgs, connect, report};
use kube::Client;
use serde::{Deserialize, Serialize};

pub use self::file::RecoveryFile;
use crate::flags::InstallationArgs;
use crate::installation::Installation;
use crate::note::PLACE;
use crate::own_key;

/// The file's name unless another is given.
pub const RECOVERY_FILE: &str = "bko-recovery.txt";

/// Write the recovery file.
#[derive(Debug, clap::Args)]
pub struct RecoveryFileArgs {
    /// The file to write, or - for standard output
    #[arg(long, value_name = "PATH", default_value = RECOVERY_FILE)]
    to: PathBuf,
    #[command(flatten)]
    installation: InstallationArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// The JSON output: what was written.
#[derive(Serialize)]
struct Written<'a> {
    file: &'a Path,
    location: &'a str,
}

pub(crate) async fn run(args: &RecoveryFileArgs, global: &Global) -> Result<(), Failure> {
    let (is_printed, is_json) = (args.to == Path::new("-"), args.output.output == Output::Json);
    if is_printed && is_json {
        return Err(usage("the recovery file is not JSON").hint("name a file with --to, or omit --json"));
    }
    let installation = installed(global, &args.installation).await?;
    let location = installation.text("backup.url");
    if !installation.rendered.families.contains("backup") {
        return Err(refused("the installation has no backup location, and so no key")
            .hint("set one with `bko-install cluster backup-location URL`"));
    }
    if !write(&installation, &args.to).await? {
        return Err(refused("the backups are encrypted to your own keys in backup.recipients")
            .hint("keep one of their private keys, and pass it to a restore as --identity"));
    }
    if is_json {
        return report::print_json(&Written { file: &args.to, location });
    }
    if is_printed {
        return Ok(());
    }
    report::print(&format!(
        "wrote {}, which opens the backups in {location}; keep it away from this server, such as in a password manager",
        args.to.display()
    ))
}

/// Writes the recovery file of the cluster's installation with mode 0600. Returns false, and writes nothing, if that has
/// no backup location or encrypts to the user's own keys.
///
/// # Errors
/// When the key cannot be read, or `path` is a file other than a recovery file with the same key.
pub async fn write_recovery_file(global: &Global, path: &Path) -> Result<bool, Failure> {
    write(&installed(global, &InstallationArgs::default()).await?, path).await
}

/// The values of the location, as the installer publishes them for readers that render nothing.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Published {
    url: String,
    endpoint: String,
    region: String,
    addressing: String,
    ca_bundle: String,
    recipients: Vec<String>,
}

/// The text of the recovery file, given the operator's namespace. `None` where [`write_recovery_file`] writes nothing.
///
/// # Errors
/// When the location or the key cannot be read.
pub async fn recovery_text(client: &Client, namespace: &str) -> anyhow::Result<Option<String>> {
    let published = PLACE.read::<Published>(client, namespace).await?.filter(|it| it.recipients.is_empty());
    let Some(Published { url, endpoint, region, addressing, ca_bundle, .. }) = published else { return Ok(None) };
    let identity = own_key::read_in(client, namespace).await?;
    Ok(Some(RecoveryFile { identity, location: url, endpoint, region, addressing, ca_bundle }.text()))
}

async fn installed(global: &Global, args: &InstallationArgs) -> Result<Installation, Failure> {
    let found = Installation::installed(&connect::connect(global).await?, global, args).await?;
    found.map(|(installation, _)| installation).ok_or_else(|| {
        because(Reason::NotFound, "nothing is installed in this cluster").hint("choose another cluster with --context")
    })
}

pub(crate) async fn write(installation: &Installation, path: &Path) -> Result<bool, Failure> {
    if !own_key::is_used(&installation.rendered) {
        return Ok(false);
    }
    let text = |name: &str| installation.text(name).to_owned();
    let file = RecoveryFile {
        identity: own_key::read(installation).await?,
        location: text("backup.url"),
        endpoint: text("backup.endpoint"),
        region: text("backup.region"),
        addressing: text("backup.addressing"),
        ca_bundle: text("backup.caBundle"),
    };
    if path == Path::new("-") {
        report::print(file.text().trim_end())?;
    } else {
        store(&file, path)?;
    }
    own_key::mark_written(installation).await?;
    Ok(true)
}

/// Replaces the file atomically. One with another key may be all that opens the backups of another server.
fn store(file: &RecoveryFile, path: &Path) -> Result<(), Failure> {
    let has_same_key = |old: RecoveryFile| old.identity.expose() == file.identity.expose();
    let is_replaceable = match path.symlink_metadata() {
        Ok(old) => old.is_file() && (old.len() == 0 || RecoveryFile::read(path).is_ok_and(has_same_key)),
        Err(error) if error.kind() == ErrorKind::NotFound => true,
        Err(error) => return Err(anyhow::Error::new(error).context(format!("cannot write {path:?}")).into()),
    };
    if !is_replaceable {
        return Err(refused(format!("{path:?} exists, and is not a recovery file with this installation's key"))
            .hint("move it away, or choose another file with `bko-install cluster recovery-file --to FILE`"));
    }
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let replace = || -> std::io::Result<()> {
        // It is created with mode 0600.
        let mut draft = tempfile::NamedTempFile::new_in(folder)?;
        draft.write_all(file.text().as_bytes())?;
        draft.as_file().sync_all()?;
        draft.persist(path)?;
        File::open(folder)?.sync_all()
    };
    Ok(replace().with_context(|| format!("cannot write {path:?}"))?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt as _;

    use bko_backup::Identity;

    use super::*;

    #[test]
    fn the_file_is_private_and_replaces_only_one_with_the_same_key() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(RECOVERY_FILE);
        let file = |key: u8, location: &str| RecoveryFile {
            identity: Identity::derive(&[key; 32]),
            location: location.into(),
            endpoint: String::new(),
            region: String::new(),
            addressing: String::new(),
            ca_bundle: String::new(),
        };
        assert!(store(&file(1, "/mnt/old"), &path).is_ok() && store(&file(1, "s3://new"), &path).is_ok());
        assert!(store(&file(2, "s3://other"), &path).is_err() && store(&file(1, "s3://new"), folder.path()).is_err());
        assert_eq!(RecoveryFile::read(&path).ok().unwrap().location, "s3://new");
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o600);
    }
}
