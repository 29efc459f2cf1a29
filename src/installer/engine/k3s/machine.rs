//! Whether this machine can become a server, for `cluster setup`. IO: reads `/proc`, and keeps setup's lock and notes.

use std::collections::BTreeSet;
use std::fs::{File, TryLockError};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use bko_base::error::{Failure, failed};
use bko_base::printable;
use bko_base::quantity::size;

use super::files::Files;
use super::memory::Memory;
use crate::collect::host;

/// What `cluster setup` keeps on the host while it is unfinished.
pub(super) const STATE_FOLDER: &str = "/var/lib/bko-install";
const ANSWERS: &str = "/var/lib/bko-install/setup.json";
const LOCK: &str = "/run/bko-install-setup.lock";
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// The machine that this process runs on.
pub struct Machine {
    pub(super) files: Files,
}

/// Keeps a second setup away. A child process that has the file open holds the lock even if this process is killed.
#[derive(Debug)]
pub struct Lock(pub(super) File);

impl Drop for Lock {
    fn drop(&mut self) {
        // A daemon that k3s's installer has started may still have the file open.
        let _ = self.0.unlock();
    }
}

impl Machine {
    /// This machine, if the process may change it.
    ///
    /// # Errors
    /// The process is not root.
    pub fn as_root() -> Result<Self, Failure> {
        if !rustix::process::geteuid().is_root() {
            return Err(failed("`cluster setup` needs root").hint("run it as root, or with `sudo --preserve-env`"));
        }
        Ok(Self { files: Files::new("/") })
    }

    /// Waits until no other setup runs, and no installer that a killed one has left. Calls `on_wait` if it has to wait.
    ///
    /// # Errors
    /// The lock's file cannot be used.
    pub async fn lock(&self, on_wait: impl FnOnce()) -> Result<Lock, Failure> {
        let opened = File::options().read(true).append(true).create(true).mode(0o600).open(self.files.locate(LOCK));
        let (file, mut on_wait) = (opened.with_context(|| format!("cannot open \"{LOCK}\""))?, Some(on_wait));
        loop {
            match file.try_lock() {
                Ok(()) => return Ok(Lock(file)),
                Err(TryLockError::Error(error)) => return Err(failed(format!("cannot lock \"{LOCK}\": {error}"))),
                Err(TryLockError::WouldBlock) => {}
            }
            if let Some(on_wait) = on_wait.take() {
                on_wait();
            }
            tokio::time::sleep(LOCK_RETRY_INTERVAL).await;
        }
    }

    /// The answers of a setup that has not finished.
    ///
    /// # Errors
    /// Their file cannot be read or parsed.
    pub fn answers<T: serde::de::DeserializeOwned>(&self) -> Result<Option<T>, Failure> {
        let Some(text) = self.files.read(ANSWERS)? else { return Ok(None) };
        serde_json::from_str(&text)
            .map_err(|error| failed(format!("cannot parse \"{ANSWERS}\": {error}")).hint(Self::forget_hint()))
    }

    /// Keeps the answers for the next run, in case this one does not finish.
    ///
    /// # Errors
    /// Their file cannot be written.
    pub fn store_answers(&self, answers: &impl serde::Serialize) -> Result<(), Failure> {
        self.files.replace(ANSWERS, &serde_json::to_string(answers)?)
    }

    /// Forgets the answers, once the installation has them.
    ///
    /// # Errors
    /// Their file cannot be removed.
    pub fn forget_answers(&self) -> Result<(), Failure> {
        self.files.remove(ANSWERS)
    }

    /// How a person makes setup forget the answers.
    pub fn forget_hint() -> String {
        format!("delete {ANSWERS} to start anew")
    }

    /// The profile that suits the machine's memory.
    ///
    /// # Errors
    /// `/proc/meminfo` cannot be read.
    pub fn profile(&self) -> Result<&'static str, Failure> {
        Ok(Memory::read(&self.files)?.profile())
    }

    /// The IPv4 addresses at which other machines may reach this one. The k3s that setup installs serves no IPv6.
    ///
    /// # Errors
    /// The kernel's routing table cannot be read.
    pub fn addresses(&self) -> Result<BTreeSet<IpAddr>, Failure> {
        let table = self.files.read("/proc/net/fib_trie")?.unwrap_or_default();
        // Each address is on the line before the type of its route.
        let pairs = table.lines().zip(table.lines().skip(1)).filter(|(_, route)| route.trim() == "/32 host LOCAL");
        let local = pairs.filter_map(|(leaf, _)| leaf.split_whitespace().last()?.parse::<Ipv4Addr>().ok());
        // 10.42.0.0/16 is k3s's network of pods.
        let is_inner = |ip: &Ipv4Addr| ip.is_loopback() || ip.is_link_local() || ip.octets().starts_with(&[10, 42]);
        Ok(local.filter(|ip| !is_inner(ip)).map(IpAddr::from).collect())
    }

    /// Fails if the machine has too little memory for the platform.
    ///
    /// # Errors
    /// With the amount that it has.
    pub fn require_memory(&self) -> Result<(), Failure> {
        let memory = Memory::read(&self.files)?;
        if !memory.is_enough() {
            let error = format!("this server has only {} of memory", size(u64::try_from(memory.total_mib << 20)?));
            return Err(failed(error).hint("use a server with at least 2 GB of memory"));
        }
        Ok(())
    }

    /// Fails unless the disk of `folder`, which need not exist yet, has this much free space.
    pub(super) fn require_disk(&self, folder: &str, bytes: u64) -> Result<(), Failure> {
        let path = self.files.locate(folder);
        let disk = path.ancestors().find_map(|path| rustix::fs::statvfs(path).ok());
        let free = disk.map_or(0, |disk| disk.f_bavail.saturating_mul(disk.f_frsize));
        if free < bytes {
            let error = format!("the disk of {folder} has only {} free, and setup needs {}", size(free), size(bytes));
            return Err(failed(error).hint("delete files, or enlarge the disk; 40 GB leave space for apps and builds"));
        }
        Ok(())
    }

    /// Fails if a program listens on this port for other machines.
    ///
    /// # Errors
    /// With the name of the program.
    pub fn require_port(&self, port: u16) -> Result<(), Failure> {
        for table in ["/proc/net/tcp", "/proc/net/tcp6"] {
            let table = self.files.read(table)?.unwrap_or_default();
            let Some((_, inode)) = host::listeners(&table).find(|(taken, _)| *taken == port) else { continue };
            let holder = self.holder(inode).unwrap_or_else(|| "another program".to_owned());
            let hint = "stop that program permanently, for example with `systemctl disable --now NAME`";
            return Err(failed(format!("port {port} is used by {holder}")).hint(hint));
        }
        Ok(())
    }

    /// The process that has a socket open. Of a server and its workers, the server has the lowest ID.
    fn holder(&self, inode: &str) -> Option<String> {
        let socket = format!("socket:[{inode}]");
        let is_socket = |path: &String| self.files.locate(path).read_link().is_ok_and(|to| to == Path::new(&socket));
        let has_socket =
            |id: &u32| self.files.list(&format!("/proc/{id}/fd")).is_ok_and(|all| all.iter().any(is_socket));
        let entries = self.files.list("/proc").ok()?;
        let ids = entries.iter().filter_map(|path| path.strip_prefix("/proc/")?.parse::<u32>().ok());
        let id = ids.filter(has_socket).min()?;
        let name = self.files.read(&format!("/proc/{id}/comm")).ok()??;
        Some(format!("{} (process {id})", printable::line(name.trim(), 40)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(root: &tempfile::TempDir, files: &[(&str, &str)]) -> Machine {
        let machine = Machine { files: Files::new(root.path()) };
        for (path, text) in files {
            machine.files.replace(path, text).unwrap();
        }
        machine
    }

    fn error(result: Result<(), Failure>) -> String {
        result.unwrap_err().into_problem().error
    }

    #[test]
    fn a_server_that_is_sold_with_2_gb_has_enough_memory() {
        let root = tempfile::tempdir().unwrap();
        let with = |kib: u32| machine(&root, &[("/proc/meminfo", &format!("MemTotal: {kib} kB\n"))]).require_memory();
        with(1_960_000).unwrap();
        assert_eq!(error(with(1_572_864)), "this server has only 1.5 GiB of memory");
    }

    #[test]
    fn the_disk_of_a_folder_is_checked_before_the_folder_exists() {
        let root = tempfile::tempdir().unwrap();
        let machine = machine(&root, &[]);
        machine.require_disk("/var/lib/rancher/k3s", 1).unwrap();
        assert!(error(machine.require_disk("/big", 1 << 60)).starts_with("the disk of /big has only "));
    }

    #[test]
    fn a_taken_port_is_named_with_its_program() {
        let root = tempfile::tempdir().unwrap();
        let table = "0: 00000000:0050 00000000:0000 0A 0:0 00:0 0 0 0 4711 1\n\
                     1: 00000000:192B 00000000:0000 0A 0:0 00:0 0 0 0 4712 1\n";
        let machine = machine(&root, &[("/proc/net/tcp", table), ("/proc/99/comm", "nginx\n")]);
        for folder in ["/proc/99/fd", "/proc/100/fd"] {
            machine.files.create_private_folder(folder).unwrap();
            std::os::unix::fs::symlink("socket:[4711]", machine.files.locate(folder).join("6")).unwrap();
        }
        assert_eq!(error(machine.require_port(80)), "port 80 is used by nginx (process 99)");
        assert_eq!(error(machine.require_port(6443)), "port 6443 is used by another program");
        machine.require_port(443).unwrap();
    }

    #[test]
    fn the_addresses_are_those_that_other_machines_reach() {
        let root = tempfile::tempdir().unwrap();
        let leaf = |address: &str| format!("     |-- {address}\n        /32 host LOCAL\n");
        let table = ["127.0.0.1", "10.42.0.1", "203.0.113.7"].map(leaf).concat()
            + "     |-- 203.0.113.255\n        /32 link BROADCAST\n";
        let addresses = machine(&root, &[("/proc/net/fib_trie", &table)]).addresses().unwrap();
        assert_eq!(Vec::from_iter(addresses), [IpAddr::from([203, 0, 113, 7])]);
    }

    #[tokio::test]
    async fn a_second_setup_waits_for_the_first() {
        let root = tempfile::tempdir().unwrap();
        let machine = machine(&root, &[(LOCK, "")]);
        let mut first = Some(machine.lock(|| panic!("nobody has the lock")).await.unwrap());
        machine.lock(|| first = None).await.unwrap();
        assert!(first.is_none());
    }
}
