//! What the image of our own pods is made of, for every command that renders.

use std::sync::{Arc, OnceLock};

use bko_core::profile::{ARCHITECTURES, IMAGE};
use clap::Args;

use super::exit::{Code, Failure};
use crate::image::{Executables, Given, ImageError};

/// Linux executables in place of the running one.
#[derive(Clone, Debug, Default, Args)]
pub struct ExecutableArgs {
    /// Build the image from this release's Linux archive, or from a Linux executable, instead of this executable;
    /// repeat for amd64 and arm64. Sets images.architectures
    #[arg(long, value_name = "ARCHIVE|ARCH=PATH", conflicts_with = "image")]
    executable: Vec<Given>,
    /// A run renders several times, and unpacks once.
    #[arg(skip)]
    opened: Arc<OnceLock<Executables>>,
}

impl ExecutableArgs {
    /// Whether any is named.
    pub fn is_given(&self) -> bool {
        !self.executable.is_empty()
    }

    /// The executables.
    ///
    /// # Errors
    /// One cannot be read, or is unfit.
    pub fn open(&self) -> Result<&Executables, Failure> {
        if let Some(opened) = self.opened.get() {
            return Ok(opened);
        }
        let opened = Executables::open(&self.executable).map_err(failure)?;
        Ok(self.opened.get_or_init(|| opened))
    }

    /// The arguments of `--set` that the flag stands for. The record keeps them, so a later run on a machine of another
    /// architecture does not move the pods.
    pub(super) fn values(&self) -> Result<Vec<String>, Failure> {
        let architectures = Vec::from_iter(self.open()?.named().iter().map(|platform| platform.arch.as_str()));
        let set = [format!("{IMAGE}="), format!("{ARCHITECTURES}=[{}]", architectures.join(","))];
        Ok(if self.is_given() { set.into() } else { Vec::new() })
    }
}

/// Why there is no image, with its exit code and its hint.
pub fn failure(error: ImageError) -> Failure {
    let code = if matches!(error, ImageError::Twice(_) | ImageError::NotLinux(_)) { Code::Usage } else { Code::Failed };
    Failure { code, hint: error.hint(), error: Some(error.into()) }
}
