//! Runs `zfs`, with only those verbs and flags that every release of it has.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;

use super::unusable;
use crate::storage::StorageError;
use crate::{environment, programs};

/// How often, and after which pause, a command is repeated while ZFS has not let go of an unmounted dataset.
const PATIENCE: (u32, Duration) = (20, Duration::from_millis(250));

#[derive(Debug)]
pub(super) struct Program(PathBuf);

impl Program {
    pub(super) fn find() -> Result<Self, StorageError> {
        if !rustix::process::geteuid().is_root() {
            return Err(unusable(
                "only root can mount datasets on Linux, whatever `zfs allow` grants; run this as root, or pass \
                 --storage dir",
            ));
        }
        let path = environment::of_this_process(&[]).into_iter().find(|(name, _)| name == "PATH");
        let found = programs::on_path(&path.unwrap_or_default().1, "zfs", 0);
        found.map(Self).ok_or_else(|| {
            unusable("the program zfs is not on PATH; install it (Debian: apt-get install zfsutils-linux)")
        })
    }

    /// What it printed.
    pub(super) async fn run(&self, arguments: &[&str]) -> Result<String, StorageError> {
        let failed = |said| StorageError::Program { command: format!("zfs {}", arguments.join(" ")), said };
        let mut command = Command::new(&self.0);
        environment::restrict(&mut command).env("LC_ALL", "C").args(arguments).stdin(Stdio::null()).kill_on_drop(true);
        let output = command.output().await.map_err(|error| failed(error.to_string()))?;
        match output.status.success() {
            true => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
            false => Err(failed(explained(&String::from_utf8_lossy(&output.stderr)))),
        }
    }

    /// Runs a command on a dataset that may just have been unmounted.
    pub(super) async fn run_patiently(&self, arguments: &[&str]) -> Result<(), StorageError> {
        for _ in 0..PATIENCE.0 {
            match self.run(arguments).await {
                Err(StorageError::Program { said, .. }) if said.contains("is busy") || said.contains("I/O error") => {
                    tokio::time::sleep(PATIENCE.1).await;
                }
                ended => return ended.map(drop),
            }
        }
        self.run(arguments).await.map(drop)
    }

    pub(super) async fn set(&self, property: &str, value: &str, dataset: &str) -> Result<(), StorageError> {
        self.run(&["set", &format!("{property}={value}"), dataset]).await.map(drop)
    }

    /// The values of properties that are numbers.
    pub(super) async fn numbers(&self, properties: &str, datasets: &[&str]) -> Result<Vec<u64>, StorageError> {
        let printed = self.run(&[&["get", "-H", "-p", "-o", "value", properties], datasets].concat()).await?;
        let number = |line: &str| line.parse().map_err(|_| unusable(format!("zfs printed \"{line}\" as {properties}")));
        printed.lines().map(number).collect()
    }
}

/// What `zfs` said, in one line, and the cure where it names none.
fn explained(stderr: &str) -> String {
    // Its usage follows what it has to say.
    let said = stderr.lines().take(3).collect::<Vec<_>>().join(" ");
    let says = |words: &str| said.to_ascii_lowercase().contains(words);
    let cure = if says("out of space") {
        "; the pool or a quota above the caches is full: add disk space, or free some with `bko-install prune` \
             or `rm`"
    } else if says("permission denied") {
        "; this needs full root access to /dev/zfs, which a container usually does not have"
    } else if says("/dev/zfs") {
        "; load the kernel's module with `modprobe zfs`"
    } else {
        ""
    };
    format!("{said}{cure}")
}

#[cfg(test)]
mod tests {
    use super::explained;

    #[test]
    fn what_zfs_says_is_kept_whole_and_gets_a_cure() {
        let module = "The ZFS modules are not loaded.\nTry running '/sbin/modprobe zfs' as root to load them.\n";
        assert_eq!(explained(module), module.trim().replace('\n', " "));
        assert!(explained("/dev/zfs and /proc/self/mounts are required.").ends_with("`modprobe zfs`"));
        assert!(explained("Permission denied the ZFS utilities must be run as root.").contains("full root access"));
        assert!(explained("cannot create 't/p': out of space").contains("`bko-install prune`"));
    }
}
