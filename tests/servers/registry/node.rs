//! The node's agent among the files of others.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use bko_testkit::process::{answers, get};
use bko_testkit::service::Service;
use rustix::process::Signal;

use crate::registry::support::{certify, signal, until};

const HOSTS: &str = "node/containerd/registry.bko-apps.svc:5000/hosts.toml";
const CRIO: &str = "node/crio/certs.d/registry.bko-apps.svc:5000/ca.crt";
const NAMES: &str = "node/hosts";

struct Agent(Child);

impl Agent {
    fn start(node: &Service, address: &str) -> Self {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]).arg(bko_testkit::executable::executable().unwrap());
        command.args(["app-agent", "node", "--address", address]);
        for (flag, name) in
            [("--ca-file", "tls/ca.crt"), ("--containerd-dir", "node/containerd"), ("--crio-dir", "node/crio")]
        {
            command.arg(flag).arg(node.folder().join(name));
        }
        command.arg("--hosts-file").arg(node.folder().join(NAMES));
        command.arg(format!("--metrics-addr={}", node.address()));
        Self(command.stderr(fs::File::create(node.folder().join("output")).unwrap()).spawn().unwrap())
    }

    fn end(mut self) {
        signal(self.0.id(), Signal::TERM);
        assert!(self.0.wait().unwrap().success());
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A node with a registry of somebody else's, and an empty folder.
fn node() -> Service {
    let node = Service::reserve(Ipv4Addr::LOCALHOST).unwrap();
    certify(node.folder());
    node.write("node/containerd/docker.io/hosts.toml", "theirs").unwrap();
    node.write(NAMES, "127.0.0.1 localhost\n").unwrap();
    fs::create_dir_all(node.folder().join("node/crio/registries.conf.d")).unwrap();
    node
}

fn tree(folder: &Path) -> BTreeMap<PathBuf, Option<String>> {
    let paths = fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    paths.flat_map(tree_of).collect()
}

fn tree_of(path: PathBuf) -> BTreeMap<PathBuf, Option<String>> {
    let mut all = tree(&path);
    all.insert(path.clone(), fs::read_to_string(path).ok());
    all
}

async fn ready(node: &Service) {
    until("ready", async || answers(&format!("http://{}/readyz", node.address())).await).await;
}

#[tokio::test]
async fn files_are_written_kept_current_and_taken_away_with_those_of_a_killed_agent() {
    let node = node();
    let read = |name: &str| fs::read_to_string(node.folder().join(name)).unwrap_or_default();
    let before = tree(&node.folder().join("node"));
    let killed = Agent::start(&node, "10.96.0.7");
    ready(&node).await;
    drop(killed);

    let agent = Agent::start(&node, "fd00::8");
    ready(&node).await;
    let hosts = read(HOSTS).parse::<toml::Table>().unwrap();
    assert_eq!(hosts["server"].as_str(), Some("https://[fd00::8]:5000"));
    // containerd 1.6 cannot read a table with brackets in its name, or a file without this one.
    assert_eq!(hosts["host"].as_table().map(toml::Table::len), Some(0));
    let names = Vec::from_iter(read(NAMES).lines().filter_map(|line| line.split(" #").next()).map(str::to_owned));
    assert_eq!(names, ["127.0.0.1 localhost", "fd00::8 registry.bko-apps.svc"]);

    certify(node.folder());
    fs::remove_file(node.folder().join(HOSTS)).unwrap();
    let copies = [&HOSTS.replace("hosts.toml", "ca.crt"), CRIO];
    let current =
        async || !read(HOSTS).is_empty() && copies.iter().all(|copy| read(copy).ends_with(&read("tls/ca.crt")));
    until("all is written again", current).await;
    agent.end();
    assert_eq!(tree(&node.folder().join("node")), before);
}

#[tokio::test]
async fn a_file_of_somebody_else_stays_and_is_named() {
    let node = node();
    node.write(HOSTS, "theirs").unwrap();
    let before = tree(&node.folder().join("node"));
    let agent = Agent::start(&node, "10.96.0.7");
    until("it names the file", async || node.log().contains(HOSTS)).await;
    assert_eq!(get(&format!("http://{}/readyz", node.address())).await.unwrap(), "not ready: files\n");
    assert!(node.folder().join(CRIO).exists(), "the other runtime is served");
    agent.end();
    assert_eq!(tree(&node.folder().join("node")), before);
}
