//! The links through which a site's build would publish a private file. IO: reads the source.
//!
//! `collect.sh` judges the links in the output. But a tool such as Vite copies the target of a link in `public` under
//! the link's name, so these must not reach the build at all.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io;
use std::path::{Path, PathBuf};

use bko_apps_core::settings_file::NAMES;

use crate::tree::resolve;

/// The extensions of private keys, PHP and env files. `is_private` in `collect.sh` has the same names.
const PRIVATE_EXTENSIONS: &str = "pem key ppk p8 p12 pfx jks keystore php phps pht phtml phar env";
/// How the other names of private keys and env files begin.
const PRIVATE_PREFIXES: &str = "id_rsa id_dsa id_ecdsa id_ed25519 ssh_host_ env.local env.dev env.prod env.stag env.test \
                                env.bak";
/// A file with one of these last extensions is public, as `index.php.html` is.
const PUBLIC_EXTENSIONS: &str = "html js mjs css map json svg png jpg webp pub";
const PUBLIC_KEY_PREFIXES: &str = "pubkey. public.pem public.key public-key. public_key.";
/// Parts of the names of JSON files that hold a key.
const CREDENTIAL_WORDS: &str = "secret credential service-account service_account serviceaccount adminsdk";

/// The links below a folder that have a public name, and whose target is private or outside of it.
pub(super) fn to_private_files(context: &Path) -> io::Result<Vec<PathBuf>> {
    let (mut pending, mut links) = (vec![PathBuf::new()], Vec::new());
    // If `.env` is itself a link, its target is as private as it is.
    let mut private_targets = BTreeSet::new();
    while let Some(folder) = pending.pop() {
        for entry in std::fs::read_dir(context.join(&folder))? {
            let entry = entry?;
            let (name, kind) = (entry.file_name(), entry.file_type()?);
            let path = folder.join(&name);
            if kind.is_dir() && name != ".git" && name != "node_modules" {
                pending.push(path);
            } else if kind.is_symlink() {
                let target = resolve(context, &path);
                let is_file = target.as_ref().is_some_and(|target| context.join(target).is_file());
                if is_hidden(&name) || (is_file && is_private_file(&name)) {
                    private_targets.extend(target.filter(|_| is_file));
                } else {
                    links.push((path, target));
                }
            }
        }
    }
    links.retain(|(link, target)| {
        target.as_ref().is_none_or(|target| private_targets.contains(target) || is_private(context, link, target))
    });
    links.sort();
    Ok(links.into_iter().map(|(link, _)| link).collect())
}

/// The folders that a link shares with its target do not count, since a theme may live in `.vitepress`.
fn is_private(context: &Path, link: &Path, target: &Path) -> bool {
    let shared = target.iter().zip(link).take_while(|(one, other)| one == other).count();
    let has_private_name = target.file_name().is_some_and(|name| is_private_file(name) || has_credentials(name));
    target.iter().skip(shared).any(is_hidden) || (has_private_name && !context.join(target).is_dir())
}

fn is_hidden(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    (name.starts_with('.') && name != ".well-known") || NAMES.contains(&&*name)
}

/// Whether a file is PHP, a private key or an env file by its name, or a backup copy of one.
fn is_private_file(name: &OsStr) -> bool {
    let name = name.to_string_lossy().to_ascii_lowercase();
    let is_among = |list: &str, word: &str| list.split_whitespace().any(|known| known == word);
    let has_prefix = |list: &str| list.split_whitespace().any(|prefix| name.starts_with(prefix));
    if name.rsplit_once('.').is_some_and(|(_, last)| is_among(PUBLIC_EXTENSIONS, last)) {
        return false;
    }
    let has_extension = name.split(['.', '~']).skip(1).any(|extension| {
        // As in `.php5` and `.env-old`.
        let letters = extension.split(|letter: char| !letter.is_ascii_alphabetic()).next().unwrap_or_default();
        is_among(PRIVATE_EXTENSIONS, extension) || is_among(PRIVATE_EXTENSIONS, letters)
    });
    !has_prefix(PUBLIC_KEY_PREFIXES) && (has_extension || has_prefix(PRIVATE_PREFIXES) || name == "env")
}

fn has_credentials(name: &OsStr) -> bool {
    let name = name.to_string_lossy().to_ascii_lowercase();
    name.ends_with(".json") && CREDENTIAL_WORDS.split(' ').any(|word| name.contains(word))
}

/// A rule of `.dockerignore` for a path. Characters with a meaning there become wildcards.
pub(super) fn pattern(path: &Path) -> String {
    let plain = |c: char| if c.is_alphanumeric() || "/._-".contains(c) { c } else { '?' };
    path.to_string_lossy().chars().map(plain).collect()
}
