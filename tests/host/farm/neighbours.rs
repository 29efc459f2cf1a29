//! Who else is on the host: what they can put in the way is neither believed
//! nor touched.

use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output};
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bko_testkit::host::{Farm, ROOM, USER, Who, cached};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use crate::farm::Machine;

const REPO: &str = "github.com/acme/shop";

fn folder(name: &str, mode: u32) -> anyhow::Result<PathBuf> {
    let folder = Path::new(ROOM).join(name);
    std::fs::create_dir_all(&folder)?;
    std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(mode))?;
    Ok(folder)
}

fn mode(path: &Path) -> anyhow::Result<u32> {
    Ok(std::fs::metadata(path)?.mode() & 0o7777)
}

/// A shell as another user.
fn as_neighbour(script: &str) -> Command {
    let mut command = Command::new("setpriv");
    let id = USER.to_string();
    command.args(["--reuid", &id, "--regid", &id, "--clear-groups", "--", "/bin/sh", "-c", script]);
    command
}

/// `up` with nothing of BuildKit on `PATH`.
fn up_without_buildkit(farm: &Farm) -> anyhow::Result<Output> {
    let mut command = farm.up_command();
    Ok(command.env("PATH", "/usr/bin:/bin").output()?)
}

fn refused(output: &Output, words: &str) -> anyhow::Result<()> {
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.code() == Some(2) && said.contains(words) && said.contains("hint: "), "{words}: {output:?}");
    Ok(())
}

pub(crate) async fn a_folder_that_others_could_have_planted_in_is_refused_and_left_as_it_is(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let victim = Path::new(ROOM).join("victim-of-a-link");
    std::fs::write(&victim, "root's own")?;
    std::fs::set_permissions(&victim, std::fs::Permissions::from_mode(0o600))?;
    let shared = folder("shared", 0o777)?;
    let pwned = Path::new(ROOM).join("shared-pwned");
    let plant = format!(
        "cd {0} && mkdir bin && for f in buildkitd runc; do printf '#!/bin/sh\nid >{1}\necho buildkitd x\n' >bin/$f; \
         chmod 755 bin/$f; done && echo planted-token >token && ln -s {2} lock && ln -s {2} journal",
        shared.display(),
        pwned.display(),
        victim.display()
    );
    ensure!(as_neighbour(&plant).status()?.success());
    let farm = Farm::at(&machine.tools, Who::Root, &[], shared.clone())?;
    let untouched = |what: &str| -> anyhow::Result<()> {
        ensure!(!pwned.exists(), "{what}: a planted program was run as root");
        ensure!(std::fs::read_to_string(&victim)? == "root's own", "{what}: written through a link");
        ensure!(std::fs::read_to_string(shared.join("token"))? == "planted-token\n", "{what}");
        ensure!(!shared.join("run").exists() && !shared.join("state.redb").exists(), "{what}: it began all the same");
        Ok(())
    };
    refused(&up_without_buildkit(&farm)?, "other users can write to the state folder")?;
    untouched("open")?;
    ensure!(mode(&shared)? == 0o777, "its mode was changed");
    // Closed later, what was planted is still there.
    std::fs::set_permissions(&shared, std::fs::Permissions::from_mode(0o700))?;
    refused(&up_without_buildkit(&farm)?, "belongs to user 4242, not to the current user 0")?;
    untouched("closed")?;

    // Folders that are everybody's, or hold other things, are not closed: that would lock others out.
    let sticky = folder("sticky", 0o1777)?;
    let output = up_without_buildkit(&Farm::at(&machine.tools, Who::Root, &[], sticky.clone())?)?;
    refused(&output, "is shared by all users (mode 1777)")?;
    ensure!(mode(&sticky)? == 0o1777 && std::fs::read_dir(&sticky)?.next().is_none());
    let other = folder("other", 0o755)?;
    std::fs::write(other.join("index.html"), "")?;
    let output = up_without_buildkit(&Farm::at(&machine.tools, Who::Root, &[], other.clone())?)?;
    refused(&output, "contains files that are not a farm's state")?;
    ensure!(mode(&other)? == 0o755);
    // Nor is one believed that could be exchanged as a whole.
    let open = folder("open", 0o777)?;
    let output = up_without_buildkit(&Farm::at(&machine.tools, Who::Root, &[], open.join("state"))?)?;
    refused(&output, "which everybody may write to")?;

    // A link within a folder of its own is not written through either.
    let mut own = Farm::up(&machine.tools, Who::Root, &[]).await?;
    own.stop().await?;
    for name in ["lock", "journal"] {
        std::fs::rename(own.state.join(name), own.state.join("aside"))?;
        symlink(&victim, own.state.join(name))?;
        let said = String::from_utf8_lossy(&own.up_command().output()?.stderr).into_owned();
        ensure!(said.contains("the file is a symbolic link"), "{name}: {said}");
        untouched(name)?;
        std::fs::rename(own.state.join("aside"), own.state.join(name))?;
    }
    own.start().await
}

/// A registry whose one image has such a layer; how often it was asked for more than its manifest.
async fn registry(digest: &str, size: i64) -> anyhow::Result<u16> {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await?;
    let port = listener.local_addr()?.port();
    let media = "application/vnd.oci.image";
    let layer = json!({"mediaType": format!("{media}.layer.v1.tar+gzip"), "digest": digest, "size": size});
    let config = json!({"mediaType": format!("{media}.config.v1+json"), "digest": format!("sha256:{}", "0".repeat(64)), "size": 2});
    let manifest = json!({"schemaVersion": 2, "mediaType": format!("{media}.manifest.v1+json"), "config": config, "layers": [layer]});
    let body = manifest.to_string();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let body = body.clone();
            tokio::spawn(async move {
                let mut head = vec![0; 4096];
                while let Ok(1..) = stream.read(&mut head).await {
                    let answer = format!(
                        "HTTP/1.1 200 OK\r\nContent-Type: application/vnd.oci.image.manifest.v1+json\r\n\
                         Content-Length: {}\r\n\r\n{body}",
                        body.len()
                    );
                    if stream.write_all(answer.as_bytes()).await.is_err() {
                        return;
                    }
                }
            });
        }
    });
    Ok(port)
}

pub(crate) async fn a_registry_names_no_file_outside_the_download_folder(machine: Arc<Machine>) -> anyhow::Result<()> {
    let victim = Path::new(ROOM).join("victim-of-a-registry");
    let absolute = victim.display().to_string();
    for (digest, size, words) in [
        (absolute.as_str(), 0, "is not a valid digest"),
        (absolute.as_str(), 5, "is not a valid digest"),
        ("../../victim-of-a-registry", 5, "is not a valid digest"),
        (&format!("sha256:{}", "a".repeat(64)), 0, "a layer has the size 0"),
        (&format!("sha256:{}", "a".repeat(64)), 1 << 40, "bytes, expected"),
    ] {
        std::fs::write(&victim, "mine")?;
        let port = registry(digest, size).await?;
        let image = format!("--buildkit=127.0.0.1:{port}/evil/buildkit:v1");
        let farm = Farm::new(&machine.tools, Who::Root, &[&image])?;
        let output = tokio::process::Command::from(farm.up_command()).output().await?;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.code() == Some(1) && said.contains(words), "{digest} {size}: {output:?}");
        ensure!(std::fs::read_to_string(&victim).is_ok_and(|text| text == "mine"), "{digest} {size}: the file is gone");
    }
    Ok(())
}

struct Stranger(Child);

impl Drop for Stranger {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub(crate) async fn a_process_that_only_looks_like_a_daemon_is_left_alone(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    let routed = farm.route(REPO)?;
    farm.complete(&routed)?;
    farm.stop().await?;
    let configuration = farm.state.join(format!("daemons/{}/buildkitd.toml", routed.key));
    let unknown = farm.state.join("daemons/p0123456789abcdef/buildkitd.toml");
    let mut strangers = Vec::new();
    for path in [&configuration, &unknown] {
        // Of another user, and of this one: a step of a build may be root, too.
        for mut command in [as_neighbour("sleep 3600; :"), Command::new("/bin/sh")] {
            if command.get_program() == "/bin/sh" {
                command.args(["-c", "sleep 3600; :"]);
            }
            command.args(["x", "--config"]).arg(path);
            strangers.push(Stranger(command.spawn()?));
        }
    }
    farm.start().await?;
    let again = farm.route(REPO)?;
    farm.complete(&again)?;
    ensure!(farm.said().matches("that only looks like a daemon").count() == 4, "{}", farm.said());
    ensure!(!farm.said().contains("reattached to a running daemon"), "{}", farm.said());
    for stranger in &mut strangers {
        ensure!(stranger.0.try_wait()?.is_none(), "a process of somebody else was ended\n{}", farm.said());
    }
    // The real one is found again all the same.
    let daemons = farm.daemons();
    farm.kill()?;
    farm.start().await?;
    farm.until("the daemon is found again", |farm| Ok(farm.said().contains("reattached to a running daemon"))).await?;
    ensure!(daemons.len() == 1 && farm.daemons() == daemons, "{daemons:?} {:?}", farm.daemons());
    Ok(())
}

pub(crate) async fn daemons_get_named_variables_and_nothing_else(machine: Arc<Machine>) -> anyhow::Result<()> {
    for who in [Who::Root, Who::Ordinary] {
        let mut farm = Farm::new(&machine.tools, who, &["--daemon-env=OTEL_SERVICE_NAME"])?;
        farm.set_env(&[
            ("BUILDKIT_OPERATOR_AUTH_TOKEN", Path::new("hunter2-token")),
            ("ACTIONS_ID_TOKEN_REQUEST_TOKEN", Path::new("hunter2-identity")),
            ("AWS_SECRET_ACCESS_KEY", Path::new("hunter2-key")),
            ("OTEL_SERVICE_NAME", Path::new("farm")),
            ("no_proxy", Path::new("localhost")),
        ]);
        farm.start().await?;
        let body =
            json!({"repo": REPO, "arch": if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" }}).to_string();
        let (status, said) = farm.request_as("hunter2-token", "POST", "/route", &body)?;
        ensure!(status == 200, "{status} {said}");
        let [(pid, _)] = farm.daemons()[..] else { anyhow::bail!("{:?}", farm.daemons()) };
        let family = bko_farm::host::procfs::descendants(pid, &bko_farm::host::procfs::all());
        for pid in family.iter().map(|id| id.pid).chain([pid]) {
            let Ok(environ) = std::fs::read(format!("/proc/{pid}/environ")) else { continue };
            let environ = String::from_utf8_lossy(&environ).replace('\0', "\n");
            ensure!(!environ.contains("hunter2") && !environ.contains("BUILDKIT_OPERATOR"), "{who:?}:\n{environ}");
        }
        let environ = std::fs::read_to_string(format!("/proc/{pid}/environ"))?;
        for kept in ["PATH=", "HOME=", "no_proxy=localhost", "OTEL_SERVICE_NAME=farm"] {
            ensure!(environ.split('\0').any(|variable| variable.starts_with(kept)), "{who:?} {kept}: {environ:?}");
        }
        let refused = farm.prepared("up", &["--daemon-env=BUILDKIT_OPERATOR_AUTH_TOKEN"]).output()?;
        ensure!(refused.status.code() == Some(2), "{refused:?}");
    }
    Ok(())
}

pub(crate) async fn a_fork_sees_no_cache_mount_and_no_history_of_its_project(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let step = |script: &str| {
        format!(
            "RUN --mount=type=cache,id=npm,target=/c,sharing=locked [\"/bin/busybox\", \"sh\", \"-c\", \"{script}\"]"
        )
    };
    for who in [Who::Root, Who::Ordinary] {
        let flags =
            ["--allow-unisolated-forks", "--seed-forks=true", "--idle-seconds=1", "--adaptive-idle-max-seconds=0"];
        let mut farm = Farm::up(&machine.tools, who, &flags).await?;
        let own = farm.route(REPO)?;
        let name = format!("mounts-{who:?}").to_lowercase();
        farm.build(&own.endpoint, &name).await?;
        let secret = step("echo NPM-SECRET-OF-MAIN >/c/token");
        farm.build_steps(&own.endpoint, &format!("{name}-own"), &secret).await?;
        farm.complete(&own)?;
        farm.until("the daemon goes to zero", |farm| Ok(farm.daemons().is_empty())).await?;

        let fork = farm.route_as(REPO, true)?;
        ensure!(farm.project(&fork.key)?.builds.is_empty(), "it tells of its project's builds");
        let read = step("/bin/busybox cat /c/token || echo NOTHING-THERE");
        let printed = farm.build_steps(&fork.endpoint, &format!("{name}-fork"), &read).await?;
        ensure!(!printed.lines().any(|line| line.ends_with(" NPM-SECRET-OF-MAIN")), "{who:?}:\n{printed}");
        ensure!(printed.lines().any(|line| line.ends_with(" NOTHING-THERE")), "{who:?}:\n{printed}");
        // Layers are what it is a copy for.
        ensure!(cached(&farm.build(&fork.endpoint, &name).await?), "{who:?}: the fork began without a cache");
        farm.complete(&fork)?;
        // What its project has is as it was.
        let own = farm.route(REPO)?;
        let read = step("/bin/busybox cat /c/token");
        let printed = farm.build_steps(&own.endpoint, &format!("{name}-again"), &read).await?;
        ensure!(printed.contains("NPM-SECRET-OF-MAIN"), "{who:?}:\n{printed}");
        farm.complete(&own)?;
        farm.stop().await.context("the end")?;
    }
    Ok(())
}
