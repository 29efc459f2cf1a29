//! The preparation of a daemon's cache, run by a real shell on folders as the kubelet leaves them.
#![allow(clippy::unwrap_used, reason = "helpers of tests, outside of #[test] functions")]

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

use bko_farm_core::cache_folder::{Owners, Preparation};
use tempfile::TempDir;

const SETGID: u32 = 0o2000;

struct Volume(TempDir);

impl Volume {
    fn new(mode: u32) -> Self {
        let volume = Self(tempfile::tempdir().unwrap());
        fs::create_dir_all(volume.path("lost+found")).unwrap();
        fs::set_permissions(volume.path(""), Permissions::from_mode(mode)).unwrap();
        // What maps ids in a pod. The node tier runs the real one.
        let stand_in = volume.0.path().join("rootlesskit");
        std::os::unix::fs::symlink("/usr/bin/env", stand_in).unwrap();
        volume
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("volume").join(name)
    }

    /// Puts a script on the path.
    fn install(&self, name: &str, script: &str) {
        // Written by a child, since another thread's fork could keep the file open and make it busy.
        let write = ["-c", r#"echo "$1" >"$0" && chmod +x "$0""#, name, script];
        assert!(Command::new("sh").args(write).current_dir(self.0.path()).status().unwrap().success());
    }

    /// As BuildKit does.
    fn fill(&self) {
        fs::create_dir_all(self.path("runc-overlayfs/snapshots")).unwrap();
        for file in ["cache.db", "runc-overlayfs/snapshots/layer"] {
            fs::write(self.path(file), "").unwrap();
        }
    }

    fn is_filled(&self) -> bool {
        let found = ["cache.db", "runc-overlayfs/snapshots/layer"].map(|file| self.path(file).exists());
        assert_eq!(found[0], found[1], "a database and its layers stay or go together");
        found[0]
    }

    fn has_setgid(&self, name: &str) -> bool {
        fs::metadata(self.path(name)).unwrap().mode() & SETGID != 0
    }

    fn prepare(&self, owners: Owners) -> String {
        self.prepare_with(owners, None, &[])
    }

    /// Returns the report.
    fn prepare_with(&self, owners: Owners, root: Option<&str>, env: &[(&str, &str)]) -> String {
        let (volume, report) = (self.path("").display().to_string(), self.0.path().join("report"));
        let preparation = Preparation { volume: &volume, root, owners, snapshotters: &["overlayfs", "fuse-overlayfs"] };
        let words = preparation.command();
        assert!(!words[2].contains("$$") && !words[2].contains("$("), "the kubelet would expand it");
        let words = words.iter().map(|word| word.replace("/dev/termination-log", report.to_str().unwrap()));
        let mut command = Command::new("env");
        command.args(words).env_clear().env("PATH", format!("{}:/usr/bin:/bin", self.0.path().display()));
        let output = command.envs(env.iter().copied()).output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        let mut names = fs::read_dir(self.path("")).unwrap().map(|entry| entry.unwrap().file_name());
        assert!(!names.any(|name| name.to_string_lossy().contains("discarded")));
        assert!(self.path("lost+found").exists());
        fs::read_to_string(report).unwrap()
    }
}

#[test]
#[ignore = "needs grep; run make test"]
fn a_copy_loses_the_builds_of_its_project_and_keeps_its_own() {
    let volume = Volume::new(0o755);
    volume.fill();
    let (path, report) = (volume.path("").display().to_string(), volume.0.path().join("report"));
    let preparation = Preparation { volume: &path, root: None, owners: Owners::Root, snapshotters: &["overlayfs"] };
    let keeps_builds = |key: &str| {
        fs::create_dir_all(volume.path(".bko-history.any")).unwrap();
        fs::write(volume.path("history.db"), "").unwrap();
        let words = preparation.command_of_copy(&key.parse().unwrap());
        let words = words.iter().map(|word| word.replace("/dev/termination-log", report.to_str().unwrap()));
        assert!(Command::new("env").args(words).status().unwrap().success() && volume.is_filled());
        [".bko-history.any", "history.db"].map(|name| volume.path(name).exists())
    };
    assert_eq!(keeps_builds("c1p0123456789abcdef"), [false; 2]);
    assert_eq!(keeps_builds("c1p0123456789abcdef"), [true; 2], "at its next start");
    assert_eq!(keeps_builds("forkp0123456789abcdef"), [false; 2], "a copy of a copy");
}

#[test]
#[ignore = "needs grep; run make test"]
fn no_folder_of_a_worker_inherits_the_setgid_bit_and_the_volume_keeps_it() {
    let volume = Volume::new(0o2775);
    volume.prepare(Owners::Rootless);
    volume.fill();
    assert!(volume.has_setgid("") && !volume.has_setgid("runc-fuse-overlayfs"));
    assert!(!volume.has_setgid("runc-overlayfs/snapshots"));

    let elsewhere = Volume::new(0o2775);
    elsewhere.prepare_with(Owners::Root, elsewhere.path("state").to_str(), &[]);
    assert!(!elsewhere.has_setgid("state/runc-overlayfs"));
}

#[test]
#[ignore = "needs grep; run make test"]
fn a_cache_with_the_bit_is_discarded_once_and_one_without_is_kept() {
    for (mode, is_kept) in [(0o2775, false), (0o777, true)] {
        let volume = Volume::new(mode);
        volume.fill();
        volume.prepare(Owners::Rootless);
        assert_eq!(volume.is_filled(), is_kept, "{mode:o}");
        volume.fill();
        volume.prepare(Owners::Rootless);
        assert!(volume.is_filled() && !volume.has_setgid("runc-overlayfs/snapshots"), "{mode:o}");
    }
}

#[test]
#[ignore = "needs grep; run make test"]
fn a_cache_serves_only_the_owners_that_filled_it() {
    let all = [Owners::Rootless, Owners::Userns, Owners::Root];
    for (before, after) in all.into_iter().flat_map(|before| all.map(|after| (before, after))) {
        let volume = Volume::new(0o777);
        volume.prepare(before);
        volume.fill();
        volume.prepare(after);
        assert_eq!(volume.is_filled(), before == after, "{before:?}, then {after:?}");
    }
}

#[test]
#[ignore = "needs root and grep; run make test"]
fn an_unmarked_cache_of_another_user_is_discarded() {
    let volume = Volume::new(0o777);
    volume.fill();
    // Only root can give a folder away.
    let is_given = chown(volume.path("runc-overlayfs"), Some(54_321), None).is_ok();
    volume.prepare(Owners::Root);
    assert_eq!(volume.is_filled(), !is_given);
}

#[test]
#[ignore = "needs grep; run make test"]
fn the_report_tells_of_the_volume_and_of_the_key_but_not_the_key() {
    let key = [("AWS_ACCESS_KEY_ID", "id")];
    assert_eq!(Volume::new(0o2775).prepare_with(Owners::Root, None, &key), "setgid-volume\n");
    assert_eq!(Volume::new(0o777).prepare(Owners::Root), "no-bucket-key\n");
}

/// Runs a daemon's container, and returns its process id too. The daemon prints its own id, its arguments, and what it
/// finds on the volume.
fn start_daemon(volume: &Volume, root: Option<&str>) -> (u32, Output) {
    volume.install("buildkitd", "#!/bin/sh\nfor word in $$ \"$@\"; do echo \"$word\"; done; ls volume");
    let (path, snapshotters) = (volume.path("").display().to_string(), ["overlayfs", "fuse-overlayfs"]);
    let preparation = Preparation { volume: &path, root, owners: Owners::Rootless, snapshotters: &snapshotters };
    let words = preparation.command_of_daemon();
    assert!(words.iter().all(|word| !word.contains("$$") && !word.contains("$(")), "the kubelet would expand it");
    let mut command = Command::new("env");
    command.args(words).args(["--addr", "a b"]).current_dir(volume.0.path());
    command.env_clear().env("PATH", format!("{}:/usr/bin:/bin", volume.0.path().display()));
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    (child.id(), child.wait_with_output().unwrap())
}

#[test]
#[ignore = "needs grep; run make test"]
fn a_daemons_container_prepares_its_cache_and_then_becomes_the_daemon() {
    let volume = Volume::new(0o2775);
    volume.fill();
    let (id, output) = start_daemon(&volume, None);
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    let printed = String::from_utf8(output.stdout).unwrap();
    let (first, of_daemon) = printed.split_once('\n').unwrap();
    assert!(first.starts_with("discarding the cache"), "{printed}");
    assert_eq!(of_daemon, format!("{id}\n--addr\na b\nlost+found\nrunc-fuse-overlayfs\nrunc-overlayfs\n"));
    assert!(!volume.is_filled() && !volume.has_setgid("runc-overlayfs"));
}

#[test]
fn no_daemon_starts_on_a_cache_that_could_not_be_prepared() {
    let volume = Volume::new(0o755);
    volume.fill();
    let (_, output) = start_daemon(&volume, volume.path("cache.db/below").to_str());
    assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("mkdir"), "{output:?}");
}

const FORK: &str = "forkp0123456789abcdef";

impl Volume {
    /// A cache with the log of one build, whose path is returned too. `version` ends the log's media type.
    fn with_log(version: &str) -> (Self, PathBuf) {
        let (volume, digest) = (Self::new(0o755), "ab".repeat(32));
        volume.fill();
        let log = volume.path("runc-overlayfs/content/blobs/sha256").join(&digest);
        fs::create_dir_all(log.parent().unwrap()).unwrap();
        fs::write(&log, "a secret").unwrap();
        let record = format!("application/vnd.buildkit.status.{version}\x12Gsha256:{digest}");
        fs::write(volume.path("history.db"), [b"_version\0\xff", record.as_bytes(), b"\x18\x9a\x07"].concat()).unwrap();
        (volume, log)
    }

    /// Puts a `grep` on the path that finds nothing unless the condition holds.
    fn let_grep_match_only_if(&self, condition: &str) {
        self.install("grep", &format!("#!/bin/sh\n{condition} || exit 1\nexec /bin/busybox grep \"$@\""));
    }

    fn prepare_copy(&self, key: &str) {
        let (volume, report) = (self.path("").display().to_string(), self.0.path().join("report"));
        let preparation = Preparation { volume: &volume, root: None, owners: Owners::Root, snapshotters: &[] };
        let words = preparation.command_of_copy(&key.parse().unwrap());
        assert!(!words[2].contains("$$") && !words[2].contains("$("), "the kubelet would expand it");
        let words = words.iter().map(|word| word.replace("/dev/termination-log", report.to_str().unwrap()));
        let path = format!("{}:/usr/bin:/bin", self.0.path().display());
        let output = Command::new("env").args(words).env_clear().env("PATH", path).output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        let mut names = fs::read_dir(self.path("")).unwrap().map(|entry| entry.unwrap().file_name());
        assert!(!names.any(|name| name.to_string_lossy().contains("discarded")));
    }
}

#[test]
#[ignore = "needs BusyBox; run make test"]
fn a_fork_loses_the_logs_and_keeps_the_layers_where_grep_assumes_utf8_as_under_musl() {
    let (volume, log) = Volume::with_log("v0");
    volume.let_grep_match_only_if(r#"[ "$LC_ALL" = C ]"#);
    volume.prepare_copy(FORK);
    assert!(!log.exists() && volume.is_filled());
}

#[test]
#[ignore = "needs BusyBox; run make test"]
fn a_fork_starts_empty_if_the_logs_cannot_be_found() {
    for (version, grep_works) in [("v0", "false"), ("v9", "true")] {
        let (volume, log) = Volume::with_log(version);
        volume.let_grep_match_only_if(grep_works);
        volume.prepare_copy(FORK);
        assert!(!log.exists() && !volume.is_filled() && !volume.path("history.db").exists(), "{version}");
    }
    let (volume, _) = Volume::with_log("v9");
    assert!(bko_farm::companion::harvest::forget_builds(&volume.path(""), FORK).is_err());
    fs::write(volume.path("history.db"), b"\xff_records\0_version").unwrap();
    volume.prepare_copy(FORK);
    assert!(volume.is_filled(), "a history without builds has no logs to find");
}

#[test]
#[ignore = "needs grep; run make test"]
fn a_fork_that_an_earlier_release_prepared_is_emptied_once() {
    for (key, keeps_cache) in [(FORK, false), ("c1p0123456789abcdef", true)] {
        let (volume, log) = Volume::with_log("v0");
        fs::remove_file(volume.path("history.db")).unwrap();
        fs::write(volume.path(&format!(".bko-copy.{key}")), "").unwrap();
        volume.prepare_copy(key);
        assert_eq!([log.exists(), volume.is_filled()], [keeps_cache; 2], "{key}");
        volume.fill();
        volume.prepare_copy(key);
        assert!(volume.is_filled(), "{key}");
    }
}
