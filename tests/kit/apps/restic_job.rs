//! The steps of the Jobs that work with restic, outside of a pod: the executable with the real restic and rclone.

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::executable::executable;
use crate::process;
use crate::s3::{BUCKET, S3};
use crate::tools::Tools;
use anyhow::{Context as _, Result, anyhow, bail};
use bko_apps_core::config::Place;
use bko_apps_data_core::job_failure::Failure;
use bko_apps_data_core::restic::job::{ACCESS, KEY, ORDER, Order, PASSWORD, Report, TOKEN};
use bko_apps_data_core::restic::{self, Kind};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::sync::OnceCell;

pub const RUN_TOKEN: &str = "hush-for-this-one-run";
/// As whom the Jobs in the namespace of backups run.
pub const TRUSTED: u32 = 999;
/// Where every user can run the programs.
const PROGRAMS: &str = "/run/restic/bin";
const PATH: &str = "/run/restic/bin:/usr/bin:/bin:/usr/sbin:/sbin";

/// A script of the shell, as root, in a folder.
pub async fn shell(folder: &Path, script: &str) -> Result<String> {
    let mut command = Command::new("bash");
    command.args(["-euo", "pipefail", "-c", script]).current_dir(folder).env_clear();
    command.env("PATH", PATH).env("HOME", folder).env("RCLONE_CONFIG", "/dev/null");
    process::output(command).await
}

/// The Jobs of one volume, bucket or store.
#[derive(Clone)]
pub struct Job {
    pub order: Order,
    pub key: String,
    /// Of a bucket or a store.
    pub access: String,
    /// As whom the pod of the project runs.
    pub user: u32,
    /// Its folder `data` is the claim.
    pub root: PathBuf,
    /// Where each pod gets a folder.
    pub pods: PathBuf,
    /// The port of the Job in the namespace of backups.
    pub port: u16,
    credentials: [(&'static str, &'static str); 2],
}

/// A step that runs. Dropping it kills all of its processes, as the end of a pod does.
pub struct Running {
    child: Option<tokio::process::Child>,
    group: Option<Pid>,
    folder: PathBuf,
}

impl Job {
    /// `name` is that of its data, and of its folder in `room`, which every user must reach.
    pub async fn new(tools: &Tools, s3: &S3, room: &Path, kind: Kind, name: &str) -> Result<Self> {
        static MOUNTED: OnceCell<String> = OnceCell::const_new();
        let tools = ["restic", "rclone", "valkey-cli", "valkey-server"].map(|name| (name, tools.file(name)));
        let programs = tools.into_iter().chain([("bko-install", executable()?)]);
        let mounts = programs.map(|(name, file)| format!("touch {name}; mount --bind {file:?} {name}; "));
        let script = format!("mkdir -p {PROGRAMS}; cd {PROGRAMS}; {}", String::from_iter(mounts));
        MOUNTED.get_or_try_init(|| shell(Path::new("/"), &script)).await?;
        let root = room.join(name);
        shell(Path::new("/"), &format!("mkdir -p {root:?}/data {root:?}/pods")).await?;
        let place = Place { url: format!("s3://{BUCKET}/one"), endpoint: s3.endpoint(), ..Place::default() };
        let folder = restic::folder("app-shop", b"seed", kind, name);
        Ok(Self {
            order: Order { kind, place, folder, engine: "valkey".into(), restore: "first".into(), ..Order::default() },
            key: "ab".repeat(32),
            access: String::new(),
            user: 0,
            pods: root.join("pods"),
            root,
            port: free_port()?,
            credentials: s3.credentials,
        })
    }

    /// Jobs on the same backups with another claim, which is empty and belongs to `user`.
    pub async fn beside(&self, name: &str, user: u32) -> Result<Self> {
        shell(&self.root, &format!("mkdir {name}; install -d -o {user} -g {user} {name}/data")).await?;
        let order = Order { name: None, ..self.order.clone() };
        Ok(Self { order, user, root: self.root.join(name), port: free_port()?, ..self.clone() })
    }

    pub fn password(&self) -> String {
        restic::password(&self.key, &self.order.folder)
    }

    /// A new folder for a pod of this user.
    fn pod(&self, user: u32) -> Result<PathBuf> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        let folder = self.pods.join(COUNT.fetch_add(1, Ordering::Relaxed).to_string());
        std::fs::create_dir(&folder)?;
        std::os::unix::fs::chown(&folder, Some(user), Some(user))?;
        std::fs::write(folder.join(TOKEN), RUN_TOKEN)?;
        Ok(folder)
    }

    fn spawn(
        &self,
        folder: PathBuf,
        user: u32,
        order: &Order,
        words: &[&str],
        env: &[(&str, &str)],
    ) -> Result<Running> {
        let mut command = Command::new(format!("{PROGRAMS}/bko-install"));
        command.args(["app-agent", "restic"]).args(words).arg(format!("--listen=127.0.0.1:{}", self.port));
        command.args(["--scratch-dir", "--secrets-dir"].map(|flag| format!("{flag}={}", folder.display())));
        command.arg("--root-dir").arg(&self.root).arg("--report-file").arg(folder.join("report"));
        command.env_clear().env("PATH", PATH).env(ORDER, serde_json::to_string(order)?).envs(env.iter().copied());
        command.current_dir("/").uid(user).gid(user).process_group(0).stdout(Stdio::piped()).stderr(Stdio::piped());
        let child = tokio::process::Command::from(command).spawn()?;
        Ok(Running { group: child.id().and_then(|id| Pid::from_raw(id as i32)), child: Some(child), folder })
    }

    /// Starts a step in the namespace of backups. For a store, `back-up` comes after `take`.
    pub async fn trusted(&self, step: &str) -> Result<Running> {
        let folder = self.pod(TRUSTED)?;
        std::fs::write(folder.join(KEY), &self.key)?;
        std::fs::write(folder.join(ACCESS), &self.access)?;
        if (self.order.kind, step) == (Kind::Redis, "back-up") {
            self.spawn(folder.clone(), TRUSTED, &self.order, &["take"], &[])?.end().await?;
        }
        self.spawn(folder, TRUSTED, &self.order, &[step], &self.credentials)
    }

    /// Starts a step in the project, with only what a pod gets there.
    pub fn project(&self, words: &[&str]) -> Result<Running> {
        let (folder, address) = (self.pod(self.user)?, format!("127.0.0.1:{}", self.port));
        std::fs::write(folder.join(PASSWORD), self.password())?;
        let Order { kind, keeps_data, restore, empties, .. } = self.order.clone();
        self.spawn(
            folder,
            self.user,
            &Order { kind, keeps_data, restore, empties, address, ..Order::default() },
            words,
            &[],
        )
    }

    /// The error is the termination message of the trusted step.
    async fn pair(&self, trusted: &str, project: &str) -> Result<Report> {
        let (server, client) = (self.trusted(trusted).await?, self.project(&[project])?);
        let (mut server, mut client) = (Box::pin(server.report()), Box::pin(client.end()));
        tokio::select! {
            report = &mut server => {
                let report = report?;
                client.await.map(|_| report)
            }
            ended = &mut client => match ended {
                Ok(_) => server.await,
                Err(error) => match tokio::time::timeout(std::time::Duration::from_secs(60), server).await {
                    Ok(Err(said)) => Err(said),
                    _ => Err(error),
                },
            },
        }
    }

    pub async fn back_up(&mut self, name: &str) -> Result<Report> {
        self.order.name = Some(name.into());
        match self.order.kind {
            Kind::Volume => self.pair("back-up", "save").await,
            _ => self.trusted("back-up").await?.report().await,
        }
    }

    pub async fn restore(&self) -> Result<Report> {
        match self.order.kind {
            Kind::Bucket => self.trusted("load").await?.report().await,
            _ => self.pair("serve", "fill").await,
        }
    }
}

pub fn free_port() -> Result<u16> {
    // Below the ports that the kernel hands out, so that no connection takes it between two runs.
    static NEXT: AtomicUsize = AtomicUsize::new(24_100);
    Ok(NEXT.fetch_add(1, Ordering::Relaxed).try_into()?)
}

impl Running {
    /// What it has printed. The error is its termination message, or else its errors.
    pub async fn end(mut self) -> Result<Vec<u8>> {
        let output = self.child.take().context("it has ended before")?.wait_with_output().await?;
        self.group = None;
        let printed = String::from_utf8_lossy(&output.stderr).into_owned();
        if printed.contains("hush") {
            bail!("a secret was printed: {printed}");
        } else if !output.status.success() {
            let message = std::fs::read_to_string(self.folder.join("report"));
            return Err(anyhow!(message.map_or(printed, |message| Failure::decode(&message).to_string())));
        }
        Ok(output.stdout)
    }

    pub async fn report(self) -> Result<Report> {
        let file = self.folder.join("report");
        self.end().await?;
        Ok(serde_json::from_slice(&std::fs::read(file)?)?)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.group.map(|group| kill_process_group(group, Signal::KILL));
    }
}
