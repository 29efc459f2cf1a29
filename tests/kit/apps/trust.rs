//! The files by which the node's runtimes trust registries.

use anyhow::{Result, ensure};
use bko_apps_core::config::NAMESPACE;

use crate::apps::world::write;

/// Where the node's containerd looks for registries.
pub const CONTAINERD: &str = "/run/bko/containerd/registries";
/// The node has no CRI-O.
pub const CRIO: &str = "/run/bko/crio";
/// The name, size, time and mode of every file there.
pub const FILES: &str = "find /run/bko/containerd/registries /run/bko/crio -type f -printf '%p %s %T@ %m\\n' | sort";

/// Files beside those that the DaemonSet will write.
pub fn leave_files_of_others() -> Result<()> {
    write(&format!("{CONTAINERD}/other.example.org/hosts.toml"), "server = \"https://other.example.org\"\n")?;
    write(&format!("{CRIO}/registries.conf.d/10-other.conf"), "[[registry]]\nlocation = \"other.example.org\"\n")?;
    let files = std::process::Command::new("sh").args(["-c", FILES]).output()?.stdout;
    ensure!(!String::from_utf8_lossy(&files).contains(NAMESPACE), "the node knows the registry already");
    write("files-before", files)
}
