//! Tests that the Jobs can write to a folder, which a write by root does not show. IO: that folder.
//!
//! The test is a real write, because modes do not tell what an access list or the server of a network share allows.

use std::fs::File;
use std::path::Path;

use bko_backup::MARKER;
use bko_base::error::{Failure, failed};
use rustix::fs::{AtFlags, Mode, mkdirat, unlinkat};
use rustix::io::Errno;

use crate::local::GROUP;

/// Fails if the Jobs' user is denied a new entry `name` in the folder. Only root on Linux can test that. Any other
/// fault, such as a folder that is not mounted, is left to the caller's own write.
pub(super) async fn require_for_jobs(folder: &str, name: &str) -> Result<(), Failure> {
    let (path, name) = (Path::new(folder).to_owned(), name.to_owned());
    let (sender, receiver) = tokio::sync::oneshot::channel::<bool>();
    // The thread loses root's rights for good, so it must not be one of a pool.
    std::thread::Builder::new().spawn(move || sender.send(is_denied(&path, &name)))?;
    if !receiver.await? {
        return Ok(());
    }
    let error = format!("backups run as user and group {GROUP}, which cannot write to the folder {folder}");
    Err(failed(error).hint(format!(
        "run `chgrp {GROUP} {folder} && chmod 2770 {folder}`; mount an SMB share with \
         gid={GROUP},dir_mode=0770,file_mode=0660"
    )))
}

fn is_denied(path: &Path, name: &str) -> bool {
    // Root opens it, because a pod mounts the folder and needs no access to its parents.
    let Ok(folder) = File::open(path) else { return false };
    if !path.join(MARKER).exists() || !become_job_user() {
        return false;
    }
    let written = mkdirat(&folder, name, Mode::RWXU).and_then(|()| unlinkat(&folder, name, AtFlags::REMOVEDIR));
    written == Err(Errno::ACCESS)
}

/// Changes only the calling thread. The Jobs' user has the number of their group.
#[cfg(target_os = "linux")]
fn become_job_user() -> bool {
    use rustix::process::{Gid, Uid};
    use rustix::thread::{set_thread_gid, set_thread_groups, set_thread_uid};

    set_thread_groups(&[]).is_ok()
        && set_thread_gid(Gid::from_raw(GROUP)).is_ok()
        && set_thread_uid(Uid::from_raw(GROUP)).is_ok()
}

#[cfg(not(target_os = "linux"))]
fn become_job_user() -> bool {
    false
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::{PermissionsExt as _, chown};

    use super::*;

    #[tokio::test]
    async fn a_folder_that_only_root_can_write_to_is_refused_until_the_group_has_it() {
        if !std::thread::spawn(become_job_user).join().unwrap() {
            return;
        }
        let parent = tempfile::tempdir().unwrap();
        let folder = parent.path().join("backups");
        let url = folder.to_str().unwrap();
        let set_mode = |path: &Path, mode: u32| fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
        fs::create_dir(&folder).unwrap();
        File::create(folder.join(MARKER)).unwrap();
        set_mode(parent.path(), 0o700);
        set_mode(folder.as_path(), 0o755);
        let hint = require_for_jobs(url, "test").await.unwrap_err().hint.unwrap();
        assert!(hint.contains(&format!("chgrp 65532 {url} && chmod 2770 {url}")), "{hint}");

        chown(&folder, None, Some(GROUP)).unwrap();
        set_mode(folder.as_path(), 0o2770);
        require_for_jobs(url, "test").await.unwrap();
        assert!(!folder.join("test").exists());
    }
}
