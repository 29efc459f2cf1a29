//! What `cluster prepare` changes on this host. IO: reads files and asks programs; nothing is written.

use std::collections::BTreeMap;

use bko_base::error::Failure;
use serde::Serialize;

use super::config::{Config, KUBELET_DEFAULTS};
use super::files::{Files, HEADER};
use super::installer::VERSION;
use super::memory::Memory;
use super::{programs, sysctls, upgrade_timer};

/// The name must not begin with `k3s`: k3s's uninstaller takes such a service for a second k3s, and stops.
pub(crate) const TIMER: &str = "bko-restart-k3s.timer";

/// Unused images must go before caches are pruned, which begins when 75% of the disk is used.
const IMAGE_THRESHOLDS: &str = "imageGCHighThresholdPercent: 65\nimageGCLowThresholdPercent: 55\n";

/// With k3s's own 10%, a disk that has once reached 95% admits no pod until it is back at 85%, although apps may fill 90%.
const MINIMUM_RECLAIM: &str = "evictionMinimumReclaim:\n  imagefs.available: 1%\n  nodefs.available: 1%\n";

/// The processes and threads of one pod. Without a limit, a pod that leaks them leaves none for the others.
const PROCESS_LIMIT: &str = "podPidsLimit: 4096\n";

/// Many pods at their limits must still leave process IDs to k3s and the operating system.
const RESERVED_PROCESSES: &str = "kubeReserved:\n  pid: \"2048\"\n";

/// The kubelet's own low threshold. It refuses to start unless the high one is above the low one.
const DEFAULT_LOW_THRESHOLD: u64 = 80;

/// k3s renews a certificate when it starts within 90 days of its end, so each gets at least two attempts.
const TIMER_UNIT: &str = "[Unit]\nDescription=Monthly restart of k3s, which renews its certificates\n\n\
    [Timer]\nOnCalendar=*-*-01 04:00\nRandomizedDelaySec=1h\n\n[Install]\nWantedBy=timers.target\n";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Action {
    Write,
    Remove,
    Unchanged,
    /// The file is the user's.
    Keep,
}

#[derive(Debug, Serialize)]
pub(crate) struct FileChange {
    pub(crate) path: String,
    pub(crate) action: Action,
    /// Empty unless the file is written.
    pub(crate) content: String,
}

/// The changes, in the order in which they are made.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Plan {
    pub(crate) files: Vec<FileChange>,
    /// The arguments of each call of `systemctl`.
    pub(crate) systemctl: Vec<String>,
    /// Values for the running kernel.
    pub(crate) sysctls: BTreeMap<&'static str, &'static str>,
    /// Which settings are left out, and why.
    pub(crate) notes: Vec<String>,
    /// What remains for the user to do.
    pub(crate) next: Vec<String>,
}

impl Plan {
    pub(crate) async fn new(files: &Files, config: &Config, may_restart: bool) -> Result<Self, Failure> {
        let mut plan = Self::default();
        plan.disable_traefik(files, config)?;
        plan.configure_kubelet(files, config).await?;
        // Comparing times also finds the files of an earlier run that ended before its restart.
        let started = files.modified(&format!("{}/{KUBELET_DEFAULTS}", config.kubelet_folder()));
        let is_unread = |file: &FileChange| started.is_some() && files.modified(&file.path) > started;
        let needs_restart = plan.has_changes() || plan.files.iter().any(is_unread);
        plan.set_sysctls(files)?;
        plan.schedule_restarts(files, config).await?;
        plan.schedule_upgrades(files, config).await?;

        let version = programs::minor_version().await;
        if let Some(minor) = version.filter(|minor| *minor < 32) {
            plan.next.push(format!("upgrade k3s to 1.32 or later, since 1.{minor} ignores the kubelet's drop-ins"));
        }
        if !config.is_installed && version.is_none() {
            let role = if config.is_agent { " as an agent, with K3S_URL and K3S_TOKEN set" } else { "" };
            plan.next
                .push(format!("install k3s{role}: curl -sfL https://get.k3s.io | INSTALL_K3S_VERSION={VERSION} sh -"));
        } else if needs_restart && may_restart && config.is_installed && files.has_systemd() {
            plan.systemctl.push(format!("try-restart {}.service", config.service));
        } else if needs_restart {
            plan.next.push(format!("restart {}, which reads these settings only when it starts", config.service));
        }
        Ok(plan)
    }

    pub(crate) fn has_changes(&self) -> bool {
        let changes_file = self.files.iter().any(|file| matches!(file.action, Action::Write | Action::Remove));
        changes_file || !self.systemctl.is_empty() || !self.sysctls.is_empty()
    }

    /// Plans one file. With an empty body, it should not exist.
    fn file(&mut self, files: &Files, path: String, body: &str) -> Result<Action, Failure> {
        let wanted = format!("{HEADER}{body}");
        let action = match files.read(&path)? {
            None if body.is_empty() => return Ok(Action::Unchanged),
            Some(text) if !text.starts_with(HEADER) => Action::Keep,
            Some(_) if body.is_empty() => Action::Remove,
            Some(text) if text == wanted => Action::Unchanged,
            _ => Action::Write,
        };
        let content = if action == Action::Write { wanted } else { String::new() };
        self.files.push(FileChange { path, action, content });
        Ok(action)
    }

    fn disable_traefik(&mut self, files: &Files, config: &Config) -> Result<(), Failure> {
        // It is read last, so that it adds to the user's list instead of being replaced by it.
        let path = format!("{}/zz-bko-install.yaml", config.drop_in_folder);
        if let Some(later) = config.enables_traefik.as_ref().filter(|file| **file > path && !config.disables_traefik) {
            self.next.push(format!("add traefik to `disable` in {later}, which replaces the list of earlier files"));
        }
        // An agent does not know this key, and would refuse to start.
        let body = if config.is_agent { "" } else { "disable+:\n  - traefik\n" };
        self.file(files, path, body).map(drop)
    }

    async fn configure_kubelet(&mut self, files: &Files, config: &Config) -> Result<(), Failure> {
        // It is read right after k3s's defaults, so that drop-ins which the user adds later win.
        let path = format!("{}/05-bko-install.conf", config.kubelet_folder());
        let user = config.user_settings(files)?;
        let reservation = if user.reserved_memory.is_some() {
            String::new()
        } else if user.flag_omits_memory {
            let reserved = Memory::read(files)?.reserved_mib();
            self.next.push(format!("add memory={reserved}Mi to the kubelet-arg system-reserved, and restart k3s"));
            String::new()
        } else {
            self.reservation(files, config, &path).await?
        };
        let mut body = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n".to_owned();
        for (name, source, lines) in [
            ("reserved memory", user.reserved_memory, reservation.as_str()),
            // The kubelet refuses to start if the user's low threshold is above our high one.
            ("image thresholds", user.image_thresholds, IMAGE_THRESHOLDS),
            ("evictionMinimumReclaim", user.minimum_reclaim, MINIMUM_RECLAIM),
            ("singleProcessOOMKill", user.oom_kill, "singleProcessOOMKill: true\n"),
            ("podPidsLimit", user.process_limit, PROCESS_LIMIT),
            ("reserved process IDs", user.reserved_processes, RESERVED_PROCESSES),
        ] {
            match source {
                Some(source) => self.notes.push(format!("{name}: your setting in {source} is kept")),
                None => body.push_str(lines),
            }
        }
        let lone_high = user.high_threshold.filter(|_| user.low_threshold.is_none());
        if let Some(high) = lone_high.filter(|high| *high <= DEFAULT_LOW_THRESHOLD) {
            let line = format!("imageGCLowThresholdPercent: {}\n", high.saturating_sub(10));
            body.push_str(&line);
        }
        self.file(files, path, &body).map(drop)
    }

    /// The lines that reserve memory. There are none if the restarted kubelet would then reject running pods.
    async fn reservation(&mut self, files: &Files, config: &Config, path: &str) -> Result<String, Failure> {
        let memory = Memory::read(files)?;
        let (total, reserved) = (memory.total_mib, memory.reserved_mib());
        let lines = format!("systemReserved:\n  memory: {reserved}Mi\n");
        if !config.is_installed || files.read(path)?.is_some_and(|text| text.contains(&lines)) {
            return Ok(lines);
        }
        let available = total - reserved;
        match programs::requested_memory().await.map(|bytes| bytes.div_ceil(1 << 20)) {
            Some(requested) if requested > available => {
                self.notes.push(format!("no memory is reserved, since pods request {requested} of {total} MiB"));
                self.next.push(format!("add memory or reduce the requests to {available} MiB, and run this again"));
                return Ok(String::new());
            }
            Some(_) => {}
            None => self.notes.push(format!("cannot list this node's pods; their requests must fit {available} MiB")),
        }
        Ok(lines)
    }

    fn set_sysctls(&mut self, files: &Files) -> Result<(), Failure> {
        let mut lines = Vec::new();
        for sysctl in sysctls::read(files)? {
            let (name, wanted) = (sysctl.name, sysctl.wanted);
            match &sysctl.user_file {
                Some((path, true)) => self.next.push(format!("set {name}={wanted} in {path}, or {}", sysctl.effect())),
                Some((path, false)) if sysctl.is_restricted => self.next.push(format!("run `sysctl -p {path}`")),
                Some(_) => {}
                None => {
                    lines.push(format!("{name} = {wanted}\n"));
                    self.sysctls.extend(sysctl.is_restricted.then_some((name, wanted)));
                }
            }
        }
        if self.file(files, sysctls::FILE.to_owned(), &lines.concat())? == Action::Keep {
            self.sysctls.clear();
        }
        Ok(())
    }

    async fn schedule_restarts(&mut self, files: &Files, config: &Config) -> Result<(), Failure> {
        // `try-restart` leaves a stopped k3s alone. Pods keep running, since k3s's unit has `KillMode=process`.
        let unit = format!(
            "[Unit]\nDescription=Restart k3s, which renews its certificates\n\n\
             [Service]\nType=oneshot\nExecStart=systemctl try-restart {}.service\n",
            config.service
        );
        self.timer(files, TIMER, TIMER_UNIT, &unit, "restart k3s once a month to renew its certificates").await
    }

    async fn schedule_upgrades(&mut self, files: &Files, config: &Config) -> Result<(), Failure> {
        if config.is_agent {
            return Ok(());
        }
        let Some(unit) = upgrade_timer::service(files, &std::env::current_exe()?, &config.service) else {
            let note = "this run sets up no timer for unattended upgrades, since the executable's path is unusual or \
                        others than root can change it; install it in /usr/local/bin";
            self.notes.push(note.to_owned());
            return Ok(());
        };
        let task = "run `bko-install cluster upgrade --unattended` at boot and every 15 minutes";
        self.timer(files, upgrade_timer::NAME, upgrade_timer::UNIT, &unit, task).await
    }

    /// Plans a timer and the service of the same name. Without systemd, `task` is left to cron.
    async fn timer(
        &mut self,
        files: &Files,
        name: &str,
        timer: &str,
        service: &str,
        task: &str,
    ) -> Result<(), Failure> {
        let path = format!("/etc/systemd/system/{name}");
        let service = self.file(files, path.replace(".timer", ".service"), service)?;
        let timer = self.file(files, path, timer)?;
        let is_written = service == Action::Write || timer == Action::Write;
        if !files.has_systemd() {
            self.next.push(format!("let cron {task}, since systemd does not run here"));
        } else if timer != Action::Keep && (is_written || !programs::is_enabled_and_active(name).await) {
            // `enable` also makes systemd read its units again.
            self.systemctl.push(format!("enable --now {name}"));
        }
        Ok(())
    }
}
