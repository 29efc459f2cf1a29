//! Prepares the backup location on the server's own disk, and says what the location covers. IO: that folder.

use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;

use bko_backup::MARKER;
use bko_backup::local::{Coverage, FOLDER};
use bko_base::error::{Failure, failed};
use bko_core::profile::Values;
use serde_json::Value;

/// The group of the pods that write backups.
pub(crate) const GROUP: u32 = 65532;
/// Where k3s keeps volumes and databases.
const K3S_DATA: &str = "/var/lib/rancher/k3s";

/// Creates the folder for backups on this server's own disk, and returns the arguments of `--set` that select it. It
/// needs root, keeps what the folder holds, and can be repeated.
///
/// # Errors
/// When the folder cannot be created, or given to the group of the backups' pods.
pub fn prepare_local_folder() -> Result<Vec<String>, Failure> {
    prepare(Path::new(FOLDER), GROUP).map_err(|error| {
        let hint = match error.kind() {
            ErrorKind::PermissionDenied => "run this command as root on the server",
            _ => "fix that, and run this command again",
        };
        failed(format!("cannot prepare the folder {FOLDER} for backups: {error}")).hint(hint)
    })?;
    Ok(vec![format!("backup.url={FOLDER}")])
}

fn prepare(folder: &Path, group: u32) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    chown(folder, None, Some(group))?;
    fs::set_permissions(folder, Permissions::from_mode(0o2770))?;
    // Last, because backups begin as soon as it exists.
    File::create(folder.join(MARKER))?.sync_all()?;
    File::open(folder)?.sync_all()
}

/// What `cluster init` and `cluster status` say while an installation with apps would be lost with its server.
pub fn coverage_notice(values: &Values) -> Option<String> {
    let is_on = |name: &str| values.get(name) == Some(&Value::Bool(true));
    if !is_on("apps.enabled") || is_on("drill") {
        return None;
    }
    let url = values.get("backup.url").and_then(Value::as_str).filter(|_| is_on("backup.enabled")).unwrap_or_default();
    let is_beside_data = url.starts_with('/') && is_same_disk(Path::new(url), Path::new(K3S_DATA));
    let coverage = if is_beside_data { Coverage::OwnDisk } else { Coverage::of(url) };
    coverage.warning()
}

/// Whether a folder that this pod has mounted is on its node's disk. The kubelet mounts `/etc/hosts` from that disk.
pub(crate) fn is_on_disk_of_node(mount: &Path) -> bool {
    is_same_disk(mount, Path::new("/etc/hosts"))
}

/// Only a command that runs on the server can tell. The marker is missing while another disk is not mounted.
fn is_same_disk(folder: &Path, data: &Path) -> bool {
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    device(&folder.join(MARKER)).is_some_and(|own| Some(own) == device(data))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_folder_is_shared_with_the_group_and_keeps_its_backups() {
        let root = tempfile::tempdir().unwrap();
        let (folder, group) = (root.path().join("lib/backups"), root.path().metadata().unwrap().gid());
        assert!(!is_same_disk(root.path(), root.path()));
        prepare(&folder, group).unwrap();
        File::create(folder.join("one.age")).unwrap();
        prepare(&folder, group).unwrap();
        assert_eq!(folder.metadata().unwrap().mode() & 0o7777, 0o2770);
        assert!(folder.join("one.age").exists() && is_same_disk(&folder, root.path()));
        assert!(!is_same_disk(&folder, &root.path().join("absent")));
    }
}
