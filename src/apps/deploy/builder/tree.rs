//! Paths in a source, which never lead out of it. IO: reads links and files.

use std::ffi::OsString;
use std::io::{self, Read as _, Write as _};
use std::path::{Component, Path, PathBuf};

use bko_apps_core::api::BuildFailure;

use crate::report::failure;

/// As many as Linux follows.
const MOST_LINKS: usize = 40;
const LONGEST_TEXT: u64 = 1 << 20;

/// A source, and the folder of it that is built.
#[derive(Clone, Debug)]
pub(crate) struct Tree {
    root: PathBuf,
    /// Relative to the root, without links.
    folder: PathBuf,
    /// The app's own folder, as it is named from that one.
    app: String,
}

impl Tree {
    pub(crate) fn open(root: &Path, sub_path: &str) -> Result<Self, BuildFailure> {
        let folder = resolve(root, Path::new(sub_path)).ok_or_else(|| leaves(&format!("subPath \"{sub_path}\"")))?;
        if !root.join(&folder).is_dir() {
            return Err(invalid(format!("subPath \"{sub_path}\" is not a folder in the source; is it committed?")));
        }
        Ok(Self { root: root.to_owned(), folder, app: String::new() })
    }

    /// The same source, of which the app has only this folder.
    pub(crate) fn with_app(self, app_path: &str) -> Result<Self, BuildFailure> {
        let context = self.context();
        let app = resolve(&context, Path::new(app_path)).ok_or_else(|| leaves(&format!("appPath \"{app_path}\"")))?;
        if !context.join(&app).is_dir() {
            return Err(invalid(format!("appPath \"{app_path}\" is not a folder in the source; is it committed?")));
        }
        Ok(Self { app: app.to_string_lossy().into_owned(), ..self })
    }

    /// The same source, of which this folder is built for a process. The way starts from the app's folder.
    pub(crate) fn of_process(&self, context: &str) -> Result<Self, BuildFailure> {
        let named = format!("build.context \"{context}\"");
        let folder = resolve(&self.root, &self.app_folder().join(context)).ok_or_else(|| leaves(&named))?;
        if !self.root.join(&folder).is_dir() {
            return Err(invalid(format!("{named} is not a folder in the source; is it committed?")));
        }
        Ok(Self { root: self.root.clone(), folder, app: String::new() })
    }

    /// The name of a file in the app's own folder.
    pub(crate) fn own(&self, name: &str) -> String {
        if self.app.is_empty() { name.to_owned() } else { format!("{}/{name}", self.app) }
    }

    /// Puts the app's own file of this name, or none, in the place of the folder's.
    pub(crate) fn lift(&self, name: &str) -> Result<(), BuildFailure> {
        if self.app.is_empty() {
            return Ok(());
        }
        let (bytes, path) = (self.bytes(&self.own(name))?, self.context().join(name));
        let replace = || {
            // What is there may be a link, and nothing is written through one.
            if path.symlink_metadata().is_ok() {
                std::fs::remove_file(&path)?;
            }
            let Some(bytes) = &bytes else { return Ok(()) };
            std::fs::File::create_new(&path)?.write_all(bytes)?;
            set_mode(&path, 0o644)
        };
        replace().map_err(|error: io::Error| invalid(format!("cannot replace \"{name}\" with the app's own: {error}")))
    }

    /// The top of the source.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// The same source, seen from its top.
    pub(crate) fn whole(&self) -> Self {
        Self { root: self.root.clone(), folder: PathBuf::new(), app: String::new() }
    }

    /// The app's own folder, seen from there.
    pub(crate) fn app_folder(&self) -> PathBuf {
        self.folder.join(&self.app).components().collect()
    }

    /// The folder to build.
    pub(crate) fn context(&self) -> PathBuf {
        self.root.join(&self.folder)
    }

    /// The file that a path names, seen from the folder, if it is there.
    pub(crate) fn file(&self, name: &str) -> Result<Option<PathBuf>, BuildFailure> {
        let path = resolve(&self.root, &self.folder.join(name)).ok_or_else(|| leaves(&format!("\"{name}\"")))?;
        Ok(Some(self.root.join(path)).filter(|path| path.is_file()))
    }

    /// The content of such a file.
    pub(crate) fn bytes(&self, name: &str) -> Result<Option<Vec<u8>>, BuildFailure> {
        let Some(path) = self.file(name)? else { return Ok(None) };
        let mut bytes = Vec::new();
        match std::fs::File::open(path).and_then(|file| file.take(LONGEST_TEXT).read_to_end(&mut bytes)) {
            Ok(size) if (size as u64) < LONGEST_TEXT => Ok(Some(bytes)),
            Ok(_) => Err(invalid(format!("\"{name}\" is too large (1 MiB or more)"))),
            Err(error) => Err(invalid(format!("cannot read \"{name}\": {error}"))),
        }
    }

    /// The same as text.
    pub(crate) fn text(&self, name: &str) -> Result<Option<String>, BuildFailure> {
        let text = self.bytes(name)?.map(String::from_utf8).transpose();
        text.map_err(|error| invalid(format!("cannot read \"{name}\": {error}")))
    }
}

pub(crate) fn invalid(cause: String) -> BuildFailure {
    failure("InvalidSource", cause)
}

fn leaves(what: &str) -> BuildFailure {
    invalid(format!("{what} points outside the source, or is a link loop; expected a relative path inside the source"))
}

/// The path without links and `..`, relative to the root. None if it leaves the root on its way, or never ends.
pub(crate) fn resolve(root: &Path, path: &Path) -> Option<PathBuf> {
    let backwards = |path: &Path| -> Option<Vec<OsString>> {
        let part = |part: Component<'_>| match part {
            Component::RootDir | Component::Prefix(_) => None,
            part => Some(part.as_os_str().to_owned()),
        };
        path.components().rev().filter(|part| *part != Component::CurDir).map(part).collect()
    };
    let (mut done, mut left, mut links) = (PathBuf::new(), backwards(path)?, 0);
    while let Some(part) = left.pop() {
        if part == ".." {
            done.pop().then_some(())?;
            continue;
        }
        match std::fs::read_link(root.join(&done).join(&part)) {
            Ok(_) if links == MOST_LINKS => return None,
            Ok(target) => {
                links += 1;
                left.extend(backwards(&target)?);
            }
            // A path that is too long to be looked at could still be a link.
            Err(error) if error.kind() == io::ErrorKind::InvalidFilename => return None,
            Err(_) => done.push(part),
        }
    }
    Some(done)
}

/// Makes a folder whose mode does not depend on the umask or on the volume's group. BuildKit's cache sees modes.
pub(crate) fn make_folder(path: &Path) -> io::Result<()> {
    std::fs::create_dir(path)?;
    set_mode(path, 0o755)
}

/// Makes the missing folders of a path in the same way.
pub(crate) fn make_folders(path: &Path) -> io::Result<()> {
    let missing: Vec<_> = path.ancestors().take_while(|up| !up.as_os_str().is_empty() && !up.exists()).collect();
    missing.into_iter().rev().try_for_each(make_folder)
}

#[cfg(unix)]
pub(crate) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    std::fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode))
}

#[cfg(unix)]
pub(crate) use std::os::unix::fs::symlink;

#[cfg(not(unix))]
pub(crate) fn set_mode(_: &Path, _: u32) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(not(unix))]
pub(crate) fn symlink(_: impl AsRef<Path>, _: impl AsRef<Path>) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "makes a source")]
mod tests {
    use super::*;

    #[test]
    fn no_folder_inherits_the_setgid_bit_of_the_volume() {
        use std::os::unix::fs::PermissionsExt;
        let work = tempfile::tempdir().unwrap();
        set_mode(work.path(), 0o2777).unwrap();
        make_folders(&work.path().join("plan/keep/")).unwrap();
        let mode = |name| work.path().join(name).metadata().unwrap().permissions().mode() & 0o7777;
        assert_eq!(["", "plan", "plan/keep"].map(mode), [0o2777, 0o755, 0o755]);
    }

    #[test]
    fn nothing_outside_of_the_source_is_read() {
        let work = tempfile::tempdir().unwrap();
        let root = work.path().join("source");
        std::fs::create_dir_all(root.join("app")).unwrap();
        std::fs::write(work.path().join("token"), "secret").unwrap();
        std::fs::write(root.join("shared"), "text").unwrap();
        symlink(work.path().join("token"), root.join("app/absolute")).unwrap();
        for (link, target) in [("inside", "../shared"), ("up", ".."), ("chain", "up/../token"), ("loop", "loop")] {
            symlink(target, root.join("app").join(link)).unwrap();
        }
        let tree = Tree::open(&root, "./app/").unwrap();
        assert_eq!(tree.text("inside").unwrap().as_deref(), Some("text"));
        assert_eq!((tree.text("missing"), tree.text("up")), (Ok(None), Ok(None)));
        for name in ["absolute", "chain", "loop", "../../token", "/etc/passwd", "missing/../chain"] {
            assert!(tree.text(name).unwrap_err().cause.contains("points outside"), "{name}");
        }
        for sub_path in ["..", "/", "app/up/..", "shared", "missing"] {
            assert!(Tree::open(&root, sub_path).is_err(), "{sub_path}");
            assert!(Tree::open(&root, "").unwrap().with_app(sub_path).is_err(), "{sub_path}");
        }
    }

    #[test]
    fn the_app_s_file_replaces_a_link_and_not_its_target() {
        let work = tempfile::tempdir().unwrap();
        let root = work.path().join("source");
        std::fs::create_dir_all(root.join("apps/web")).unwrap();
        std::fs::write(root.join("apps/web/Procfile"), "own").unwrap();
        symlink("../outside", root.join("Procfile")).unwrap();
        let lifted = |app| {
            let tree = Tree::open(&root, "").unwrap().with_app(app).unwrap();
            tree.lift("Procfile").and_then(|()| tree.text("Procfile")).unwrap()
        };
        assert_eq!(["apps/web/", ".", "apps"].map(lifted), [Some("own".into()), Some("own".into()), None]);
        assert!(!work.path().join("outside").exists());
    }
}
