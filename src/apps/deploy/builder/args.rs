//! The command lines of `app-agent install` and `app-agent build`.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use bko_apps_core::{config, job, stores};
use bko_engine::cli::exit::{Code, Failure, finish};
use bko_engine::cli::platform::Run;
use bko_engine::cli::{Global, block_on};
use bko_engine::image;

/// Copy this executable into a folder, for a container of another image
#[derive(Debug, clap::Args)]
pub struct InstallArgs {
    /// Folder to copy bko-install into
    #[arg(value_name = "DIR")]
    folder: PathBuf,
}

impl Run for InstallArgs {
    fn run(self, _: &Global) -> ExitCode {
        let copy = || {
            std::fs::create_dir_all(&self.folder)?;
            image::transplant(&image::running_executable()?, &self.folder.join("bko-install"))
        };
        let copied = copy().with_context(|| format!("cannot copy the executable to \"{}\"", self.folder.display()));
        finish(copied.map_err(|error| Failure::new(Code::Failed, error)))
    }
}

/// Fetch a source, build it in the farm and push the image, as the Job of a Build
#[derive(Clone, Debug, clap::Args)]
pub struct BuildArgs {
    /// What to build, as JSON
    #[arg(long, env = job::ORDER, value_name = "JSON", hide_env_values = true)]
    #[arg(required = false, required_unless_present = "standby", default_value = "", hide_default_value = true)]
    pub(crate) order: String,
    /// Wait for the order at this path of the source store
    #[arg(long, hide = true)]
    pub(crate) standby: Option<String>,
    /// Folder to work in
    #[arg(long, hide = true, default_value = job::WORK)]
    pub(crate) work_dir: PathBuf,
    /// Token for the farm
    #[arg(long, hide = true, default_value = job::TOKEN)]
    pub(crate) token_file: PathBuf,
    /// Folder with the push credentials, the CA certificate and the source store's token
    #[arg(long, hide = true, default_value = job::CREDENTIALS)]
    pub(crate) credentials_dir: PathBuf,
    /// Folder with the config vars that the build may mount
    #[arg(long, hide = true, default_value = job::SECRETS)]
    pub(crate) secrets_dir: PathBuf,
    /// Folder with the token of the Git source
    #[arg(long, hide = true, default_value = job::GIT)]
    pub(crate) git_dir: PathBuf,
    /// Folder with the credentials for base images
    #[arg(long, hide = true, default_value = job::PULL)]
    pub(crate) pull_dir: PathBuf,
    /// Folder with what buildpacks have stored
    #[arg(long, hide = true, default_value = stores::FOLDER)]
    pub(crate) buildpacks_dir: PathBuf,
    /// Where the report goes
    #[arg(long, hide = true, default_value = "/dev/termination-log")]
    pub(crate) report_file: PathBuf,
    /// The source store
    #[arg(long, hide = true, default_value = config::STORE)]
    pub(crate) store_url: url::Url,
    /// How long to wait for a registry or a source store that is unavailable
    #[arg(long, hide = true, default_value = "5m", value_parser = humantime::parse_duration)]
    pub(crate) patience: Duration,
}

impl Run for BuildArgs {
    fn run(mut self, _: &Global) -> ExitCode {
        finish(block_on(async {
            if let Some(path) = &self.standby {
                let Some(order) = crate::standby::order(&self, path).await else { return Ok(()) };
                self.order = order;
            }
            crate::run::run(&self).await
        }))
    }
}
