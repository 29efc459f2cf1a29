//! What a request shows on a real terminal, which `script` makes and an emulator reads.

use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::screen;
use bko_testkit::{Cluster, ROOT, Test, eventually, test};
use serde_json::json;
use tokio::process::{Child, Command};

use crate::apps::developer::Developer;
use bko_testkit::apps::project::container_status;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(calm_terminals_of_any_size_show_each_step_once),
        test!(calm_terminals_mark_a_failed_step_above_its_error).variant(),
    ]
}

/// A verb that runs on a terminal.
struct Terminal {
    child: Child,
    file: String,
    columns: u16,
    rows: u16,
}

impl Terminal {
    /// `words` are for a shell.
    fn run(developer: &Developer, words: &str, (columns, rows): (u16, u16)) -> Result<Self> {
        let (verb, name) = (developer.command("")?, &developer.project.name);
        let file = format!("{ROOT}/{name}.screen");
        std::fs::write(&file, "")?;
        let line =
            format!("stty cols {columns} rows {rows}; {} app --app {name} {words}", verb.get_program().display());
        let mut command = Command::new("script");
        command.args(["--quiet", "--flush", "--return", "--command", &line, "/dev/null"]).kill_on_drop(true);
        command.envs(verb.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command.env("TERM", "xterm").env("SHELL", "/bin/sh").env_remove("NO_COLOR");
        let child = command.stdin(Stdio::null()).stdout(std::fs::File::create(&file)?).spawn()?;
        Ok(Self { child, file, columns, rows })
    }

    fn shown(&self) -> Result<String> {
        Ok(screen::shown(&std::fs::read(&self.file)?, self.columns, self.rows))
    }

    /// Until a step is shown and, where there is room for its time, has been drawn over.
    async fn shows(&self, step: &str) -> Result<()> {
        eventually(step, async || {
            let (shown, written) = (self.shown()?, std::fs::read(&self.file)?);
            let is_drawn_over = String::from_utf8_lossy(&written).contains("\x1b[1A");
            ensure!(shown.contains(step) && (is_drawn_over || self.columns < 40), "{shown}");
            Ok(())
        })
        .await
    }

    async fn ends(&mut self, code: i32) -> Result<String> {
        let status = tokio::time::timeout(bko_testkit::DEADLINE, self.child.wait()).await;
        let shown = self.shown()?;
        ensure!(matches!(status, Ok(Ok(status)) if status.code() == Some(code)), "{status:?}:\n{shown}");
        Ok(shown)
    }
}

async fn calm_terminals_of_any_size_show_each_step_once(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "calm").await?;
    let project = &developer.project;
    for (size, release) in [(100, 40), (40, 6), (20, 3)].into_iter().zip(1..) {
        let deploy = format!("deploy --image {}", project.image(&release.to_string()).await?);
        project.kubelet.switch_off();
        let mut terminal = Terminal::run(&developer, &deploy, size)?;
        terminal.shows(&format!("▸ Starting v{release}")).await?;
        project.kubelet.switch_on();
        let shown = terminal.ends(0).await?;
        let steps = Vec::from_iter(shown.lines().filter(|line| line.contains("Starting")));
        ensure!(matches!(steps[..], [one] if one.starts_with('✓')), "{shown}");
        ensure!(size.0 < 40 || steps[0].ends_with('s'), "it has no time:\n{shown}");
        ensure!(shown.matches("  ✓ web").count() == 1 && shown.contains("Phase      Running"), "{shown}");
        ensure!(!shown.contains('▸') && !shown.contains("==>"), "{shown}");
    }
    for words in ["restart | cat", "restart 2>&1 | cat", "restart --json", "restart -v"] {
        let mut terminal = Terminal::run(&developer, words, (100, 40))?;
        let shown = terminal.ends(0).await?;
        ensure!(shown.contains("    web: 1 of 1 new instances ready"), "{words}:\n{shown}");
        ensure!(!std::fs::read(&terminal.file)?.contains(&0x1b), "{words} draws:\n{shown}");
    }
    Ok(())
}

async fn calm_terminals_mark_a_failed_step_above_its_error(cluster: Arc<Cluster>) -> Result<()> {
    let developer = Developer::of(&cluster, "marked").await?;
    let project = &developer.project;
    project.kubelet.switch_off();
    let mut terminal = Terminal::run(&developer, &format!("deploy --image {}", project.image("1").await?), (100, 24))?;
    terminal.shows("▸ Starting v1").await?;
    let pod = project.pod("web", 1).await?;
    let waiting = json!({"waiting": {"reason": "CrashLoopBackOff"}});
    let mut status = container_status(&pod["spec"]["containers"][0], &waiting, 4);
    status["lastState"] = json!({"terminated": {"exitCode": 3}});
    project.set_status(&pod, json!({"phase": "Running", "containerStatuses": [status]})).await?;
    let shown = terminal.ends(1).await?;
    let (above, _) = shown.split_once("\nerror: CrashLoop").unwrap_or_default();
    ensure!(above.matches("✗ Starting v1").count() == 1 && !shown.contains('▸'), "{shown}");
    Ok(())
}
