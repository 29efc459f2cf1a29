//! The Action for GitHub, as the example calls it, with `bko-install` and on a stock runner.

mod job;

use std::process::Command;
use std::sync::Arc;

use anyhow::{Result, ensure};
use axum::routing::get;
use bko_testkit::eventually;
use bko_testkit::host::{Farm, PROGRAMS, ROOM, Who, cached};
use bko_testkit::issuer::{Issuer, KEYS, Key};
use bko_testkit::process::{self, Process};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use self::job::{Client, Job, SHA};
use crate::farm::Machine;

const DOMAIN: &str = "--domain=builds.example.test";
const CLIENTS: [Client; 2] = [Client::Executable, Client::Stock];

/// A registry on this host, and a farm whose daemons may reach it.
async fn with_registry(machine: &Machine, port: u16) -> Result<(Farm, String, Process)> {
    let (address, folder) = (format!("127.0.0.1:{port}"), format!("{ROOM}/registry-{port}"));
    let config =
        json!({"version": 0.1, "storage": {"filesystem": {"rootdirectory": folder}}, "http": {"addr": address}});
    std::fs::write(format!("{folder}.yaml"), config.to_string())?;
    let mut command = machine.tools.command("docker-registry");
    command.args(["serve", &format!("{folder}.yaml")]);
    let registry = Process::spawn(format!("registry-{port}"), command)?;
    let farm = Farm::up(&machine.tools, Who::Root, &[DOMAIN, &format!("--host-port={port}")]).await?;
    eventually("the registry serves", async || process::get(&format!("http://{address}/v2/")).await).await?;
    Ok((farm, address, registry))
}

async fn inspect(image: &str) -> Result<Value> {
    let mut command = Command::new("skopeo");
    command.args(["inspect", "--tls-verify=false", &format!("docker://{image}")]);
    Ok(serde_json::from_str(&process::output(command).await?)?)
}

/// The repository of each project, when no build is registered.
fn released(farm: &Farm) -> Result<Vec<String>> {
    let projects = farm.projects()?.projects;
    ensure!(projects.iter().all(|project| project.in_flight.count == 0), "a build is not released");
    Ok(projects.into_iter().map(|project| project.repo).collect())
}

pub(crate) async fn the_example_pushes_an_image_and_names_its_digest(machine: Arc<Machine>) -> Result<()> {
    let (farm, registry, _process) = with_registry(&machine, 25020).await?;
    for client in CLIENTS {
        let mut job = Job::new(&farm, client)?;
        // The one registry that a test cannot have.
        job.with(&[("tags", &job.inputs["tags"].replace("ghcr.io", &registry))]);
        job.step("echo built >/word")?;
        let said = job.run(0).await?;
        ensure!(cached(&said) == (client == Client::Stock), "only the second job finds the cache: {client:?}\n{said}");
        let (digest, pushed) = (job.output("digest")?, inspect(&format!("{registry}/acme/shop:{SHA}")).await?);
        ensure!(pushed["Digest"] == digest, "{client:?}: {digest}, but the registry has {pushed}");
        ensure!(serde_json::from_str::<Value>(&job.output("metadata")?)?["containerimage.digest"] == digest);
        ensure!(job.output("imageid")?.starts_with("sha256:"));
        ensure!(released(&farm)? == ["github.com/acme/shop"]);
    }
    Ok(())
}

const DOCKERFILE: &str = r#"FROM scratch AS first
COPY busybox /bin/busybox
COPY --from=more note /out/note
SHELL ["/bin/busybox", "sh", "-c"]
ARG PLAIN LINES
RUN --mount=type=secret,id=one --mount=type=secret,id=pem --mount=type=secret,id=env --mount=type=secret,id=file \
    busybox cp /run/secrets/* /out/ && printf %s "$PLAIN" >/out/plain && printf %s "$LINES" >/out/lines && \
    busybox grep -o 192.0.2.7 /etc/hosts >/out/host && ulimit -n >/out/files
FROM first
RUN exit 7
"#;

pub(crate) async fn every_kind_of_input_reaches_the_build_as_it_was_written(machine: Arc<Machine>) -> Result<()> {
    const PLAIN: &str = r#"a, "b" $(touch ran) `touch ran` * \n"#;
    let (farm, registry, _process) = with_registry(&machine, 25021).await?;
    let platform = if cfg!(target_arch = "aarch64") { "linux/arm64" } else { "linux/amd64" };
    for (client, stage) in CLIENTS.into_iter().flat_map(|client| [(client, "stage"), (client, "target")]) {
        let mut job = Job::new(&farm, client)?;
        std::fs::create_dir_all(job.workspace.join("a folder"))?;
        for (file, text) in [("a folder/Own", DOCKERFILE), ("a folder/note", "noted"), ("a,file", "of a file")] {
            std::fs::write(job.workspace.join(file), text)?;
        }
        let image = format!("{registry}/{client:?}/{stage}");
        job.with(&[
            ("file", "a folder/Own"),
            (stage, "first"),
            ("platforms", platform),
            ("build-contexts", "more=a folder"),
            ("build-args", &format!("PLAIN={PLAIN}\n\n  \"LINES=one\n  \"\"two\"\"\"\n")),
            ("secrets", "one=hunter2=,\n\"pem=-----BEGIN\n\nabc=\n\"\n"),
            ("secret-envs", "env=OF_THE_JOB"),
            ("secret-files", "file=a,file"),
            ("add-hosts", "a.test:192.0.2.7, b.test:192.0.2.8"),
            ("ulimit", "nofile=777:777"),
            ("tags", &format!("{image}:A, {image}:b\n{image}")),
            ("labels", "title=a, b"),
            ("outputs", "type=local,dest=result\ntype=registry"),
            ("push", "false"),
            ("no-cache", "true"),
            ("provenance", "false"),
            ("name", "web"),
        ]);
        let mut command = job.command()?;
        command.env("OF_THE_JOB", "of a variable");
        let said = job.ends_with(0, command).await?;
        ensure!(!said.contains("hunter2") && !cached(&said) && !job.workspace.join("ran").exists(), "{said}");
        #[rustfmt::skip]
        let files = [
            ("plain", PLAIN), ("lines", "one\n  \"two\""), ("one", "hunter2=,"), ("pem", "-----BEGIN\n\nabc=\n"),
            ("env", "of a variable"), ("file", "of a file"), ("note", "noted"), ("host", "192.0.2.7\n"), ("files", "777\n"),
        ];
        for (file, want) in files {
            let found = std::fs::read_to_string(job.workspace.join("result/out").join(file))?;
            ensure!(found == want, "{client:?}: {file} has {found:?}");
        }
        for tag in ["A", "b", "latest"] {
            let pushed = inspect(&format!("{}:{tag}", image.to_lowercase())).await?;
            ensure!(pushed["Digest"] == job.output("digest")? && pushed["Labels"]["title"] == "a, b", "{pushed}");
        }
    }
    ensure!(released(&farm)?.len() == 2, "a target has a daemon of its own, and a stage has not");
    Ok(())
}

pub(crate) async fn a_job_without_a_token_presents_its_identity(machine: Arc<Machine>) -> Result<()> {
    let key = Key::curve("k1", "ES256");
    let issuer = Issuer::start(&[&key]).await;
    let mut farm = Farm::new(&machine.tools, Who::Root, &[DOMAIN])?;
    let file = farm.state.with_extension("oidc.yaml");
    let config = json!({"providers": [issuer.provider("github")], "repoAllowlist": ["github.com/acme/*"]});
    std::fs::write(&file, config.to_string())?;
    farm.add_flag(&format!("--oidc-config={}", file.display()));
    farm.start().await?;
    issuer.until_asked(KEYS, 1).await;
    let identity = json!({"value": key.token(&issuer.claims(&json!({"repository": "acme/verified"})))}).to_string();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/token?v=2", listener.local_addr()?);
    let mint = axum::Router::new().route("/token", get(move || std::future::ready(identity.clone())));
    let mint = tokio::spawn(axum::serve(listener, mint).into_future());
    for client in CLIENTS {
        let mut job = Job::new(&farm, client)?;
        job.with(&[("token", ""), ("push", "false"), ("tags", "")]);
        job.run(1).await?;
        let mut command = job.command()?;
        command.env("ACTIONS_ID_TOKEN_REQUEST_URL", &url).env("ACTIONS_ID_TOKEN_REQUEST_TOKEN", "of-the-job");
        job.ends_with(0, command).await?;
        ensure!(job.output("digest")?.is_empty(), "nothing was exported");
        ensure!(released(&farm)? == ["github.com/acme/verified"]);
    }
    mint.abort();
    Ok(())
}

pub(crate) async fn a_build_that_fails_or_is_cancelled_is_released(machine: Arc<Machine>) -> Result<()> {
    let mut farm = Farm::up(&machine.tools, Who::Root, &[DOMAIN]).await?;
    for client in CLIENTS {
        let mut job = Job::new(&farm, client)?;
        job.with(&[("push", "false"), ("secrets", "one=hunter2")]);
        job.step("exit 7")?;
        ensure!(job.run(1).await?.contains("exit code: 7") && job.output("digest").is_err());
        released(&farm)?;

        job.step("echo be''gun; busybox sleep 3600")?;
        let (mut command, log) = (job.command()?, job.workspace.with_extension("log"));
        command.stderr(std::fs::File::create(&log)?);
        let mut step = command.spawn()?;
        farm.until("the step runs", |_| Ok(std::fs::read_to_string(&log)?.contains("begun"))).await?;
        kill_process(Pid::from_child(&step), Signal::INT)?;
        farm.until("the job ends", |_| Ok(step.try_wait()?.is_some())).await?;
        ensure!(step.wait()?.code() == Some(130), "{}", std::fs::read_to_string(&log)?);
        job.is_clean()?;
        released(&farm)?;
    }
    Ok(())
}

pub(crate) async fn a_wrong_input_is_named_before_the_farm_is_asked(machine: Arc<Machine>) -> Result<()> {
    let farm = Farm::up(&machine.tools, Who::Root, &[DOMAIN]).await?;
    let mut job = Job::new(&farm, Client::Stock)?;
    let good = job.inputs.clone();
    for (name, value, part) in [
        ("url", "", "the input \"url\" is empty"),
        ("cert", good["ca"].as_str(), "BUILDKIT_OPERATOR_KEY is not set"),
        ("push", "yes", "the input \"push\" is \"yes\""),
        ("executable", "/no/such/file", "cannot be run"),
        ("secrets", "pem=-----BEGIN\nhunter2\n", "entry 2 of the input \"secrets\" is not a name"),
        ("secrets", "pem=-----BEGIN\nhunter2==\n", "entry 2 of the input \"secrets\" is not a name"),
        ("secrets", "npm=", "entry 1 of the input \"secrets\" is not a name"),
        ("secrets", "\"pem=hunter2\nmore", "does not end with its closing quote"),
        ("secret-envs", "hunter2", "entry 1 of the input \"secret-envs\""),
    ] {
        job.inputs.clone_from(&good);
        job.with(&[(name, value)]);
        let said = job.run(2).await?;
        ensure!(said.starts_with("error: ") && said.contains(part) && !said.contains("hunter2"), "{name}: {said}");
    }
    // Only the executable looks for the context before it asks.
    job.inputs = good;
    job.with(&[("executable", &format!("{PROGRAMS}/bko-install")), ("context", "--help")]);
    ensure!(job.run(2).await?.contains("the build context folder \"./--help\" does not exist"));
    ensure!(released(&farm)?.is_empty());
    Ok(())
}
