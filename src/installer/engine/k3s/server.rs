//! Brings this machine from any state to a running k3s server with our settings, for `cluster setup`.
//!
//! In: the host's files. Out: a cluster that is ready for `init`. IO: files, the service manager, k3s's API server.

use std::path::Path;
use std::time::Duration;

use bko_base::error::{Code, Failure, failed, not_ready, refused};
use k8s_openapi::api::core::v1::{Node, Pod, Service};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::api::ListParams;
use kube::{Api, Client, ResourceExt as _};

use super::config::Config;
use super::files::Files;
use super::installer::{Installer, MARKER};
use super::machine::{Lock, Machine};
use super::plan::Plan;
use super::{apply, programs};
use crate::cli::{Global, connect, report};

/// k3s writes it when it starts.
pub const KUBECONFIG: &str = "/etc/rancher/k3s/k3s.yaml";

const API_PORT: u16 = 6443;
const OPENRC: &str = "/sbin/openrc-run";

/// The free disk space that k3s needs with its images, and that the platform's images need.
const K3S_BYTES: u64 = 2 << 30;
const PLATFORM_BYTES: u64 = 3 << 30;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const START_TIMEOUT: Duration = Duration::from_secs(600);
const ADD_ONS_TIMEOUT: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// k3s on this machine as it was found, and what it lacks.
pub struct K3s<'a> {
    machine: &'a Machine,
    config: Config,
    settings: Plan,
    is_missing: bool,
    installer: Option<Installer>,
    /// Whether it is installed, and its API server does not answer.
    is_down: bool,
}

/// A client of this machine's k3s, if that answers. `global` must name [`KUBECONFIG`].
pub async fn reach(global: &Global) -> Option<Client> {
    let connected = async {
        let client = connect::connect(global).await.ok()?;
        client.request_text(http::Request::get("/readyz").body(Vec::new()).ok()?).await.ok()?;
        Some(client)
    };
    tokio::time::timeout(REQUEST_TIMEOUT, connected).await.ok().flatten()
}

/// Whether the installer was cut off. A k3s that has started since then has a complete service, which is kept.
fn is_unfinished(files: &Files) -> bool {
    files.exists(MARKER) && !files.exists(KUBECONFIG)
}

impl<'a> K3s<'a> {
    /// Looks at the machine, and writes nothing. `is_answering` is the result of [`reach`].
    ///
    /// # Errors
    /// k3s's configuration cannot be understood, or the machine is an agent.
    pub async fn find(machine: &'a Machine, is_answering: bool) -> Result<Self, Failure> {
        let files = &machine.files;
        let config = if is_unfinished(files) { Config::without_service(files)? } else { Config::read(files, false)? };
        if config.is_agent {
            return Err(refused(format!("service \"{}\" runs a k3s agent of another server", config.service))
                .hint("run `cluster setup` on a server of its own; an agent needs only `cluster prepare`"));
        }
        let mut settings = Plan::new(files, &config, true).await?;
        let is_missing = !config.is_installed && !is_answering;
        if is_missing {
            settings.next.retain(|step| !step.starts_with("install k3s") && !step.starts_with("restart k3s"));
        }
        let is_down = config.is_installed && !is_answering;
        Ok(Self { machine, config, settings, is_missing, installer: None, is_down })
    }

    /// Checks what k3s needs, and gets its installer if it is missing. Returns all faults.
    pub async fn check(&mut self, k3s_files: Option<&Path>, has_platform: bool) -> Vec<Failure> {
        let (machine, mut faults) = (self.machine, Vec::new());
        if !has_platform && !self.is_down {
            let bytes = PLATFORM_BYTES + if self.is_missing { K3S_BYTES } else { 0 };
            faults.extend(machine.require_disk(&self.config.data_folder, bytes).err());
        }
        if (self.is_missing || self.is_down) && !machine.files.has_systemd() && !machine.files.exists(OPENRC) {
            let hint = "use a virtual machine or a server, not a container";
            faults.push(failed("neither systemd nor OpenRC runs here, and k3s needs one of them").hint(hint));
        }
        if self.is_missing {
            faults.extend(machine.require_port(API_PORT).err());
            match Installer::open(&machine.files, k3s_files).await {
                Ok(installer) => self.installer = Some(installer),
                Err(fault) => faults.push(fault),
            }
        }
        faults
    }

    /// Whether k3s may have an installation that cannot be read until it has started.
    pub fn is_down(&self) -> bool {
        self.is_down
    }

    /// What [`prepare`](Self::prepare) changes, in the words of `cluster prepare`. Empty if nothing.
    pub fn describe_settings(&self) -> String {
        if self.settings.has_changes() { apply::describe(&self.settings) } else { String::new() }
    }

    /// What [`start`](Self::start) does.
    pub fn describe_start(&self) -> String {
        match &self.installer {
            Some(installer) => format!("{}, and start it", installer.describe()),
            None if self.is_down => "start the k3s that is installed".to_owned(),
            None => "keep the k3s that is running".to_owned(),
        }
    }

    /// What a person should know before the changes, or has to do after them.
    pub fn notes(&self) -> Vec<String> {
        let loses_traefik = !self.is_missing && !self.config.disables_traefik;
        let traefik = loses_traefik.then(|| "whatever k3s's Traefik serves becomes unreachable".to_owned());
        traefik.into_iter().chain(self.settings.next.iter().cloned()).collect()
    }

    /// Does what `cluster prepare` does.
    ///
    /// # Errors
    /// A file cannot be written, or `systemctl` fails.
    pub async fn prepare(&self) -> Result<(), Failure> {
        apply::apply(&self.settings, &self.machine.files, &self.config).await
    }

    /// Installs k3s if it is missing, starts it, and waits until its node and its add-ons are ready.
    ///
    /// # Errors
    /// The installer fails, or k3s does not get ready.
    pub async fn start(&self, lock: &Lock, global: &Global) -> Result<Client, Failure> {
        let (files, service) = (&self.machine.files, &self.config.service);
        if let Some(installer) = &self.installer {
            installer.run(files, &self.config.data_folder, lock, global.quiet).await?;
        } else if files.exists(MARKER) {
            files.remove(MARKER)?;
        }
        let log = if files.has_systemd() {
            format!("`journalctl --unit {service}`")
        } else {
            format!("/var/log/{service}.log")
        };
        let hint = format!("{log} shows why; fix that, and run the same command again");
        if self.is_missing || self.config.is_installed {
            start_service(files, service).await.map_err(|error| Failure::new(Code::Failed, error).hint(&hint))?;
        }
        let ready = tokio::time::timeout(START_TIMEOUT, wait_for_node(global)).await;
        let minutes = START_TIMEOUT.as_secs() / 60;
        let client = ready.map_err(|_| not_ready(format!("k3s is not ready after {minutes} minutes")).hint(hint))?;
        // The owner may have replaced an add-on. If that is not the cause, `init` names what is missing.
        let _ = tokio::time::timeout(ADD_ONS_TIMEOUT, wait_for_add_ons(&client, global)).await;
        Ok(client)
    }
}

/// Each of these commands leaves a running k3s alone.
async fn start_service(files: &Files, service: &str) -> anyhow::Result<()> {
    let unit = format!("{service}.service");
    if files.has_systemd() {
        if !programs::is_enabled_and_active(&unit).await {
            programs::run("systemctl", &["enable", &unit]).await?;
            programs::run("systemctl", &["start", "--no-block", &unit]).await?;
        }
    } else if files.exists(OPENRC) {
        programs::run("rc-update", &["add", service, "default"]).await?;
        programs::run("rc-service", &[service, "start"]).await?;
    }
    Ok(())
}

async fn wait_for_node(global: &Global) -> Client {
    let is_ready = |node: &Node| {
        let mut conditions = node.status.iter().flat_map(|status| status.conditions.iter().flatten());
        conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
    };
    loop {
        if let Some(client) = reach(global).await
            && let Ok(nodes) = Api::<Node>::all(client.clone()).list(&ListParams::default()).await
            && nodes.items.iter().any(is_ready)
        {
            return client;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// k3s adds and removes its add-ons some time after its start. What `init` reads of them stays in the installation.
async fn wait_for_add_ons(client: &Client, global: &Global) {
    let mut last = None;
    while let Some(awaited) = awaited_add_on(client).await {
        if last.replace(awaited) != Some(awaited) {
            report::message(global, &format!("waiting for {awaited}"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn awaited_add_on(client: &Client) -> Option<&'static str> {
    let is_default = |class: &StorageClass| {
        class.annotations().get("storageclass.kubernetes.io/is-default-class").is_some_and(|value| value == "true")
    };
    let classes = Api::<StorageClass>::all(client.clone()).list(&ListParams::default()).await;
    if !classes.is_ok_and(|classes| classes.items.iter().any(is_default)) {
        return Some("k3s's default storage class");
    }
    let is_ready = |pod: &Pod| {
        let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
        conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
    };
    let of_dns = ListParams::default().labels("k8s-app=kube-dns");
    let pods = Api::<Pod>::namespaced(client.clone(), "kube-system").list(&of_dns).await;
    if !pods.is_ok_and(|pods| pods.items.iter().any(is_ready)) {
        return Some("k3s's DNS server");
    }
    let traefik = Api::<Service>::namespaced(client.clone(), "kube-system").get_opt("traefik").await;
    (!matches!(traefik, Ok(None))).then_some("k3s's Traefik to free ports 80 and 443")
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNIT: &str = "/etc/systemd/system/k3s.service";

    /// Whether k3s counts as missing and as down on a machine with these files.
    async fn state(files: &[(&str, &str)], is_answering: bool) -> Result<(bool, bool), Failure> {
        let root = tempfile::tempdir().unwrap();
        let machine = Machine { files: Files::new(root.path()) };
        for (path, text) in files.iter().chain(&[("/proc/meminfo", "MemTotal: 1960000 kB\n")]) {
            machine.files.replace(path, text).unwrap();
        }
        let k3s = K3s::find(&machine, is_answering).await?;
        Ok((k3s.is_missing, k3s.is_down))
    }

    #[tokio::test]
    async fn what_a_killed_installer_has_left_is_finished_and_a_complete_k3s_is_kept() {
        let unit = (UNIT, "[Service]\nExecStart=/usr/local/bin/k3s server\n");
        assert_eq!(state(&[], false).await.unwrap(), (true, false));
        assert_eq!(state(&[(MARKER, ""), (UNIT, "[Unit]\n")], false).await.unwrap(), (true, false));
        assert_eq!(state(&[(MARKER, ""), unit], false).await.unwrap(), (true, false));
        assert_eq!(state(&[(MARKER, ""), unit, (KUBECONFIG, "")], false).await.unwrap(), (false, true));
        assert_eq!(state(&[unit], false).await.unwrap(), (false, true));
        assert_eq!(state(&[], true).await.unwrap(), (false, false));
        let agent = ("/etc/systemd/system/k3s-agent.service", "[Service]\nExecStart=/usr/local/bin/k3s agent\n");
        assert_eq!(state(&[agent], false).await.unwrap_err().code, Code::Refused);
    }
}
