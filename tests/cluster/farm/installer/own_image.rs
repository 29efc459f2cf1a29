//! The image of our own pods, where no kubelet pulls it.

use bko_base::names::IMAGE_TRIAL;
use bko_testkit::registries::{Kind, Registry};
use k8s_openapi::api::core::v1::Node;

use super::*;

/// `cluster VERB` of an executable, without `--image`.
fn plain(farm: &Farm, program: &Path, verb: &str) -> Command {
    let mut command = Command::new(program);
    command.args(["cluster", verb, "--profile=dev", "--kubeconfig"]).arg(farm.cluster.kubeconfig()).args(farm.sets());
    command.stdin(Stdio::null()).kill_on_drop(true);
    command
}

pub(crate) async fn an_image_that_was_named_for_another_executable_is_refused_before_any_write(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = Farm::new(cluster, "outdated");
    farm.init(&[]).await?.expect(0);
    Run::of(plain(&farm, &program(), "plan").output()).await?.expect(0);
    let folder = tempfile::tempdir()?;
    let later = executable::another(&folder.path().join("later"))?;
    let before = farm.record().await?;
    for verb in ["plan", "init"] {
        let run = Run::of(plain(&farm, &later, verb).output()).await?.expect(1);
        run.says(&format!("image \"{IMAGE}\" is remembered from a run of another executable"));
        run.says("--push-image REPOSITORY");
    }
    assert_eq!(farm.record().await?, before);
    Run::of(plain(&farm, &later, "init").args(["--image", IMAGE]).output()).await?.expect(0);
    Run::of(plain(&farm, &later, "plan").output()).await?.expect(0);
    Ok(())
}

/// The tool is a script, since kind needs a Docker engine. It notes its arguments and reads the archive.
pub(crate) async fn a_local_cluster_gets_the_image_from_its_own_tool(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = Farm::new(cluster, "loaded");
    let folder = tempfile::tempdir()?;
    let (tool, noted) = (folder.path().join("kind"), folder.path().join("noted"));
    std::fs::write(&tool, format!("#!/bin/sh\n{{ echo \"$1 $2 $3\"; tar -xOf \"$4\" manifest.json; }} >{noted:?}\n"))?;
    executable::make_runnable(&tool)?;
    let nodes = Api::<Node>::all(farm.client());
    let node = json!({
        "metadata": {"name": "dev-control-plane"},
        "spec": {"providerID": "kind://docker/dev/dev-control-plane"},
        "status": {"nodeInfo": {"containerRuntimeVersion": "containerd://2.1.0"}},
    });
    nodes.create(&PostParams::default(), &serde_json::from_value(node)?).await?;
    let path = format!("{}:{}", folder.path().display(), std::env::var("PATH")?);
    let check = Run::of(plain(&farm, &program(), "check").output()).await;
    let init = Run::of(plain(&farm, &program(), "init").arg("--skip-checks").env("PATH", path).output()).await;
    nodes.delete("dev-control-plane", &Default::default()).await?;

    init?.expect(0);
    let record = farm.record().await?.context("no record")?;
    let (image, noted) = (record["image"].as_str().context("no image")?, std::fs::read_to_string(noted)?);
    assert!(noted.starts_with("load image-archive --name=dev\n") && noted.contains(image), "{noted}");
    let check = check?.out;
    assert!(check.contains(&format!("ok    image: `init` loads {image} with kind")), "{check}");
    Ok(())
}

/// Plays `k3s ctr --namespace=k8s.io images`. Each image is a file that has its tag as name and its label as content.
const CTR: &str = r#"#!/bin/sh
cd "${0%/*}/images" || exit
case $4 in
list) ls | sed 's|^|docker.io/library/bko-install:|' ;;
import) : >"$(tar -xOf "$5" manifest.json | sed -n 's/.*bko-install:\([^"]*\)".*/\1/p')" ;;
label) test -e "${5#*:}" && printf %s "$6" >"${5#*:}" ;;
*) exit 1 ;;
esac
"#;

pub(crate) async fn the_current_and_the_previous_image_are_pinned_and_a_lost_one_is_loaded_again(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    const PINNED: &str = "io.cri-containerd.pinned=pinned";
    let (farm, folder) = (Farm::new(cluster, "pinned"), tempfile::tempdir()?);
    let (tool, images) = (folder.path().join("k3s"), folder.path().join("images"));
    std::fs::create_dir(&images)?;
    std::fs::write(&tool, CTR)?;
    executable::make_runnable(&tool)?;
    let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    let info = json!({"containerRuntimeVersion": "containerd://2.1.0", "bootID": boot.trim()});
    let node = json!({"metadata": {"name": "box"}, "spec": {"providerID": "k3s://box"}, "status": {"nodeInfo": info}});
    let path = format!("{}:{}", folder.path().display(), std::env::var("PATH")?);
    let nodes = Api::<Node>::all(farm.client());
    nodes.create(&PostParams::default(), &serde_json::from_value(node)?).await?;
    let story = async {
        let init = || {
            let mut command = plain(&farm, &program(), "init");
            command.arg("--skip-checks").env("PATH", &path);
            command
        };
        std::fs::write(images.join("older"), PINNED)?;
        std::fs::write(images.join("previous"), "")?;
        Run::of(init().arg("--image=docker.io/library/bko-install:previous").output()).await?.expect(0);
        Run::of(init().arg(format!("--unset={}", bko_core::profile::IMAGE)).output()).await?.expect(0);
        let record = farm.record().await?.context("no record")?;
        let (_, current) = record["image"].as_str().and_then(|image| image.split_once(':')).context("no tag")?;
        let labels = ["older", "previous", current].map(|tag| std::fs::read_to_string(images.join(tag)).ok());
        std::fs::remove_file(images.join(current))?;
        Run::of(init().output()).await?.expect(0);
        rollback_is_refused_without_its_image(&farm).await?;
        anyhow::Ok((labels.map(Option::unwrap_or_default), std::fs::read_to_string(images.join(current))?))
    };
    let outcome = story.await;
    nodes.delete("box", &Default::default()).await?;
    let (labels, reloaded) = outcome?;
    assert_eq!(labels, ["io.cri-containerd.pinned=", PINNED, PINNED]);
    assert_eq!(reloaded, PINNED);
    Ok(())
}

/// The node cannot pull the image of the first revision.
async fn rollback_is_refused_without_its_image(farm: &Farm) -> anyhow::Result<()> {
    let (before, pods) = (farm.record().await?, Api::<Pod>::namespaced(farm.client(), &farm.names.operator));
    farm.play.switch_off();
    let kubelet = async {
        until_object(pods.clone(), IMAGE_TRIAL, "there", |pod| pod.is_some()).await?;
        let pod = pods.get(IMAGE_TRIAL).await?;
        container_waits(farm, &pod, "ImagePullBackOff", "not found").await
    };
    let (run, ()) = tokio::try_join!(farm.found("rollback", &["1"]), kubelet)?;
    let is_explained = ["bko-install:previous", "nothing was changed"].iter().all(|words| run.err.contains(words));
    anyhow::ensure!(run.code == Some(4) && is_explained, "{:?}: {}", run.code, run.err);
    anyhow::ensure!(farm.record().await? == before, "the refused rollback has changed the record");
    Ok(())
}

/// The archive's executable is a header alone, since no pod runs here.
pub(crate) async fn an_archive_for_other_nodes_is_pushed_and_its_architecture_remembered(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let (farm, folder) = (Farm::new(cluster, "archive"), tempfile::tempdir()?);
    let (arch, machine) = if cfg!(target_arch = "aarch64") { ("amd64", 62) } else { ("arm64", 183) };
    let mut header = [0; 120];
    header[..6].copy_from_slice(b"\x7fELF\x02\x01");
    (header[16], header[18], header[32], header[54], header[56]) = (2, machine, 64, 56, 1);
    let name = format!("bko-install-{}-{arch}-linux", bko_base::VERSION);
    std::fs::create_dir(folder.path().join(&name))?;
    std::fs::write(folder.path().join(&name).join("bko-install"), header)?;
    let pack = Command::new("tar").args(["-czf", "release.tar.gz", &name]).current_dir(&folder).output();
    Run::of(pack).await?.expect(0);

    let registry = Registry::start(Kind::Distribution2)?;
    let (repository, authority) = (format!("{}/bko-install", registry.prefix()), registry.ca().context("no TLS")?);
    let run = |verb, words: &[&str]| {
        let mut command = plain(&farm, &program(), verb);
        command.args(words).arg("--registry-ca").arg(&authority).env("DOCKER_CONFIG", registry.docker_config());
        Run::of(command.current_dir(&folder).output())
    };
    run("init", &["--executable=release.tar.gz", "--push-image", &repository]).await?.expect(0);
    let record = farm.record().await?.context("no record")?;
    let mut ask = bko_testkit::service::program("oras");
    ask.envs(registry.environment()).args(["manifest", "fetch-config", record["image"].as_str().context("no image")?]);
    let config: Value = serde_json::from_str(&bko_testkit::service::finish(&mut ask)?)?;
    assert_eq!(config["architecture"], arch);

    run("plan", &["--executable=release.tar.gz"]).await?.expect(0);
    let status = farm.found("status", &["--output=json"]).await?;
    assert_eq!(serde_json::from_str::<Value>(&status.out)?["drift"], json!([]));
    run("init", &[]).await?.expect(2).says(&format!("has {arch}, but this executable's image is for"));
    Ok(())
}

pub(crate) async fn a_login_enters_the_cluster_only_when_asked_for_and_stays(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = Farm::new(cluster, "login");
    let docker = tempfile::tempdir()?;
    let log_in = |password: &str| {
        let login = json!({"username": "me", "password": password});
        let auths = json!({"auths": {"a.example": login, "b.example": login, "private.example": login}});
        std::fs::write(docker.path().join("config.json"), auths.to_string())
    };
    let init = async |words: &[&str]| {
        Run::of(plain(&farm, &program(), "init").args(words).env("DOCKER_CONFIG", docker.path()).output()).await
    };
    let stored = async || {
        let key = format!("{}/bko-install-pull/.dockerconfigjson", farm.names.builds);
        Ok::<Value, anyhow::Error>(serde_json::from_slice(&farm.secrets().await?[&key])?)
    };
    let (first, second) = (json!({"auth": "bWU6b25l"}), json!({"auth": "bWU6dHdv"}));
    log_in("one")?;
    init(&["--image=a.example/bko:1", "--make-pull-secret"]).await?.expect(0);
    log_in("two")?;
    init(&["--image=a.example/bko:2"]).await?.expect(0);
    init(&["--image=b.example/bko:2"]).await?.expect(5).says("has no login for \"b.example\"");
    assert_eq!(stored().await?, json!({"auths": {"a.example": first}}));
    init(&["--image=b.example/bko:2", "--make-pull-secret"]).await?.expect(0);
    assert_eq!(stored().await?, json!({"auths": {"a.example": first, "b.example": second}}));

    let both =
        ["--push-image=127.0.0.1:1/bko", "--set=images.architectures=[amd64,arm64]", "--unset=images.makePullSecret"];
    init(&both).await?.expect(2).says("this executable's image is for");
    Ok(())
}
