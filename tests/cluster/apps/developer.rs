//! The command line of somebody who has nothing but the Role `bko-developer`.

use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::config::NAMESPACE;
use bko_testkit::executable::executable;
use bko_testkit::{Cluster, ROOT, Test, eventually, process, test};
use serde_json::{Value, json};

use bko_testkit::apps::project::Project;

const ROLE: &str = "bko-developer";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_developer_runs_the_verbs_of_one_project).guard(),
        test!(wait_gives_the_result_of_a_request_also_after_later_ones),
        test!(a_resize_after_a_rollback_changes_one_size).variant(),
        test!(a_resize_after_a_failed_deploy_changes_one_size).variant(),
    ]
}

pub(crate) struct Developer {
    pub(crate) project: Project,
    kubeconfig: PathBuf,
}

impl Developer {
    /// Of a new project, with the two bindings of `docs/apps/install.md`.
    pub(crate) async fn of(cluster: &Cluster, name: &str) -> Result<Self> {
        let project = Project::create(cluster, name).await?;
        let (platform, group) = (project.platform, "rbac.authorization.k8s.io");
        let manifest = std::fs::read_to_string("manifests/apps-registry/rbac.yaml")?;
        platform.put(&bko_base::yaml::from_str(manifest.rsplit("---\n").next().unwrap())?).await?;
        platform.publish_config().await?;
        for namespace in [NAMESPACE, &project.namespace] {
            let binding = json!({
                "apiVersion": format!("{group}/v1"), "kind": "RoleBinding",
                "metadata": {"name": name, "namespace": namespace},
                "roleRef": {"apiGroup": group, "kind": "Role", "name": ROLE},
                "subjects": [{"apiGroup": group, "kind": "User", "name": name}],
            });
            platform.put(&binding).await?;
        }
        let mut config: Value = bko_base::yaml::from_str(&std::fs::read_to_string(cluster.kubeconfig())?)?;
        config["users"][0]["user"]["as"] = json!(name);
        let developer = Self { kubeconfig: format!("{ROOT}/{name}.kubeconfig").into(), project };
        std::fs::write(&developer.kubeconfig, config.to_string())?;
        eventually("the bindings hold", async || developer.app("info").await).await?;
        Ok(developer)
    }

    /// Runs `bko-install app WORDS`, and returns its output.
    pub(crate) async fn app(&self, words: &str) -> Result<String> {
        process::output(self.command(words)?).await
    }

    pub(crate) fn command(&self, words: &str) -> Result<Command> {
        let mut command = Command::new(executable()?);
        command.env("KUBECONFIG", &self.kubeconfig).arg("app").args(words.split(' '));
        if !words.contains("--app") {
            command.args(["--app", &self.project.name]);
        }
        Ok(command)
    }
}

async fn wait_gives_the_result_of_a_request_also_after_later_ones(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "awaited").await?;
    let project = &developer.project;
    let run = async |code: i32, words: &str| {
        let output = tokio::process::Command::from(developer.command(&format!("{words} --json"))?).output().await?;
        let (stdout, stderr) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
        ensure!(output.status.code() == Some(code), "{words}: {}\n{stdout}{stderr}", output.status);
        anyhow::Ok(stdout.lines().last().context("no JSON")?.parse::<Value>()?)
    };
    let first = run(0, &format!("deploy --image {}", project.image("1").await?)).await?;
    project.kubelet.switch_off();
    let second = run(0, &format!("deploy --no-wait --image {}", project.image("2").await?)).await?;
    let info = run(0, "info").await?;
    ensure!(info["phase"] != "Running" && info["request"]["underWay"] == true, "{info}");
    ensure!(info["request"]["handle"] == second["handle"], "{info} {second}");
    run(4, "wait --timeout 1s").await?;
    project.release_is(2, "RollingOut").await?;
    developer.app("cancel").await?;
    project.kubelet.switch_on();
    project.reaches("Cancelled").await?;
    let failed = run(1, "wait").await?;
    ensure!(failed["reason"] == "Cancelled" && failed["request"] == second["request"], "{failed}");

    let printed = developer.app("config set A=1 --no-wait").await?;
    let words = printed.split('`').nth(1).and_then(|command| command.strip_prefix("bko-install app wait -a awaited "));
    let third = run(0, &format!("wait {}", words.with_context(|| printed.clone())?)).await?;
    ensure!(third["ok"] == true && third["release"] == 3, "{third}");
    let again = run(1, &format!("wait {}", second["handle"].as_str().context("no handle")?)).await?;
    ensure!(again["reason"] == "Cancelled" && again["requestRelease"] == 2, "{again}");
    let by_id = run(0, &format!("wait {}", first["request"].as_str().context("no id")?)).await?;
    ensure!(by_id["requestRelease"] == 1 && by_id["release"] == 3, "{by_id}");
    run(7, "wait unknown").await.map(drop)
}

async fn a_developer_runs_the_verbs_of_one_project(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "verbs").await?;
    let project = &developer.project;
    developer.app(&format!("deploy --image {}", project.image("1").await?)).await?;
    let first = project.live(1).await?["spec"].take();
    ensure!(first["actor"] == "verbs", "{first}");

    developer.app("redeploy").await?;
    let spec = project.live(2).await?["spec"].take();
    ensure!(["image", "processes", "envHash"].iter().all(|part| spec[part] == first[part]), "{spec}");
    developer.app("resize web=tiny").await?;
    ensure!(project.live(3).await?["spec"]["reason"] == "resize");
    ensure!(project.pod("web", 3).await?["spec"]["containers"][0]["resources"]["limits"]["memory"] == "64Mi");

    for words in ["config set A=1", "config unset A", "scale web=2", "volumes create data --size 1Gi --no-wait"] {
        developer.app(words).await?;
    }
    for (words, part) in [("releases", "v5"), ("ps", "verbs-web-"), ("volumes list", "data"), ("open", "port-forward")]
    {
        let printed = developer.app(words).await?;
        ensure!(printed.contains(part), "{words}: {printed}");
    }
    for words in ["builds", "config list", "volumes delete data"] {
        developer.app(words).await?;
    }

    for words in ["info --app other", "list", "create", "destroy --confirm verbs", "registry login team", "allow-root"]
    {
        let said = developer.app(words).await.map_err(|error| format!("{error:#}"));
        let refusal =
            if words == "allow-root" { "you do not have permission to change namespace" } else { "forbidden" };
        ensure!(said.as_ref().is_err_and(|why| why.contains(refusal)), "{words}: {said:?}");
    }
    project.live(5).await.map(drop)
}

async fn a_resize_after_a_rollback_changes_one_size(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "resize").await?;
    let project = &developer.project;
    let processes =
        |command: &str, size: &str| json!({"web": {"size": size}, "worker": {"command": [command], "size": size}});
    project.deploy(json!({"image": project.image("1").await?, "processes": processes("/good", "tiny")})).await?;
    let mut want = project.live(1).await?["spec"].take();
    project.deploy(json!({"image": project.image("2").await?, "processes": processes("/bad", "small")})).await?;
    let second = project.live(2).await?["spec"].take();
    developer.app("rollback").await?;
    developer.app("scale worker=2").await?;
    ensure!(project.live(3).await?["spec"]["processes"] == want["processes"]);

    // The spec has this size already, for both.
    developer.app("resize web=small").await?;
    want["processes"]["web"] = second["processes"]["web"].clone();
    let spec = project.live(4).await?["spec"].take();
    ensure!(spec["image"] == want["image"] && spec["processes"] == want["processes"], "{spec}");

    // As `kubectl` would.
    project.request(json!({}), json!({"processes": {"worker": {"size": "standard"}}})).await?;
    let worker = project.live(5).await?["spec"]["processes"]["worker"].take();
    ensure!(worker["command"] == json!(["/good"]) && worker["size"] == "standard", "{worker}");
    Ok(())
}

async fn a_resize_after_a_failed_deploy_changes_one_size(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "unbuilt").await?;
    let (project, worker) = (&developer.project, |command: &str| json!({"worker": {"command": [command]}}));
    let image = project.image("1").await?;
    project.deploy(json!({"image": image, "processes": worker("/good")})).await?;
    project.live(1).await?;
    project.deploy(json!({"image": format!("{image}-missing"), "processes": worker("/bad")})).await?;
    project.reaches("ImageNotFound").await?;
    for (number, size) in [(2, "tiny"), (3, "small")] {
        developer.app(&format!("resize worker={size}")).await?;
        let worker = project.live(number).await?["spec"]["processes"]["worker"].take();
        ensure!(worker["command"] == json!(["/good"]) && worker["size"] == size, "{worker}");
    }
    Ok(())
}
