//! The cold cache, with real daemons and a real S3 server.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use bko_testkit::host::{self, Farm, PROGRAMS, Who};
use bko_testkit::process;
use bko_testkit::s3::{BUCKET, CREDENTIALS, Mode, S3};
use bko_testkit::server::KEY;
use serde_json::{Value, json};

use crate::farm::Machine;

const REPO: &str = "github.com/acme/shop";
const EXPORT: &str = "exporting cache to Amazon S3";

fn bucket_flags(s3: &S3) -> [String; 2] {
    [format!("--s3-bucket={BUCKET}"), format!("--s3-endpoint=http://{}", s3.address)]
}

async fn up(machine: &Machine, s3: &S3, more: &[&str]) -> anyhow::Result<Farm> {
    let ([bucket, endpoint], port) = (bucket_flags(s3), format!("--host-port={}", s3.address.port()));
    let mut farm = Farm::new(&machine.tools, Who::Root, &[&[bucket.as_str(), &endpoint, &port], more].concat())?;
    farm.set_env(&CREDENTIALS.map(|(name, value)| (name, Path::new(value))));
    farm.start().await?;
    Ok(farm)
}

/// Builds a step that writes a random word. Returns the word and what was printed.
async fn build(farm: &Farm, name: &str, flag: &str) -> anyhow::Result<(String, String)> {
    build_of(farm, REPO, name, &[flag]).await
}

async fn build_of(farm: &Farm, repo: &str, name: &str, flags: &[&str]) -> anyhow::Result<(String, String)> {
    let context = host::context(&format!("s3-{name}"), 0.0)?;
    let step = format!(r#"RUN ["/busybox", "sh", "-c", "/busybox cat /proc/sys/kernel/random/uuid >/word # {name}"]"#);
    std::fs::write(context.join("Dockerfile"), format!("FROM scratch\nCOPY busybox /busybox\n{step}\n"))?;
    let out = tempfile::tempdir()?;
    let mut command = farm.prepared("build", &[&["--repo", repo, "--progress=plain"], flags].concat());
    command.env("BUILDX_CONFIG", farm.state.with_extension("buildx"));
    command.arg(format!("--output=type=local,dest={}", out.path().display())).arg(context);
    let printed = process::combined_output(command).await?;
    Ok((std::fs::read_to_string(out.path().join("word"))?, printed))
}

/// Builds with the example for CI systems that have only curl and buildx.
async fn build_by_script(farm: &Farm) -> anyhow::Result<String> {
    let home = farm.state.with_extension("ci");
    std::fs::create_dir_all(&home)?;
    std::fs::write(home.join("docker"), "#!/bin/sh\nexec \"$@\"\n")?;
    bko_testkit::executable::make_runnable(home.join("docker"))?;
    let mut command = Command::new("sh");
    command.args(["examples/ci/build-curl.sh", "--progress=plain"]).arg(host::context("s3-script", 0.0)?);
    command.env_clear().env("HOME", &home).env("PATH", format!("{}:{PROGRAMS}:/usr/bin:/bin", home.display()));
    command.env("BUILDKIT_OPERATOR_BUILDD_URL", format!("http://127.0.0.1:{}", farm.ports.api));
    command.env("BUILDKIT_OPERATOR_TOKEN", std::fs::read_to_string(farm.state.join("token"))?);
    command.env("BUILDKIT_OPERATOR_CLIENT_CERTS", farm.state.join("certs/client")).env("BUILDKIT_OPERATOR_REPO", REPO);
    process::combined_output(command).await
}

pub(crate) async fn a_cold_daemon_builds_from_what_another_exported(machine: Arc<Machine>) -> anyhow::Result<()> {
    let s3 = S3::start(&machine.tools, "127.0.0.1").await?;
    let mut first = up(&machine, &s3, &[]).await?;
    let (word, printed) = build(&first, "shared", "--builder=buildctl").await?;
    ensure!(printed.contains(EXPORT) && s3.objects.join("manifests").exists(), "{printed}");
    let (_, printed) = build(&first, "shared", "--builder=buildctl").await?;
    ensure!(printed.contains("importing cache manifest") && !printed.contains(EXPORT), "{printed}");
    first.stop().await?;

    let mut second = up(&machine, &s3, &["--allow-unisolated-forks", "--daemon-env=AWS_SECRET_ACCESS_KEY"]).await?;
    let (own, printed) = build(&second, "shared", "--untrusted").await?;
    ensure!(own != word && !printed.contains("importing cache manifest"), "a fork read the bucket:\n{printed}");
    let (again, printed) = build(&second, "shared", "--builder=buildx").await?;
    ensure!(again == word, "the step ran again:\n{printed}");
    another_repository_is_refused(&second, &s3, &word).await?;
    let daemons = second.daemons();
    ensure!(daemons.len() == 3, "{daemons:?}");
    for (pid, key) in daemons {
        let holds = std::fs::read_to_string(format!("/proc/{pid}/environ"))?.contains(CREDENTIALS[1].1);
        ensure!(!holds, "{key} holds the bucket's key");
    }
    ensure!(!(second.said() + &printed).contains(CREDENTIALS[1].1));
    second.stop().await
}

/// Names the cold cache of [`REPO`] in a build of another repository, with all the credentials that this one is given.
async fn another_repository_is_refused(farm: &Farm, s3: &S3, word: &str) -> anyhow::Result<()> {
    const OTHER: &str = "github.com/acme/blog";
    let token = std::fs::read_to_string(farm.state.join("token"))?;
    let mut route = Command::new("curl");
    route.args(["--silent", "--fail", "--noproxy", "*", "--oauth2-bearer", token.trim(), "--json"]);
    route.arg(json!({"repo": OTHER, "arch": "amd64", "skipExport": true}).to_string());
    route.arg(format!("http://127.0.0.1:{}/route", farm.ports.api));
    let answer: Value = serde_json::from_str(&process::output(route).await?)?;
    let given = |field: &str| answer["cache"]["scope"][field].as_str().context("the route has no credentials");
    let key = format!(
        "access_key_id={},secret_access_key={},session_token={}",
        given("accessKeyId")?,
        given("secretAccessKey")?,
        given("sessionToken")?
    );
    let foreign = format!(
        "type=s3,region=us-east-1,bucket={BUCKET},endpoint_url=http://{},use_path_style=true,name={KEY},\
         manifests_prefix=manifests/projects/{KEY}/,blobs_prefix=blobs/projects/{KEY}/,{key}",
        s3.address
    );
    let objects = async || {
        let (manifests, blobs) = (format!("manifests/projects/{KEY}/"), format!("blobs/projects/{KEY}/"));
        anyhow::Ok((s3.list(&manifests).await?, s3.list(&blobs).await?))
    };
    let before = objects().await?;
    ensure!(before.0.len() == 1 && !before.1.is_empty(), "{before:?}");
    let (from, to) = (format!("--cache-from={foreign}"), format!("--cache-to={foreign},mode=max"));
    let (own, printed) = build_of(farm, OTHER, "shared", &["--builder=buildx", &from, &to]).await?;
    ensure!(own != word && printed.contains("StatusCode: 403"), "it read another's cold cache:\n{printed}");
    ensure!(objects().await? == before, "it wrote to another's cold cache:\n{printed}");
    ensure!(!(farm.said() + &printed).contains(given("secretAccessKey")?), "the credentials were printed");
    Ok(())
}

pub(crate) async fn a_cache_that_was_exported_with_a_shared_key_stays_usable(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let s3 = S3::start(&machine.tools, "127.0.0.1").await?;
    let mut sharing = up(&machine, &s3, &["--s3-shared-key"]).await?;
    let (word, printed) = build(&sharing, "earlier", "--builder=buildctl").await?;
    ensure!(s3.objects.join("manifests").join(KEY).exists(), "{printed}");
    sharing.stop().await?;

    let mut scoped = up(&machine, &s3, &[]).await?;
    let (again, printed) = build(&scoped, "earlier", "--builder=buildctl").await?;
    ensure!(again == word, "the step ran again:\n{printed}");
    ensure!(s3.objects.join("manifests/projects").join(KEY).exists(), "it was not moved:\n{printed}");
    scoped.stop().await
}

pub(crate) async fn prune_and_rm_discard_the_cold_cache(machine: Arc<Machine>) -> anyhow::Result<()> {
    let s3 = S3::start(&machine.tools, "127.0.0.1").await?;
    let mut farm = up(&machine, &s3, &[]).await?;
    let mut words = vec![build(&farm, "reset", "--builder=buildctl").await?.0];
    for verb in ["prune", "rm"] {
        let output = farm.run(verb, &[KEY])?;
        ensure!(output.status.success(), "{output:?}");
        let (word, printed) = build(&farm, "reset", "--builder=buildctl").await?;
        ensure!(!words.contains(&word) && printed.contains(EXPORT), "a layer came back after {verb}:\n{printed}");
        words.push(word);
    }
    farm.stop().await?;

    farm.set_flags(&[]);
    farm.start().await?;
    host::printed(farm.run("rm", &[KEY])?)?;
    farm.stop().await?;
    let ([bucket, endpoint], port) = (bucket_flags(&s3), format!("--host-port={}", s3.address.port()));
    farm.set_flags(&[bucket.as_str(), endpoint.as_str(), port.as_str()]);
    farm.start().await?;
    let (word, printed) = build(&farm, "reset", "--builder=buildctl").await?;
    ensure!(!words.contains(&word), "a layer came back after a reset without the bucket:\n{printed}");
    farm.stop().await
}

pub(crate) async fn every_target_of_a_bake_comes_back_from_the_bucket(machine: Arc<Machine>) -> anyhow::Result<()> {
    let s3 = S3::start(&machine.tools, "127.0.0.1").await?;
    let context = host::context("s3-bake", 0.0)?;
    let step = r#"RUN ["/busybox", "sh", "-c", "/busybox cat /proc/sys/kernel/random/uuid >/word"]"#;
    std::fs::write(context.join("Dockerfile"), format!("FROM scratch\nCOPY busybox /busybox\nARG WHO\n{step}\n"))?;
    let service = |name: &str| format!("{name}: {{build: {{context: ., args: {{WHO: {name}}}}}}}");
    std::fs::write(context.join("compose.yaml"), format!("services: {{{}, {}}}", service("web"), service("worker")))?;
    let mut words = Vec::new();
    for round in ["first", "second"] {
        let mut farm = up(&machine, &s3, &[]).await?;
        let outputs = ["web", "worker"].map(|target| format!("--set={target}.output=type=local,dest={round}/{target}"));
        let mut command = farm.prepared("bake", &["--repo", REPO, "--progress=plain", &outputs[0], &outputs[1]]);
        command.current_dir(&context).env("BUILDX_CONFIG", farm.state.with_extension("buildx"));
        command.env("AWS_EC2_METADATA_DISABLED", "true");
        let printed = process::combined_output(command).await?;
        let word = |target: &str| std::fs::read_to_string(context.join(round).join(target).join("word"));
        words.push([word("web")?, word("worker")?]);
        ensure!(words.first() == words.last() && words[0][0] != words[0][1], "a step ran again: {words:?}\n{printed}");
        farm.stop().await?;
    }
    Ok(())
}

pub(crate) async fn builds_succeed_when_the_bucket_is_slow_forbidden_or_away(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let s3 = S3::start(&machine.tools, "127.0.0.1").await?;
    let mut farm = up(&machine, &s3, &["--s3-cache-export-interval=0"]).await?;
    s3.set(Mode::Slow);
    let (_, printed) = build(&farm, "slow", "--builder=buildctl").await?;
    ensure!(s3.objects.join("manifests").exists(), "{printed}");
    s3.set(Mode::Plain);
    let printed = build_by_script(&farm).await?;
    ensure!(printed.contains(EXPORT) && !printed.contains("ERROR"), "{printed}");
    s3.set(Mode::Forbidden);
    let printed = build_by_script(&farm).await?;
    ensure!(printed.contains("importing cache manifest"), "{printed}");
    ensure!(printed.contains(EXPORT) && printed.contains("StatusCode: 403"), "{printed}");
    drop(s3);
    let (_, printed) = build(&farm, "away", "--builder=buildctl").await?;
    ensure!(printed.contains(EXPORT) && printed.contains("request send failed"), "{printed}");
    farm.stop().await
}

pub(crate) async fn a_silent_server_is_left_out_until_it_answers(machine: Arc<Machine>) -> anyhow::Result<()> {
    const SILENT: &str = "buildkit_operator_cold_cache_silent";
    // The kernel accepts connections for a listener, even though nobody reads them.
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let (bucket, endpoint) = (format!("--s3-bucket={BUCKET}"), format!("--s3-endpoint=http://{address}"));
    let port = format!("--host-port={}", address.port());
    // The server that answers later issues no credentials.
    let flags = [bucket.as_str(), endpoint.as_str(), port.as_str(), "--s3-shared-key"];
    let mut farm = Farm::new(&machine.tools, Who::Root, &flags)?;
    farm.set_env(&CREDENTIALS.map(|(name, value)| (name, Path::new(value))));
    farm.start().await?;

    // This build begins at once, without waiting for the farm to find the silence. Its client knows only `/route`.
    let printed = tokio::time::timeout(Duration::from_secs(150), build_by_script(&farm)).await;
    let printed = printed.context("the build hangs")??;
    ensure!(!printed.contains("importing cache manifest") && !printed.contains(EXPORT), "{printed}");
    farm.until("the silence is reported", |farm| Ok(farm.metric(SILENT)? > 0.0)).await?;
    ensure!(farm.said().contains("accepts connections but does not answer"), "{}", farm.said());

    let refusing = axum::Router::new().fallback(|| std::future::ready(axum::http::StatusCode::FORBIDDEN));
    let server = tokio::spawn(axum::serve(listener, refusing).into_future());
    farm.until("the server is found to answer", |farm| Ok(farm.metric(SILENT)? < 1.0)).await?;
    // The export shows that the route during the silence did not use up the grant.
    let (_, printed) = build(&farm, "answering", "--builder=buildctl").await?;
    ensure!(printed.contains("importing cache manifest") && printed.contains(EXPORT), "{printed}");
    server.abort();
    farm.stop().await
}

pub(crate) async fn lifecycle_rules_are_signed_and_written_once(machine: Arc<Machine>) -> anyhow::Result<()> {
    let s3 = S3::start(&machine.tools, "127.0.0.1").await?;
    let right = CREDENTIALS[1].1;
    for (mode, secret, code, want) in [
        (Mode::Plain, right, 1, "this server does not support lifecycle rules"),
        (Mode::Lifecycle, "", 2, "AWS_SECRET_ACCESS_KEY is not set"),
        (Mode::Lifecycle, "wrong-hush", 1, "403 SignatureDoesNotMatch"),
        (Mode::Lifecycle, right, 0, "configured: caches expire after 60 days"),
        (Mode::Lifecycle, right, 0, "unchanged"),
        (Mode::Lifecycle, right, 0, "\"expireDays\""),
    ] {
        s3.set(mode);
        let mut command = Command::new(Path::new(PROGRAMS).join("bko-install"));
        command.arg("s3-lifecycle").args(bucket_flags(&s3)).env_clear().envs(CREDENTIALS).env(CREDENTIALS[1].0, secret);
        command.args(want.starts_with('"').then_some("--output=json"));
        let output = tokio::process::Command::from(command).output().await?;
        let said = String::from_utf8([output.stdout, output.stderr].concat())?;
        ensure!(output.status.code() == Some(code) && said.contains(want) && !said.contains("hush"), "{want}: {said}");
    }
    let rules = s3.rules();
    ensure!(rules.len() == 1 && rules[0].contains("<DaysAfterInitiation>7<"), "{rules:?}");
    Ok(())
}
