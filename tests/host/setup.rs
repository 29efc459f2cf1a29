//! The checks and the plan of `cluster setup`. Its group has a sandbox of its own, which plays a bare server.

use std::net::{Ipv4Addr, TcpListener};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::apps::world::mentions;
use bko_testkit::executable::executable;
use bko_testkit::process::{combined_output, output};
use bko_testkit::{Test, test};

use crate::farm::Machine;

/// A server with systemd and a disk of 1 GiB, and a folder with k3s's files. Nothing runs them.
const SERVER: &str = "mkdir -p /run/systemd/system /var/lib/rancher /run/bko/owner /run/bko/k3s-files
    mount -t tmpfs -o size=1g tmpfs /var/lib/rancher
    for file in install.sh k3s k3s-arm64 k3s-airgap-images-amd64.tar k3s-airgap-images-arm64.tar; do
        echo '#!/bin/false' >/run/bko/k3s-files/$file
    done";
/// All that was written to /etc and /var, and to the owner's folder.
const FILES: &str = "find /run/bko/overlay/etc/upper /run/bko/overlay/var/upper /var/lib/rancher /run/bko/owner | sort";

pub(crate) fn tests() -> Vec<Test<Machine>> {
    vec![test!(a_dry_run_names_every_fault_or_prints_the_plan)]
}

async fn sh(script: &str) -> Result<String> {
    let mut command = Command::new("sh");
    command.args(["-ec", script]);
    output(command).await
}

async fn dry_run() -> Result<String> {
    let mut command = Command::new(std::path::absolute(executable()?)?);
    command.args(["cluster", "setup", "--dry-run", "--k3s-files", "/run/bko/k3s-files"]);
    command.current_dir("/run/bko/owner");
    combined_output(command).await
}

async fn a_dry_run_names_every_fault_or_prints_the_plan(_: Arc<Machine>) -> Result<()> {
    sh(SERVER).await?;
    let (before, web_server) = (sh(FILES).await?, TcpListener::bind((Ipv4Addr::UNSPECIFIED, 80))?);
    let refusal = dry_run().await.err().map(|error| error.to_string()).unwrap_or_default();
    mentions(&refusal, &["2 problems stop the setup", "port 80 is used by", "has only 1.0 GiB free"])?;

    drop(web_server);
    sh("mount -o remount,size=40g /var/lib/rancher").await?;
    let plan = [
        "the checks have passed",
        "/etc/rancher/k3s/config.yaml.d/zz-bko-install.yaml",
        "install k3s from /run/bko/k3s-files/k3s",
        "without a domain, with backups in /var/lib/bko-backups",
        "write the recovery file /run/bko/owner/bko-recovery.txt",
        "the loss of this server is not covered",
    ];
    mentions(&dry_run().await?, &plan)?;
    let after = sh(FILES).await?;
    ensure!(after == before, "a dry run has written:\n{after}");
    Ok(())
}
