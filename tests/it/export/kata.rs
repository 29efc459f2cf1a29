//! The profile in `examples/kata`, without Kata's own chart, which users render into its folder.

use serde_json::{Value, json};

use super::{exported, objects};

/// The exported DaemonSet of the example, and the configuration of the farm's server.
fn exported_example(flags: &[&str]) -> (Value, Value) {
    let files = exported(&[&["--format", "kustomize", "--profile", "examples/kata/profile.yaml"], flags].concat());
    let own = objects(&files, |name| name == "rc2/kata.yaml");
    assert_eq!(own.len(), 1, "{:?}", files.keys());
    let server = objects(&files, |name| name == "rc3/server.yaml");
    let config = server.iter().find_map(|object| object["data"]["config.json"].as_str()).unwrap();
    (own[0].clone(), serde_json::from_str(config).unwrap())
}

fn guest_size(vcpus: &str, memory: &str) -> Value {
    json!([{"name": "VCPUS", "value": vcpus}, {"name": "MEMORY_MI", "value": memory}])
}

#[test]
fn the_example_sets_up_the_nodes_and_gives_forks_the_runtime_class() {
    let (daemon_set, config) = exported_example(&[]);
    assert_eq!(config["forks"]["sandbox"]["runtimeClass"], "kata-clh");
    assert_eq!(daemon_set["kind"], "DaemonSet");
    assert_eq!(daemon_set["metadata"]["namespace"], "buildkit-system");
    assert_eq!(daemon_set["spec"]["template"]["spec"]["containers"][0]["env"], guest_size("4", "4096"));
}

#[test]
fn the_size_of_the_guests_is_a_value() {
    let (daemon_set, _) = exported_example(&["--set", "components.kata.vcpus=8,components.kata.memoryMi=8192"]);
    assert_eq!(daemon_set["spec"]["template"]["spec"]["containers"][0]["env"], guest_size("8", "8192"));
}
