//! Findings about a k3s server. None is a failure, so that a server which was never prepared can still be upgraded.
//!
//! In: nodes and their kubelets' configuration. IO: `on_host` reads this machine's files.

use bko_base::error::Failure;
use bko_base::quantity::{Quantity, size};
use bko_core::certificate;
use bko_core::preflight::{Check, Finding};
use jiff::Timestamp;
use serde_json::Value;

use super::config::Config;
use super::files::Files;
use super::memory::Memory;
use super::plan::TIMER;
use super::sysctls;

const SIZE: Check = Check::new(81, "server-size");
const KUBELET: Check = Check::new(82, "k3s-kubelet");
const HOST: Check = Check::new(83, "k3s-host");

const PREPARE: &str = "run `bko-install cluster prepare` as root on that node";

/// Caches are pruned from this use of the disk on.
const PRUNE_PERCENT: u64 = 75;

/// With monthly restarts, a certificate always has more days left than this.
const EXPIRY_WARNING_DAYS: i64 = 45;

/// Below k3s's data folder. An agent has only the first.
const CERTIFICATES: [&str; 3] =
    ["agent/client-kubelet.crt", "server/tls/client-admin.crt", "server/tls/serving-kube-apiserver.crt"];

fn amount(value: &Value) -> Option<u64> {
    u64::try_from(Quantity::parse(value.as_str()?)?.units()).ok()
}

/// Whether the only node is large enough. The kernel and the file system take a part of the advertised size.
pub(crate) fn server_size(node: &Value) -> Finding {
    let below = |resource: &str, least: u64| amount(&node["status"]["capacity"][resource]).filter(|has| *has < least);
    let memory = amount(&node["status"]["capacity"]["memory"]);
    let small_memory = memory.filter(|bytes| !Memory { total_mib: u128::from(bytes >> 20) }.is_enough());
    let lacks = [
        below("cpu", 2).map(|count| format!("{count} CPU")),
        small_memory.map(|bytes| format!("{} of memory", size(bytes))),
        below("ephemeral-storage", 32 << 30).map(|bytes| format!("{} of disk", size(bytes))),
    ];
    let lacks: Vec<String> = lacks.into_iter().flatten().collect();
    let name = &node["metadata"]["name"];
    if lacks.is_empty() {
        return SIZE.ok(format!("node {name} is large enough"));
    }
    let hint = "give the server 2 CPUs, 2 GiB of memory and 40 GB of disk";
    SIZE.warn(format!("node {name} has only {}", lacks.join(" and ")), hint)
}

/// The settings of a running kubelet. `config` is absent if it cannot be read.
pub(crate) fn kubelet(node: &Value, config: Option<&Value>) -> Vec<Finding> {
    let name = &node["metadata"]["name"];
    let missing = |what: &str| KUBELET.warn(format!("node {name} {what}"), PREPARE);
    let reserves_memory = match config {
        Some(config) => ["systemReserved", "kubeReserved"].iter().any(|key| amount(&config[*key]["memory"]) > Some(0)),
        None => amount(&node["status"]["allocatable"]["memory"]) < amount(&node["status"]["capacity"]["memory"]),
    };
    let mut findings = Vec::new();
    if !reserves_memory {
        findings.push(missing("reserves no memory for k3s (systemReserved), so pods can use all memory"));
    }
    let Some(config) = config else {
        let message = format!("the kubelet of node {name} does not show its image thresholds and its limits for pods");
        findings.push(
            KUBELET.warn(message, "check again while the node is running, with the permission `get nodes/proxy`"),
        );
        return findings;
    };
    if let Some(percent) = config["imageGCHighThresholdPercent"].as_u64().filter(|percent| *percent >= PRUNE_PERCENT) {
        findings.push(missing(&format!(
            "keeps unused images until {percent}% of its disk is used (imageGCHighThresholdPercent), \
             so they displace caches"
        )));
    }
    if config["singleProcessOOMKill"] != true {
        findings.push(missing("lacks singleProcessOOMKill, so on cgroup v2 a whole container dies when out of memory"));
    }
    if config["podPidsLimit"].as_i64().is_none_or(|limit| limit <= 0) {
        findings.push(missing("has no podPidsLimit, so one app can use up the processes of the whole node"));
    }
    if findings.is_empty() {
        let settings = "reserved memory, image thresholds, singleProcessOOMKill and podPidsLimit";
        findings.push(KUBELET.ok(format!("node {name} has {settings}")));
    }
    findings
}

/// The finding of a check that runs on none of the nodes.
pub(crate) fn elsewhere() -> Finding {
    HOST.warn(
        "k3s's files, certificates and restart timer cannot be seen from this machine",
        "run `bko-install cluster check` as root on the server",
    )
}

/// The settings that only the node's own files show.
pub(crate) fn on_host(files: &Files, is_timer_active: bool, now: Timestamp) -> Vec<Finding> {
    match missing_on_host(files, is_timer_active, now) {
        Ok(findings) if findings.is_empty() => vec![HOST.ok("this machine is prepared for k3s")],
        Ok(findings) => findings,
        Err(failure) => {
            let problem = failure.into_problem();
            vec![HOST.warn(problem.error, problem.hint.unwrap_or_default())]
        }
    }
}

fn missing_on_host(files: &Files, is_timer_active: bool, now: Timestamp) -> Result<Vec<Finding>, Failure> {
    let config = Config::read(files, false)?;
    let missing = |message: &str| HOST.warn(message, "run `bko-install cluster prepare` as root on this machine");
    let mut findings = Vec::new();
    if !config.is_agent && !config.disables_traefik {
        findings.push(missing(
            "k3s's own Traefik is not disabled in its configuration, and can take over ports 80 and 443 after an \
             upgrade",
        ));
    }
    for sysctl in sysctls::read(files)?.iter().filter(|sysctl| sysctl.is_restricted) {
        findings.push(missing(&format!("{} is not {}, so {}", sysctl.name, sysctl.wanted, sysctl.effect())));
    }
    if files.has_systemd() && !is_timer_active {
        findings.push(missing(&format!("{TIMER} is disabled, and k3s renews its certificates only when it starts")));
    }
    let mut ends = Vec::new();
    for name in CERTIFICATES {
        let pem = files.read(&format!("{}/{name}", config.data_folder))?;
        ends.extend(pem.and_then(|pem| certificate::expiry(pem.as_bytes())));
    }
    let is_near = |end: &Timestamp| end.as_second() - now.as_second() < EXPIRY_WARNING_DAYS * 86_400;
    if let Some(end) = ends.into_iter().min().filter(is_near) {
        let message = format!("a certificate of k3s is valid only until {}", end.strftime("%F"));
        findings.push(HOST.warn(message, format!("restart the service {} to renew the certificate", config.service)));
    }
    Ok(findings)
}

#[cfg(test)]
mod tests {
    use bko_core::preflight::CheckStatus;
    use serde_json::json;

    use super::*;

    /// Valid until 2028-01-02.
    const CERTIFICATE: &str = "\
-----BEGIN CERTIFICATE-----
MIIBMDCB46ADAgECAhRjtRF6EUgUW0M8h/fnNuaTrO6HpTAFBgMrZXAwDjEMMAoG
A1UEAwwDazNzMB4XDTI3MDEwMjA1NDQ1MVoXDTI4MDEwMjA1NDQ1MVowDjEMMAoG
A1UEAwwDazNzMCowBQYDK2VwAyEAWzW64bUhOJq4vbHw2hNv87e28U9fAYG2lRrI
K6fD7uijUzBRMB0GA1UdDgQWBBShAd4ESUJSG9UlD6VO+U60CF4giTAfBgNVHSME
GDAWgBShAd4ESUJSG9UlD6VO+U60CF4giTAPBgNVHRMBAf8EBTADAQH/MAUGAytl
cANBALrIFhJtteXwHRFKTarWCaeyK54OD0sLWUoIrtEplvy39r1e5G6fy5jFqHoR
XPvLxaWz+hLZ/pGqUUJmLuDh1QI=
-----END CERTIFICATE-----
";

    #[track_caller]
    fn assert_warns(findings: &[Finding], wanted: &[&str]) {
        let warnings: Vec<_> = findings.iter().filter(|finding| finding.verdict != CheckStatus::Ok).collect();
        assert_eq!(warnings.len(), wanted.len(), "{findings:#?}");
        for (finding, words) in warnings.iter().zip(wanted) {
            assert!(finding.verdict == CheckStatus::Warn && finding.message.contains(words), "{finding}");
        }
    }

    fn node(cpu: &str, memory: &str, disk: &str) -> Value {
        let capacity = json!({"cpu": cpu, "memory": memory, "ephemeral-storage": disk});
        json!({"metadata": {"name": "box"}, "status": {"capacity": capacity, "allocatable": capacity}})
    }

    #[test]
    fn the_advertised_size_is_enough_and_a_smaller_server_is_told_what_it_lacks() {
        assert_warns(&[server_size(&node("2", "3820000Ki", "38000000Ki"))], &[]);
        assert_warns(&[server_size(&node("2", "1960000Ki", "38000000Ki"))], &[]);
        let lacks = "node \"box\" has only 1 CPU and 1.5 GiB of memory and 7.5 GiB of disk";
        assert_warns(&[server_size(&node("1", "1536Mi", "7680Mi"))], &[lacks]);
    }

    #[test]
    fn each_missing_setting_of_the_kubelet_is_a_warning() {
        let mut node = node("2", "4Gi", "40Gi");
        let stock = json!({"imageGCHighThresholdPercent": 85, "podPidsLimit": -1});
        assert_warns(&kubelet(&node, Some(&stock)), &["systemReserved", "85%", "singleProcessOOMKill", "podPidsLimit"]);
        for key in ["systemReserved", "kubeReserved"] {
            let config = json!({
                "imageGCHighThresholdPercent": 65, "singleProcessOOMKill": true, "podPidsLimit": 4096,
                key: {"memory": "1Gi"},
            });
            assert_warns(&kubelet(&node, Some(&config)), &[]);
        }
        assert_warns(&kubelet(&node, None), &["systemReserved", "does not show"]);
        node["status"]["allocatable"]["memory"] = "3Gi".into();
        assert_warns(&kubelet(&node, None), &["does not show"]);
    }

    #[test]
    fn each_missing_setting_of_the_host_is_a_warning() {
        let root = tempfile::tempdir().unwrap();
        let files = Files::new(root.path());
        let sysctl = "/proc/sys/kernel/apparmor_restrict_unprivileged_unconfined";
        files.create_private_folder("/run/systemd/system").unwrap();
        files.replace(sysctl, "1\n").unwrap();
        files.replace("/etc/systemd/system/k3s.service", "ExecStart=k3s server --disable=traefik -d /big").unwrap();
        files.replace("/big/server/tls/client-admin.crt", CERTIFICATE).unwrap();
        let late = on_host(&files, false, "2027-11-19T00:00:00Z".parse().unwrap());
        assert_warns(&late, &["Traefik", "cannot send signals", TIMER, "until 2028-01-02"]);

        let early: Timestamp = "2027-11-04T00:00:00Z".parse().unwrap();
        files.replace(sysctl, "0\n").unwrap();
        files.replace("/etc/rancher/k3s/config.yaml", "disable: servicelb,traefik").unwrap();
        assert_warns(&on_host(&files, true, early), &[]);
        files.replace("/etc/rancher/k3s/config.yaml.d/a.yml", "disable: [metrics-server]").unwrap();
        assert_warns(&on_host(&files, true, early), &["Traefik"]);
    }
}
