//! Decides whether a state folder is trusted: it is not if other users could have written to it, or
//! still can. The decision is pure; `take` inspects, creates or restricts the folder.

use std::fs::{self, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

/// Why a folder is not used.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// It belongs to another user.
    #[error("the state folder \"{}\" belongs to user {owner}, not to the current user {user}", folder.display())]
    Owner {
        /// The folder.
        folder: PathBuf,
        /// Its owner.
        owner: u32,
        /// The current user.
        user: u32,
    },
    /// A folder for everybody's files, as `/tmp` is.
    #[error("the state folder \"{}\" is shared by all users (mode {mode:04o})", folder.display())]
    Shared {
        /// The folder.
        folder: PathBuf,
        /// Its mode.
        mode: u32,
    },
    /// Others may write to it, and it holds something.
    #[error(
        "other users can write to the state folder \"{}\" (mode {mode:04o}), so its contents cannot be trusted",
        folder.display()
    )]
    Open {
        /// The folder.
        folder: PathBuf,
        /// Its mode.
        mode: u32,
    },
    /// Others may enter it, and it is no state folder: closing it would lock them out.
    #[error("the folder \"{}\" contains files that are not a farm's state, and other users have access to it", .0.display())]
    NoState(PathBuf),
    /// An entry belongs to another user.
    #[error("\"{}\" in the state folder belongs to user {owner}, not to the current user {user}", entry.display())]
    Foreign {
        /// The entry.
        entry: PathBuf,
        /// Its owner.
        owner: u32,
        /// The current user.
        user: u32,
    },
    /// Something in it could be changed by others.
    #[error("other users can write to \"{}\" in the state folder (mode {mode:04o}), so it cannot be trusted", entry.display())]
    Writable {
        /// The entry.
        entry: PathBuf,
        /// Its mode.
        mode: u32,
    },
    /// A folder above could be changed by others, who could put another one in its place.
    #[error("the state folder is not safe below \"{}\", {why}", folder.display())]
    Above {
        /// The folder above.
        folder: PathBuf,
        /// The reason.
        why: String,
    },
    /// It cannot be looked at, made or closed.
    #[error("cannot use the state folder \"{}\"", .0.display())]
    Io(PathBuf, #[source] io::Error),
}

impl FolderError {
    /// How to mend it.
    pub fn hint(&self) -> Option<String> {
        let look = "review the contents, because programs and tokens there would be used";
        Some(match self {
            Self::Owner { folder, .. } => format!(
                "choose another folder with --state-dir, or take ownership of this one: chown -R \"$(id -u)\" \"{}\"",
                folder.display()
            ),
            Self::Shared { folder, .. } => {
                format!("use a dedicated folder: --state-dir \"{}\"", folder.join("bko").display())
            }
            Self::Open { folder, .. } => format!(
                "choose a new folder with --state-dir; or {look}, and then make the folder private: chmod 0700 \"{}\"",
                folder.display()
            ),
            Self::NoState(folder) => format!(
                "use a dedicated folder, such as --state-dir \"{}\"; or make this one private: chmod 0700 \"{}\"",
                folder.join("bko").display(),
                folder.display()
            ),
            Self::Foreign { entry, .. } => format!(
                "{look}: then remove it, or take ownership: chown -h \"$(id -u)\" \"{}\"; or choose a new \
                     folder with --state-dir",
                entry.display()
            ),
            Self::Writable { entry, .. } => format!(
                "{look}: then remove it, or restrict access: chmod go-w \"{}\"; or choose a new folder with \
                     --state-dir",
                entry.display()
            ),
            Self::Above { .. } => {
                "choose a folder with --state-dir below folders that only you and root can write to".to_owned()
            }
            Self::Io(_, error) if error.kind() == io::ErrorKind::PermissionDenied => {
                "choose a writable folder with --state-dir".to_owned()
            }
            Self::Io(_, error) if error.kind() == io::ErrorKind::StorageFull => {
                "free up space on the folder's disk".to_owned()
            }
            Self::Io(..) => return None,
        })
    }

    /// Whether the folder itself is refused, and no system call failed.
    pub fn is_refusal(&self) -> bool {
        !matches!(self, Self::Io(..))
    }
}

/// What is known of a folder, or of an entry of it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct FileFacts {
    path: PathBuf,
    owner: u32,
    mode: u32,
    kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    File,
    Folder,
    Other,
}

impl FileFacts {
    fn new(path: PathBuf, metadata: &Metadata) -> Self {
        let kind = match metadata.file_type() {
            kind if kind.is_file() => Kind::File,
            kind if kind.is_dir() => Kind::Folder,
            _ => Kind::Other,
        };
        Self { path, owner: metadata.uid(), mode: metadata.mode() & 0o7777, kind }
    }

    fn is(&self, name: &str) -> bool {
        self.path.file_name().is_some_and(|own| own == name)
    }

    /// Whether a file system creates this entry by itself in its root.
    fn is_of_the_system(&self) -> bool {
        self.owner == 0 && self.kind == Kind::Folder && self.is("lost+found")
    }
}

/// The files that mark a state folder. The first two are created at once; a backup has the last.
const MARKS: [&str; 3] = ["state.redb", "journal", "token"];

/// What has to be done with a folder before it is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FolderAction {
    Keep,
    Close,
}

/// Judges a folder. `held` lists its entries and some of theirs.
fn judge(folder: &FileFacts, held: &[FileFacts], user: u32) -> Result<FolderAction, FolderError> {
    let (path, mode) = (folder.path.clone(), folder.mode);
    if folder.owner != user {
        return Err(FolderError::Owner { folder: path, owner: folder.owner, user });
    }
    let held: Vec<_> = held.iter().filter(|entry| !entry.is_of_the_system()).collect();
    let (others, writers) = (mode & 0o077 != 0, mode & 0o022 != 0);
    if writers && mode & 0o1000 != 0 {
        return Err(FolderError::Shared { folder: path, mode });
    }
    if writers && !held.is_empty() {
        return Err(FolderError::Open { folder: path, mode });
    }
    let state = held.iter().any(|entry| entry.kind == Kind::File && MARKS.iter().any(|mark| entry.is(mark)));
    if others && !held.is_empty() && !state {
        return Err(FolderError::NoState(path));
    }
    if let Some(entry) = held.iter().find(|entry| entry.owner != user) {
        return Err(FolderError::Foreign { entry: entry.path.clone(), owner: entry.owner, user });
    }
    // If no other user can enter the folder, the modes inside do not matter.
    let writable = |entry: &&&FileFacts| entry.kind != Kind::Other && entry.mode & 0o022 != 0;
    if let Some(entry) = held.iter().find(writable).filter(|_| others) {
        return Err(FolderError::Writable { entry: entry.path.clone(), mode: entry.mode });
    }
    Ok(if others { FolderAction::Close } else { FolderAction::Keep })
}

/// The id that unmapped owners have inside a user namespace.
const UNKNOWN: u32 = 65_534;

/// Why others could exchange what is below a folder.
fn exchangeable(folder: &FileFacts, user: u32) -> Option<String> {
    if folder.mode & 0o1002 == 0o002 {
        return Some(format!("which everybody may write to (mode {:04o})", folder.mode));
    }
    let known = [0, user, UNKNOWN].contains(&folder.owner);
    (!known).then(|| format!("which belongs to user {}", folder.owner))
}

/// Makes the folder, or looks at one that is there, and closes it to others where that is all it needs.
///
/// # Errors
/// See [`FolderError`]; nothing in it was touched then.
pub(super) fn take(root: &Path, user: u32) -> Result<(), FolderError> {
    let io = |error| FolderError::Io(root.to_owned(), error);
    above(root, user)?;
    match fs::symlink_metadata(root) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return crate::files::make_private_folder(root).map_err(io);
        }
        // A link is only as trustworthy as its owner.
        Ok(link) if link.is_symlink() && ![0, user].contains(&link.uid()) => {
            return Err(FolderError::Owner { folder: root.to_owned(), owner: link.uid(), user });
        }
        looked => {
            looked.map_err(io)?;
        }
    }
    let metadata = fs::metadata(root).map_err(io)?;
    if !metadata.is_dir() {
        return Err(io(io::ErrorKind::NotADirectory.into()));
    }
    let folder = FileFacts::new(root.to_owned(), &metadata);
    if judge(&folder, &held(root).map_err(io)?, user)? == FolderAction::Close {
        fs::set_permissions(root, Permissions::from_mode(0o700)).map_err(io)?;
        // Check again: entries may have appeared before the folder was closed.
        judge(&folder, &held(root).map_err(io)?, user)?;
        tracing::warn!(
            "the state folder was accessible to other users (mode {:04o}), and was made private (0700)",
            folder.mode
        );
    }
    Ok(())
}

/// Looks at every folder that leads there, by the names that are given and by those that links lead to.
fn above(root: &Path, user: u32) -> Result<(), FolderError> {
    let there = root.ancestors().skip(1).find(|folder| folder.exists()).unwrap_or(Path::new("/"));
    let real = there.canonicalize().map_err(|error| FolderError::Io(there.to_owned(), error))?;
    // If the folder is a link, check the ancestors of its target too.
    let behind = root.canonicalize().ok().and_then(|path| path.parent().map(Path::to_owned));
    let behind = behind.as_deref().unwrap_or(&real);
    for folder in there.ancestors().chain(real.ancestors()).chain(behind.ancestors()) {
        let metadata = fs::metadata(folder).map_err(|error| FolderError::Io(folder.to_owned(), error))?;
        if let Some(why) = exchangeable(&FileFacts::new(folder.to_owned(), &metadata), user) {
            return Err(FolderError::Above { folder: folder.to_owned(), why });
        }
    }
    Ok(())
}

/// Everything in the folder, and what is used of what that holds: programs, certificates, daemons, caches, history.
fn held(root: &Path) -> io::Result<Vec<FileFacts>> {
    let mut all = entries(root)?;
    for (name, levels) in [("bin", 1), ("certs", 2), ("daemons", 1), ("caches", 1), ("download", 1), ("history", 1)] {
        let mut folders = vec![root.join(name)];
        for _ in 0..levels {
            let mut below = Vec::new();
            for folder in folders.iter().filter(|folder| folder.is_dir()) {
                below.extend(entries(folder)?);
            }
            folders = below.iter().map(|entry| entry.path.clone()).collect();
            all.extend(below);
        }
    }
    Ok(all)
}

fn entries(folder: &Path) -> io::Result<Vec<FileFacts>> {
    fs::read_dir(folder)?
        .map(|entry| {
            let entry = entry?;
            Ok(FileFacts::new(entry.path(), &entry.metadata()?))
        })
        .collect()
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests read and write files")]
mod tests {
    use super::*;

    fn entry(path: &str, owner: u32, mode: u32, kind: Kind) -> FileFacts {
        FileFacts { path: path.into(), owner, mode, kind }
    }

    #[test]
    fn a_folder_that_others_could_have_touched_is_not_believed() {
        let state = entry("/s/state.redb", 7, 0o600, Kind::File);
        let caches = entry("/s/caches", 7, 0o700, Kind::Folder);
        let planted = entry("/s/bin/buildkitd", 8, 0o755, Kind::File);
        let lost = entry("/s/lost+found", 0, 0o700, Kind::Folder);
        let loose = entry("/s/bin", 7, 0o777, Kind::Folder);
        let other = entry("/s/www", 7, 0o755, Kind::Folder);
        let verdict = |mode: u32, held: &[&FileFacts]| {
            let held: Vec<_> = held.iter().map(|entry| (*entry).clone()).collect();
            match judge(&entry("/s", 7, mode, Kind::Folder), &held, 7) {
                Ok(verdict) => format!("{verdict:?}"),
                Err(error) => {
                    assert!(error.hint().is_some() && error.is_refusal());
                    format!("{error:?}").split([' ', '(']).next().unwrap_or_default().to_owned()
                }
            }
        };
        for (mode, held, want) in [
            (0o700, &[][..], "Keep"),
            (0o700, &[&state, &caches, &other], "Keep"),
            (0o700, &[&state, &loose], "Keep"),
            (0o755, &[], "Close"),
            (0o777, &[], "Close"),
            (0o755, &[&lost], "Close"),
            (0o755, &[&state, &caches], "Close"),
            // Others may write.
            (0o777, &[&state], "Open"),
            (0o770, &[&caches], "Open"),
            (0o1777, &[], "Shared"),
            (0o1777, &[&state], "Shared"),
            // Closing it would lock others out of what is theirs.
            (0o755, &[&other], "NoState"),
            // Others have written while they could.
            (0o700, &[&state, &planted], "Foreign"),
            (0o755, &[&state, &planted], "Foreign"),
            (0o755, &[&state, &loose], "Writable"),
        ] {
            assert_eq!(verdict(mode, held), want, "{mode:o} {held:?}");
        }
        let theirs = judge(&entry("/s", 8, 0o700, Kind::Folder), &[], 7);
        assert!(matches!(theirs, Err(FolderError::Owner { owner: 8, user: 7, .. })));
    }

    #[test]
    fn nobody_else_can_exchange_the_folder() {
        let above = |owner, mode| exchangeable(&entry("/a", owner, mode, Kind::Folder), 7).is_none();
        assert!(above(0, 0o755) && above(7, 0o775) && above(0, 0o1777) && above(UNKNOWN, 0o755));
        assert!(!above(0, 0o777) && !above(8, 0o755));
    }

    #[test]
    fn what_is_refused_is_left_as_it_is() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().join("state");
        let user = rustix::process::geteuid().as_raw();
        take(&root, user).unwrap();
        assert_eq!(fs::metadata(&root).unwrap().mode() & 0o7777, 0o700);
        fs::write(root.join("file"), "").unwrap();
        for mode in [0o777, 0o1777, 0o755] {
            fs::set_permissions(&root, Permissions::from_mode(mode)).unwrap();
            take(&root, user).unwrap_err();
            assert_eq!(fs::metadata(&root).unwrap().mode() & 0o7777, mode);
        }
        fs::rename(root.join("file"), root.join("token")).unwrap();
        take(&root, user).unwrap();
        assert_eq!(fs::metadata(&root).unwrap().mode() & 0o7777, 0o700);
        // A folder that others could replace is not trusted either.
        fs::set_permissions(folder.path(), Permissions::from_mode(0o777)).unwrap();
        assert!(matches!(take(&root, user), Err(FolderError::Above { .. })));
        assert!(matches!(take(&folder.path().join("new"), user), Err(FolderError::Above { .. })));
        assert!(!folder.path().join("new").exists());
        fs::set_permissions(folder.path(), Permissions::from_mode(0o700)).unwrap();
    }
}
