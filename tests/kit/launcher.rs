//! Lets the tests that nextest starts, each in a process of its own, share one cluster.
//!
//! The first such process starts the test program again as a server, which enters the sandbox and starts the cluster.
//! Each process then sends its test's name, and the server runs that test in a thread. So tests also share what they
//! install. A program has one server at a time. It ends when it is asked for a test of another cluster, or with the run.
//!
//! They meet in the folder that `tests/run.sh` makes for the run:
//!
//! | File | Is |
//! |---|---|
//! | `PROGRAM.nextest` | locked while nextest runs |
//! | `PROGRAM.server` | locked while a server lives |
//! | `PROGRAM.starting` | locked while a test starts a server |
//! | `PROGRAM.socket` | where the server listens |
//! | `PROGRAM.log` | what servers and their tests print |
//! | `PROGRAM/NAME/` | the logs of a cluster on which a test has failed |
//! | `PROGRAM/NAME.begun`, `.late` | what is known of a test's first attempt |

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use tokio::runtime::Runtime;

use crate::registration::{Failure, Stage};
use crate::{Test, Tier};

/// The first argument of a server. The second names its cluster.
pub(crate) const SERVE: &str = "--serve";
const ACCEPTED: &str = "accepted\n";
const PASSED: &str = "passed";
/// Unoptimised futures are large.
const STACK_BYTES: usize = 16 << 20;
const START_POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone)]
pub struct Launcher {
    program: &'static str,
    folder: PathBuf,
}

impl Launcher {
    /// None unless `tests/run.sh` runs the tests.
    pub(crate) fn from_environment(program: &'static str) -> Option<Self> {
        std::env::var_os("BKO_RUN").map(|folder| Self { program, folder: folder.into() })
    }

    /// Tells a sandbox where to keep its logs.
    pub(crate) fn logs_of(&self, name: &str) -> [(&'static str, OsString); 1] {
        [("BKO_LOGS", self.of_test(name, "").into())]
    }

    fn path(&self, extension: &str) -> PathBuf {
        self.folder.join(format!("{}.{extension}", self.program))
    }

    fn of_test(&self, name: &str, suffix: &str) -> PathBuf {
        self.folder.join(self.program).join(name.replace("::", "-") + suffix)
    }

    fn lock(&self, extension: &str) -> Result<File> {
        let file = File::create(self.path(extension))?;
        file.lock()?;
        Ok(file)
    }

    /// The path of a socket may have only 108 bytes, so this one leads through the open folder.
    fn at_socket<R>(&self, open: impl FnOnce(&str) -> std::io::Result<R>) -> std::io::Result<R> {
        let folder = File::open(&self.folder)?;
        open(&format!("/proc/self/fd/{}/{}.socket", folder.as_raw_fd(), self.program))
    }

    /// Returns the rest of the answer if a server has accepted the test.
    fn ask(&self, name: &str) -> Option<BufReader<UnixStream>> {
        let mut stream = BufReader::new(self.at_socket(|path| UnixStream::connect(path)).ok()?);
        stream.get_mut().write_all(format!("{name}\n").as_bytes()).ok()?;
        let mut line = String::new();
        stream.read_line(&mut line).ok()?;
        (line == ACCEPTED).then_some(stream)
    }

    /// Whether nextest has started this test before. The next call says so.
    pub(crate) fn has_begun(&self, name: &str) -> Result<bool> {
        std::fs::create_dir_all(self.folder.join(self.program))?;
        Ok(File::create_new(self.of_test(name, ".begun")).is_err())
    }

    pub(crate) fn note(&self, name: &str, failure: &Failure) {
        if failure.may_run_again {
            File::create(self.of_test(name, ".late")).expect("the folder of the run is writable");
        }
    }

    /// Nextest repeats every failure, but only a missed deadline may pass that way. Each second attempt starts a
    /// cluster, so they take turns by the lock that is returned.
    pub(crate) fn second_attempt(&self, name: &str) -> Result<File> {
        ensure!(self.of_test(name, ".late").exists(), "only a missed deadline is tried again; see the first attempt");
        self.lock("again")
    }

    /// Makes room for a test that has a cluster of its own.
    pub(crate) fn end_shared_cluster(&self) -> Result<()> {
        self.ask("");
        self.lock("server").map(drop)
    }

    /// Has the server of a cluster run a test, and shows what was printed meanwhile if it fails.
    pub(crate) fn run_shared(&self, cluster: &str, name: &str) -> Result<ExitCode> {
        let log = File::options().create(true).append(true).open(self.path("log"))?;
        let before = usize::try_from(log.metadata()?.len())?;
        let verdict = self.connect(cluster, name, &log).and_then(|mut answer| {
            let mut verdict = String::new();
            answer.read_to_string(&mut verdict)?;
            ensure!(!verdict.is_empty(), "the server of the cluster has ended");
            ensure!(verdict == PASSED, verdict);
            Ok(ExitCode::SUCCESS)
        });
        if verdict.is_err() {
            let printed = std::fs::read(self.path("log"))?;
            eprintln!(
                "printed meanwhile by the tests of this cluster:\n{}",
                String::from_utf8_lossy(&printed[before..])
            );
        }
        verdict
    }

    fn connect(&self, cluster: &str, name: &str, log: &File) -> Result<BufReader<UnixStream>> {
        let _starting = self.lock("starting")?;
        if let Some(answer) = self.ask(name) {
            return Ok(answer);
        }
        // It waits for the end of the server before it. Its group is its own, since nextest signals that of a test.
        let mut server = Command::new("flock");
        server.arg("--close").arg(self.path("server")).arg(std::env::current_exe()?).args([SERVE, cluster]);
        server.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log.try_clone()?).process_group(0);
        let mut server = server.spawn().context("starting \"flock\"")?;
        while server.try_wait()?.is_none() {
            if let Some(answer) = self.ask(name) {
                return Ok(answer);
            }
            std::thread::sleep(START_POLL_INTERVAL);
        }
        bail!("the cluster did not start")
    }

    /// The server, inside the sandbox. It fails if a test has, so that the sandbox keeps the cluster's logs.
    pub(crate) fn serve<T: Tier>(&self, tests: Vec<Test<T>>, stage: &Stage<T>, runtime: &Runtime) -> Result<ExitCode> {
        let mut tests: BTreeMap<_, _> = tests.into_iter().map(|test| (test.full_name() + "\n", test)).collect();
        let listener = self.at_socket(|path| {
            drop(std::fs::remove_file(path));
            UnixListener::bind(path)
        })?;
        let launcher = self.clone();
        std::thread::spawn(move || launcher.lock("nextest").map(|_| launcher.ask("")));
        std::thread::scope(|scope| {
            let mut threads = Vec::new();
            loop {
                let (mut stream, mut name) = (listener.accept()?.0, String::new());
                BufReader::new(&stream).read_line(&mut name)?;
                let Some(test) = tests.remove(&name) else {
                    // Closed before the stream is, or the next request of that process might still come here.
                    drop(listener);
                    break;
                };
                stream.write_all(ACCEPTED.as_bytes())?;
                let thread = std::thread::Builder::new().name(test.full_name()).stack_size(STACK_BYTES);
                threads.push(thread.spawn_scoped(scope, move || self.answer(test, stage, runtime, stream))?);
            }
            let failed = threads.into_iter().map(|thread| thread.join()).filter(|it| !matches!(it, Ok(Ok(true))));
            Ok(if failed.count() == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        })
    }

    /// Runs a test until it ends or its process does. Returns whether it has passed.
    fn answer<T: Tier>(&self, test: Test<T>, stage: &Stage<T>, runtime: &Runtime, stream: UnixStream) -> Result<bool> {
        use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
        let (name, _context) = (test.full_name(), runtime.enter());
        let failed = |message: &str| Err(Failure { message: message.into(), may_run_again: false });
        stream.set_nonblocking(true)?;
        let mut stream = tokio::net::UnixStream::from_std(stream)?;
        let attempt = async {
            tokio::select! {
                outcome = test.run_on(stage) => outcome,
                _ = stream.read_u8() => failed("nextest has stopped the test"),
            }
        };
        let outcome = catch_unwind(AssertUnwindSafe(|| runtime.block_on(attempt)));
        let outcome = outcome.unwrap_or_else(|_| failed("the test has panicked; see above"));
        let outcome = outcome.inspect_err(|failure| self.note(&name, failure));
        let verdict = outcome.as_ref().map_or_else(|failure| failure.message.as_str(), |()| PASSED);
        runtime.block_on(stream.write_all(verdict.as_bytes()))?;
        Ok(outcome.is_ok())
    }
}
