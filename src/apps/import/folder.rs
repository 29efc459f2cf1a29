//! What lies around a foreign file.

use std::io;

use bko_apps_core::settings_file::source::join;

use super::Node;

/// Gives a file by its path from the current folder. None if nothing has that name.
pub(super) type Load<'a> = &'a dyn Fn(&str) -> Option<io::Result<String>>;

/// Gives the paths, from a folder, of all files below it. There are none if it is no folder.
pub(super) type List<'a> = &'a dyn Fn(&str) -> Vec<String>;

pub(super) struct Folder<'a> {
    /// Which of several services is the app.
    pub(super) service: Option<&'a str>,
    /// The top of a second Compose file, which overrides the first.
    pub(super) overriding: Option<Node<'a>>,
    pub(super) list: Option<List<'a>>,
    /// Whether the result must work without the folder.
    pub(super) is_standalone: bool,
    /// The folder of the foreign file.
    own: &'a str,
    load: Load<'a>,
}

/// `path` as seen from `folder`, or `None` if it lies outside. Both are results of [`Folder::path`].
pub(super) fn relative<'p>(folder: &str, path: &'p str) -> Option<&'p str> {
    if folder == "." { Some(path) } else { path.strip_prefix(&format!("{folder}/")) }
}

impl<'a> Folder<'a> {
    pub(super) fn of(file: &'a str, service: Option<&'a str>, load: Load<'a>) -> Self {
        let own = file.rfind('/').map_or("", |end| &file[..=end]);
        Self { service, overriding: None, list: None, is_standalone: false, own, load }
    }

    /// A path as the foreign file means it, seen from the current folder. None if it is outside of that.
    pub(super) fn path(&self, path: &str) -> Option<String> {
        join(self.own, path).map(|path| if path.is_empty() { ".".into() } else { path })
    }

    /// A file inside of the current folder.
    pub(super) fn text(&self, path: &str) -> Option<String> {
        (self.load)(&join("", path)?)?.ok()
    }

    /// Whether the current folder has such a file or folder.
    pub(super) fn exists(&self, path: &str) -> bool {
        join("", path).is_some_and(|path| path.is_empty() || (self.load)(&path).is_some())
    }
}
