//! The harness leaves nothing behind, however it ends: this binary starts
//! itself as a victim, looks at what that started, ends it, and looks again.

#![expect(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "tests")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a victim tells when it is up")]

mod processes;
mod traces;
mod victim;

use std::os::unix::fs::MetadataExt as _;
use std::process::ExitCode;

use bko_testkit::host::ROOM;
use bko_testkit::{Cluster, Node, ROOT, process};
use libtest_mimic::{Arguments, Trial};

use victim::Victim;

/// How a victim ends that is told to go on.
const PASSES: &str = "pass";
const PANICS: &str = "panic";

fn succeeds() -> anyhow::Result<()> {
    // The sandbox covers that folder, and the victim must see its file `told` all the same.
    let victim = Victim::start_in_the_temporary_folder("control-plane", PASSES)?;
    victim.tell()?;
    assert_eq!(victim.end()?, Some(0));
    Ok(())
}

fn panics() -> anyhow::Result<()> {
    let victim = Victim::start("control-plane", PANICS)?;
    victim.tell()?;
    assert_eq!(victim.end()?, Some(101));
    Ok(())
}

fn is_interrupted() -> anyhow::Result<()> {
    let victim = Victim::start("node", PASSES)?;
    // As a terminal does it: the whole process group of what was started.
    victim.interrupt_group()?;
    assert_eq!(victim.end()?, Some(130));
    Ok(())
}

fn is_killed() -> anyhow::Result<()> {
    let victim = Victim::start("node", PASSES)?;
    victim.kill()?;
    assert_eq!(victim.end()?, None);
    Ok(())
}

fn loses_its_keeper() -> anyhow::Result<()> {
    let victim = Victim::start("node", PASSES)?;
    victim.kill_keeper()?;
    assert_eq!(victim.end()?, Some(137));
    Ok(())
}

fn is_terminated_on_a_disk() -> anyhow::Result<()> {
    let victim = Victim::start("node-on-disk", PASSES)?;
    victim.terminate()?;
    assert_eq!(victim.end()?, Some(143));
    Ok(())
}

fn is_interrupted_before_it_is_up() -> anyhow::Result<()> {
    let mut victim = Victim::start_only("node", PASSES)?;
    victim.wait_for_first_programs()?;
    victim.interrupt_group()?;
    assert_eq!(victim.end()?, Some(130));
    Ok(())
}

/// So that there are containers, with mounts and cgroups, when it ends.
async fn run_pod(node: &Node) -> anyhow::Result<()> {
    let mut run = node.tools().command("kubectl");
    run.args(["run", "victim", "--image-pull-policy=Never", "--image", node.archive("busybox.tar")?.reference()]);
    run.args(["--", "sleep", "1000"]);
    process::output(run).await?;
    node.wait_ready("default", "victim").await?;
    Ok(())
}

/// The volumes and the pods' own folders share a file system, which is not in memory.
fn assert_one_disk() {
    const EXT4: rustix::fs::FsWord = 0xEF53;
    let device = |folder: &str| std::fs::metadata(folder).unwrap().dev();
    assert_eq!(rustix::fs::statfs(ROOM).unwrap().f_type, EXT4);
    assert_eq!(device(ROOM), device(&format!("{ROOT}/kubelet/pods")));
}

fn trial(name: &str, run: fn() -> anyhow::Result<()>) -> Trial {
    Trial::test(name, move || run().map_err(|error| bko_testkit::registration::causes(&error).into()))
}

fn main() -> ExitCode {
    if let Ok(tier) = std::env::var(victim::TIER) {
        return match tier.as_str() {
            "node" => bko_testkit::enter::<Node>(|node, runtime| {
                runtime.block_on(run_pod(&node)).unwrap();
                victim::live()
            }),
            "node-on-disk" => bko_testkit::enter_on_disk::<Node>(1, |node, runtime| {
                assert_one_disk();
                runtime.block_on(run_pod(&node)).unwrap();
                victim::live()
            }),
            _ => bko_testkit::enter::<Cluster>(|_, _| victim::live()),
        };
    }
    // One after another: each compares the machine before and after.
    let arguments = Arguments { test_threads: Some(1), ..Arguments::from_args() };
    let trials = vec![
        trial("nothing_is_left_when_it_succeeds_in_the_temporary_folder", succeeds),
        trial("nothing_is_left_when_it_panics", panics),
        trial("nothing_is_left_when_it_is_interrupted", is_interrupted),
        trial("nothing_is_left_when_it_is_interrupted_before_it_is_up", is_interrupted_before_it_is_up),
        trial("nothing_is_left_when_it_is_killed", is_killed),
        trial("nothing_is_left_when_it_loses_its_keeper", loses_its_keeper),
        trial("nothing_is_left_of_its_disk_when_it_is_terminated", is_terminated_on_a_disk),
    ];
    libtest_mimic::run(&arguments, trials).exit_code()
}
