//! The systemd units that run `cluster upgrade --unattended`. IO: reads who owns the executable.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::files::Files;
use super::server::KUBECONFIG;

pub(super) const NAME: &str = "bko-upgrade.timer";

/// The run after a boot ends an upgrade that the reboot has interrupted. The window is a value of the installation, so
/// changing it needs no new unit.
pub(super) const UNIT: &str = "[Unit]\nDescription=Unattended upgrades of the platform, if upgrades.automatic allows them\n\n\
    [Timer]\nOnBootSec=1min\nOnUnitInactiveSec=15min\n\n[Install]\nWantedBy=timers.target\n";

/// The service, unless it would let root run a file that somebody else can replace, or systemd would misread its path.
pub(super) fn service(files: &Files, executable: &Path, k3s: &str) -> Option<String> {
    let is_plain = |path: &&str| path.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c));
    let path = executable.to_str().filter(is_plain)?;
    let root = files.locate("/").metadata().ok()?.uid();
    let is_protected = |part: &Path| {
        let found = files.locate(&part.to_string_lossy()).symlink_metadata();
        found.is_ok_and(|found| found.uid() == root && found.mode() & 0o022 == 0)
    };
    // `User` sets HOME, where `--push-image` finds Docker's login.
    executable.ancestors().all(is_protected).then(|| {
        format!(
            "[Unit]\nDescription=Upgrade the platform, or end an interrupted upgrade\nAfter={k3s}.service\n\n\
             [Service]\nType=oneshot\nUser=root\nExecStart={path} cluster upgrade --unattended --kubeconfig {KUBECONFIG}\n"
        )
    })
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, set_permissions};
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn root_runs_only_an_executable_that_nobody_else_can_replace() {
        let root = tempfile::tempdir().unwrap();
        let files = Files::new(root.path());
        let set_mode = |path: &str, mode| set_permissions(files.locate(path), Permissions::from_mode(mode)).unwrap();
        set_mode("/", 0o755);
        for path in ["/usr/local/bin/bko-install", "/tmp/own/bko-install", "/opt/100% bko/bko-install"] {
            files.replace(path, "").unwrap();
        }
        set_mode("/tmp", 0o1777);
        let unit = |path: &str| service(&files, Path::new(path), "k3s");
        let command = "ExecStart=/usr/local/bin/bko-install cluster upgrade --unattended --kubeconfig /etc/rancher/k3s/k3s.yaml\n";
        assert!(unit("/usr/local/bin/bko-install").unwrap().ends_with(command));
        assert_eq!(["/tmp/own/bko-install", "/opt/100% bko/bko-install", "/gone"].map(unit), [None, None, None]);
    }
}
