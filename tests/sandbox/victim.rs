//! A run of the harness that is there to be ended.

use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitCode, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bko_testkit::{DEADLINE, Late};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use crate::processes::descendants;
use crate::traces::Traces;

/// Which tier a victim starts.
pub(crate) const TIER: &str = "BKO_VICTIM_TIER";
const ENDING: &str = "BKO_VICTIM_ENDING";
const TOLD: &str = "BKO_VICTIM_TOLD";
const UP: &str = "the victim is up";

/// The other side: says that it is up, waits to be told, and ends as asked.
pub(crate) fn live() -> ExitCode {
    println!("{UP}");
    let told = PathBuf::from(std::env::var_os(TOLD).unwrap());
    let deadline = Instant::now() + DEADLINE;
    while !told.exists() {
        if Instant::now() > deadline {
            eprintln!("the victim does not see \"{}\"", told.display());
            return ExitCode::FAILURE;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(std::env::var(ENDING).as_deref(), Ok(crate::PASSES), "panics as asked");
    ExitCode::SUCCESS
}

/// This side: a running victim.
pub(crate) struct Victim {
    child: Child,
    before: Traces,
    started: Vec<u32>,
    /// In its target folder, which a sandbox shares with the machine.
    folder: tempfile::TempDir,
}

impl Victim {
    /// Starts one, and returns when its cluster is up.
    pub(crate) fn start(tier: &str, ending: &str) -> anyhow::Result<Self> {
        Self::start_only(tier, ending)?.when_up()
    }

    /// The same with a target folder in the system's temporary one, as a clone has that lies there.
    pub(crate) fn start_in_the_temporary_folder(tier: &str, ending: &str) -> anyhow::Result<Self> {
        let target = tempfile::tempdir_in("/tmp")?;
        let program = target.path().join("debug/deps/sandbox");
        std::fs::create_dir_all(target.path().join("debug/deps"))?;
        std::fs::copy(std::env::current_exe()?, &program)?;
        Self::spawn(&program, target, tier, ending)?.when_up()
    }

    fn when_up(mut self) -> anyhow::Result<Self> {
        let output = self.child.stdout.take().context("no output")?;
        let up = BufReader::new(output).lines().any(|line| line.is_ok_and(|line| line == UP));
        let errors = || std::fs::read_to_string(self.folder.path().join("errors")).unwrap_or_default();
        ensure!(up, "the victim did not come up:\n{}", errors());
        self.started = descendants(self.child.id());
        // etcd, API server, controller manager, and the four roles around them.
        ensure!(self.started.len() >= 7, "too few processes: {:?}", self.started);
        Ok(self)
    }

    /// Starts one, and does not wait.
    pub(crate) fn start_only(tier: &str, ending: &str) -> anyhow::Result<Self> {
        Self::spawn(&std::env::current_exe()?, tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?, tier, ending)
    }

    fn spawn(program: &Path, folder: tempfile::TempDir, tier: &str, ending: &str) -> anyhow::Result<Self> {
        let before = Traces::of_machine();
        let child = Command::new(program)
            .env(TIER, tier)
            .env(ENDING, ending)
            .env(TOLD, folder.path().join("told"))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(std::fs::File::create(folder.path().join("errors"))?)
            .process_group(0)
            .spawn()?;
        Ok(Self { child, before, started: Vec::new(), folder })
    }

    /// Returns when its cluster has begun to start. By then it listens for signals.
    pub(crate) fn wait_for_first_programs(&mut self) -> anyhow::Result<()> {
        let deadline = Instant::now() + DEADLINE;
        // The four roles, and two programs.
        while descendants(self.child.id()).len() < 6 {
            ensure!(self.child.try_wait()?.is_none(), "the victim starts no cluster");
            ensure!(Instant::now() < deadline, Late("the victim's first programs".to_owned()));
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(())
    }

    /// Lets it go on to its end.
    pub(crate) fn tell(&self) -> anyhow::Result<()> {
        Ok(std::fs::write(self.folder.path().join("told"), "")?)
    }

    /// As Ctrl-C does.
    pub(crate) fn interrupt_group(&self) -> anyhow::Result<()> {
        Ok(kill_process_group(pid(self.child.id())?, Signal::INT)?)
    }

    /// As `timeout` does.
    pub(crate) fn terminate(&self) -> anyhow::Result<()> {
        Ok(kill_process(pid(self.child.id())?, Signal::TERM)?)
    }

    /// As the kernel does when memory is short.
    pub(crate) fn kill(&self) -> anyhow::Result<()> {
        Ok(kill_process(pid(self.child.id())?, Signal::KILL)?)
    }

    /// Kills the process that would clean up.
    pub(crate) fn kill_keeper(&self) -> anyhow::Result<()> {
        Ok(kill_process(pid(*self.started.first().context("no keeper")?)?, Signal::KILL)?)
    }

    /// Waits for its end and returns its exit code, none after a signal.
    ///
    /// # Errors
    /// Something is left of it.
    pub(crate) fn end(mut self) -> anyhow::Result<Option<i32>> {
        let code = self.child.wait()?.code();
        let deadline = Instant::now() + DEADLINE;
        loop {
            let alive: Vec<_> = self.started.iter().filter(|id| Path::new(&format!("/proc/{id}")).exists()).collect();
            let left = Traces::of_machine().beyond(&self.before);
            if alive.is_empty() && left.is_empty() {
                return Ok(code);
            }
            ensure!(Instant::now() < deadline, "left behind: processes {alive:?}, {left:?}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

fn pid(id: u32) -> anyhow::Result<Pid> {
    i32::try_from(id).ok().and_then(Pid::from_raw).context("no process id")
}
