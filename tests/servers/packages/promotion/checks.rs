//! Values on which a cluster would stall are refused before the commit.

use super::tree::{DEV, Tree};

#[test]
fn values_meet_the_rules_of_dk_yaml_and_of_kubernetes() {
    let tree = Tree::new("");
    let export = |values: &str| {
        tree.write(DEV, &format!("namespace: sales\nappVersion: 1.0.0\n{values}\n"));
        tree.pkg("export --env dev --render")
    };
    for (values, said) in [
        ("schedule:\n  cron: 0 2 * * *\n  timezone: CEST", "5: schedule.timezone: expected an IANA time zone"),
        ("schedule: {timezone: europe/paris}", "3: schedule.timezone: expected an IANA time zone"),
        ("resources:\n  limits:\n    memory: 512m", "5: resources.limits.memory: expected bytes"),
        ("resources: {requests: {cpu: 500Mi}}", "3: resources.requests.cpu: expected cores"),
        ("resources: {requests: {memory: 1Gi}, limits: {memory: 1G}}", "3: resources.requests.memory: 1Gi is above"),
        ("resources: {requests: {cpu: 1}, limits: {cpu: 900m}}", "3: resources.requests.cpu: 1 is above"),
        ("serviceAccountName: My_Account", "3: serviceAccountName: expected a name"),
        ("imagePullSecrets:\n- name: a\n- name: B", "5: imagePullSecrets[1].name: expected a name"),
        (
            "livenessProbe: {tcpSocket: {port: 1}, successThreshold: 2}",
            "3: livenessProbe.successThreshold: set it to 1",
        ),
        ("timeout: 1h 30m", "3: timeout: expected the units"),
        (
            "livenessProbe: {httpGet: {port: 1, scheme: http}}",
            "3: livenessProbe.httpGet.scheme: expected HTTP or HTTPS",
        ),
    ] {
        let stderr = export(values).fails(2, &[&format!("values.yaml:{said}")]).stderr;
        assert_eq!(stderr.lines().count(), 1, "{stderr}");
    }
    export("resources: {limits: {memory: 512}}").fails(0, &["values.yaml:3: resources.limits.memory: a limit of 512"]);
    export("env: prod").fails(0, &["values.yaml:3", "is not rendered"]);
    let good = "schedule: {cron: 0 2 * * *, timezone: Europe/Paris}\ntimeout: 1h0.5m10ms
resources: {requests: {cpu: 700m, memory: 1288490188800m}, limits: {cpu: 0.7, memory: 1.2Gi}}";
    assert!(!export(good).ok().stderr.contains("warning"));
}

#[test]
fn a_mode_that_contradicts_the_package_is_not_promoted() {
    let tree = Tree::new("");
    tree.write(DEV, "# A note.\nmode: streaming\n");
    tree.pkg("promote sales/totals 1.0.0 --to dev").fails(2, &["values.yaml:2: mode is \"streaming\"", "\"semantic\""]);
    assert!(!tree.read(DEV).contains("appVersion"));
}
