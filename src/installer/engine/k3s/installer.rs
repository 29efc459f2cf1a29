//! Installs k3s with its own installer. IO: downloads or copies k3s's files, and runs `sh`.
//!
//! The installer cannot tell what a killed run has left: it moves the executable across file systems, and writes the
//! service in place. So a marker says that it has not ended, and it then runs again. It never starts k3s here, because
//! it skips the start whenever its files are unchanged.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::Context as _;
use bko_base::error::{Code, Failure, failed, usage};
use sha2::{Digest as _, Sha256};
use tokio::process::Command;

use super::files::Files;
use super::machine::{Lock, STATE_FOLDER};
use super::programs;
use crate::cli::files::Replacement;

/// The k3s that `cluster setup` installs. Its minor version is the newest Kubernetes that the tests run.
pub const VERSION: &str = "v1.36.8+k3s1";
/// The commit of that tag. Unlike a tag, it cannot be moved.
const COMMIT: &str = "2c13f9f24824bc4d900a9e7f62348f7634b769f1";
/// `install.sh.sha256sum` in that commit.
const SCRIPT_SHA256: &str = "46177d4c99440b4c0311b67233823a8e8a2fc09693f6c89af1a7161e152fbfad";

/// Exists from before the installer runs until it has succeeded.
pub(super) const MARKER: &str = "/var/lib/bko-install/installing-k3s";
/// The marker's text while the executable may be incomplete.
const NEW_EXECUTABLE: &str = "new executable\n";

/// Where the installer puts the executable, then where it does if that is read-only, then where packages do.
const EXECUTABLE_FOLDERS: [&str; 3] = ["/usr/local/bin", "/opt/bin", "/usr/bin"];

/// The installer's variables that a user may set. The others would choose another version, role or service.
const USER_VARIABLES: [&str; 3] =
    ["INSTALL_K3S_ARTIFACT_URL", "INSTALL_K3S_SKIP_SELINUX_RPM", "INSTALL_K3S_SELINUX_WARN"];

/// The files of `--k3s-files`, beside the script.
#[derive(Debug)]
struct Offline {
    executable: PathBuf,
    images: PathBuf,
}

/// An executable of k3s that is there already.
#[derive(Debug)]
struct Kept {
    folder: &'static str,
    version: String,
}

/// k3s's installer, ready to run.
#[derive(Debug)]
pub(super) struct Installer {
    script: String,
    offline: Option<Offline>,
    kept: Option<Kept>,
}

impl Installer {
    /// Takes k3s's files from a folder, or else downloads the script. Nothing is written.
    pub(super) async fn open(files: &Files, folder: Option<&Path>) -> Result<Self, Failure> {
        let (script, offline) = match folder {
            Some(folder) => read_folder(folder, std::env::consts::ARCH).map(|(script, rest)| (script, Some(rest)))?,
            None => (verified(download().await?)?, None),
        };
        Ok(Self { script, offline, kept: find_executable(files).await? })
    }

    /// For the plan.
    pub(super) fn describe(&self) -> String {
        match (&self.kept, &self.offline) {
            (Some(Kept { folder, version }), _) => format!("finish installing k3s {version}, which is in {folder}"),
            (None, Some(offline)) => format!("install k3s from {}", offline.executable.display()),
            (None, None) => format!("download and install k3s {VERSION}"),
        }
    }

    /// Installs the executable and the service, and does not start it. The installer's output goes to standard error.
    pub(super) async fn run(
        &self,
        files: &Files,
        data_folder: &str,
        lock: &Lock,
        is_quiet: bool,
    ) -> Result<(), Failure> {
        files.replace(MARKER, if self.kept.is_some() { "" } else { NEW_EXECUTABLE })?;
        if let Some(Offline { executable, images }) = &self.offline {
            if self.kept.is_none() {
                copy(executable, &files.locate(EXECUTABLE_FOLDERS[0]).join("k3s"), 0o755)?;
            }
            // k3s imports the archives in this folder when it starts.
            let folder = files.locate(&format!("{data_folder}/agent/images"));
            copy(images, &folder.join(images.file_name().unwrap_or_default()), 0o644)?;
        }
        let script = format!("{STATE_FOLDER}/k3s-install.sh");
        files.replace(&script, &self.script)?;

        let mut command = Command::new("sh");
        for (name, _) in std::env::vars_os().filter(|(name, _)| is_withheld(&name.to_string_lossy())) {
            command.env_remove(name);
        }
        // With the lock as its input, an installer that outlives this process keeps the next setup waiting.
        command.arg(files.locate(&script)).envs(self.environment()).stdin(lock.0.try_clone()?);
        command.stdout(if is_quiet { Stdio::null() } else { std::io::stderr().into() });
        let status = command.status().await.context("cannot run `sh`")?;
        if !status.success() {
            return Err(failed(format!("k3s's installer failed ({status})"))
                .hint("fix the cause that it has printed above, and run the same command again"));
        }
        files.remove(&script)?;
        files.remove(MARKER)
    }

    fn environment(&self) -> Vec<(&'static str, &'static str)> {
        let mut variables = vec![("INSTALL_K3S_SKIP_START", "true")];
        variables.push(match (&self.offline, &self.kept) {
            (Some(_), _) => ("INSTALL_K3S_SKIP_DOWNLOAD", "true"),
            // The installer still fetches k3s's policy on a host with SELinux.
            (None, Some(_)) => ("INSTALL_K3S_SKIP_DOWNLOAD", "binary"),
            (None, None) => ("INSTALL_K3S_VERSION", VERSION),
        });
        variables.extend(self.kept.as_ref().map(|kept| ("INSTALL_K3S_BIN_DIR", kept.folder)));
        variables
    }
}

/// The installer copies each `K3S_` variable into the service, and takes `ARCH` for the machine's architecture.
fn is_withheld(variable: &str) -> bool {
    let is_setting = variable == "ARCH" || variable.starts_with("K3S_") || variable.starts_with("INSTALL_K3S_");
    variable.starts_with("AWS_") || (is_setting && !USER_VARIABLES.contains(&variable))
}

/// How to call k3s. On Red Hat's systems, the search path of `sudo` lacks the folder that k3s is installed in.
#[expect(clippy::disallowed_methods, reason = "shell: the search path is read here")]
pub(crate) fn command() -> String {
    let search_path = std::env::var_os("PATH").unwrap_or_default();
    let is_found = std::env::split_paths(&search_path).any(|folder| folder.join("k3s").is_file());
    let mut paths = EXECUTABLE_FOLDERS.into_iter().map(|folder| format!("{folder}/k3s"));
    paths.find(|path| !is_found && Path::new(path).is_file()).unwrap_or_else(|| "k3s".to_owned())
}

/// An executable that runs, unless an unfinished installer has put it there.
async fn find_executable(files: &Files) -> Result<Option<Kept>, Failure> {
    if files.read(MARKER)?.as_deref() == Some(NEW_EXECUTABLE) {
        return Ok(None);
    }
    for folder in EXECUTABLE_FOLDERS {
        if let Some(version) = programs::version(&files.locate(folder).join("k3s").to_string_lossy()).await {
            return Ok(Some(Kept { folder, version }));
        }
    }
    Ok(None)
}

/// Uses the programs that the installer needs for its own downloads, so that their lack shows before any change.
async fn download() -> Result<String, Failure> {
    let url = format!("https://raw.githubusercontent.com/k3s-io/k3s/{COMMIT}/install.sh");
    let fetched = if programs::run("curl", &["--version"]).await.is_ok() {
        programs::run("curl", &["-fsSL", "--max-time", "60", &url]).await
    } else {
        programs::run("wget", &["-q", "-T", "60", "-O", "-", &url]).await
    };
    fetched.map_err(|error| {
        Failure::new(Code::Failed, error.context("cannot download k3s's installer"))
            .hint("check that the server has curl and reaches github.com; without internet access, pass --k3s-files")
    })
}

fn verified(script: String) -> Result<String, Failure> {
    let digest = hex::encode(Sha256::digest(script.as_bytes()));
    if digest != SCRIPT_SHA256 {
        return Err(failed(format!("the download of k3s's installer has the SHA-256 {digest}, not {SCRIPT_SHA256}"))
            .hint("check whether a proxy changes downloads, or pass k3s's files with --k3s-files"));
    }
    Ok(script)
}

/// Finds the files under the names that k3s's release gives them. `arch` is Rust's name of the architecture.
fn read_folder(folder: &Path, arch: &str) -> Result<(String, Offline), Failure> {
    let (executable, arch) = if arch == "aarch64" { ("k3s-arm64", "arm64") } else { ("k3s", "amd64") };
    let archives = [".zst", ".gz", ""].map(|suffix| format!("k3s-airgap-images-{arch}.tar{suffix}"));
    let has = |name: &str| folder.join(name).metadata().is_ok_and(|file| file.is_file() && file.len() > 0);
    let images = archives.iter().find(|name| has(name)).unwrap_or(&archives[0]);
    let missing = Vec::from_iter(["install.sh", executable, images.as_str()].into_iter().filter(|name| !has(name)));
    let hint = format!("copy install.sh from k3s's repository, and the other files from its release {VERSION}");
    if !missing.is_empty() {
        return Err(usage(format!("--k3s-files {} lacks {}", folder.display(), missing.join(", "))).hint(hint));
    }
    let script = Files::new(folder).read("install.sh")?.unwrap_or_default();
    // A browser on Windows may have saved it.
    let script = script.trim_start_matches('\u{feff}').replace("\r\n", "\n");
    if !script.starts_with("#!") {
        return Err(usage(format!("install.sh in {} is not a shell script", folder.display())).hint(hint));
    }
    let executable = folder.join(executable);
    verify_sums(folder, &format!("sha256sum-{arch}.txt"), &[&executable, &folder.join(images)])?;
    Ok((script, Offline { executable, images: folder.join(images) }))
}

/// Compares files with the release's list of checksums, if the folder has that.
fn verify_sums(folder: &Path, list: &str, paths: &[&PathBuf]) -> Result<(), Failure> {
    let sums = Files::new(folder).read(list)?.unwrap_or_default();
    for (wanted, name) in sums.trim_start_matches('\u{feff}').lines().filter_map(|line| line.split_once(' ')) {
        let Some(path) = paths.iter().find(|path| path.ends_with(name.trim()) && !name.trim().is_empty()) else {
            continue;
        };
        let mut hash = crate::sha256::Sha256::new();
        let read = File::open(path).and_then(|mut file| std::io::copy(&mut file, &mut hash));
        read.with_context(|| format!("cannot read {path:?}"))?;
        if hex::encode(hash.finalize()) != wanted {
            let error = format!("{} does not have the checksum in {list}", path.display());
            return Err(failed(error).hint("copy the file again"));
        }
    }
    Ok(())
}

fn copy(from: &Path, to: &Path, mode: u32) -> Result<(), Failure> {
    let write = || -> std::io::Result<()> {
        std::fs::create_dir_all(to.parent().unwrap_or(to))?;
        let mut file = Replacement::new(to, mode)?;
        std::io::copy(&mut File::open(from)?, file.writer())?;
        file.commit()
    };
    Ok(write().with_context(|| format!("cannot copy {from:?} to {to:?}"))?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::k3s::machine::Machine;

    const IMAGES: &str = "k3s-airgap-images-amd64.tar.gz";

    fn folder(files: &[(&str, &str)]) -> tempfile::TempDir {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files {
            Files::new(folder.path()).replace(name, text).unwrap();
        }
        folder
    }

    fn refusal(files: &[(&str, &str)], arch: &str) -> String {
        read_folder(folder(files).path(), arch).unwrap_err().into_problem().error
    }

    #[test]
    fn all_that_a_folder_lacks_is_named() {
        let error = refusal(&[("k3s", "x"), ("install.sh", ""), (IMAGES, "x")], "aarch64");
        assert!(error.ends_with("lacks install.sh, k3s-arm64, k3s-airgap-images-arm64.tar.zst"), "{error}");
        let error = refusal(&[("k3s", "x"), ("install.sh", "<html>"), (IMAGES, "x")], "x86_64");
        assert!(error.ends_with("is not a shell script"), "{error}");
    }

    #[test]
    fn a_damaged_file_is_refused() {
        let sums = format!("{}  k3s\r\n{SCRIPT_SHA256}  {IMAGES}\r\n", hex::encode(Sha256::digest(b"x")));
        let files = [("k3s", "x"), ("install.sh", "#!/bin/sh"), (IMAGES, "x"), ("sha256sum-amd64.txt", sums.as_str())];
        let error = refusal(&files, "x86_64");
        assert!(error.ends_with(".tar.gz does not have the checksum in sha256sum-amd64.txt"), "{error}");
        assert!(verified("#!/bin/sh\n".to_owned()).is_err());
    }

    #[test]
    fn the_version_is_pinned_unless_an_executable_is_kept() {
        let mut installer = Installer { script: String::new(), offline: None, kept: None };
        assert_eq!(installer.environment()[1..], [("INSTALL_K3S_VERSION", VERSION)]);
        installer.kept = Some(Kept { folder: "/opt/bin", version: "v1.34.1+k3s1".to_owned() });
        let wanted = [("INSTALL_K3S_SKIP_DOWNLOAD", "binary"), ("INSTALL_K3S_BIN_DIR", "/opt/bin")];
        assert_eq!(installer.environment()[1..], wanted);
        assert!(["K3S_URL", "INSTALL_K3S_EXEC", "AWS_SECRET_ACCESS_KEY"].into_iter().all(is_withheld));
        assert!(!["HTTPS_PROXY", "INSTALL_K3S_ARTIFACT_URL"].into_iter().any(is_withheld));
    }

    #[tokio::test]
    async fn the_marker_stays_until_the_installer_has_succeeded() {
        // It fails the first time, and was saved on Windows.
        let script = "\u{feff}#!/bin/sh\r\ntest -e \"$0.ran\" || { : >\"$0.ran\"; exit 1; }\r\n";
        let (given, root) = (folder(&[("k3s", "k3s"), ("install.sh", script), (IMAGES, "images")]), folder(&[]));
        let machine = Machine { files: Files::new(root.path()) };
        let files = &machine.files;
        files.create_private_folder("/run").unwrap();
        let lock = machine.lock(|| {}).await.unwrap();
        let (script, offline) = read_folder(given.path(), "x86_64").unwrap();
        let installer = Installer { script, offline: Some(offline), kept: None };

        installer.run(files, "/data", &lock, true).await.unwrap_err();
        assert_eq!(files.read(MARKER).unwrap().as_deref(), Some(NEW_EXECUTABLE));
        installer.run(files, "/data", &lock, true).await.unwrap();
        assert!(!files.exists(MARKER));
        assert_eq!(files.read("/usr/local/bin/k3s").unwrap().as_deref(), Some("k3s"));
        assert_eq!(files.read(&format!("/data/agent/images/{IMAGES}")).unwrap().as_deref(), Some("images"));
    }
}
