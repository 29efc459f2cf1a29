use bko_base::error::Failure;

use super::Service;
use crate::k3s::files::Files;

const UNIT: &str = "/etc/systemd/system/k3s.service";

fn find(texts: &[(&str, &str)]) -> Result<Option<Service>, Failure> {
    let root = tempfile::tempdir().unwrap();
    let files = Files::new(root.path());
    for (path, text) in texts {
        files.replace(path, text).unwrap();
    }
    Service::find(&files)
}

fn unit(command: &str) -> String {
    format!("[Service]\nEnvironment=DATA=/big \"MORE=-d /big\"\nExecStart={command}\n")
}

#[track_caller]
fn arguments(texts: &[(&str, &str)]) -> Vec<String> {
    find(texts).unwrap().expect("k3s is installed").arguments
}

#[track_caller]
fn refusal(texts: &[(&str, &str)]) -> String {
    let Err(failure) = find(texts) else { panic!("accepted: {texts:?}") };
    failure.into_problem().error
}

#[test]
fn the_arguments_are_found_behind_shells_and_wrappers() {
    for command in [
        "/bin/sh -c 'k3s agent -d /big'",
        r#"-/bin/bash -e -xc "exec /usr/local/bin/k3s 'agent' -d \"/big\" >>/var/log/%N.log 2>&1""#,
        "/bin/sh -c 'exec k3s agent $MORE $UNSET # -d /other'",
        "/bin/sh -c 'k3s agent &> /dev/null -d \"$${DATA}\"'",
        ":/bin/sh -c 'k3s agent ${MORE}'",
        "/usr/bin/env DATA=/big bash -c 'nice -n 5 k3s agent -d $$DATA'",
        "/usr/bin/taskset -c 0,1 /opt/k3s-arm64 agent $UNSET -d ${DATA}",
        "@/bin/k3s server agent -d /big",
    ] {
        assert_eq!(arguments(&[(UNIT, &unit(command))]), ["agent", "-d", "/big"], "{command}");
    }
}

#[test]
fn variables_that_the_command_sets_reach_k3s() {
    for command in ["/usr/bin/env K3S_DATA_DIR=/big k3s server", "/bin/sh -c 'K3S_DATA_DIR=$DATA exec k3s server'"] {
        let service = find(&[(UNIT, &unit(command))]).unwrap().unwrap();
        assert_eq!(service.environment["K3S_DATA_DIR"], "/big", "{command}");
    }
}

#[test]
fn computed_values_of_other_flags_are_accepted() {
    let command = "/bin/sh -c 'k3s server --node-ip $(hostname -I | cut -f1) --tls-san=`hostname` --node-name %H \
        --kubelet-arg \"eviction-hard=nodefs.available<5%%\"'";
    let service = find(&[(UNIT, &unit(command))]).unwrap().unwrap();
    assert_eq!(service.flag(&["kubelet-arg"]), ["eviction-hard=nodefs.available<5%"]);
}

#[test]
fn a_command_that_cannot_be_understood_is_refused_and_not_quoted() {
    for (command, reason) in [
        ("/usr/local/bin/start-k3s.sh canary", "a script"),
        ("/usr/local/bin/k3s-wrapper server", "a script"),
        ("/usr/sbin/chroot /other k3s server", "unknown program"),
        ("/usr/bin/env 'LOOP=sh -c \"$LOOP\"' sh -c '\"sh\" -c \"$LOOP\"'", "unknown program"),
        ("/bin/sh /opt/start canary", "script file"),
        ("/bin/bash -lc 'k3s server'", "unknown options"),
        ("/bin/sh -c '. /etc/own && k3s server -t canary'", "several commands"),
        ("/bin/sh -c 'k3s server | tee /log'", "pipeline"),
        ("/bin/sh -c 'k3s server -t \"canary'", "not closed"),
        ("/bin/sh -c 'k3s server --debug $(cat /etc/flags)'", "computed"),
        ("/bin/sh -c 'k3s server \"$@\"' sh -d /big", "computed"),
        ("/bin/sh -c 'k3s server --data-dir=$HOME/k3s'", "computed"),
        ("/bin/sh -c 'k3s server -d $${DATA:-/other}'", "computed"),
        ("/bin/sh -c 'K3S_DATA_DIR=$(pwd) k3s server'", "K3S_DATA_DIR"),
        ("/bin/k3s server --config %E/k3s.yaml", "computed"),
        ("/bin/k3s server -d /my\\x20disk", "quoting"),
        ("/bin/k3s $ROLE", "neither"),
        ("/bin/k3s server\nEnvironmentFile=/etc/k3s/*.env", "wildcard"),
    ] {
        let message = refusal(&[(UNIT, &unit(command))]);
        assert!(message.starts_with(UNIT) && message.contains(reason), "{command}: {message}");
        assert!(!message.contains("canary"), "{message}");
    }
}

#[test]
fn only_a_unit_that_seems_to_run_k3s_is_refused() {
    let other = "/etc/systemd/system/k3s-other.service";
    for command in ["/opt/backup.sh", "/bin/sh -c 'k3s etcd-snapshot save && sync'", "/bin/k3s kubectl logs agent"] {
        assert!(find(&[(other, &unit(command))]).unwrap().is_none(), "{command}");
    }
    for command in ["/opt/start.sh\nDelegate=yes", "/bin/sh -c 'sleep 5; k3s agent'"] {
        assert!(refusal(&[(other, &unit(command))]).starts_with(other), "{command}");
    }
    let (script, server) = (unit("/opt/start.sh"), unit("/bin/k3s server"));
    let enabled = "/etc/systemd/system/multi-user.target.wants/k3s.service";
    let disabled = "/usr/lib/systemd/system/k3s-agent.service";
    assert_eq!(arguments(&[(disabled, &script), (UNIT, &server), (enabled, "")]), ["server"]);
    let masked = find(&[("/usr/lib/systemd/system/k3s.service", &script), (UNIT, "")]);
    assert!(masked.unwrap().is_none());
}

#[test]
fn drop_ins_of_every_folder_apply_in_the_order_of_their_names() {
    let texts = [
        (UNIT, "ExecStart=/opt/start.sh"),
        ("/usr/lib/systemd/system/k3s.service.d/20-role.conf", "ExecStart=\nExecStart=k3s agent $MORE"),
        ("/etc/systemd/system/k3s.service.d/10-role.conf", "ExecStart=\nExecStart=k3s server\nEnvironment=MORE=-x"),
        ("/run/systemd/system/k3s.service.d/30-reset.conf", "Environment="),
    ];
    assert_eq!(arguments(&texts), ["agent"]);
}

#[test]
fn an_openrc_script_is_read_with_its_variables() {
    let path = "/etc/init.d/k3s";
    let installed =
        "command=\"/bin/k3s\"\ncommand_args=\"agent \\\n\t'-d' \\\n\t'/big' \\\n    >>/var/log/k3s.log 2>&1\"\n";
    assert_eq!(arguments(&[(path, installed)]), ["agent", "-d", "/big"]);

    let packaged = "command=/bin/k3s\ncommand_args=\"${ROLE} ${OPTIONS} >>${LOG:-/log} 2>&1\"\n";
    let variables = "export ROLE=agent\nOPTIONS=\"-d '/big'\"\n";
    assert_eq!(arguments(&[(path, packaged), ("/etc/conf.d/k3s", variables)]), ["agent", "-d", "/big"]);

    assert!(refusal(&[(path, "command=/bin/k3s\ncommand_args=\"server $(cat /flags)\"\n")]).contains("computed"));
    assert!(refusal(&[(path, "start() {\n  k3s server &\n}\n")]).contains("command_args"));
}
