//! Reads the profiles, values files and bundle folder that the command line names. IO: those files and standard input.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use bko_base::fault::{Fault, Faults};
use bko_core::profile::ProfileSource;
use bko_core::profile::pack::Pack;

use super::{folders, usage, usage_of};
use crate::cli::exit::{Code, Failure};

/// The values files, and those that cannot be read.
pub(super) fn values_files(arguments: &[PathBuf]) -> (Vec<(String, String)>, Vec<Fault>) {
    let (mut files, mut faults) = (Vec::new(), Vec::new());
    for path in arguments.iter().flat_map(|argument| paths(argument)) {
        let (place, read) = match path.to_str() {
            Some("-") => ("standard input".to_owned(), STANDARD_INPUT.clone()),
            _ => (path.display().to_string(), text(path).map_err(|error| error.to_string())),
        };
        match read {
            Ok(text) => files.push((place, text)),
            Err(error) => faults.push(Fault::of(place, format!("cannot read the file: {error}"))),
        }
    }
    (files, faults)
}

/// The files below a folder, with their paths from its root.
#[expect(clippy::disallowed_methods, reason = "the command line reads the files that it is given")]
pub(super) fn collect(root: &Path, folder: &Path, files: &mut Vec<(String, String)>) -> anyhow::Result<()> {
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            collect(root, &path, files)?;
        } else {
            let name = path.strip_prefix(root)?.display().to_string();
            files.push((name, bko_runtime::file::read(&path).and_then(bko_base::text::of_file)?));
        }
    }
    Ok(())
}

/// One file that stands for a profile, or for several with commas between them. There is none if all are the bundle's.
/// It includes the files that the profiles name, without the data of Secrets.
///
/// # Errors
/// Exit code 2 for a file that cannot be read.
pub fn profile_text(profile: &str) -> Result<Option<String>, Failure> {
    Ok(match profile_source(profile)? {
        ProfileSource::File { path, text } if Pack::is_packed(&text) => {
            let pack = Pack::read(&path, &text).map_err(|fault| usage(Faults(vec![fault])))?;
            Some(pack.storable_text().map_err(usage)?)
        }
        ProfileSource::File { text, .. } => Some(text),
        ProfileSource::Named(_) => None,
    })
}

/// What `-f -` reads. It is kept, since a run may merge its values more than once.
static STANDARD_INPUT: LazyLock<Result<String, String>> = LazyLock::new(|| {
    bko_runtime::file::read_from(std::io::stdin()).and_then(bko_base::text::of_file).map_err(|error| error.to_string())
});

/// The files of one `-f`. Commas part them as with Helm, unless a file has that very name.
fn paths(argument: &Path) -> Vec<&Path> {
    match argument.to_str() {
        Some(list) if !argument.exists() => list.split(',').map(Path::new).collect(),
        _ => vec![argument],
    }
}

/// Reads the profiles of one `--profile`.
pub(super) fn profile_source(profiles: &str) -> Result<ProfileSource, Failure> {
    folders::combine(profile_names(profiles).into_iter().map(one_profile).collect::<Result<_, _>>()?).map_err(usage_of)
}

/// The profiles of one `--profile` that are files.
pub(super) fn profile_files(profiles: &str) -> impl Iterator<Item = &str> {
    profile_names(profiles).into_iter().filter(|profile| is_path(profile))
}

/// Commas part profiles, unless a file has that very name.
fn profile_names(profiles: &str) -> Vec<&str> {
    if Path::new(profiles).is_file() { vec![profiles] } else { profiles.split(',').map(str::trim).collect() }
}

/// A name that looks like a path is treated as a path.
fn is_path(profile: &str) -> bool {
    profile.contains('/') || profile.ends_with(".yaml") || profile.ends_with(".yml")
}

fn one_profile(profile: &str) -> Result<ProfileSource, Failure> {
    if !is_path(profile) {
        return Ok(ProfileSource::Named(profile.to_owned()));
    }
    let (path, text) = read(Path::new(profile))?;
    Ok(ProfileSource::File { path, text })
}

#[expect(clippy::disallowed_methods, reason = "the command line reads the files that it is given")]
pub(super) fn text(path: &Path) -> std::io::Result<String> {
    bko_runtime::file::read(path).and_then(bko_base::text::of_file)
}

fn read(path: &Path) -> Result<(String, String), Failure> {
    let shown = path.display().to_string();
    match text(path) {
        Ok(text) => Ok((shown, text)),
        Err(error) => {
            let error = anyhow::Error::new(error).context(format!("cannot read \"{shown}\""));
            Err(Failure::new(Code::Usage, error))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spaces_around_profiles_do_not_count() {
        assert_eq!(profile_source("eks, apps ").unwrap(), ProfileSource::Named("eks,apps".into()));
    }
}
