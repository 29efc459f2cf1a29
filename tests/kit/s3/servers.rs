//! The servers behind the relay, each with the bucket.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};

use super::{BUCKET, CREDENTIALS, Credentials};
use crate::eventually;
use crate::process::{Process, START, answers, output};
use crate::tools::Tools;

/// MinIO answers here when it takes requests, and versitygw is told to.
const HEALTH: &str = "/minio/health/cluster";

/// Garage takes only keys of this form.
pub(super) const GARAGE_KEY: Credentials = [
    ("AWS_ACCESS_KEY_ID", "GK0123456789abcdef01234567"),
    ("AWS_SECRET_ACCESS_KEY", "5ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2e75ec2"),
];

pub(super) async fn minio(tools: &Tools, root: &Path, address: SocketAddr) -> Result<Process> {
    std::fs::create_dir_all(root.join(BUCKET))?;
    let server = Process::spawn("s3", command(tools, root, address))?;
    let health = format!("http://{address}{HEALTH}");
    server.wait_until(START, async move || answers(&health).await).await?;
    Ok(server)
}

fn command(tools: &Tools, root: &Path, address: SocketAddr) -> Command {
    let [(_, key), (_, secret)] = CREDENTIALS;
    let (minio, address) = (tools.file("minio"), address.to_string());
    if !minio.exists() {
        let mut command = tools.command("versitygw");
        command.args(["--access", key, "--secret", secret, "--port", &address, "--health", HEALTH, "posix"]).arg(root);
        return command;
    }
    let mut command = Command::new(minio);
    command.envs([("MINIO_ROOT_USER", key), ("MINIO_ROOT_PASSWORD", secret)]);
    command.envs(["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"].map(|name| (name, "off")));
    command.args(["server", "--quiet", "--address", &address]).arg(root);
    command
}

/// It takes the two ports after that of `address` too.
pub(super) async fn garage(tools: &Tools, root: &Path, address: SocketAddr) -> Result<Process> {
    let [rpc, admin] = [1, 2].map(|more| SocketAddr::new(address.ip(), address.port() + more));
    let config = format!(
        "metadata_dir = {:?}\ndata_dir = {:?}\ndb_engine = \"sqlite\"\nreplication_factor = 1\n\
         rpc_bind_addr = \"{rpc}\"\nrpc_public_addr = \"{rpc}\"\nrpc_secret = \"{}\"\n\
         [s3_api]\ns3_region = \"us-east-1\"\napi_bind_addr = \"{address}\"\n[admin]\napi_bind_addr = \"{admin}\"\n",
        root.join("meta"),
        root.join("blocks"),
        "0".repeat(64),
    );
    let file = root.join("garage.toml");
    std::fs::create_dir_all(root)?;
    std::fs::write(&file, config)?;
    let garage = |words: &str| {
        let mut command = tools.command("garage");
        command.arg("--config").arg(&file).args(words.split(' '));
        command
    };
    let server = Process::spawn("garage", garage("server"))?;
    eventually("Garage answers", async || output(garage("status")).await).await?;
    let node = output(garage("node id --quiet")).await?;
    let ((id, _), [(_, key), (_, secret)]) = (node.split_once('@').context("Garage names no node")?, GARAGE_KEY);
    for words in [
        format!("layout assign --zone one --capacity 10G {id}"),
        "layout apply --version 1".to_owned(),
        format!("key import --yes {key} {secret}"),
        format!("bucket create {BUCKET}"),
        format!("bucket allow --read --write --owner {BUCKET} --key {key}"),
    ] {
        output(garage(&words)).await?;
    }
    let health = format!("http://{admin}/health");
    server.wait_until(START, async move || answers(&health).await).await?;
    Ok(server)
}
