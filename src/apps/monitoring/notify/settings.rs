//! What the installer tells the notifier. Pure.

use serde::Deserialize;

/// As `manifests/apps/notify.yaml.j2` renders them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Settings {
    /// What messages call the installation.
    pub installation: String,
    /// How long a state must last before it is told.
    pub delay_seconds: u32,
    /// The share of a disk at which it counts as nearly full.
    pub disk_percent: u64,
    /// The time between two measurements.
    pub disk_seconds: u64,
    /// Whether any certificate of a kubelet is believed.
    pub kubelet_insecure_tls: bool,
    /// The namespaces whose claims are measured beside those of projects.
    pub namespaces: Vec<String>,
    /// The namespace in which `cluster upgrade` keeps its state.
    pub operator_namespace: Option<String>,
    /// Whether there is a console, which keeps the report of drift current.
    pub has_console: bool,
    /// Whether the edge has certificates.
    pub has_edge: bool,
    /// The namespace in which the outcome of the cluster's archive is noted, if there is a place for it.
    pub archive_namespace: Option<String>,
    /// The age at which that archive is old, if it has a schedule.
    pub archive_hours: Option<u32>,
    /// Whether alerts reach somebody through Prometheus.
    pub has_alertmanager: bool,
}
