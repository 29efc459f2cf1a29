//! A user's machine with the real Docker, buildx and Compose clients, and a project that knows nothing of the farm.
//! Only the Docker engine is a stand-in, which records the images that are loaded.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::DEADLINE;
use crate::process::{self, Process};
use crate::tools::Tools;
use anyhow::{Result, ensure};

pub struct Workstation {
    pub home: PathBuf,
    pub project: PathBuf,
    path: String,
    _engine: Process,
}

impl Workstation {
    pub async fn new(tools: &Tools, home: PathBuf) -> Result<Self> {
        let clients = tools.file("../docker/bin");
        ensure!(clients.is_dir(), "not installed: the Docker client and Compose\n\nhint: run `make tools`");
        let (project, plugins) = (home.join("project"), home.join(".docker/cli-plugins"));
        for folder in [&project, &plugins, &home.join("tmp")] {
            std::fs::create_dir_all(folder)?;
        }
        symlink(tools.file("buildx"), plugins.join("docker-buildx"))?;
        symlink(clients.join("docker-compose"), plugins.join("docker-compose"))?;
        for file in std::fs::read_dir("tests/kit/workstation/project")? {
            let file = file?;
            std::fs::copy(file.path(), project.join(file.file_name()))?;
        }
        std::fs::copy("/usr/bin/busybox", project.join("busybox"))?;

        let (socket, mut engine) = (home.join("engine.sock"), Command::new("python3"));
        engine.arg("tests/kit/workstation/engine.py").arg(&socket).arg(home.join("loaded"));
        let engine = Process::spawn(format!("engine-{}", home.file_name().unwrap_or_default().display()), engine)?;
        engine.wait_until(DEADLINE, async || socket.exists()).await?;
        let path = format!("{}:/usr/bin:/bin", clients.display());
        let workstation = Self { home, project, path, _engine: engine };
        // The engine is known only by the user's context, so no image is loaded unless contexts keep working.
        let setup =
            format!("docker context create desk --docker host=unix://{} && docker context use desk", socket.display());
        process::output(workstation.shell(&setup)).await?;
        Ok(workstation)
    }

    /// A program of this user's, in the project's folder.
    pub fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.env_clear().env("PATH", &self.path).env("HOME", &self.home).env("TMPDIR", self.home.join("tmp"));
        command.current_dir(&self.project).stdin(Stdio::null());
        command
    }

    pub fn shell(&self, script: &str) -> Command {
        let mut command = self.command(Path::new("sh"));
        command.args(["-e", "-c", script]);
        command
    }

    /// The names in the user's Docker configuration, and the checksums of its files.
    pub async fn configuration(&self) -> Result<String> {
        process::output(self.shell("cd ~/.docker; find . | sort; find . -type f -exec cksum {} + | sort")).await
    }

    /// The tags that the engine has received since the last call.
    pub fn take_loaded(&self) -> Result<String> {
        let file = self.home.join("loaded");
        let loaded = std::fs::read_to_string(&file).unwrap_or_default();
        std::fs::write(file, "")?;
        Ok(loaded)
    }

    /// `exec` returns a command that runs `make` through `bko-install exec`.
    pub async fn builds_twice(&self, exec: impl Fn() -> Command) -> Result<()> {
        let before = self.configuration().await?;
        for is_cached in [false, true] {
            let said = process::combined_output(exec()).await?;
            for word in ["plain", "baked", "composed"] {
                let ran = said.contains(&format!("step ran for {word}\n"));
                ensure!(ran != is_cached, "the step of {word} ran: {ran}\n{said}");
            }
            ensure!(self.take_loaded()? == "shop:plain\nshop:baked\nshop:composed\n", "images are missing:\n{said}");
        }
        ensure!(self.configuration().await? == before, "the Docker configuration has changed");
        let mut names = std::fs::read_dir(self.home.join("tmp"))?.flatten().map(|entry| entry.file_name());
        ensure!(!names.any(|name| name.to_string_lossy().starts_with("bko-")), "a temporary folder is left");
        Ok(())
    }
}
