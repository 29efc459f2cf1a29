//! The configuration files of k3s, as the flags that k3s makes of them.

use std::collections::BTreeMap;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

pub(super) const FILE: &str = "/etc/rancher/k3s/config.yaml";
/// The node has no effect for any other key, so a test that set one would prove nothing.
const KEYS: [&str; 2] = ["disable", "kubelet-arg"];

/// The values of each flag.
pub(super) struct Settings(BTreeMap<String, Vec<String>>);

impl Settings {
    /// Reads the file and then its drop-ins. A later key replaces an earlier one, unless it ends with `+`.
    pub(super) fn read() -> Result<Self> {
        let entries = std::fs::read_dir(format!("{FILE}.d")).into_iter().flatten().flatten();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        files.retain(|file| file.extension().is_some_and(|ending| ending == "yaml" || ending == "yml"));
        files.sort();
        let mut flags = BTreeMap::<String, Vec<String>>::new();
        for file in [PathBuf::from(FILE)].into_iter().chain(files).filter(|file| file.exists()) {
            let keys: Option<BTreeMap<String, Value>> = serde_yaml::from_str(&std::fs::read_to_string(&file)?)?;
            for (key, given) in keys.unwrap_or_default() {
                let flag = key.trim_end_matches('+');
                ensure!(KEYS.contains(&flag), "{} sets {flag}, but the test node knows only {KEYS:?}", file.display());
                let values = flags.entry(flag.to_owned()).or_default();
                if flag == key {
                    values.clear();
                }
                for value in given.as_array().map_or(std::slice::from_ref(&given), Vec::as_slice) {
                    values.push(value.as_str().with_context(|| format!("{key} has {value}, want text"))?.to_owned());
                }
            }
        }
        Ok(Self(flags))
    }

    pub(super) fn values(&self, flag: &str) -> impl Iterator<Item = &str> {
        self.0.get(flag).into_iter().flatten().map(String::as_str)
    }

    /// The command line that k3s reports in its node's annotation.
    pub(super) fn arguments(&self) -> Vec<String> {
        let pairs =
            self.0.iter().flat_map(|(flag, values)| values.iter().map(move |it| [format!("--{flag}"), it.clone()]));
        ["server".to_owned()].into_iter().chain(pairs.flatten()).collect()
    }
}
