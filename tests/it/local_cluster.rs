//! `cluster create` and `cluster delete`, as far as they need no API server. kind needs a container engine, so a
//! script plays it, with the words of kind 0.33, Docker and Podman.

use std::process::{Command, Stdio};

use serde_json::{Value, json};

/// It notes each call and its configuration. A file `VERB.fails` holds what that verb says as it fails.
const SCRIPT: &str = r#"#!/bin/sh
PATH=/usr/bin:/bin
cd "${0%/*}"
echo "$*" >>calls
if [ -e "$1.fails" ]; then cat "$1.fails" >&2; exit 1; fi
case $1 in
get) cat clusters ;;
create) cat >configuration; echo ' ✓ Preparing nodes' >&2 ;;
esac
"#;

struct Kind(tempfile::TempDir);

impl Kind {
    fn with_clusters(names: &str) -> Self {
        let kind = Self(tempfile::tempdir().unwrap());
        kind.write("clusters", names);
        kind.write("kind", SCRIPT);
        bko_testkit::executable::make_runnable(kind.0.path().join("kind")).unwrap();
        kind
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::write(self.0.path().join(file), text).unwrap();
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.0.path().join(file)).unwrap_or_default()
    }

    /// Standard output and standard error of `cluster LINE`, which must end with this code.
    #[track_caller]
    fn run(&self, line: &str, code: i32) -> (String, String) {
        let mut command = Command::new(crate::executable());
        command.arg("cluster").args(line.split(' ')).current_dir(self.0.path()).stdin(Stdio::null());
        let output = command.env_clear().env("PATH", self.0.path()).env("HOME", self.0.path()).output().unwrap();
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(output.status.code(), Some(code), "{line}\n{out}{err}");
        (out, err)
    }

    #[track_caller]
    fn refuses(&self, line: &str, code: i32, words: &[&str]) -> String {
        let (_, err) = self.run(line, code);
        assert!(words.iter().all(|word| err.contains(word)), "{line}: {words:?} are not all in:\n{err}");
        err
    }

    fn configuration(&self) -> Value {
        serde_json::from_str(&self.read("configuration")).unwrap()
    }
}

fn mappings(ports: [(u16, u16); 2]) -> Value {
    json!(ports.map(|(host, node)| json!({"listenAddress": "127.0.0.1", "hostPort": host, "containerPort": node})))
}

#[test]
fn a_new_cluster_leads_the_ports_of_loopback_to_the_edge_and_reads_the_settings_of_the_registry() {
    let kind = Kind::with_clusters("bko-2\nkind\n");
    let (out, err) = kind.run("create --no-init", 0);
    assert_eq!(out, "cluster bko created: context kind-bko, ports 80 and 443 of 127.0.0.1\n");
    assert!(err.contains("✓ Preparing nodes") && err.contains("without --no-init"), "{err}");
    assert_eq!(kind.read("calls"), "get clusters\ncreate cluster --name=bko --config=- --wait=5m\n");
    let configuration = kind.configuration();
    assert_eq!([&configuration["apiVersion"], &configuration["kind"]], ["kind.x-k8s.io/v1alpha4", "Cluster"]);
    assert_eq!(configuration["nodes"].as_array().unwrap().len(), 1);
    assert_eq!(configuration["nodes"][0]["extraPortMappings"], mappings([(80, 30080), (443, 30443)]));
    let patch: toml::Table = configuration["containerdConfigPatches"][0].as_str().unwrap().parse().unwrap();
    let folder = &patch["plugins"]["io.containerd.grpc.v1.cri"]["registry"]["config_path"];
    assert_eq!(folder.as_str(), Some("/etc/containerd/certs.d"));
}

#[test]
fn flags_and_values_reach_kind() {
    let kind = Kind::with_clusters("");
    let line = "create --no-init --name=dev --workers=2 --http-port=8080 --https-port=8443 --node-image=node:1 \
                --kubeconfig=mine --set=edge.service.nodePorts.https=31443 --set=apps.nodes.containerdPath= -o json";
    let event: Value = serde_json::from_str(&kind.run(line, 0).0).unwrap();
    let want = json!({
        "event": "cluster", "name": "dev", "context": "kind-dev", "created": true, "httpPort": 8080, "httpsPort": 8443,
    });
    assert_eq!(event, want);
    let calls = kind.read("calls");
    assert!(calls.ends_with("--name=dev --kubeconfig mine --config=- --wait=5m --image=node:1\n"), "{calls}");
    let configuration = kind.configuration();
    let roles = Vec::from_iter(configuration["nodes"].as_array().unwrap().iter().map(|node| &node["role"]));
    assert_eq!(roles, ["control-plane", "worker", "worker"]);
    assert_eq!(configuration["nodes"][0]["extraPortMappings"], mappings([(8080, 30080), (8443, 31443)]));
    assert_eq!(configuration["containerdConfigPatches"], json!([]));
}

#[test]
fn wrong_input_is_refused_before_a_cluster_is_made() {
    let kind = Kind::with_clusters("");
    for (flags, words) in crate::sample([
        ("--name=My_Cluster", "at most 49 characters from a-z and 0-9"),
        (&format!("--name={}", "a".repeat(50)), "at most 49"),
        ("--workers=17", "--workers"),
        ("--http-port=0", "--http-port"),
        ("--http-port=443", "port 443 is already used for HTTP"),
        ("--http-port=8080 --https-port=80", "port 80 is already used for HTTP"),
        ("--domain=a,image=b", "expected a domain"),
        ("--domain=127.0.0.1", "expected a domain"),
        ("--context=production", "choose the cluster with --name"),
        ("--set=edge.httpsPort=8443", "use --https-port"),
        ("--set=edge.replica=1", "edge.replicas"),
        ("--profile=dev", "use the profile `local`"),
        ("--workers=1 --set=edge.service.externalTrafficPolicy=Local", "set it to Cluster"),
    ]) {
        kind.refuses(&format!("create {flags}"), 2, &[words]);
    }
    assert!(!kind.read("calls").contains("create"));
}

#[test]
fn what_stops_kind_is_told_with_its_mend() {
    let [http, rootless] = ["--http-port 8080", "ip_unprivileged_port_start=80`"];
    for (verb, said, meaning, mend) in crate::sample([
        (
            "get",
            "Cannot connect to the Docker daemon at unix:///var/run/docker.sock.",
            "is not running",
            "start Docker",
        ),
        ("get", "failed to connect to the docker API at unix:///var/run/docker.sock", "is not running", "start Docker"),
        (
            "get",
            "permission denied while trying to connect to the docker API",
            "does not have permission to use Docker",
            "group `docker`",
        ),
        ("create", "Bind for 127.0.0.1:80 failed: port is already allocated", "is in use", http),
        ("create", "Failed to bind port 80 (Address already in use)", "is in use", http),
        ("create", "rootlessport cannot expose privileged port 80", "below 1024", rootless),
        ("create", "Failed to bind port 80 (Permission denied)", "below 1024", rootless),
        ("create", "no space left on device", "cannot create cluster \"bko\"\n", "known-issues"),
    ]) {
        let kind = Kind::with_clusters("");
        let command = "command \"docker run -e HTTP_PROXY=me:hunter2@proxy\" failed with error: exit status 125";
        kind.write(&format!("{verb}.fails"), &format!("ERROR: failed: {command}\n\nCommand Output: {said}\n"));
        let err = kind.refuses("create", 1, &[&format!("caused by: {said}"), meaning, mend]);
        assert!(!err.contains("hunter2"), "{err}");
    }
}

#[test]
fn a_missing_program_is_named() {
    let kind = Kind::with_clusters("");
    let said = "ERROR: failed to list clusters: command \"docker ps\" failed with error: \
                exec: \"docker\": executable file not found in $PATH\n\nCommand Output: \n";
    kind.write("get.fails", said);
    kind.refuses("create", 1, &["no container engine is installed", "install Docker or Podman"]);
    std::fs::remove_file(kind.0.path().join("kind")).unwrap();
    for verb in ["create", "delete"] {
        let event: Value = serde_json::from_str(&kind.run(&format!("{verb} -o json"), 1).0).unwrap();
        assert_eq!([&event["event"], &event["message"]], ["failed", "cannot run kind: it is not in PATH"]);
        assert!(event["hint"].as_str().unwrap().contains("kind.sigs.k8s.io"));
    }
}

#[test]
fn a_cluster_that_is_stopped_is_neither_made_again_nor_deleted() {
    let kind = Kind::with_clusters("bko\n");
    kind.write(
        "export.fails",
        "ERROR: failed to get cluster internal kubeconfig\n\nCommand Output: 3f is not running\n",
    );
    kind.refuses("create", 1, &["cannot reach cluster \"bko\"", "3f is not running", "start the containers"]);
    assert_eq!(kind.read("calls"), "get clusters\nexport kubeconfig --name=bko\n");
}

#[test]
fn only_a_cluster_whose_name_is_repeated_is_deleted() {
    let kind = Kind::with_clusters("bko\ndev\n");
    kind.refuses("delete", 5, &["config vars, volumes", "pass --confirm bko"]);
    kind.refuses("delete --confirm=dev", 5, &["nothing was deleted"]);
    kind.refuses("delete --context=kind-dev --confirm=bko", 2, &["choose the cluster with --name"]);
    let (out, err) = kind.run("delete --name=gone -o json", 0);
    assert_eq!(out, "{\"name\":\"gone\",\"deleted\":false}\n");
    assert_eq!(err, "cluster \"gone\" does not exist; kind has bko, dev\n");
    assert!(!kind.read("calls").contains("delete"));

    let (out, _) = kind.run("delete --name=dev --confirm=dev --kubeconfig=mine", 0);
    assert!(out.starts_with("deleted cluster dev, with its apps"), "{out}");
    assert!(kind.read("calls").ends_with("\ndelete cluster --name=dev --kubeconfig mine\n"));
}
