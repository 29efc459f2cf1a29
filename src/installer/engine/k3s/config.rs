//! The configuration of k3s and its kubelet. IO: reads their files.
//!
//! k3s reads `config.yaml`, then `config.yaml.d` in the order of names, then its command line. A key replaces the
//! earlier value unless it ends with `+`. The kubelet merges its drop-ins in the order of names, and its flags win.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::error::{Failure, failed, usage};
use bko_base::yaml;
use serde_json::{Map, Value};

use super::files::{Files, HEADER};
use super::service::Service;

/// k3s writes this drop-in of the kubelet at each start.
pub(crate) const KUBELET_DEFAULTS: &str = "00-k3s-defaults.conf";

/// What is configured, whether or not k3s is installed yet.
pub(crate) struct Config {
    pub(crate) is_installed: bool,
    pub(crate) is_agent: bool,
    /// The name of its service.
    pub(crate) service: String,
    /// The folder of k3s's own drop-ins.
    pub(crate) drop_in_folder: String,
    pub(crate) data_folder: String,
    /// Whether a file disables Traefik. k3s's installer forgets a flag that an upgrade does not repeat.
    pub(crate) disables_traefik: bool,
    /// The last file that replaces the list `disable` with one that lacks Traefik.
    pub(crate) enables_traefik: Option<String>,
    kubelet_arguments: Vec<String>,
}

/// Where the user has made each of the kubelet's settings that we would make.
#[derive(Default)]
pub(crate) struct UserSettings {
    pub(crate) reserved_memory: Option<String>,
    pub(crate) image_thresholds: Option<String>,
    pub(crate) minimum_reclaim: Option<String>,
    pub(crate) oom_kill: Option<String>,
    pub(crate) process_limit: Option<String>,
    pub(crate) reserved_processes: Option<String>,
    /// The values of the user's image thresholds, in percent.
    pub(crate) high_threshold: Option<u64>,
    pub(crate) low_threshold: Option<u64>,
    /// Whether the flag `system-reserved` names no memory. It replaces the whole map of a file.
    pub(crate) flag_omits_memory: bool,
}

impl Config {
    /// `wants_agent` gives the role of a k3s that is not installed yet.
    pub(crate) fn read(files: &Files, wants_agent: bool) -> Result<Self, Failure> {
        let name = if wants_agent { "k3s-agent" } else { "k3s" };
        let service = Service::find(files)?.unwrap_or_else(|| Service { name: name.to_owned(), ..Service::default() });
        if wants_agent && service.role() == Some("server") {
            return Err(usage(format!("service \"{}\" runs a k3s server", service.name)).hint("omit --agent"));
        }
        Self::of(files, service, wants_agent)
    }

    /// The configuration of a server whose service is missing or half written.
    pub(super) fn without_service(files: &Files) -> Result<Self, Failure> {
        Self::of(files, Service { name: "k3s".to_owned(), ..Service::default() }, false)
    }

    fn of(files: &Files, service: Service, wants_agent: bool) -> Result<Self, Failure> {
        let variable = |name: &str| service.environment.get(name).filter(|value| !value.is_empty()).cloned();
        let file = variable("K3S_CONFIG_FILE")
            .or_else(|| service.flag(&["config", "c"]).into_iter().next())
            .unwrap_or_else(|| "/etc/rancher/k3s/config.yaml".to_owned());
        let merged = Merged::read(files, &file)?;
        let data_folder = [merged.get("data-dir"), merged.get("d"), service.flag(&["data-dir", "d"])].concat().pop();
        let data_folder = data_folder.filter(|folder| !folder.is_empty()).or_else(|| variable("K3S_DATA_DIR"));
        Ok(Self {
            is_installed: service.role().is_some(),
            is_agent: wants_agent || service.role() == Some("agent"),
            drop_in_folder: format!("{file}.d"),
            data_folder: data_folder.as_deref().unwrap_or("/var/lib/rancher/k3s").trim_end_matches('/').to_owned(),
            disables_traefik: names_traefik(&merged.get("disable")),
            kubelet_arguments: [merged.get("kubelet-arg"), service.flag(&["kubelet-arg"])].concat(),
            enables_traefik: merged.enables_traefik,
            service: service.name,
        })
    }

    /// The folder of the kubelet's drop-ins, which k3s has from 1.32 on.
    pub(crate) fn kubelet_folder(&self) -> String {
        format!("{}/agent/etc/kubelet.conf.d", self.data_folder)
    }

    pub(crate) fn user_settings(&self, files: &Files) -> Result<UserSettings, Failure> {
        let mut settings = UserSettings::default();
        settings.read_folder(files, &self.kubelet_folder())?;
        let arguments = self.kubelet_arguments.iter().map(|argument| argument.trim_start_matches('-'));
        let mut flags: Vec<(&str, &str)> = arguments.filter_map(|argument| argument.split_once('=')).collect();
        // Files come first, because flags win over them.
        flags.sort_by_key(|flag| (flag.0 != "config", flag.0 != "config-dir"));
        for (name, value) in flags {
            let source = Some(format!("the kubelet-arg {name}"));
            if ["system-reserved", "kube-reserved"].contains(&name) && value.contains("pid=") {
                settings.reserved_processes.clone_from(&source);
            }
            match name {
                "config" => settings.read_file(files, value)?,
                "config-dir" => settings.read_folder(files, value)?,
                "image-gc-high-threshold" => {
                    settings.image_thresholds = source;
                    settings.high_threshold = value.parse().ok();
                }
                "image-gc-low-threshold" => {
                    settings.image_thresholds = source;
                    settings.low_threshold = value.parse().ok();
                }
                "pod-max-pids" => settings.process_limit = source,
                "eviction-minimum-reclaim" => settings.minimum_reclaim = source,
                "system-reserved" | "kube-reserved" if value.contains("memory=") => settings.reserved_memory = source,
                "system-reserved" => settings.flag_omits_memory = true,
                _ => {}
            }
        }
        Ok(settings)
    }
}

impl UserSettings {
    fn read_folder(&mut self, files: &Files, folder: &str) -> Result<(), Failure> {
        for path in files.list(folder)? {
            if files.is_folder(&path) {
                self.read_folder(files, &path)?;
            } else if path.ends_with(".conf") && !path.ends_with(KUBELET_DEFAULTS) {
                self.read_file(files, &path)?;
            }
        }
        Ok(())
    }

    fn read_file(&mut self, files: &Files, path: &str) -> Result<(), Failure> {
        let Some(text) = files.read(path)? else { return Ok(()) };
        if path.ends_with("-bko-install.conf") && text.starts_with(HEADER) {
            return Ok(());
        }
        let config = Value::Object(mapping(path, &text)?);
        if !config["apiVersion"].is_string() || config["kind"] != "KubeletConfiguration" {
            let hint = "add the lines `apiVersion: kubelet.config.k8s.io/v1beta1` and `kind: KubeletConfiguration`";
            return Err(
                failed(format!("{path}: this is not a KubeletConfiguration, so k3s would not start")).hint(hint)
            );
        }
        self.high_threshold = config["imageGCHighThresholdPercent"].as_u64().or(self.high_threshold);
        self.low_threshold = config["imageGCLowThresholdPercent"].as_u64().or(self.low_threshold);
        let sets = |fields: &[&str]| fields.iter().any(|field| config.pointer(field).is_some());
        if sets(&["/systemReserved/memory", "/kubeReserved/memory"]) {
            self.reserved_memory = Some(path.to_owned());
        }
        if sets(&["/imageGCHighThresholdPercent", "/imageGCLowThresholdPercent"]) {
            self.image_thresholds = Some(path.to_owned());
        }
        if sets(&["/evictionMinimumReclaim"]) {
            self.minimum_reclaim = Some(path.to_owned());
        }
        if sets(&["/singleProcessOOMKill"]) {
            self.oom_kill = Some(path.to_owned());
        }
        if sets(&["/podPidsLimit"]) {
            self.process_limit = Some(path.to_owned());
        }
        if sets(&["/systemReserved/pid", "/kubeReserved/pid"]) {
            self.reserved_processes = Some(path.to_owned());
        }
        Ok(())
    }
}

/// The text values of k3s's configuration file and its drop-ins.
#[derive(Default)]
struct Merged {
    values: BTreeMap<String, Vec<String>>,
    enables_traefik: Option<String>,
}

impl Merged {
    fn read(files: &Files, file: &str) -> Result<Self, Failure> {
        let is_yaml = |path: &str| [".yaml", ".yml"].iter().any(|suffix| path.to_lowercase().ends_with(suffix));
        let mut paths = files.list(&format!("{file}.d"))?;
        paths.retain(|path| is_yaml(path) && !files.is_folder(path));
        paths.insert(0, file.to_owned());
        let mut merged = Self::default();
        for path in paths {
            for (key, value) in mapping(&path, &files.read(&path)?.unwrap_or_default())? {
                let list = merged.values.entry(key.trim_end_matches('+').to_owned()).or_default();
                if !key.ends_with('+') {
                    list.clear();
                }
                let items = value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice);
                list.extend(items.iter().filter_map(Value::as_str).map(str::to_owned));
                if key == "disable" {
                    merged.enables_traefik = (!names_traefik(list)).then(|| path.clone());
                }
            }
        }
        Ok(merged)
    }

    fn get(&self, key: &str) -> Vec<String> {
        self.values.get(key).cloned().unwrap_or_default()
    }
}

fn names_traefik(lists: &[String]) -> bool {
    lists.iter().flat_map(|list| list.split(',')).any(|name| name.trim() == "traefik")
}

/// The first line that repeats a top-level key. The parser names only the start of the mapping.
fn repeated_key_line(text: &str) -> Option<usize> {
    let mut seen = BTreeSet::new();
    let index = text.lines().position(|line| {
        line.starts_with(char::is_alphabetic) && line.split_once(':').is_some_and(|(key, _)| !seen.insert(key))
    })?;
    Some(index + 1)
}

/// The parser's message is left out, since it may quote the cluster's token.
fn mapping(path: &str, text: &str) -> Result<Map<String, Value>, Failure> {
    let invalid = |line: usize| {
        failed(format!("{path}:{line}: this is not one YAML mapping with distinct keys"))
            .hint("correct the file, and run this command again")
    };
    let parsed: yaml::Value = yaml::from_str(text)
        .map_err(|error| invalid(repeated_key_line(text).unwrap_or_else(|| error.line().unwrap_or(1))))?;
    match serde_json::to_value(parsed) {
        Ok(Value::Object(map)) => Ok(map),
        Ok(Value::Null) => Ok(Map::new()),
        _ => Err(invalid(1)),
    }
}
