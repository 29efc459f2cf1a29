//! A real ZooKeeper inside the sandbox, for ClickHouse's replication. There is at most one.

use std::process::Command;
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::DEADLINE;
use crate::process::Process;

/// How ClickHouse's configuration names it.
pub const CONFIG: &str = "<zookeeper><node><host>127.0.0.1</host><port>2181</port></node>
    <session_timeout_ms>20000</session_timeout_ms><operation_timeout_ms>20000</operation_timeout_ms></zookeeper>";

/// Starts it. It ends with the sandbox.
pub async fn start() -> anyhow::Result<()> {
    let mut command = Command::new("java");
    command.args(["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", "/usr/share/java/zookeeper.jar"]);
    command.args(["-Dzookeeper.admin.enableServer=false", "org.apache.zookeeper.server.ZooKeeperServerMain"]);
    command.args(["2181", "/run/zookeeper", "1000"]);
    let ready = async || matches!(tokio::time::timeout(Duration::from_secs(5), serves()).await, Ok(Ok(true)));
    Process::spawn("zookeeper", command)?.wait_until(DEADLINE, ready).await
}

async fn serves() -> std::io::Result<bool> {
    let (mut stream, mut answer) = (tokio::net::TcpStream::connect("127.0.0.1:2181").await?, String::new());
    stream.write_all(b"srvr").await?;
    stream.read_to_string(&mut answer).await?;
    Ok(answer.contains("standalone"))
}
