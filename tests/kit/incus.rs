//! A real Incus server with a pool of folders. It shares the sandbox's processes and network, as `up` needs it to.
//!
//! It adds devices and rules to that network, so a test that starts one is serial.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU8, Ordering};

use anyhow::{Context as _, ensure};
use serde_json::Value;

use crate::file_system::mount;
use crate::host::{Farm, ROOM, Who};
use crate::image::Archive;
use crate::process::{Process, START};
use crate::registries::{Kind, Registry};
use crate::sandbox;
use crate::service::{finish, program};
use crate::tools::{self, Tools};

const SCRIPT: &str = include_str!("incus.sh");

/// What the host of an Incus may lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lack {
    /// `incus admin init` has not run.
    Pool,
    /// Root has subordinate ids for one container only.
    Ids,
    Programs(&'static [&'static str]),
}

/// An instance, as Incus tells of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    pub name: String,
    /// Its first process, while it runs.
    pub pid: Option<u32>,
    pub address: Option<String>,
}

/// It ends, with its instances and bridges, when it is dropped.
pub struct Incus {
    folder: PathBuf,
    client: PathBuf,
    server: Process,
}

impl Incus {
    pub async fn start(tools: &Tools) -> anyhow::Result<Self> {
        Self::start_without(tools, None).await
    }

    pub async fn start_without(tools: &Tools, lack: Option<Lack>) -> anyhow::Result<Self> {
        static NEXT: AtomicU8 = AtomicU8::new(0);
        let unpacked = tools::cache()?.join("incus");
        let client = unpacked.join("usr/bin/incus");
        ensure!(client.is_file(), "not installed: Incus\n\nhint: run `make tools`");
        let folder = Path::new(ROOM).join(format!("incus{}", NEXT.fetch_add(1, Ordering::Relaxed)));
        std::fs::create_dir_all(&folder)?;
        let ids = if lack == Some(Lack::Ids) { 65_536 } else { 1_000_000_000 };
        std::fs::write(folder.join("subids"), format!("root:1000000:{ids}\n"))?;

        let mut command = tools.command("unshare");
        command.args(["--mount", "--propagation=slave", "sh", "-c", SCRIPT, "incus.sh"]);
        command.arg(unpacked).arg(sandbox::cgroup()).env("INCUS_DIR", &folder);
        if let Some(Lack::Programs(hidden)) = lack {
            command.args(hidden);
        }
        let incus = Self { folder, client, server: Process::spawn("incusd", command)? };
        incus.ready().await?;
        incus.run(&["config", "set", "images.auto_update_interval=0"])?;
        if lack != Some(Lack::Pool) {
            incus.run(&["storage", "create", "default", "dir"])?;
            incus.run(&["profile", "device", "add", "default", "root", "disk", "path=/", "pool=default"])?;
        }
        Ok(incus)
    }

    async fn ready(&self) -> anyhow::Result<()> {
        self.server.wait_until(START, async || self.socket().exists() && self.get("/internal/ready").is_ok()).await
    }

    /// Ends the server as a crash would. Its instances go on.
    pub fn kill(&self) -> anyhow::Result<()> {
        self.server.kill()
    }

    pub async fn start_again(&self) -> anyhow::Result<()> {
        self.server.start_again()?;
        self.ready().await
    }

    pub fn socket(&self) -> PathBuf {
        self.folder.join("unix.socket")
    }

    /// Runs the stock client; what it printed.
    pub fn run(&self, arguments: &[&str]) -> anyhow::Result<String> {
        finish(Command::new(&self.client).env("INCUS_DIR", &self.folder).args(arguments))
    }

    /// What the REST API has at a path.
    pub fn get(&self, path: &str) -> anyhow::Result<Value> {
        let answer = self.run(&["query", path])?;
        Ok(if answer.trim().is_empty() { Value::Null } else { serde_json::from_str(&answer)? })
    }

    /// All instances, by name.
    pub fn instances(&self) -> anyhow::Result<Vec<Instance>> {
        let read = |line: &str| {
            let mut columns = line.split([',', ' ']).map(str::to_owned);
            let (name, pid) = (columns.next().unwrap_or_default(), columns.next().and_then(|pid| pid.parse().ok()));
            Instance { name, pid, address: columns.next().filter(|address| !address.is_empty()) }
        };
        Ok(self.run(&["list", "--format=csv", "--columns=np4"])?.lines().map(read).collect())
    }

    /// The running instance of a project of this farm.
    pub fn instance(&self, farm: &Farm, key: &str) -> anyhow::Result<Instance> {
        let state = farm.state.display().to_string();
        let is_of_farm =
            |name: &str| self.run(&["config", "get", name, "user.bko.state"]).is_ok_and(|at| at.trim() == state);
        let all = self.instances()?;
        let found = all.iter().find(|one| one.name.ends_with(&format!("-{key}")) && is_of_farm(&one.name));
        found.filter(|one| one.pid.is_some()).cloned().with_context(|| format!("none runs for {key}: {all:?}"))
    }

    /// A farm on this Incus that does not run yet.
    pub fn farm(&self, tools: &Tools, flags: &[&str]) -> anyhow::Result<Farm> {
        let mut farm = Farm::at(tools, Who::Root, flags, state_on_disk()?)?;
        move_to(tools, &self.socket(), &mut farm)?;
        Ok(farm)
    }
}

impl Drop for Incus {
    fn drop(&mut self) {
        let _ = self.run(&["stop", "--all", "--force"]);
        let _ = self.run(&["admin", "shutdown"]);
        let _ = self.server.kill();
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}

/// A place for a state folder on ext4. On tmpfs, BuildKit mounts its overlays in a container as on no real disk.
pub fn state_on_disk() -> anyhow::Result<PathBuf> {
    static NEXT: AtomicU8 = AtomicU8::new(0);
    let name = format!("incus-disk{}", NEXT.fetch_add(1, Ordering::Relaxed));
    Ok(mount(&name, &["mkfs.ext4", "-q"], 4 << 30)?.join("s"))
}

/// From its next start on, a farm runs on the Incus at this socket, with a subnet of its own and the stock image.
pub fn move_to(tools: &Tools, socket: &Path, farm: &mut Farm) -> anyhow::Result<()> {
    static NEXT: AtomicU8 = AtomicU8::new(100);
    farm.add_flag("--runtime=incus");
    farm.add_flag(&format!("--incus-socket={}", socket.display()));
    farm.add_flag(&format!("--incus-subnet=10.{}.0.0/23", NEXT.fetch_add(1, Ordering::Relaxed)));
    farm.add_flag(&format!("--buildkit-mirror={}", mirror(tools)?));
    Ok(())
}

/// A registry that has the image of `make tools` under the stock image's name.
fn mirror(tools: &Tools) -> anyhow::Result<String> {
    static IS_PUSHED: Mutex<bool> = Mutex::new(false);
    let host = Registry::shared(Kind::Distribution3).host();
    let mut is_pushed = IS_PUSHED.lock().unwrap();
    if !*is_pushed {
        let image = Archive::open(tools.file("buildkit-rootless.tar"))?;
        let mut copy = program("skopeo");
        copy.args(["copy", "--quiet", "--dest-tls-verify=false", "--dest-compress-level=1"]);
        copy.arg(format!("docker-archive:{}", image.path().display()));
        finish(copy.arg(format!("docker://{}", image.reference().replacen("docker.io", &host, 1))))?;
        *is_pushed = true;
    }
    Ok(host)
}
