//! Keeps secret files out of the settings of a stack, and names the secrets that stay in them. Pure.

use bko_base::shell;

use super::known_secrets::files;
use super::member::{Kind, Member, Mount};
use super::variables::Variables;
use super::{File, mounts, template};
use crate::import::secret::is_secret;
use crate::import::{Node, words};

/// The ends of the names of files that hold nothing but keys, logins or variables.
const SECRET_FILES: [&str; 11] = [
    ".env",
    ".key",
    ".netrc",
    ".npmrc",
    ".pgpass",
    "credentials",
    "credentials.json",
    "htpasswd",
    "password",
    "secret",
    "token",
];

/// Words in the names of files of settings that are seldom committed.
const PRIVATE_WORDS: [&str; 6] = ["firebase", "account", "credential", "secret", "key", "production"];

/// The content of a secret file at `path`, as a required config var. `text` is none if the folder lacks the file.
pub(super) fn as_config_var(
    from: &Node<'_>,
    name: &str,
    path: &str,
    text: Option<&str>,
    variables: &mut Variables,
) -> Kind {
    let name = variables.require_file(name, path);
    from.remark(&format!(
        "this file is secret, so a config var holds it: bko-install app config set {name}=\"$(cat {})\"",
        shell::quote(path)
    ));
    // The shell drops the last line break, without which some programs refuse a key.
    let end = if text.is_some_and(|text| text.ends_with('\n')) { "\n" } else { "" };
    Kind::File { text: template::variable(&name) + end, path: None }
}

fn is_secret_file(path: &str, text: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or_default().to_ascii_lowercase();
    let is_named = [".env", "secrets.", "secret.", "credentials."].iter().any(|start| name.starts_with(start))
        || path.ends_with(".docker/config.json")
        || SECRET_FILES.iter().any(|end| name.trim_end_matches(".txt").ends_with(end));
    let is_in_folder = path.split('/').rev().skip(1).any(|folder| folder.trim_start_matches('.') == "secrets");
    has_key_or_logins(text) || ((is_named || is_in_folder) && !text.starts_with("#!"))
}

/// Whether [`protect`] replaces all of a mounted file by a config var.
pub(super) fn is_replaced_whole(mount: &Mount<'_>) -> bool {
    let Kind::File { text, path: Some(path) } = &mount.kind else { return false };
    is_secret_file(path, text) || is_secret_file(&mount.target, text)
}

/// Whether a template has a private key, or lines such as `ann:$apr1$…`, which htpasswd writes.
pub(super) fn has_key_or_logins(text: &str) -> bool {
    let has_key = text.lines().any(|line| line.contains("-----BEGIN") && line.contains("PRIVATE KEY"));
    let is_login = |line: &str| {
        let hash = line.split_once(':').map_or("", |(_, hash)| hash);
        ["$apr1$", "$2a$", "$2b$", "$2y$", "$5$", "$6$", "{SHA}"].iter().any(|start| hash.starts_with(start))
    };
    has_key || text.replace("$$", "$").lines().any(is_login)
}

/// The path of a mounted key, or of settings for production, that a fresh clone lacks because it is not committed.
fn missing_secret(from: &Node<'_>, file: &File<'_, '_>) -> Option<String> {
    let written = from.peek().as_str().map(|line| file.dotenv.expand(line).plain());
    let source = match written {
        Some(line) => mounts::split(&line?).0.to_owned(),
        None => file.dotenv.expand(from.peek()["source"].as_str()?).plain()?,
    };
    let path = file.folder.path(&source).filter(|path| source.starts_with('.') && !file.folder.exists(path))?;
    let name = path.rsplit('/').next().unwrap_or_default().to_ascii_lowercase();
    let is_text = [".json", ".yml", ".yaml", ".toml"].iter().any(|end| name.ends_with(end));
    let is_secret = [".key", ".pem", ".crt", ".pub", ".env"].iter().any(|end| name.ends_with(end))
        || name.starts_with(".env.")
        || (is_text && (is_secret_file(&path, "") || PRIVATE_WORDS.iter().any(|word| name.contains(word))));
    is_secret.then_some(path)
}

/// Replaces the secret files that a member mounts from the folder by config vars, and names its other secrets.
pub(super) fn protect(member: &mut Member<'_, '_>, file: &File<'_, '_>, variables: &mut Variables) {
    for mount in &mut member.mounts {
        match &mount.kind {
            Kind::Lost(_) if !mount.target.is_empty() && !member.service.is_proxy() => {
                if let Some(path) = missing_secret(&mount.from, file) {
                    let name = path.rsplit('/').next().unwrap_or_default();
                    mount.kind = as_config_var(&mount.from, name, &path, Some("\n"), variables);
                }
            }
            Kind::File { text, path: Some(path) } if is_replaced_whole(mount) => {
                let name = path.rsplit('/').next().unwrap_or_default();
                mount.kind = as_config_var(&mount.from, name, path, Some(text), variables);
            }
            Kind::File { text, .. } if !files::secrets(&mount.target, text).is_empty() => mount.from.remark(&format!(
                "{} seems to contain a secret, and is stored in the app's settings; use a config var with `expand`",
                mount.target
            )),
            _ => {}
        }
    }
    for command in [&member.entrypoint, &member.command, &member.check].into_iter().flatten() {
        let written = Vec::from_iter(command.words.iter().map(|word| template::with_defaults(word)));
        let has_login = |word: &String| !word.contains('$') && word.contains("://") && is_secret("", word);
        if words::has_secret(&written) || written.iter().any(has_login) {
            command.from.remark("this seems to contain a secret, which is copied; replace it by a config var");
        }
    }
}
