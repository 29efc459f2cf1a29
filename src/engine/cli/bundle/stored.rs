//! Chooses between a profile's files and the cluster's copy of them. IO: looks whether those files exist.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use bko_base::fault::{Fault, Faults};
use bko_core::profile::ProfileSource;
use bko_core::profile::pack::Pack;

use super::files::{is_path, profile_source};
use super::{BundleArgs, usage};
use crate::cli::exit::Failure;
use crate::cluster::stored_profile::StoredProfile;

/// The cluster's copy of the installed profile, once a command has loaded it. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct StoredCopy {
    loaded: Arc<OnceLock<StoredProfile>>,
    /// Whether it is used even if the files exist.
    is_preferred: bool,
}

impl StoredCopy {
    /// The copy, if it is loaded.
    pub(crate) fn get(&self) -> Option<&StoredProfile> {
        self.loaded.get()
    }

    /// Keeps a copy, unless one is loaded already.
    pub(crate) fn set(&self, stored: StoredProfile) {
        self.loaded.get_or_init(|| stored);
    }
}

impl BundleArgs {
    /// These options for a command that looks at what is installed, so that later edits of the files do not count.
    #[doc(hidden)]
    #[must_use]
    pub fn as_installed(&self) -> Self {
        Self { stored: StoredCopy { is_preferred: true, ..self.stored.clone() }, ..self.clone() }
    }

    /// As [`Self::as_installed`], with a copy that the caller has loaded.
    #[doc(hidden)]
    #[must_use]
    pub fn with_stored(&self, stored: Option<&StoredProfile>) -> Self {
        let loaded = Arc::new(stored.cloned().map_or_else(OnceLock::new, OnceLock::from));
        Self { stored: StoredCopy { loaded, is_preferred: true }, ..self.clone() }
    }

    /// The profile of this name, and a warning for each file or folder that the cluster's copy stands in for.
    pub(super) fn source(&self, name: &str) -> Result<(ProfileSource, Vec<Fault>), Failure> {
        let Some(stored) = self.stored.get() else { return Ok((profile_source(name)?, Vec::new())) };
        if self.profile.is_none() && stored.name == name {
            let copy = || ProfileSource::File { path: name.to_owned(), text: stored.text.clone() };
            if self.stored.is_preferred {
                return Ok((copy(), Vec::new()));
            }
            if let Some(missing) = missing_file(name) {
                let message = "does not exist here, so the cluster's copy of the whole profile is used";
                return Ok((copy(), vec![Fault::of(missing, message)]));
            }
        }
        match profile_source(name)? {
            ProfileSource::File { path, text } if Pack::is_packed(&text) => {
                let read = |text: &str| Pack::read(name, text).map_err(|fault| usage(Faults(vec![fault])));
                let mut pack = read(&text)?;
                let warning = |(profile, path): (String, String)| {
                    Fault::of(profile, format!("\"{path}\" does not exist here, so the cluster's copy of it is used"))
                };
                let warnings = pack.fill_from(&read(&stored.text)?).into_iter().map(warning).collect();
                Ok((ProfileSource::File { path, text: pack.text() }, warnings))
            }
            source => Ok((source, Vec::new())),
        }
    }
}

/// The first file of a `--profile` that does not exist.
fn missing_file(profiles: &str) -> Option<&str> {
    let mut files = profiles.split(',').map(str::trim).filter(|profile| is_path(profile));
    files.find(|file| !Path::new(file).exists()).filter(|_| !Path::new(profiles).is_file())
}
