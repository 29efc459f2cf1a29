//! Chooses between a profile's files and the cluster's copy of them. IO: looks whether those files exist.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use bko_base::fault::{Fault, Faults};
use bko_core::profile::ProfileSource;
use bko_core::profile::pack::Pack;

use super::files::{profile_files, profile_source};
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
    #[must_use]
    pub(crate) fn as_installed(&self) -> Self {
        Self { stored: StoredCopy { is_preferred: true, ..self.stored.clone() }, ..self.clone() }
    }

    /// As [`Self::as_installed`], with a copy that the caller has loaded.
    #[must_use]
    pub fn with_stored(&self, stored: Option<&StoredProfile>) -> Self {
        let loaded = Arc::new(stored.cloned().map_or_else(OnceLock::new, OnceLock::from));
        Self { stored: StoredCopy { loaded, is_preferred: true }, ..self.clone() }
    }

    /// The profile of this name, with warnings that say where it was read if the user cannot know that.
    pub(super) fn source(&self, name: &str) -> Result<(ProfileSource, Vec<Fault>), Failure> {
        let is_remembered = self.profile.is_none();
        let installed = self.stored.get().filter(|stored| is_remembered && stored.name == name);
        if let Some(stored) = installed {
            let copy = || ProfileSource::File { path: name.to_owned(), text: stored.text.clone() };
            if self.stored.is_preferred {
                return Ok((copy(), Vec::new()));
            }
            if let Some(missing) = profile_files(name).find(|file| !Path::new(file).exists()) {
                let message = "does not exist here, so the cluster's copy of the whole profile is used";
                return Ok((copy(), vec![Fault::of(missing, message)]));
            }
        }
        let (source, mut warnings) = self.source_from_files(name)?;
        if is_remembered {
            warnings.extend(relative_path_warnings(name, &source, installed));
        }
        Ok((source, warnings))
    }

    /// The profile as its files have it, and a warning for each file or folder that the cluster's copy stands in for.
    fn source_from_files(&self, name: &str) -> Result<(ProfileSource, Vec<Fault>), Failure> {
        let Some(stored) = self.stored.get() else { return Ok((profile_source(name)?, Vec::new())) };
        match profile_source(name)? {
            ProfileSource::File { path, text } if Pack::is_packed(&text) && Pack::is_packed(&stored.text) => {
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

/// A remembered relative path is read from the current folder, where an unrelated file may have the same name.
fn relative_path_warnings(name: &str, source: &ProfileSource, installed: Option<&StoredProfile>) -> Vec<Fault> {
    let mut warnings = Vec::new();
    for file in profile_files(name).filter(|file| Path::new(file).is_relative()) {
        let absolute = std::path::absolute(file).unwrap_or_else(|_| file.into());
        let message =
            format!("the remembered profile has a relative path, so this run reads \"{}\"", absolute.display());
        warnings.push(Fault::of(file, message));
    }
    if !warnings.is_empty() && installed.is_some_and(|installed| !equals_copy(source, installed)) {
        let message = "differs from the installed profile: unless you have edited it or the files that it names, run \
                       the command in the folder that you installed from";
        warnings.push(Fault::of(name, message));
    }
    warnings
}

/// Whether installing this profile would store the same copy. The data of Secrets is in no copy, and does not count.
fn equals_copy(source: &ProfileSource, copy: &StoredProfile) -> bool {
    let ProfileSource::File { path, text } = source else { return false };
    *text == copy.text
        || Pack::read(path, text).is_ok_and(|pack| pack.storable_text().is_ok_and(|text| text == copy.text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_relative_path_is_named_and_compared_with_the_installed_profile() {
        let packed =
            |text: &str| format!(r#"{{"packedProfile":1,"parts":[{{"name":"p.yaml","text":"{text}","files":{{}}}}]}}"#);
        let installed = StoredProfile { name: "p.yaml".into(), text: packed("ours") };
        let warnings = |name: &str, text: String| {
            relative_path_warnings(name, &ProfileSource::File { path: name.to_owned(), text }, Some(&installed))
        };
        let same = warnings("dev,p.yaml", packed("ours"));
        assert!(same.len() == 1 && same[0].message.contains("this run reads \"/"), "{same:?}");
        for other in [packed("theirs"), "description: Theirs".to_owned()] {
            assert!(warnings("p.yaml", other)[1].message.starts_with("differs from the installed profile"));
        }
        assert!(warnings("dev,/srv/p.yaml", packed("theirs")).is_empty());
    }
}
