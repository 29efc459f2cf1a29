//! What the releases have stored still opens. `tests/released/README.md` tells how it was recorded.

use std::collections::HashMap;
use std::fs;
use std::future::IntoFuture as _;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Output};
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::executable::executable;
use bko_testkit::host::{Farm, Who, printed};
use bko_testkit::process;
use http::{StatusCode, Uri};
use serde_json::Value;

use crate::farm::Machine;

const REPO: &str = "github.com/acme/shop";
const KEY: &str = "p41bd34a2227aca39";
const FIRST: &str = "0a08b29";
const RELEASES: [&str; 5] = [FIRST, "6ca6f3f", "58f59f6", "d646bee", "ad4338a"];

pub(crate) async fn records_objects_and_archives_open_whole(_: Arc<Machine>) -> Result<()> {
    let mut check = Command::new("tests/released/contents.py");
    check.arg("check").arg(executable()?).args(RELEASES);
    process::output(check).await.map(drop)
}

/// What the control socket of a release has answered, as if its state folder were this farm's.
fn answers(release: &str, farm: &Farm) -> Result<HashMap<String, (u16, String)>> {
    let answers = fs::read_to_string(format!("tests/released/{release}/control.json"))?;
    Ok(serde_json::from_str(&answers.replace("/var/lib/bko", &farm.state.display().to_string()))?)
}

pub(crate) async fn the_state_folder_of_each_release_opens_whole(machine: Arc<Machine>) -> Result<()> {
    for release in RELEASES {
        let mut farm = Farm::new(&machine.tools, Who::Root, &[])?;
        let mut tar = Command::new("tar");
        tar.args(["-xzf", &format!("tests/released/{release}/state.tar.gz"), "-C"]).arg(&farm.state);
        process::output(tar).await?;
        let state = farm.state.clone();
        let credentials = || ["token", "certs/client/ca.pem"].map(|file| fs::read(state.join(file)).unwrap());
        let before = credentials();
        farm.start().await?;
        ensure!(credentials() == before, "{release}: clients need new credentials");
        ensure!(farm.said().contains("--host-port PORT") == (release == FIRST), "{release}: {}", farm.said());

        let projects = farm.projects()?.projects;
        let mut names: Vec<_> = projects.iter().map(|project| (project.repo.as_str(), project.name.as_str())).collect();
        names.sort_unstable();
        ensure!(names == [("github.com/acme/blog", "web"), (REPO, "")], "{release}: {names:?}");
        let recorded: Value = serde_json::from_str(&answers(release, &farm)?["/projects"].1)?;
        let (recorded, shop) = (&recorded["projects"][0], serde_json::to_value(farm.project(KEY)?.summary)?);
        let address = |project: &Value| Some(project["endpoint"].as_str()?.rsplit_once(':')?.0.to_owned());
        ensure!(address(&shop) == address(recorded), "{release}: {shop}");
        for field in ["/lastBuild/ref", "/lastBuild/steps", "/lastBuild/insight"] {
            ensure!(shop.pointer(field) == recorded.pointer(field), "{release}: {field} of {shop}");
        }

        let context = state.with_extension("context");
        fs::create_dir_all(&context)?;
        fs::write(context.join("Dockerfile"), "FROM scratch\nCOPY Dockerfile /\n")?;
        fs::set_permissions(context.join("Dockerfile"), fs::Permissions::from_mode(0o644))?;
        let built =
            printed(farm.run("build", &["--repo", REPO, "--builder=buildctl", &context.display().to_string()])?)?;
        ensure!(built.contains("CACHED"), "{release}: {built}");
    }
    Ok(())
}

/// The farm is a replay of the recorded answers.
pub(crate) async fn commands_understand_the_running_farm_of_each_release(machine: Arc<Machine>) -> Result<()> {
    // It leaves a token and certificates. Those of the recordings expire.
    let mut farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    farm.stop().await?;
    let context = bko_testkit::host::context("released", 0.1)?.display().to_string();
    for release in RELEASES {
        let answers = answers(release, &farm)?;
        let replay = axum::Router::new().fallback(move |uri: Uri| {
            let (status, body) = answers[uri.path()].clone();
            std::future::ready((StatusCode::from_u16(status).unwrap(), body))
        });
        drop(fs::remove_file(farm.state.join("control.sock")));
        let socket = tokio::net::UnixListener::bind(farm.state.join("control.sock"))?;
        let server = tokio::spawn(axum::serve(socket, replay).into_future());
        let run = async |verb: &str, arguments: &[&str]| -> Result<Output> {
            tokio::process::Command::from(farm.prepared(verb, arguments)).output().await.context("bko-install")
        };
        let (port, socket) = ("http://127.0.0.1:8080", format!("unix://{}/api.sock", farm.state.display()));
        // The first release has no socket, and the second opens no port by default. Credentials prefer the port.
        let api = if release == FIRST { port } else { &socket };
        let in_credentials = if release == "6ca6f3f" { &socket } else { port };
        for (verb, arguments, want) in [
            ("ps", &[][..], REPO),
            ("credentials", &[], in_credentials),
            ("build", &["--dry-run", "--repo", REPO, &context], &format!("POST {api}/route")),
            ("stop", &[KEY, "--cut-builds"], "is stopped"),
        ] {
            let said = printed(run(verb, arguments).await?).with_context(|| format!("{release}: {verb}"))?;
            ensure!(said.contains(want), "{release}: {verb}: {said}");
        }
        let accept = run("accept", &[KEY]).await?;
        let is_told = String::from_utf8_lossy(&accept.stderr).contains("the running farm has a different version");
        ensure!(if release == FIRST { is_told } else { accept.status.success() }, "{release}: {accept:?}");
        server.abort();
    }
    Ok(())
}
