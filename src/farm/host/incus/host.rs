//! Whether this host and its Incus have what daemons need.
#![expect(clippy::disallowed_methods, reason = "shell: reads /proc")]

use std::collections::BTreeMap;

use serde::Deserialize;

use super::api::{Api, Config};
use super::error::IncusError;

/// All are in Incus 6.0.
const EXTENSIONS: [&str; 3] = ["network_bridge_acl", "instance_nic_bridged_port_isolation", "container_disk_shift"];

/// What Incus says of itself.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Server {
    api_extensions: Vec<String>,
    environment: Environment,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Environment {
    driver: String,
    server_clustered: bool,
    server_pid: u32,
    server_version: String,
}

impl Server {
    /// Asks Incus, and refuses one that cannot run this farm's daemons.
    pub(super) async fn check(api: &Api) -> Result<Self, IncusError> {
        let server: Self = api.get("").await?;
        server.judge()?;
        // Daemons are watched by their process ids, and dialled over a bridge.
        let pid = server.environment.server_pid;
        let namespace = |of: &str, kind| std::fs::read_link(format!("/proc/{of}/ns/{kind}")).ok();
        let is_shared = |kind| namespace(&pid.to_string(), kind) == namespace("self", kind);
        let name = std::fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
        if !(name.contains("incus") && is_shared("pid") && is_shared("net")) {
            let what = format!(
                "the Incus on \"{}\" runs in a different process or network namespace than `up`",
                api.socket().display()
            );
            return Err(IncusError::lacks(what, "run `up` on the host of Incus, and not in a container"));
        }
        Ok(server)
    }

    fn judge(&self) -> Result<(), IncusError> {
        let version = &self.environment.server_version;
        if let Some(missing) = EXTENSIONS.iter().find(|name| !self.api_extensions.iter().any(|has| has == *name)) {
            let what = format!("Incus \"{version}\" is missing the API extension \"{missing}\"");
            return Err(IncusError::lacks(what, "install Incus 6.0 or later"));
        }
        if self.environment.server_clustered {
            let what = "this Incus is a member of a cluster, whose other members have neither caches nor certificates";
            return Err(IncusError::lacks(what, "use a standalone Incus, or --runtime process"));
        }
        Ok(())
    }

    pub(super) fn has_virtual_machines(&self) -> bool {
        self.environment.driver.split('|').any(|driver| driver.trim() == "qemu")
    }
}

/// The pool for root disks: the one that is named, else that of the profile `default`.
pub(super) async fn pool(api: &Api, named: Option<&str>) -> Result<String, IncusError> {
    #[derive(Default, Deserialize)]
    struct Profile {
        devices: BTreeMap<String, Config>,
    }
    let profile: Profile = api.find("/profiles/default").await?.unwrap_or_default();
    let root = profile.devices.values().find(|device| device.get("path").is_some_and(|path| path == "/"));
    let urls: Option<Vec<String>> = api.get("/storage-pools").await?;
    let pools: Vec<_> = urls.iter().flatten().filter_map(|url| url.rsplit('/').next()).collect();
    choose(named.or_else(|| root?.get("pool").map(String::as_str)), &pools)
}

fn choose(named: Option<&str>, pools: &[&str]) -> Result<String, IncusError> {
    let others = format!("choose one of its pools with --incus-storage-pool: {}", pools.join(", "));
    match (named, pools) {
        (Some(pool), _) if pools.contains(&pool) => Ok(pool.to_owned()),
        (None, [only]) => Ok((*only).to_owned()),
        (_, []) => Err(IncusError::lacks(
            "Incus has no storage pool",
            format!("run `incus storage create {} dir`", named.unwrap_or("default")),
        )),
        (Some(pool), _) => Err(IncusError::lacks(format!("Incus has no storage pool \"{pool}\""), others)),
        (None, _) => Err(IncusError::lacks("the profile \"default\" of Incus has no root disk", others)),
    }
}

/// The processors and the bytes of memory that a daemon has: what flags say, else half of the host's.
pub(super) fn limits(cpus: Option<u16>, memory: Option<u64>) -> (u16, u64) {
    let all_cpus = std::thread::available_parallelism().map_or(1, |all| u16::try_from(all.get()).unwrap_or(u16::MAX));
    let system = rustix::system::sysinfo();
    let all_memory = system.totalram * u64::from(system.mem_unit);
    if cpus > Some(all_cpus) {
        tracing::warn!("--incus-cpus has no effect: this host has only {all_cpus} CPUs");
    }
    if memory > Some(all_memory) {
        tracing::warn!("--incus-memory has no effect: this host has only {} MiB", all_memory >> 20);
    }
    (cpus.unwrap_or((all_cpus / 2).max(2).min(all_cpus)), memory.unwrap_or(all_memory / 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_incus_lacks_is_named_with_its_mend() {
        let told = |error: IncusError| format!("{error}; {}", error.hint().unwrap());
        let mut server = Server { api_extensions: EXTENSIONS.map(str::to_owned).to_vec(), ..Server::default() };
        assert!(server.judge().is_ok() && !server.has_virtual_machines());
        server.environment = Environment { server_clustered: true, driver: "lxc | qemu".into(), ..<_>::default() };
        assert!(told(server.judge().unwrap_err()).contains("member of a cluster") && server.has_virtual_machines());
        server.api_extensions.remove(0);
        assert!(told(server.judge().unwrap_err()).ends_with("\"network_bridge_acl\"; install Incus 6.0 or later"));

        assert_eq!([choose(None, &["a"]).unwrap(), choose(Some("b"), &["a", "b"]).unwrap()], ["a", "b"]);
        assert!(told(choose(None, &[]).unwrap_err()).ends_with("run `incus storage create default dir`"));
        assert!(told(choose(Some("c"), &["a", "b"]).unwrap_err()).ends_with("--incus-storage-pool: a, b"));
        assert!(told(choose(None, &["a", "b"]).unwrap_err()).contains("has no root disk"));
    }
}
