//! Pools of ZFS on files of the sandbox, kept by `zfs-fuse`.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;
use tokio::sync::OnceCell;

use crate::DEADLINE;
use crate::host::{PROGRAMS, ROOM, printed};
use crate::process::Process;
use crate::tools::Tools;

/// Its socket has a fixed path, so a sandbox has one.
static DAEMON: OnceCell<Process> = OnceCell::const_new();

/// Makes a pool, and returns where its top dataset is mounted. From then on farms find `zfs` on their `PATH`.
pub async fn pool(tools: &Tools, name: &str, bytes: u64) -> anyhow::Result<PathBuf> {
    DAEMON.get_or_try_init(|| start(tools)).await?;
    let (image, top) = (Path::new(ROOM).join(format!("{name}.img")), Path::new(ROOM).join(name));
    std::fs::File::create(&image)?.set_len(bytes)?;
    printed(program("zpool").args(["create", "-m"]).arg(&top).arg(name).arg(image).output()?)?;
    Ok(top)
}

/// Runs `zfs` with the words of a line, and returns its output.
pub fn zfs(line: &str) -> anyhow::Result<String> {
    let output = program("zfs").args(line.split(' ')).output()?;
    let stdout = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    printed(output).with_context(|| format!("zfs {line}"))?;
    Ok(stdout)
}

/// The value of a property.
pub fn property(name: &str, dataset: &str) -> anyhow::Result<String> {
    zfs(&format!("get -H -p -o value {name} {dataset}"))
}

/// The datasets and snapshots below a dataset, without its name.
pub fn below(parent: &str) -> anyhow::Result<Vec<String>> {
    let (all, prefix) = (zfs(&format!("list -H -o name -t all -r {parent}"))?, format!("{parent}/"));
    let mut names: Vec<_> = all.lines().filter_map(|name| name.strip_prefix(&prefix)).map(str::to_owned).collect();
    names.sort();
    Ok(names)
}

/// Never the machine's own program, which would reach its own pools.
fn program(name: &str) -> Command {
    Command::new(Path::new(PROGRAMS).join(name))
}

async fn start(tools: &Tools) -> anyhow::Result<Process> {
    let unpacked = tools.file("zfs-fuse");
    for name in ["zfs", "zpool"] {
        // A file that this process has written may be open in a child of another test, and cannot be run then.
        let copied = Command::new("cp").arg(unpacked.join(name)).arg(PROGRAMS).output()?;
        printed(copied).context("zfs-fuse is not installed: run `make tools`")?;
    }
    // It would import the pools that the machine has noted there.
    std::fs::create_dir_all("/var/lib/zfs")?;
    printed(Command::new("mount").args(["-t", "tmpfs", "tmpfs", "/var/lib/zfs"]).output()?)?;
    let mut command = Command::new(unpacked.join("zfs-fuse"));
    command.env("LD_LIBRARY_PATH", &unpacked).args(["--no-daemon", "--no-kstat-mount", "--enable-xattr"]);
    command.args(["--fuse-mount-options", "default_permissions"]);
    let daemon = Process::spawn("zfs-fuse", command)?;
    daemon.wait_until(DEADLINE, async || zfs("list").is_ok()).await?;
    Ok(daemon)
}
