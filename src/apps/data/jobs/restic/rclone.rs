//! Stock rclone as a child process. It moves files in the place, and serves one repository to the pod of the project.
//!
//! | Remote | |
//! |---|---|
//! | `here:` | the folder of the data's backups |
//! | `both:` | the repository, which it cannot change, and the staging folder, which gets all that is written |
//! | `mail:` | a folder of the Job, with the task of that pod and its outcome |
//! | `all:` | what that pod sees: `both:` as `repository/`, and `mail/` |

use std::fs::{self, File};
use std::io::Read as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use bko_apps_data_core::job_failure::Failure;
use bko_apps_data_core::restic::About;
use bko_apps_data_core::restic::job::PORT;
use bko_base::{printable, quantity};

use super::job::{Done, Job, OUTCOME, Outcome, TASK, Task};
use super::program::{NO_FAULT, Restic, USER, cause, search_path};
use super::repository;
use crate::location::{self, Remote};
use crate::trim::Meter;

/// The folder beside the repository in which each backup has its own, until it is checked.
pub(super) const STAGING: &str = "staging";
/// Its exit code if a folder is not there.
const NO_FOLDER: i32 = 3;
/// What it logs when it refuses a request for `--max-transfer`.
const TOO_MUCH: &str = "max transfer limit reached";
const LONGEST_OUTCOME: u64 = 16 << 10;
const POLL: Duration = Duration::from_millis(50);

pub(super) struct Rclone<'a> {
    pub(super) job: &'a Job<'a>,
    /// The name of the repository in `here:`.
    pub(super) repository: String,
    /// What `here:` is, if the place is a folder.
    folder: Option<String>,
    /// It holds the bucket's key.
    env: Vec<(String, String)>,
}

/// It is killed when this is dropped.
struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl<'a> Rclone<'a> {
    /// Without a staging folder, `both:` takes nothing.
    pub(super) fn new(job: &'a Job<'a>, repository: String, staging: Option<&str>) -> anyhow::Result<Self> {
        let remote = if job.order.empties {
            // A person accepts empty storage also when the location is gone.
            Remote::folder(&job.scratch.join("nowhere"))
        } else {
            job.wait(location::rclone(&job.order.place, &job.order.folder, job.scratch))?
        };
        let mail = job.scratch.join("mail");
        fs::create_dir_all(&mail).context("cannot write to the Job's disk")?;
        let writable = staging.map_or("mail:nothing:ro".into(), |staging| format!("here:{staging}"));
        let (both, mail) = (format!("here:{repository}:ro {writable}"), mail.display().to_string());
        let own = [
            ("CONFIG_HERE_TYPE", "alias"),
            ("CONFIG_HERE_REMOTE", &remote.path),
            ("CONFIG_MAIL_TYPE", "alias"),
            ("CONFIG_MAIL_REMOTE", &mail),
            ("CONFIG_BOTH_TYPE", "union"),
            ("CONFIG_BOTH_UPSTREAMS", &both),
            ("CONFIG_BOTH_CREATE_POLICY", "ff"),
            ("CONFIG_BOTH_SEARCH_POLICY", "ff"),
            ("CONFIG_ALL_TYPE", "combine"),
            ("CONFIG_ALL_UPSTREAMS", "repository=both: mail=mail:"),
            ("LOG_LEVEL", "ERROR"),
            ("USE_SERVER_MODTIME", "true"),
            // The step decides how long an outage may last.
            ("RETRIES", "1"),
            ("LOW_LEVEL_RETRIES", "3"),
            ("CONTIMEOUT", "10s"),
            ("TIMEOUT", "60s"),
        ];
        let own = own.map(|(name, value): (&str, &str)| (format!("RCLONE_{name}"), value.to_owned()));
        let folder = remote.path.starts_with('/').then(|| remote.path.clone());
        Ok(Self { job, repository, folder, env: remote.env.into_iter().chain(own).collect() })
    }

    pub(super) fn is_folder(&self) -> bool {
        self.folder.is_some()
    }

    /// A restic on this repository of its own, with an empty cache of this name.
    pub(super) fn restic(&self, repository: String, cache: &str) -> anyhow::Result<Restic> {
        let (password, folder) = (self.job.password(&self.repository)?, self.job.scratch.join(cache));
        Ok(Restic { repository, password, env: self.env.clone(), folder, patience: self.job.patience() })
    }

    /// What restic calls a folder of `here:`. Unlike rclone, it leaves no half file on a disk when it is killed.
    pub(super) fn url(&self, name: &str) -> String {
        self.folder.as_ref().map_or_else(|| format!("rclone:here:{name}"), |folder| format!("{folder}/{name}"))
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("rclone");
        command.args(arguments).env_clear().env("PATH", search_path()).envs(self.env.iter().cloned());
        command.env("TMPDIR", self.job.scratch).env("HOME", self.job.scratch).stdin(Stdio::null());
        command
    }

    /// Repeats it while an outage may last, and returns what it printed. A folder that is not there is empty.
    pub(super) fn run(&self, arguments: &[&str]) -> anyhow::Result<Vec<u8>> {
        self.run_within(self.job.patience(), arguments)
    }

    pub(super) fn run_within(&self, patience: Duration, arguments: &[&str]) -> anyhow::Result<Vec<u8>> {
        let mut first_failure = None;
        loop {
            let ended = self.command(arguments).output().map_err(cannot_start)?;
            match ended.status.code() {
                Some(0) => return Ok(ended.stdout),
                Some(NO_FOLDER) => return Ok(Vec::new()),
                _ if first_failure.get_or_insert_with(Instant::now).elapsed() < patience => {
                    std::thread::sleep(Duration::from_secs(3));
                }
                _ => bail!("{}", last_cause(&ended.stderr).unwrap_or_else(|| format!("rclone: {}", ended.status))),
            }
        }
    }

    fn masked_password(&self) -> anyhow::Result<Option<String>> {
        let (job, first) = (self.job, self.job.first_repository()?);
        if self.repository == first {
            return Ok(None);
        }
        repository::mask(&job.password(&self.repository)?, &job.password(&first)?, &job.token()?).map(Some)
    }

    /// Gives the pod of the project a task and `both:`, until it says what has come of it. A backup has a `meter`.
    pub(super) fn serve(&self, backup: Result<Option<About>, String>, meter: Option<&Meter>) -> anyhow::Result<Done> {
        let Job { scratch, listen, .. } = self.job;
        let task = Task { backup, patience: self.job.patience(), password: self.masked_password()? };
        fs::write(scratch.join(TASK), serde_json::to_vec(&task)?)?;
        let (address, log) = (listen.map_or(format!(":{PORT}"), |it| it.to_string()), scratch.join("rclone.log"));
        let mut command = self.command(&["serve", "restic", "--append-only", "--addr", &address, "all:"]);
        command.env("RCLONE_USER", USER).env("RCLONE_PASS", self.job.token()?).stderr(File::create(&log)?);
        let (most, mut unread) = (self.job.order.most_bytes, File::open(&log)?);
        command.envs(most.map(|bytes| ("RCLONE_MAX_TRANSFER", format!("{bytes}B"))));
        let mut server = Server(command.spawn().map_err(cannot_start)?);
        let logged = || last_cause(&fs::read(&log).unwrap_or_default());
        let outcome = loop {
            if let Some(outcome) = read_outcome(&scratch.join(OUTCOME)) {
                // The answer to it is still on its way.
                std::thread::sleep(2 * POLL);
                break outcome;
            } else if let Some(status) = server.0.try_wait()? {
                bail!("{}", logged().unwrap_or_else(|| format!("rclone: {status}")));
            }
            meter.map_or(Ok(()), Meter::check)?;
            let mut news = Vec::new();
            unread.read_to_end(&mut news)?;
            if let Some(most) = most.filter(|_| String::from_utf8_lossy(&news).contains(TOO_MUCH)) {
                let message = format!(
                    "the pod sent more than the {} that one backup of this volume is allowed",
                    quantity::size(most)
                );
                let hint = "a backup may send twice the size of its volume, so move the files to a larger one";
                bail!(Failure::other(message).hint(hint));
            }
            std::thread::sleep(POLL);
        };
        let done = outcome.map_err(|encoded| {
            let mut failure = Failure::decode(&encoded).truncate(500);
            if let Some(logged) = logged() {
                failure.message = format!("{}; {logged}", printable::line(&failure.message, 350));
            }
            failure
        })?;
        Ok(Done { remark: done.remark.map(|remark| printable::line(&remark, 400)), ..done })
    }
}

fn cannot_start(error: std::io::Error) -> Failure {
    Failure::other(format!("cannot start rclone: {error}")).hint("check the value backup.rcloneImage")
}

/// `None` until all of it is there.
fn read_outcome(file: &Path) -> Option<Outcome> {
    let mut bytes = Vec::new();
    File::open(file).ok()?.take(LONGEST_OUTCOME).read_to_end(&mut bytes).ok()?;
    bko_base::json::from_slice(&bytes).ok()
}

fn last_cause(log: &[u8]) -> Option<String> {
    String::from_utf8_lossy(log).lines().rfind(|line| !line.trim().is_empty() && !line.ends_with(NO_FAULT)).map(cause)
}
