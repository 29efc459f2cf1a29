//! The links through which a site's build would publish a private file. IO: reads the source.
//!
//! `collect.sh` judges the links in the output. But a tool such as Vite copies the target of a link in `public` under
//! the link's name, so these must not reach the build at all.

use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use bko_apps_core::settings_file::NAMES;

use crate::tree::resolve;

/// The links below a folder that have a public name, and whose target is private or outside of it.
pub(super) fn to_private_files(context: &Path) -> io::Result<Vec<PathBuf>> {
    let (mut pending, mut found) = (vec![PathBuf::new()], Vec::new());
    while let Some(folder) = pending.pop() {
        for entry in std::fs::read_dir(context.join(&folder))? {
            let entry = entry?;
            let (name, kind) = (entry.file_name(), entry.file_type()?);
            let path = folder.join(&name);
            if kind.is_dir() && name != ".git" && name != "node_modules" {
                pending.push(path);
            } else if kind.is_symlink() && !is_private(&name) && leads_to_private(context, &path) {
                found.push(path);
            }
        }
    }
    found.sort();
    Ok(found)
}

/// The folders that a link shares with its target do not count, since a theme may live in `.vitepress`.
fn leads_to_private(context: &Path, link: &Path) -> bool {
    resolve(context, link).is_none_or(|target| {
        let shared = target.iter().zip(link).take_while(|(one, other)| one == other).count();
        target.iter().skip(shared).any(is_private)
    })
}

fn is_private(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    (name.starts_with('.') && name != ".well-known") || NAMES.contains(&&*name)
}

/// A rule of `.dockerignore` for a path. Characters with a meaning there become wildcards.
pub(super) fn pattern(path: &Path) -> String {
    let plain = |c: char| if c.is_alphanumeric() || "/._-".contains(c) { c } else { '?' };
    path.to_string_lossy().chars().map(plain).collect()
}
