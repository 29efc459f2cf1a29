//! `cluster prepare` on a folder that stands for a host. Its search path has only scripts for `systemctl` and `k3s`.

mod guide;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::SystemTime;

use serde_json::{Value, json};

const CONFIG: &str = "etc/rancher/k3s/config.yaml";
const TRAEFIK: &str = "etc/rancher/k3s/config.yaml.d/zz-bko-install.yaml";
const KUBELET: &str = "var/lib/rancher/k3s/agent/etc/kubelet.conf.d/05-bko-install.conf";
const DEFAULTS: &str = "var/lib/rancher/k3s/agent/etc/kubelet.conf.d/00-k3s-defaults.conf";
const SYSCTLS: &str = "etc/sysctl.d/99-bko-install.conf";
const SERVICE: &str = "etc/systemd/system/bko-restart-k3s.service";
const TIMER: &str = "etc/systemd/system/bko-restart-k3s.timer";
const USERNS: &str = "proc/sys/kernel/apparmor_restrict_unprivileged_userns";
const UNCONFINED: &str = "proc/sys/kernel/apparmor_restrict_unprivileged_unconfined";
const OWN: &str = "var/lib/rancher/k3s/agent/etc/kubelet.conf.d/50-own.conf";
const KIND: &str = "apiVersion: kubelet.config.k8s.io/v1beta1\nkind: KubeletConfiguration\n";
const ENABLE: &str = "enable --now bko-restart-k3s.timer\n";

struct Host(tempfile::TempDir);

impl Host {
    /// Ubuntu with 4 GB of memory, and without k3s.
    fn new() -> Self {
        let host = Self(tempfile::tempdir().unwrap());
        fs::create_dir_all(host.path("run/systemd/system")).unwrap();
        host.write("proc/meminfo", "MemTotal:        3891200 kB\n");
        host.write("proc/sys/user/max_user_namespaces", "15000\n");
        host.write(USERNS, "1\n");
        host.write(UNCONFINED, "1\n");
        let script = format!(
            "case $1 in
             is-*) test -e enabled; exit ;;
             enable) : >enabled ;;
             try-restart) test -e broken && exit 1; test -e {DEFAULTS} && echo >>{DEFAULTS} ;;
             esac
             echo \"$*\" >>calls"
        );
        host.program("systemctl", &script);
        host
    }

    /// The same with a running k3s, whose unit has the form that its installer writes.
    fn with_k3s(name: &str, arguments: &[&str]) -> Self {
        let host = Self::new();
        let arguments = arguments.join("' \\\n\t'");
        let unit = format!("[Service]\nEnvironmentFile=-/etc/default/%N\nExecStart=/bin/k3s \\\n '{arguments}' \\\n\n");
        host.write(&format!("etc/systemd/system/{name}.service"), &unit);
        host.write(DEFAULTS, "imageGCHighThresholdPercent: 85\n");
        fs::File::open(host.path(DEFAULTS)).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        host
    }

    fn path(&self, path: &str) -> PathBuf {
        self.0.path().join(path)
    }

    fn write(&self, path: &str, text: &str) {
        fs::create_dir_all(self.path(path).parent().unwrap()).unwrap();
        fs::write(self.path(path), text).unwrap();
    }

    fn program(&self, name: &str, script: &str) {
        let path = format!("bin/{name}");
        self.write(&path, &format!("#!/bin/sh\n{script}\n"));
        bko_testkit::executable::make_runnable(self.path(&path)).unwrap();
    }

    /// Empty for a missing file.
    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.path(path)).unwrap_or_default()
    }

    fn yaml(&self, path: &str) -> Value {
        serde_yaml::from_str(&self.read(path)).unwrap()
    }

    /// Runs the command, which must end with this code and print these words.
    #[track_caller]
    fn prepare(&self, flags: &[&str], code: i32, words: &str) -> String {
        let mut command = Command::new(crate::executable());
        command.args(["cluster", "prepare", "--root"]).arg(self.0.path()).args(flags).current_dir(self.0.path());
        let output = command.env_clear().env("PATH", self.path("bin")).output().unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(output.status.code() == Some(code) && printed.contains(words), "{words}: {printed}");
        assert!(!printed.contains("canary"), "{printed}");
        printed
    }
}

#[test]
#[ignore = "needs systemd-analyze; run make test"]
fn a_new_server_gets_what_the_dry_run_printed_and_a_second_run_changes_nothing() {
    let host = Host::new();
    let planned = host.prepare(&["--dry-run"], 0, "nothing was changed");
    assert!(["etc", "var", "calls"].iter().all(|path| !host.path(path).exists()) && host.read(USERNS) == "1\n");
    host.prepare(&[], 0, planned.split("\n\n").next().unwrap());
    assert_eq!(host.yaml(TRAEFIK), json!({"disable+": ["traefik"]}));
    let kubelet = json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
        "systemReserved": {"memory": "768Mi"}, "singleProcessOOMKill": true,
        "podPidsLimit": 4096, "kubeReserved": {"pid": "2048"},
        "imageGCHighThresholdPercent": 65, "imageGCLowThresholdPercent": 55,
        "evictionMinimumReclaim": {"imagefs.available": "1%", "nodefs.available": "1%"},
    });
    assert_eq!(host.yaml(KUBELET), kubelet);
    let sysctls =
        ["kernel.apparmor_restrict_unprivileged_userns = 0", "kernel.apparmor_restrict_unprivileged_unconfined = 0"];
    assert_eq!(Vec::from_iter(host.read(SYSCTLS).lines().skip(1)), sysctls);
    assert_eq!([host.read(USERNS), host.read(UNCONFINED)], ["0", "0"]);
    assert_eq!(host.path("var/lib/rancher/k3s/agent").metadata().unwrap().permissions().mode() & 0o777, 0o700);

    host.prepare(&[], 0, "there is nothing to change");
    assert_eq!(host.read("calls"), ENABLE);
    let plan: Value = serde_json::from_str(&host.prepare(&["--json"], 0, "")).unwrap();
    assert_eq!(plan["files"][0], json!({"path": format!("/{TRAEFIK}"), "action": "unchanged", "content": ""}));

    let units = [host.path(SERVICE), host.path(TIMER)];
    let verified = Command::new("systemd-analyze").arg("verify").args(units).output().unwrap();
    let complains = String::from_utf8_lossy(&verified.stderr).contains("bko-restart-k3s");
    assert!(verified.status.success() && !complains, "{verified:?}");
}

#[test]
fn a_running_k3s_is_restarted_once_even_if_earlier_runs_did_not_get_that_far() {
    let host = Host::with_k3s("k3s", &["server", "--token", "canary"]);
    host.prepare(&["--no-restart"], 0, "next: restart k3s");
    host.write("broken", "");
    host.prepare(&[], 1, "journalctl --unit k3s.service");
    fs::remove_file(host.path("broken")).unwrap();
    host.prepare(&[], 0, "these changes were made");
    host.prepare(&[], 0, "there is nothing to change");
    assert_eq!(host.read("calls"), format!("{ENABLE}try-restart k3s.service\n"));
}

#[test]
fn without_systemd_the_files_are_written_and_the_remaining_steps_named() {
    let host = Host::new();
    fs::remove_dir(host.path("run/systemd/system")).unwrap();
    host.program("k3s", "echo 'k3s version v1.31.4+k3s1 (a562d090)'");
    let printed = host.prepare(&[], 0, "next: restart k3s");
    assert!(printed.contains("once a month") && printed.contains("upgrade k3s to 1.32"), "{printed}");
    assert!(host.path(KUBELET).exists() && !host.path("calls").exists());
}

#[test]
fn an_agent_never_keeps_the_key_that_only_servers_know() {
    let host = Host::new();
    host.prepare(&["--agent"], 0, "try-restart k3s-agent.service");
    assert!(!host.path(TRAEFIK).exists());
    host.prepare(&[], 0, TRAEFIK);
    host.write("etc/systemd/system/k3s-worker.service", "[Service]\nExecStart=/bin/k3s \\\n    agent \\\n");
    host.prepare(&[], 0, "run        systemctl try-restart k3s-worker.service");
    assert!(!host.path(TRAEFIK).exists() && host.read(SERVICE).contains("k3s-worker.service"));
    Host::with_k3s("k3s", &["server"]).prepare(&["--agent"], 2, "runs a k3s server");
}

#[test]
fn the_data_folder_is_found_wherever_k3s_would_find_it() {
    let unit_drop_in = "[Service]\nEnvironment=\"MORE=-d /big\"\nExecStart=\nExecStart=/bin/k3s server $MORE\n";
    for (arguments, path, text) in [
        ("server --data-dir=/big/", CONFIG, "data-dir: /other"),
        ("server -d /big", CONFIG, "# nothing\n"),
        ("server", CONFIG, "\u{feff}---\r\nwrite-kubeconfig-mode: 0644\r\ndata-dir: \"/big\" # disk\r\n"),
        ("server", "etc/rancher/k3s/config.yaml.d/disk.YML", "data-dir: /big"),
        ("server --config /etc/own.yaml", "etc/own.yaml", "data-dir: /big"),
        ("server", "etc/default/k3s", "K3S_TOKEN='canary'\nK3S_DATA_DIR='/big'\n"),
        ("server", "etc/systemd/system/k3s.service.d/override.conf", unit_drop_in),
    ] {
        let host = Host::with_k3s("k3s", &Vec::from_iter(arguments.split(' ')));
        host.write(path, text);
        let printed = host.prepare(&["--dry-run"], 0, " /big/agent/etc/kubelet.conf.d/05-bko-install.conf");
        assert_eq!(printed.contains("/etc/own.yaml.d/zz-bko-install.yaml"), arguments.contains("--config"));
    }
}

#[test]
fn the_settings_and_files_of_the_user_are_kept() {
    let host = Host::with_k3s("k3s", &["server", "--kubelet-arg", "image-gc-low-threshold=70"]);
    let reserved = format!("{KIND}kubeReserved:\n  memory: 1Gi\nevictionMinimumReclaim:\n  nodefs.available: 1Gi\n");
    let oom_kill = format!("{KIND}singleProcessOOMKill: false\npodPidsLimit: -1\nsystemReserved: {{pid: '500'}}\n");
    let own = [
        (CONFIG, "token: canary\nkubelet-arg: [config=/etc/kubelet.yaml]\n"),
        ("etc/kubelet.yaml", reserved.as_str()),
        ("var/lib/rancher/k3s/agent/etc/kubelet.conf.d/01-own/oom.conf", oom_kill.as_str()),
        ("etc/rancher/k3s/config.yaml.d/zzz.yaml", "disable: servicelb\n"),
        ("etc/sysctl.d/10-hardening.conf", "kernel/apparmor_restrict_unprivileged_userns = 1\n"),
        (TIMER, "[Timer]\nOnCalendar=weekly\n"),
        (USERNS, "1\n"),
    ];
    own.iter().for_each(|(path, text)| host.write(path, text));
    let printed = host.prepare(&[], 0, "your setting in the kubelet-arg image-gc-low-threshold is kept");
    assert!(printed.contains("zzz.yaml, which replaces") && printed.contains("10-hardening.conf"), "{printed}");
    assert_eq!(
        host.yaml(KUBELET),
        json!({"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration"})
    );
    assert!(!host.read(SYSCTLS).contains("userns") && !host.read("calls").contains("enable"));
    for (path, text) in own {
        assert_eq!(host.read(path), text);
    }
}

#[test]
fn the_reservation_leaves_room_for_running_pods_and_shrinks_on_a_small_server() {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
    let node = json!({"kind": "Node", "metadata": {"name": "box"}, "status": {"nodeInfo": {"bootID": boot.trim()}}});
    let pod = |node: &str, phase: &str, memory: &str| {
        let containers = json!([{"resources": {"requests": {"memory": memory}}}]);
        json!({"spec": {"nodeName": node, "containers": containers}, "status": {"phase": phase}})
    };
    for (requested, words) in [("3032Mi", "memory: 768Mi"), ("3033Mi", "pods request 3033 of 3800 MiB")] {
        let host = Host::with_k3s("k3s", &["server"]);
        let items =
            json!([node, pod("box", "Running", requested), pod("box", "Failed", "1Gi"), pod("far", "Running", "1Gi")]);
        host.program("k3s", &format!("echo '{}'", json!({"items": items})));
        host.prepare(&[], 0, words);
        assert_eq!(host.read(KUBELET).contains("systemReserved"), requested == "3032Mi");
    }
    let host = Host::new();
    host.write("proc/meminfo", "MemTotal: 980000 kB\n");
    host.prepare(&["--dry-run"], 0, "memory: 192Mi");
}

#[test]
fn a_high_image_threshold_of_the_user_stays_above_the_low_one() {
    for (config, high, low) in [
        ("", 80, json!(70)),
        ("", 81, Value::Null),
        ("kubelet-arg: image-gc-high-threshold=50", 90, json!(40)),
        ("kubelet-arg: image-gc-low-threshold=30", 70, Value::Null),
    ] {
        let host = Host::new();
        host.write(CONFIG, config);
        host.write(OWN, &format!("{KIND}imageGCHighThresholdPercent: {high}\n"));
        host.prepare(&[], 0, "image thresholds: your setting");
        assert_eq!(host.yaml(KUBELET)["imageGCLowThresholdPercent"], low, "{config} {high}");
    }
}

#[test]
fn a_flag_that_reserves_no_memory_is_named_as_a_remaining_step() {
    let host = Host::with_k3s("k3s", &["server", "--kubelet-arg=system-reserved=cpu=1"]);
    host.prepare(&[], 0, "next: add memory=768Mi to the kubelet-arg system-reserved");
}

#[test]
fn k3s_is_not_restarted_with_a_drop_in_that_the_kubelet_refuses() {
    let host = Host::with_k3s("k3s", &["server"]);
    for text in ["maxPods: 200\n", ""] {
        host.write(OWN, text);
        host.prepare(&[], 1, "50-own.conf: this is not a KubeletConfiguration");
    }
    assert!(!host.path("calls").exists() && !host.path(TRAEFIK).exists());
}

#[test]
fn bad_input_is_refused_before_any_write() {
    let host = Host::new();
    host.prepare(&["--context", "prod"], 2, "the machine that it runs on");
    for text in ["token: canary: x\n", "canary\n", "data-dir: /a\ndata-dir: /b\n"] {
        host.write(CONFIG, text);
        host.prepare(&[], 1, "/etc/rancher/k3s/config.yaml:");
    }
    host.write(CONFIG, "token: canary\ndisable: a\ndisable: b\n");
    host.prepare(&[], 1, "config.yaml:3:");
    host.write(CONFIG, "");
    host.write("etc/systemd/system/k3s.service", "[Service]\nExecStart=/bin/sh -c '. /etc/own; k3s agent -t canary'\n");
    host.prepare(&[], 1, "k3s.service: cannot determine the arguments of k3s");
    assert!(!host.path("var").exists() && !host.path(TRAEFIK).exists());
}
