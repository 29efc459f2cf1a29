//! Where the programs that daemons are made of come from: the host's `PATH`,
//! or a folder or file that was named.

use std::ffi::OsStr;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use super::configuration::Programs;

/// Why there is no BuildKit.
#[derive(Debug, thiserror::Error)]
pub enum ProgramsError {
    /// No executable has that name.
    #[error("there is no executable \"{name}\" on PATH or in \"{folder}\"", name = .0, folder = .1.display())]
    Missing(&'static str, PathBuf),
    /// The named file cannot be run.
    #[error("--buildkit: \"{}\" is neither an executable buildkitd nor a folder that contains one", .0.display())]
    NotBuildkit(PathBuf),
    /// The named file is not trusted.
    #[error("--buildkit: refusing to run \"{}\", {why}", file.display())]
    NotSafe {
        /// What was named.
        file: PathBuf,
        /// Why not.
        why: String,
    },
    /// A program that rootless daemons need is missing.
    #[error("a non-root user runs buildkitd in a user namespace, which needs the program {0}")]
    Rootless(&'static str),
    /// The user has no range of subordinate ids.
    #[error("a non-root user runs buildkitd in a user namespace, which needs a range of ids for \"{who}\" in {}", .files.join(" and "))]
    NoRange {
        /// The user.
        who: String,
        /// The files that lack a range.
        files: Vec<&'static str>,
        /// The command that adds one.
        command: String,
    },
}

impl ProgramsError {
    /// How to mend it.
    pub fn hint(&self) -> String {
        match self {
            Self::Missing("rootlesskit", _) => {
                "install rootlesskit (https://github.com/rootless-containers/rootlesskit), or run this as root"
                    .to_owned()
            }
            Self::Missing(..) => "omit --buildkit to fetch the stock image, or install BuildKit \
                 (https://github.com/moby/buildkit/releases)"
                .to_owned(),
            Self::NotSafe { .. } => {
                "anybody who can write to the file controls what this farm runs: copy it to a folder that only \
                     you and root can write to"
                    .to_owned()
            }
            Self::NotBuildkit(_) => "pass the path of buildkitd, or of the folder that contains it".to_owned(),
            Self::Rootless(_) => "install it (Debian: apt-get install uidmap), or run this as root".to_owned(),
            Self::NoRange { command, .. } => {
                format!("run `{command}` as root; these ids are unused. Or run `up` as root")
            }
        }
    }
}

/// Who runs the daemons.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// Numeric id.
    pub uid: u32,
    /// Name, for `/etc/subuid`.
    pub name: Option<String>,
}

/// Finds the programs. `named` is a file `buildkitd` or its folder; `own`, where
/// fetched ones are, comes after `PATH`.
///
/// # Errors
/// See [`ProgramsError`].
pub fn find(named: Option<&Path>, own: &Path, path: &OsStr, user: &User) -> Result<Programs, ProgramsError> {
    let mut folders: Vec<PathBuf> = std::env::split_paths(path).collect();
    folders.extend(["/usr/sbin", "/sbin"].map(PathBuf::from));
    folders.push(own.to_owned());
    let buildkitd = match named {
        Some(named) => {
            let file = if named.is_dir() { named.join("buildkitd") } else { named.to_owned() };
            if !is_executable(&file) {
                return Err(ProgramsError::NotBuildkit(named.to_owned()));
            }
            let file = file.canonicalize().unwrap_or(file);
            if let Some(why) = unsafe_for(&file, user.uid) {
                return Err(ProgramsError::NotSafe { file, why });
            }
            file
        }
        None => {
            let file = search(&folders, "buildkitd", user.uid);
            file.ok_or_else(|| ProgramsError::Missing("buildkitd", own.to_owned()))?
        }
    };
    folders.splice(0..0, buildkitd.parent().map(Path::to_owned));
    let missing = |name| ProgramsError::Missing(name, own.to_owned());
    let runc = search(&folders, "buildkit-runc", user.uid)
        .or_else(|| search(&folders, "runc", user.uid))
        .ok_or_else(|| missing("runc"))?;
    let rootlesskit = match user.uid {
        0 => None,
        _ => {
            may_map(&folders, user)?;
            Some(search(&folders, "rootlesskit", user.uid).ok_or_else(|| missing("rootlesskit"))?)
        }
    };
    Ok(Programs { buildkitd, runc: Some(runc), rootlesskit })
}

/// Whether a user may have more than one id within its user namespace.
fn may_map(folders: &[PathBuf], user: &User) -> Result<(), ProgramsError> {
    for program in ["newuidmap", "newgidmap"] {
        if search(folders, program, user.uid).is_none() {
            return Err(ProgramsError::Rootless(program));
        }
    }
    #[expect(clippy::disallowed_methods, reason = "shell: reads what the host allows")]
    let read = |file: &str| std::fs::read_to_string(file).unwrap_or_default();
    has_ranges(&read(SUBUID), &read(SUBGID), user)
}

const SUBUID: &str = "/etc/subuid";
const SUBGID: &str = "/etc/subgid";

/// Ids that a range must have: those of most images.
const RANGE: u64 = 65_536;

/// The first subordinate id that distributions assign.
const FIRST: u64 = 100_000;

/// Checks that a user has subordinate uids and gids. The error has the command that adds them.
fn has_ranges(subuid: &str, subgid: &str, user: &User) -> Result<(), ProgramsError> {
    let lacks = [(SUBUID, subuid, "subuids"), (SUBGID, subgid, "subgids")];
    let lacks: Vec<_> = lacks.into_iter().filter(|(_, text, _)| !has_range(text, user)).collect();
    if lacks.is_empty() {
        return Ok(());
    }
    let who = user.name.clone().unwrap_or_else(|| user.uid.to_string());
    let start = free(&[subuid, subgid]);
    let flags: Vec<_> = lacks.iter().map(|(.., ids)| format!("--add-{ids} {start}-{}", start + RANGE - 1)).collect();
    let command = format!("usermod {} {who}", flags.join(" "));
    Err(ProgramsError::NoRange { who, files: lacks.iter().map(|(file, ..)| *file).collect(), command })
}

/// The start of a range that is free in all these files.
fn free(files: &[&str]) -> u64 {
    let mut taken: Vec<_> = files.iter().flat_map(|text| text.lines().filter_map(range)).collect();
    taken.sort_unstable();
    taken.into_iter().fold(FIRST, |start, (from, count)| match from < start + RANGE {
        true => start.max(from.saturating_add(count)),
        false => start,
    })
}

/// Parses the range of a line `name:first:count`.
fn range(line: &str) -> Option<(u64, u64)> {
    let mut fields = line.trim().split(':').skip(1).map(|field| field.parse().ok());
    Some((fields.next()??, fields.next()??))
}

fn has_range(text: &str, user: &User) -> bool {
    let uid = user.uid.to_string();
    text.lines().any(|line| {
        let owner = line.trim().split(':').next().unwrap_or_default();
        let some = range(line).is_some_and(|(_, count)| count > 0);
        some && (owner == uid || Some(owner) == user.name.as_deref())
    })
}

/// A program of `PATH`, or of where administrators' programs are.
pub(crate) fn on_path(path: &OsStr, name: &str, user: u32) -> Option<PathBuf> {
    let folders: Vec<_> = std::env::split_paths(path).chain(["/usr/sbin", "/sbin"].map(PathBuf::from)).collect();
    search(&folders, name, user)
}

/// The first trusted program of that name. Relative folders are skipped.
fn search(folders: &[PathBuf], name: &str, user: u32) -> Option<PathBuf> {
    let files = folders.iter().filter(|folder| folder.is_absolute()).map(|folder| folder.join(name));
    files.filter(|file| is_executable(file)).find(|file| {
        let why = unsafe_for(file, user);
        if let Some(why) = &why {
            tracing::warn!("refusing to run \"{}\", {why}", file.display());
        }
        why.is_none()
    })
}

/// Why a program is not run: everybody could write to it or to its folder, or somebody else could.
fn unsafe_for(file: &Path, user: u32) -> Option<String> {
    let of = |path: &Path, what: &str| {
        let metadata = path.metadata().ok()?;
        let (mode, owner) = (metadata.mode() & 0o7777, metadata.uid());
        if mode & 0o002 != 0 {
            return Some(format!("since everybody may write to {what} (mode {mode:04o})"));
        }
        // Owners outside our user namespace appear as 65534.
        (![0, user, 65_534].contains(&owner)).then(|| format!("since {what} belongs to user {owner}"))
    };
    of(file, "it").or_else(|| of(file.parent()?, "its folder"))
}

fn is_executable(file: &Path) -> bool {
    file.metadata().is_ok_and(|metadata| metadata.is_file() && metadata.permissions().mode() & 0o111 != 0)
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests read and write files")]
mod tests {
    use super::*;

    fn program(folder: &Path, name: &str) -> PathBuf {
        let file = folder.join(name);
        std::fs::write(&file, "#!/bin/sh\n").unwrap();
        std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o755)).unwrap();
        file
    }

    #[test]
    #[ignore = "needs root; run make test"]
    fn what_was_named_goes_before_path_before_what_was_fetched() {
        let [named, own, path] = [(); 3].map(|()| tempfile::tempdir().unwrap());
        let root = User { uid: 0, name: None };
        let find = |name: Option<&Path>| find(name, own.path(), path.path().as_os_str(), &root);
        let fetched = program(own.path(), "buildkitd");
        let buildkit_runc = program(own.path(), "buildkit-runc");
        let programs = Programs { buildkitd: fetched, runc: Some(buildkit_runc.clone()), rootlesskit: None };
        assert_eq!(find(None).unwrap(), programs);
        let in_path = program(path.path(), "buildkitd");
        assert_eq!(find(None).unwrap(), Programs { buildkitd: in_path, runc: Some(buildkit_runc), rootlesskit: None });
        assert!(matches!(find(Some(named.path())), Err(ProgramsError::NotBuildkit(_))));
        let file = program(named.path(), "buildkitd");
        assert_eq!(find(Some(named.path())).unwrap().buildkitd, file);
        assert_eq!(find(Some(&file)).unwrap().buildkitd, file);
    }

    #[test]
    fn what_others_can_write_to_is_not_run() {
        let [open, own] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let user = rustix::process::geteuid().as_raw();
        let (theirs, ours) = (program(open.path(), "buildkitd"), program(own.path(), "buildkitd"));
        let folders = [open.path().to_owned(), own.path().to_owned()];
        let found = || search(&folders, "buildkitd", user);
        let mode = |path: &Path, mode| std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
        assert_eq!(found().as_ref(), Some(&theirs));
        mode(open.path(), 0o777);
        assert_eq!(found().as_ref(), Some(&ours));
        mode(open.path(), 0o755);
        mode(&theirs, 0o757);
        assert_eq!(found().as_ref(), Some(&ours));
        let named = find(Some(&theirs), own.path(), OsStr::new("/nowhere"), &User { uid: user, name: None });
        assert!(matches!(named, Err(ProgramsError::NotSafe { .. })));
        assert_eq!(search(&["".into(), ".".into()], "sh", user), None);
    }

    #[test]
    fn a_user_without_a_range_of_ids_is_told_what_to_write_where() {
        let user = User { uid: 1000, name: Some("ci".into()) };
        assert!(has_range("root:1:1\nci:100000:65536\n", &user) && has_range("1000:100000:65536", &user));
        for text in ["", "ci", "ci:100000", "ci:100000:0", "cie:100000:65536", "10000:1:9"] {
            assert!(!has_range(text, &user), "{text:?}");
        }
    }

    #[test]
    fn a_user_is_told_the_command_for_what_is_missing_with_ids_that_are_free() {
        let user = User { uid: 1000, name: Some("ci".into()) };
        let told = |subuid: &str, subgid: &str| match has_ranges(subuid, subgid, &user) {
            Err(ProgramsError::NoRange { files, command, .. }) => format!("{}: {command}", files.join(" ")),
            other => format!("{other:?}"),
        };
        for (subuid, subgid, wanted) in [
            ("ci:100000:65536", "ci:100000:65536", "Ok(())"),
            ("", "", "/etc/subuid /etc/subgid: usermod --add-subuids 100000-165535 --add-subgids 100000-165535 ci"),
            ("ci:100000:65536", "", "/etc/subgid: usermod --add-subgids 165536-231071 ci"),
            ("", "other:100000:65536\nci:300000:65536", "/etc/subuid: usermod --add-subuids 165536-231071 ci"),
            // A gap that is too small, whichever file has its borders.
            (
                "a:100000:65536\nb:200000:1",
                "c:230000:70000",
                "/etc/subuid /etc/subgid: usermod --add-subuids \
              300000-365535 --add-subgids 300000-365535 ci",
            ),
            // One that is large enough is used.
            (
                "a:100000:65536\nb:231072:65536",
                "",
                "/etc/subuid /etc/subgid: usermod --add-subuids 165536-231071 \
              --add-subgids 165536-231071 ci",
            ),
        ] {
            assert_eq!(told(subuid, subgid), wanted);
        }
    }
}
