//! The files that the command line reads.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::{Cluster, ROOT, Test, process, test};
use serde_json::json;

use crate::apps::developer::Developer;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(settings_and_config_vars_come_from_files_as_people_write_them)]
}

fn has(printed: &str, parts: &[&str]) -> Result<()> {
    ensure!(parts.iter().all(|part| printed.contains(part)), "want {parts:?} in:\n{printed}");
    Ok(())
}

async fn settings_and_config_vars_come_from_files_as_people_write_them(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "files").await?;
    let (project, folder) = (&developer.project, Path::new(ROOT).join("files"));
    std::fs::create_dir_all(&folder)?;
    let write = |name: &str, text: &str| {
        let wide = "\u{feff}".encode_utf16().chain(text.encode_utf16());
        std::fs::write(folder.join(name), Vec::from_iter(wide.flat_map(u16::to_le_bytes)))
    };
    let says = async |words: &str| {
        let mut command = developer.command(words)?;
        command.current_dir(&folder);
        process::combined_output(command).await
    };
    let deploy = format!("deploy --image {}", project.image("1").await?);

    write("app.yaml", "runtime: custom\r\nenv: flex\r\n")?;
    write("live.yaml", "project: files\nbuild: {stack: full}\nprocesses:\n  web: {size: shared-s, memory: 96Mi}\n")?;
    let printed = says(&format!("{deploy} --file live.yaml")).await?;
    has(&printed, &["Using the settings of live.yaml", "warning: live.yaml:2: build.stack: has no effect"])?;
    let limits = project.live(1).await?["spec"]["processes"]["web"]["resources"]["limits"].take();
    ensure!(limits == json!({"cpu": "500m", "memory": "96Mi"}), "{limits}");
    has(&says(&format!("{deploy} --no-wait")).await?, &["app.yaml is ignored", "settings are unchanged"])?;
    let kept = project.live(2).await?["spec"]["processes"]["web"]["resources"]["limits"].take();
    ensure!(kept == limits, "{kept}");

    write(".env", "A=canary # the first\r\nPORT=3000\r\nexport B=\"${A}\r\ntwo\"\r\n")?;
    let printed = says("config set --from-file .env").await?;
    has(&printed, &["warning: .env:2: PORT is skipped", "Set A, B"])?;
    ensure!(!printed.contains("canary") && !printed.contains("are at version"), "{printed}");
    ensure!(project.live(3).await?["spec"]["subject"] == "Set A, B");
    let values = project.get("Secret", &bko_apps_core::project::config_secret("files")).await?["data"].take();
    ensure!(values == json!({"A": "Y2FuYXJ5", "B": "Y2FuYXJ5CnR3bw=="}), "{values}");
    has(&says("config").await?, &["A\nB"])?;

    // This cluster has no store, so only a refusal before the upload can name the line.
    std::fs::write(folder.join("Dockerfile"), "FROM scratch\n")?;
    write("Procfile", "web: serve\njust words\n")?;
    let refusal = says("deploy --working-tree").await.map_or_else(|error| format!("{error:#}"), |_| String::new());
    has(&refusal, &["InvalidProcfile: line 2"])?;

    write("shpyrd.yaml", "proceses: {}\n")?;
    let mut commit = std::process::Command::new("sh");
    commit.args(["-ec", "git init -q; git add .; git -c user.name=a -c user.email=a@b.test commit -qm a"]);
    commit.current_dir(&folder);
    process::output(commit).await?;
    write("shpyrd.yaml", "processes: {}\n")?;
    let refusal = says("deploy").await.map_or_else(|error| format!("{error:#}"), |_| String::new());
    has(&refusal, &["uncommitted changes are not deployed", "proceses: unknown key"])
}
