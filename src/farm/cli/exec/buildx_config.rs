//! The temporary buildx configuration of a command. Docker's own folder, with its logins, contexts and plugins, stays
//! in use and is not written to.
#![expect(clippy::disallowed_methods, reason = "reads and writes the files of buildx")]

use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::{Context as _, Result};

use crate::client::Lease;

/// Creates the folder. It gets copies of the builders in `user_builders`, so that `--builder NAME` still works.
pub(super) fn create(folder: &Path, user_builders: Option<&Path>) -> Result<()> {
    let instances = folder.join("instances");
    let failed = || format!("cannot create a temporary buildx configuration in \"{}\"", folder.display());
    fs::create_dir_all(&instances).with_context(failed)?;
    fs::write(folder.join(".buildNodeID"), client_id(Path::new("."))).with_context(failed)?;
    let Some(entries) = user_builders.and_then(|builders| builders.read_dir().ok()) else { return Ok(()) };
    // Within another `exec`, its builder is among them. buildx would keep that builder's nodes of other architectures.
    for entry in entries.flatten().filter(|entry| entry.path().is_file() && entry.file_name() != Lease::BUILDER) {
        // One that was just removed, or that `sudo docker` made unreadable, is of no use to the command either.
        let Ok(content) = fs::read(entry.path()) else { continue };
        fs::write(instances.join(entry.file_name()), content).with_context(failed)?;
    }
    Ok(())
}

/// A daemon keeps a client's last build context under this id, and then receives only the changed files. buildx would
/// draw a new id for each command. This one stays the same for a checkout until the machine restarts.
fn client_id(checkout: &Path) -> String {
    let mut hasher = DefaultHasher::new();
    rustix::system::uname().nodename().hash(&mut hasher);
    fs::read("/proc/sys/kernel/random/boot_id").ok().hash(&mut hasher);
    checkout.canonicalize().ok().hash(&mut hasher);
    checkout.metadata().ok().map(|metadata| (metadata.dev(), metadata.ino())).hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_builders_of_the_user_are_copied_and_not_linked() {
        let scratch = tempfile::tempdir().unwrap();
        let (user, ours) = (scratch.path().join("user"), scratch.path().join("ours"));
        fs::create_dir_all(user.join("a-folder")).unwrap();
        fs::write(user.join("mine"), "{}").unwrap();
        create(&ours, Some(&user)).unwrap();
        assert_eq!(fs::read(ours.join("instances/mine")).unwrap(), b"{}");
        fs::write(ours.join("instances/mine"), "changed").unwrap();
        assert_eq!(fs::read(user.join("mine")).unwrap(), b"{}");
        create(&scratch.path().join("other"), Some(&scratch.path().join("missing"))).unwrap();
    }

    #[test]
    fn the_builder_of_an_enclosing_exec_is_not_copied() {
        let (outer, ours) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        fs::write(outer.path().join(Lease::BUILDER), "{}").unwrap();
        create(ours.path(), Some(outer.path())).unwrap();
        assert_eq!(ours.path().join("instances").read_dir().unwrap().count(), 0);
    }

    #[test]
    fn each_checkout_keeps_an_id_of_its_own() {
        let (one, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let first = client_id(one.path());
        fs::write(one.path().join("Dockerfile"), "FROM scratch").unwrap();
        assert_eq!(client_id(one.path()), first);
        assert_ne!(client_id(other.path()), first);
    }
}
