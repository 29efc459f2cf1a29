//! Reads `shpyrd.yaml` and other small files from the user's disk. Shell.

use std::io::{self, Read};
use std::path::Path;

use bko_apps_core::settings_file::{self, SHARED_NAME, foreign};
pub(crate) use bko_apps_core::settings_file::{File, NAMES};
use bko_base::document;

use crate::ops::{Outcome, usage};

/// Bytes of a file that a person writes.
const LONGEST: u64 = 1 << 20;

/// All of a small file in UTF-8 or UTF-16.
pub(crate) fn text(from: impl Read) -> io::Result<String> {
    bytes(from).and_then(bko_base::text::of_file)
}

/// The text of the small file at `path`.
pub(crate) fn text_at(path: &Path) -> io::Result<String> {
    std::fs::File::open(path).and_then(text)
}

pub(crate) fn bytes(from: impl Read) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if from.take(LONGEST + 1).read_to_end(&mut bytes)? as u64 > LONGEST {
        return Err(io::Error::other("the file is larger than 1 MiB"));
    }
    Ok(bytes)
}

/// The file of a folder, if it has one.
pub(crate) fn read(folder: &Path) -> Outcome<Option<File>> {
    Ok(settings_file::find(folder, |name| on_disk(&folder.join(name))).map_err(usage)?.0)
}

/// Whether the file exists, and is not the `app.yaml` of another platform.
pub(crate) fn is_ours(path: &Path) -> bool {
    on_disk(path).is_some_and(|text| !path.ends_with(SHARED_NAME) || text.is_ok_and(|text| foreign(&text).is_none()))
}

pub(crate) fn on_disk(path: &Path) -> Option<io::Result<String>> {
    path.exists().then(|| text_at(path))
}

/// The content of a file below a folder, if there is one. A settings file that came with a clone must not send off
/// what lies around the clone, or the credentials in its `.git`.
pub(crate) fn inside(folder: &Path, name: &str) -> Option<io::Result<Vec<u8>>> {
    let (top, path) = (folder.canonicalize().ok()?, folder.join(name).canonicalize().ok()?);
    if !path.strip_prefix(&top).is_ok_and(|way| way.iter().all(|part| !part.eq_ignore_ascii_case(".git"))) {
        return Some(Err(io::Error::other("it is outside of the folder, or in .git")));
    }
    path.is_file().then(|| std::fs::File::open(&path).and_then(bytes))
}

/// The file that somebody has named.
pub(crate) fn open(path: &Path) -> Outcome<File> {
    let place = path.display().to_string();
    let text = text_at(path).map_err(|error| usage(format!("cannot read {place}: {error}")))?;
    settings_file::parse(&place, &text).map_err(usage)
}

/// What `init` writes.
pub(crate) fn template(name: &str) -> String {
    format!(
        "name: {}\n\n\
         # Process types come from the Procfile. Without one, `web` runs the image's own command.\n\
         # processes:\n#   web:\n#     port: 8080\n#     healthCheck:\n#       path: /\n\n\
         # Variables that are not secret. Set secret ones with `bko-install app config set`.\n\
         # env:\n#   LOG_LEVEL: info\n",
        if document::parse_value(name).is_ok_and(|value| value == name) { name.into() } else { format!("\"{name}\"") }
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_init_writes_names_the_app() {
        for name in ["hello", "true"] {
            assert_eq!(settings_file::parse("f", &template(name)).unwrap().name.as_deref(), Some(name));
        }
    }

    #[test]
    fn a_file_has_a_limit() {
        assert_eq!(text(io::repeat(b'#')).unwrap_err().to_string(), "the file is larger than 1 MiB");
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "it looks at files")]
    fn the_app_yaml_of_another_platform_is_not_ours() {
        let folder = tempfile::tempdir().unwrap();
        let is_ours = |name: &str, text: &str| {
            std::fs::write(folder.path().join(name), text).unwrap();
            super::is_ours(&folder.path().join(name))
        };
        assert!(!is_ours("app.yaml", "runtime: python312\n"));
        assert!(is_ours("app.yaml", "name: shop\n") && is_ours("shpyrd.yaml", "runtime: python312\n"));
    }

    #[test]
    #[cfg(unix)]
    #[expect(clippy::disallowed_methods, reason = "it looks at files")]
    fn a_mounted_file_is_never_read_from_outside_of_its_folder() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("app");
        std::fs::create_dir_all(folder.join(".git")).unwrap();
        for name in ["other", "app/own", "app/.git/config"] {
            std::fs::write(root.path().join(name), name).unwrap();
        }
        std::os::unix::fs::symlink("../other", folder.join("outward")).unwrap();
        std::os::unix::fs::symlink("own", folder.join("inward")).unwrap();
        assert_eq!(inside(&folder, "inward").unwrap().unwrap(), b"app/own");
        assert!(inside(&folder, "outward").unwrap().is_err() && inside(&folder, ".git/config").unwrap().is_err());
        assert!(inside(&folder, "missing").is_none() && inside(&folder, ".").is_none());
    }
}
