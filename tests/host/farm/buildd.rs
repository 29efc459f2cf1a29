//! `server --backend local`: buildkit-operator's command lines, with its clients and the caches that it has left.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bko_farm_core::key::Project;
use bko_testkit::host::{Farm, Ports, ROOM, Who, cached, context, printed};
use bko_testkit::incus::Incus;
use bko_testkit::pki::Authority;
use bko_testkit::service::finish;
use bko_testkit::zfs::{self, zfs};
use bko_testkit::{ADDRESS, DEADLINE, eventually};
use serde_json::{Value, json};

use crate::farm::Machine;

const REPO: &str = "demo/app";
const ARCH: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
const ADMIN_TOKEN: &str = "change-me";

/// Its certificates, in the folders `daemon` and `client`. As in its guide, the authority's key is in neither.
fn certificates(farm: &Farm) -> anyhow::Result<PathBuf> {
    let folder = farm.state.with_extension("certs");
    let authority = Authority::new(&folder, "ca")?;
    for (name, host) in [("daemon", "*.bko.local"), ("client", "client")] {
        authority.sign(name, ("buildkit-operator", name), &[host])?;
        std::fs::create_dir(folder.join(name))?;
        for (from, to) in
            [("ca.crt", "ca.pem"), (&format!("{name}.crt"), "cert.pem"), (&format!("{name}.key"), "key.pem")]
        {
            std::fs::copy(folder.join(from), folder.join(name).join(to))?;
        }
    }
    Ok(folder)
}

/// `server` with these flags, on the ports and in the state folder of this farm.
fn server(farm: &Farm, flags: &str, of_up: &str) -> Command {
    let Ports { gateway, api, admin, daemon } = farm.ports;
    let line = format!(
        "{flags} --api-listen :{api} --port {gateway} --metrics-addr 127.0.0.1:{admin} \
         -- --daemon-port {daemon} --dashboard-addr 127.0.0.1:0 {of_up}"
    );
    let mut command = farm.elsewhere("server");
    command.args(line.split_whitespace());
    command.env("BKO_STATE_DIR", &farm.state).env("BUILDKIT_OPERATOR_ADMIN_TOKEN", ADMIN_TOKEN);
    command
}

fn is_refused(mut server: Command, cure: &str) -> anyhow::Result<()> {
    let output = server.output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.code() == Some(5) && said.contains(cure), "{}: {said}", output.status);
    Ok(())
}

/// Routes as its smoke test does, at an address that other hosts would use.
fn route(farm: &Farm, token: &str) -> anyhow::Result<String> {
    let body = json!({"repo": REPO, "arch": ARCH}).to_string();
    let mut stream = TcpStream::connect(format!("{ADDRESS}:{}", farm.ports.api))?;
    stream.set_read_timeout(Some(DEADLINE))?;
    let head = format!("Host: x\r\nConnection: close\r\nX-Buildkit-Operator-Admin-Token: {token}");
    stream.write_all(
        format!("POST /route HTTP/1.1\r\n{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len()).as_bytes(),
    )?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer)
}

/// What one of its clients does: a route, and a build with the certificates that it always had.
async fn build(machine: &Machine, farm: &Farm, certs: &Path, key: &str, step: &str) -> anyhow::Result<String> {
    let answer = route(farm, ADMIN_TOKEN)?;
    ensure!(answer.starts_with("HTTP/1.1 200"), "{answer}\n{}", farm.said());
    let answer: Value = serde_json::from_str(answer.split_once("\r\n\r\n").context("no body")?.1)?;
    let (name, port) = (format!("buildkitd-{key}.bko.local"), farm.ports.gateway);
    ensure!(answer["endpoint"] == format!("tcp://{name}:{port}"), "{answer}");
    // As if the name led to this host.
    let flags = format!("--addr tcp://{ADDRESS}:{port} --tlsservername {name} --tlsdir {}/client", certs.display());
    buildctl(machine, &flags, step).await.with_context(|| farm.said())
}

async fn buildctl(machine: &Machine, flags: &str, step: &str) -> anyhow::Result<String> {
    let mut command = tokio::process::Command::new(machine.tools.file("buildctl"));
    command.env_clear().env("HOME", ROOM).current_dir(context(step, 0.1)?).args(flags.split(' '));
    command.args([
        "build",
        "--progress=plain",
        "--frontend=dockerfile.v0",
        "--local=context=.",
        "--local=dockerfile=.",
    ]);
    printed(command.output().await?)
}

pub(crate) async fn the_caches_and_clients_of_its_runtime_docker_are_taken_over(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    // Another farm stands in for it: a stock daemon whose root is the folder of its key.
    let old = Farm::up(&machine.tools, Who::Root, &[]).await?;
    let routed = old.route(REPO)?;
    ensure!(!cached(&old.build(&routed.endpoint, "buildd-docker").await?));
    let (key, pool) = (&routed.key, old.state.join("caches"));

    let mut farm = Farm::new(&machine.tools, Who::Root, &[])?;
    let certs = certificates(&farm)?;
    let flags = format!(
        "--backend local --local-runtime docker --incus-pool {} --incus-image moby/buildkit:buildx-stable-1 \
         --local-mount-path /var/lib/buildkit --local-endpoint-domain bko.local --local-certs-path {}/daemon",
        pool.display(),
        certs.display()
    );
    // There is no registry to take its image from.
    let of_up = format!("--buildkit auto --cgroup /{}", farm.cgroup());
    is_refused(server(&farm, &flags, &of_up), &format!("docker stop buildkitd-{key}"))?;
    ensure!(pool.join(key).exists() && old.daemons().len() == 1, "its daemon was touched");

    printed(old.run("stop", &[key, "--cut-builds"])?)?;
    farm.start_as(server(&farm, &flags, &of_up)).await?;
    ensure!(route(&farm, "another")?.starts_with("HTTP/1.1 401"));
    ensure!(cached(&build(&machine, &farm, &certs, key, "buildd-docker").await?), "{}", farm.said());
    ensure!(!pool.join(key).exists(), "a daemon of its own could use the cache again");
    // The farm's own client is served too.
    let folder = farm.build_context("buildd-docker")?.display().to_string();
    printed(farm.run("build", &["--repo", REPO, "--builder", "buildctl", &folder])?)?;
    let said = farm.said();
    ensure!(
        said.contains("Docker is not used") && said.contains("*.bko.local must resolve") && !said.contains(ADMIN_TOKEN)
    );
    Ok(())
}

/// Makes its image of the stock one, with an init that starts the daemon. LXC gives an init no `PATH`.
const IMAGE: &str = r#"set -e; mkdir -p rootfs/sbin; tar -xOf "$0" layer.tar | tar -x -C rootfs
echo "{architecture: $(uname -m), creation_date: 1}" >metadata.yaml
printf '#!/bin/sh\nexport PATH=/usr/bin:/bin\n' >rootfs/sbin/init
echo 'exec buildkitd --root /var/lib/buildkit --addr unix:///out/buildkitd.sock' >>rootfs/sbin/init
chmod +x rootfs/sbin/init; tar -cf image.tar metadata.yaml rootfs"#;

/// Launches a project's instance as it does: privileged, on a dataset at the usual mount point. Its daemon's address.
/// LXC mounts the cgroups that its systemd would.
async fn launch(machine: &Machine, incus: &Incus, out: &Path, key: &str) -> anyhow::Result<String> {
    std::fs::create_dir_all(out)?;
    finish(Command::new("sh").current_dir(out).args(["-c", IMAGE]).arg(machine.tools.file("buildkit-rootless.tar")))?;
    zfs(&format!("create run/tank/{key}"))?;
    let (name, shown) = (format!("buildkitd-{key}"), out.display());
    for line in [
        format!("image import {shown}/image.tar --alias bko-buildkitd"),
        format!(
            "init bko-buildkitd {name} -c user.buildkit-operator.key={key} -c security.nesting=true \
             -c security.privileged=true -c raw.lxc=lxc.mount.auto=cgroup:rw:force"
        ),
        format!("config device add {name} cache disk source=/run/tank/{key} path=/var/lib/buildkit"),
        format!("config device add {name} out disk source={shown} path=/out"),
        format!("start {name}"),
    ] {
        incus.run(&line.split(' ').collect::<Vec<_>>())?;
    }
    let socket = out.join("buildkitd.sock");
    let serves = async || {
        // The file is there before the daemon listens, and also after a daemon that failed to start.
        UnixStream::connect(&socket).with_context(|| format!("{:?}", incus.run(&["console", "--show-log", &name])))
    };
    eventually("its daemon serves", serves).await?;
    Ok(format!("unix://{}", socket.display()))
}

pub(crate) async fn its_unit_takes_over_a_dataset_once_its_instance_is_stopped(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    // It expects the dataset `A/B` at `/A/B`, and `/run` is the sandbox's own.
    zfs::pool(&machine.tools, "run", 1 << 30).await?;
    zfs("create -o mountpoint=/run/tank run/tank")?;
    let incus = Incus::start(&machine.tools).await?;
    let mut farm = Farm::new(&machine.tools, Who::Root, &[])?;
    let key = Project::new(REPO, "", "", ARCH, false)?.key().to_string();
    let address = launch(&machine, &incus, &farm.state.with_extension("out"), &key).await?;
    ensure!(!cached(&buildctl(&machine, &format!("--addr {address}"), "buildd-incus").await?));
    for time in 1..=3 {
        zfs(&format!("snapshot run/tank/{key}@bko-178000000{time}"))?;
    }

    let certs = certificates(&farm)?;
    let flags = format!(
        "--backend local --incus-pool run/tank --incus-image bko-buildkitd --incus-vm-image bko-buildkitd-vm \
         --local-endpoint-domain bko.local --local-certs-path {}/daemon --local-mount-path /var/lib/buildkit \
         --local-idle-timeout 15m --local-snapshot-every 30m --local-keep-snapshots 3 --fork-egress-strict",
        certs.display()
    );
    let unit = |farm: &Farm| {
        let mut server = server(farm, &flags, "--incus-subnet 10.99.0.0/23");
        server.env("INCUS_SOCKET", incus.socket());
        server
    };
    let (name, running) = (format!("buildkitd-{key}"), incus.instances()?);
    is_refused(unit(&farm), &format!("incus stop {name}"))?;
    ensure!(incus.instances()? == running, "its instance was touched");

    // Its init here knows no signal to shut down.
    incus.run(&["stop", "--force", &name])?;
    let stopped = incus.instances()?;
    farm.start_as(unit(&farm)).await?;
    ensure!(cached(&build(&machine, &farm, &certs, &key, "buildd-incus").await?), "{}", farm.said());
    ensure!(!Path::new("/run/tank").join(&key).join("cache.db").exists(), "its instance could use the cache again");

    // The next snapshot takes the place of its oldest.
    printed(farm.run("stop", &[&key, "--cut-builds"])?)?;
    let snapshots = || zfs("list -H -o name -t snapshot -r run/tank");
    farm.until("the oldest snapshot goes", |_| Ok(!snapshots()?.contains("@bko-1780000001"))).await?;
    let left = snapshots()?;
    ensure!(left.lines().count() == 3 && left.contains("@bko-1780000002"), "{left}");
    farm.stop().await?;
    ensure!(incus.instances()? == stopped, "{:?}", incus.instances()?);
    Ok(())
}
