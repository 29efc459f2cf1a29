//! What lies around a foreign file.

use std::cell::OnceCell;
use std::fmt::Display;
use std::io;

use bko_apps_core::settings_file::source::join;
use bko_base::printable;

use super::choice::Databases;

/// Gives a file by its path from the current folder. None if nothing has that name.
pub(super) type Load<'a> = &'a dyn Fn(&str) -> Option<io::Result<Vec<u8>>>;

/// Gives the paths, from a folder, of all files below it. There are none if it is no folder.
pub(super) type List<'a> = &'a dyn Fn(&str) -> Vec<String>;

/// Tells whether the file at a path may be run.
pub(super) type IsExecutable<'a> = &'a dyn Fn(&str) -> bool;

pub(super) struct Folder<'a> {
    /// Which of several services is the app.
    pub(super) service: Option<&'a str>,
    pub(super) databases: Databases,
    pub(super) list: Option<List<'a>>,
    pub(super) is_executable: Option<IsExecutable<'a>>,
    /// Whether the result must work without the folder.
    pub(super) is_standalone: bool,
    /// The folder of the foreign file.
    own: &'a str,
    load: Load<'a>,
    /// Why the first file that could not be read stops the import. A reader goes on as if the file were missing.
    fault: OnceCell<String>,
}

/// The text of a file that `load` gives.
pub(super) fn load_text(load: Load<'_>, path: &str) -> Option<io::Result<String>> {
    Some(load(path)?.and_then(bko_base::text::of_file))
}

/// `path` as seen from `folder`, or `None` if it lies outside. Both are results of [`Folder::path`].
pub(super) fn relative<'p>(folder: &str, path: &'p str) -> Option<&'p str> {
    if folder == "." { Some(path) } else { path.strip_prefix(&format!("{folder}/")) }
}

impl<'a> Folder<'a> {
    pub(super) fn of(file: &'a str, service: Option<&'a str>, load: Load<'a>) -> Self {
        let own = file.rfind('/').map_or("", |end| &file[..=end]);
        Self {
            service,
            databases: Databases::default(),
            list: None,
            is_executable: None,
            is_standalone: false,
            own,
            load,
            fault: OnceCell::new(),
        }
    }

    /// A path as the foreign file means it, seen from the current folder. None if it is outside of that.
    pub(super) fn path(&self, path: &str) -> Option<String> {
        join(self.own, path).map(|path| if path.is_empty() { ".".into() } else { path })
    }

    /// The path of a file beside the foreign file, which `--from` may have named outside the current folder.
    pub(super) fn beside(&self, name: &str) -> String {
        format!("{}{name}", self.own)
    }

    /// Stops the import, because its result would be wrong without this file.
    pub(super) fn stop(&self, path: &str, why: impl Display) {
        self.fault.get_or_init(|| format!("cannot read {}: {why}", printable::line(path, 200)));
    }

    /// Fails if a reader has stopped the import.
    pub(super) fn check(&self) -> Result<(), String> {
        self.fault.get().cloned().map_or(Ok(()), Err)
    }

    /// A file at a result of [`Self::path`] or [`Self::beside`]. One that cannot be read stops the import.
    pub(super) fn bytes(&self, path: &str) -> Option<Vec<u8>> {
        (self.load)(path)?.map_err(|error| self.stop(path, error)).ok()
    }

    /// A file as text. One that cannot be read stops the import.
    pub(super) fn text(&self, path: &str) -> Option<String> {
        load_text(self.load, path)?.map_err(|error| self.stop(path, error)).ok()
    }

    /// The text of a file that a service mounts, which may as well be a program or a database.
    pub(super) fn mounted_text(&self, path: &str) -> Option<String> {
        String::from_utf8((self.load)(path)?.ok()?).ok().filter(|text| !text.contains('\0'))
    }

    /// Whether a file that can be read has this text, in whatever encoding.
    pub(super) fn has_text(&self, path: &str, text: &str) -> bool {
        (self.load)(path).and_then(Result::ok).is_some_and(|bytes| bko_base::text::decode_lossy(&bytes).contains(text))
    }

    /// Whether something other than a folder has this path.
    pub(super) fn is_file(&self, path: &str) -> bool {
        (self.load)(path).is_some_and(|read| !read.is_err_and(|error| error.kind() == io::ErrorKind::IsADirectory))
    }

    /// Whether the current folder has such a file or folder.
    pub(super) fn exists(&self, path: &str) -> bool {
        join("", path).is_some_and(|path| path.is_empty() || (self.load)(&path).is_some())
    }
}
