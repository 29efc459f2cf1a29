//! What commands say, word by word where somebody types it next.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bko_testkit::host::{Farm, PROGRAMS, ROOM, USER, Who, printed};

use crate::farm::Machine;

const REPO: &str = "github.com/acme/shop";

pub(crate) async fn the_builder_line_that_is_printed_builds(machine: Arc<Machine>) -> anyhow::Result<()> {
    let buildx = machine.tools.file("buildx").display().to_string();
    for flags in [&[][..], &["--domain=builds.example.test"]] {
        let mut farm = Farm::up(&machine.tools, Who::Root, flags).await?;
        let routed = farm.route(REPO)?;
        let begin = format!("docker buildx create --name {} --driver remote ", routed.key);
        let line = |farm: &Farm| {
            farm.said()
                .lines()
                .rev()
                .filter_map(|line| Some(line.split_once(": ")?.1.to_owned()))
                .find(|line| line.starts_with(&begin))
        };
        farm.until("the line is printed", |farm| Ok(line(farm).is_some())).await?;
        let line = line(&farm).context("no line")?.replacen("docker buildx", &buildx, 1);
        let config = farm.state.with_extension("buildx");
        farm.build_context("line")?;
        let script = format!("{line} && {buildx} build --builder {} --progress plain {ROOM}/contexts/line", routed.key);
        let mut shell = tokio::process::Command::new("sh");
        shell.args(["-c", &script]).env_clear().env("HOME", &config).env("BUILDX_CONFIG", &config);
        printed(shell.output().await?)?;
        farm.complete(&routed)?;
        farm.stop().await?;
        // At its next start it is known.
        farm.start().await?;
        let known = format!("Builders of the existing projects:\n  {REPO} (");
        farm.until("the greeting has it", |farm| Ok(farm.said().contains(&known))).await?;
    }
    Ok(())
}

pub(crate) async fn what_cannot_begin_says_what_to_set(machine: Arc<Machine>) -> anyhow::Result<()> {
    let program = Path::new(PROGRAMS).join("bko-install");
    let id = USER.to_string();
    for home in [None, Some("")] {
        for verb in ["up", "ps"] {
            let mut command = Command::new("setpriv");
            command.args(["--reuid", &id, "--regid", &id, "--clear-groups", "--"]).arg(&program).arg(verb);
            command.env_clear().env("PATH", format!("{PROGRAMS}:/usr/bin:/bin"));
            home.map(|home| command.env("HOME", home));
            let output = command.output()?;
            let said = String::from_utf8_lossy(&output.stderr);
            if verb == "up" {
                ensure!(output.status.code() == Some(2) && said.contains("HOME is not set"), "{home:?}: {output:?}");
                ensure!(said.contains("hint: set HOME, or choose a folder with --state-dir"), "{said}");
            }
            ensure!(!said.contains("--home"), "{home:?}: {said}");
        }
    }
    let farm = Farm::new(&machine.tools, Who::Root, &[])?;
    let same = format!("127.0.0.1:{}", farm.ports.api);
    for (flags, words) in [
        (&["--cache-budget=300M"][..], "expected a number with Ki, Mi, Gi or Ti"),
        (&["--cache-budget=300"], "300 bytes is too small for a cache; expected a number with Ki, Mi, Gi or Ti"),
        (&["--api-listen", &same, "--metrics-addr", &same], "--api-listen and --metrics-addr are both"),
    ] {
        let output = farm.run("up", flags)?;
        let said = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.code() == Some(2) && said.contains(words), "{flags:?}: {output:?}");
    }
    // A disk without room is no other `up`.
    let state = Path::new(ROOM).join("no-room");
    std::fs::create_dir_all(&state)?;
    let mounted =
        Command::new("mount").args(["-t", "tmpfs", "-o", "size=64k,mode=700", "tmpfs"]).arg(&state).status()?;
    ensure!(mounted.success());
    let _ = std::fs::write(state.join("token"), vec![b'x'; 1 << 20]);
    let output = Farm::at(&machine.tools, Who::Root, &[], state)?.up_command().output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.code() == Some(1) && said.contains("No space left on device"), "{output:?}");
    ensure!(said.contains("hint: free up space") && !said.contains("another `bko-install up`"), "{said}");
    Ok(())
}

pub(crate) async fn names_are_whole_off_a_terminal_and_kept_caches_are_told(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    let long = format!("github.com/acme/{}", "a-repository-with-a-long-name".repeat(5));
    let routed = farm.route(&long)?;
    let listed = printed(farm.run("ps", &["--all"])?)?;
    ensure!(listed.lines().any(|line| line.starts_with(&format!("{long} "))), "{listed}");
    let pruned = printed(farm.run("prune", &["--unused-for=0s"])?)?;
    ensure!(pruned.contains("not pruned") && pruned.contains(&routed.key), "{pruned}");
    ensure!(!pruned.contains("nothing to prune"), "{pruned}");
    farm.complete(&routed)?;
    // It returns when the daemon has ended.
    let stopped = printed(farm.run("stop", &[&routed.key])?)?;
    ensure!(stopped.contains("is stopped") && farm.daemons().is_empty(), "{stopped} {:?}", farm.daemons());
    Ok(())
}
