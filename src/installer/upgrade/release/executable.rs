//! From a downloaded archive to an executable that is known to start.
//!
//! In: the archive, and what the list says about it. Out: one file. IO: files, and the new executable's `--version`.

use std::fs::{self, File, Permissions};
use std::io::{self, BufReader, Read, Seek as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use bko_engine::image::{self, ReleaseError};
use semver::Version;
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::{Child, Command};

use super::error::cannot_write;
use super::list::{Archive, MAX_ARCHIVE_BYTES};
use super::{Error, ErrorKind, blocking};

const START_TIMEOUT: Duration = Duration::from_secs(60);
const MAX_OUTPUT_BYTES: u64 = 4096;

const BUSY_RETRY_INTERVAL: Duration = Duration::from_millis(50);
const BUSY_RETRIES: u32 = 40;

const FAULTY_RELEASE_HINT: &str = "wait for the next release, and tell its publisher";

/// The SHA-256 of an archive. It reads at most one byte more than the largest archive has.
pub(super) fn sha256(archive: impl Read) -> io::Result<String> {
    let mut hash = Sha256::new();
    io::copy(&mut archive.take(MAX_ARCHIVE_BYTES + 1), &mut hash)?;
    Ok(hex::encode(hash.finalize()))
}

/// `file` has no name, so nobody can change it between the check of its digest and its use.
pub(super) async fn install(file: File, listed: &Archive, version: &Version, target: &Path) -> Result<(), Error> {
    // The name is fixed, so the next run overwrites what a killed one has left.
    let partial = target.with_added_extension("partial");
    let steps = async {
        let (listed, wanted, path) = (listed.clone(), version.clone(), partial.clone());
        blocking(move || verify(&file, &listed, &wanted).and_then(|()| unpack(&file, &wanted, &path))).await??;
        check_version(&partial, version).await?;
        fs::rename(&partial, target).map_err(|error| cannot_write(target, &error))
    };
    let result = steps.await;
    if result.is_err() {
        let _ = fs::remove_file(&partial);
    }
    result
}

/// Compares the archive with the list, and leaves it at its start.
fn verify(mut file: &File, listed: &Archive, version: &Version) -> Result<(), Error> {
    let mut measure = || -> io::Result<(u64, String)> {
        file.rewind()?;
        let found = (file.metadata()?.len(), sha256(file)?);
        file.rewind()?;
        Ok(found)
    };
    let (size, digest) = measure()
        .map_err(|error| ErrorKind::Local.error(format!("cannot read the download: {error}"), "check the disk"))?;
    let why = if size > listed.size {
        format!("it has more than the listed {} bytes", listed.size)
    } else if size < listed.size {
        format!("it has only {size} of {} bytes", listed.size)
    } else if digest != listed.sha256 {
        format!("its SHA-256 is {digest}, but the list has {}", listed.sha256)
    } else {
        return Ok(());
    };
    Err(damaged(version, &why, "fetch it again; if the error remains, check the mirror or the proxy"))
}

fn unpack(archive: &File, version: &Version, path: &Path) -> Result<(), Error> {
    let unwritable = |error: io::Error| cannot_write(path, &error);
    let mut out = File::create(path).map_err(unwritable)?;
    image::unpack_release(BufReader::new(archive), &version.to_string(), &mut out).map_err(|error| match error {
        ReleaseError::Unpack(error) if error.raw_os_error().is_some() => unwritable(error),
        ReleaseError::Version(found) => damaged(version, &format!("it contains release {found}"), FAULTY_RELEASE_HINT),
        error => damaged(version, &format!("{:#}", anyhow::Error::new(error)), FAULTY_RELEASE_HINT),
    })?;
    out.set_permissions(Permissions::from_mode(0o755)).and_then(|()| out.sync_all()).map_err(unwritable)
}

fn damaged(version: &Version, why: &str, hint: &str) -> Error {
    ErrorKind::DamagedArchive.error(format!("the archive of release {version} is damaged: {why}"), hint)
}

async fn check_version(path: &Path, version: &Version) -> Result<(), Error> {
    let does_not_start = |why: String| {
        let message = format!("the executable of release {version} does not start: {why}");
        ErrorKind::DoesNotStart.error(message, FAULTY_RELEASE_HINT)
    };
    let mut child = spawn(path).await.map_err(|error| match error.kind() {
        io::ErrorKind::PermissionDenied
        | io::ErrorKind::ExecutableFileBusy
        | io::ErrorKind::OutOfMemory
        | io::ErrorKind::WouldBlock => ErrorKind::Local.error(
            format!("cannot run {path:?}: {error}"),
            "check that its folder is not mounted with noexec, and that the machine has free memory",
        ),
        _ => does_not_start(error.to_string()),
    })?;
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let finished = futures::future::join3(child.wait(), read_output(stdout), read_output(stderr));
    let Ok((status, stdout, stderr)) = tokio::time::timeout(START_TIMEOUT, finished).await else {
        return Err(does_not_start(format!("--version took more than {} seconds", START_TIMEOUT.as_secs())));
    };
    let status = status.map_err(|error| does_not_start(error.to_string()))?;
    if !status.success() {
        return Err(does_not_start(format!("--version failed ({status}) {stderr}")));
    }
    if !stdout.split_whitespace().take(2).eq(["bko-install", version.to_string().as_str()]) {
        let why = format!("its executable answers --version with {:?}", stdout.trim());
        return Err(damaged(version, &why, FAULTY_RELEASE_HINT));
    }
    Ok(())
}

/// A child that another thread is starting may still hold the new file open for writing, which makes it busy.
async fn spawn(path: &Path) -> io::Result<Child> {
    let mut command = Command::new(path);
    command.arg("--version").stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
    for _ in 0..BUSY_RETRIES {
        match command.spawn() {
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy => {}
            spawned => return spawned,
        }
        tokio::time::sleep(BUSY_RETRY_INTERVAL).await;
    }
    command.spawn()
}

async fn read_output(pipe: Option<impl AsyncRead + Unpin>) -> String {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        let _ = pipe.take(MAX_OUTPUT_BYTES).read_to_end(&mut bytes).await;
    }
    String::from_utf8_lossy(&bytes).into_owned()
}
