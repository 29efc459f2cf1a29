//! What a tool's deploy may read of this machine. Shell.

use std::path::{Path, PathBuf};

use crate::ops::{Outcome, usage};

/// The endings of `.env` files that hold no real values.
const EXAMPLES: [&str; 4] = ["example", "sample", "template", "dist"];

/// Fails unless a folder belongs to the project in which the server was started.
pub(crate) fn confine(folder: &Path) -> Outcome {
    let private = [std::env::home_dir(), bko_api_client::sign_in_path()];
    let private = Vec::from_iter(private.into_iter().flatten().filter_map(|path| path.canonicalize().ok()));
    confine_to(&Path::new(".").canonicalize()?, folder, &private)
}

/// `root` and `private` have no links.
fn confine_to(root: &Path, folder: &Path, private: &[PathBuf]) -> Outcome {
    let hint = "ask a person to start the MCP server in the folder of the project, or at the top of its repository";
    if private.iter().any(|path| path.starts_with(root)) {
        let why = format!("the MCP server runs in {}, which holds the home folder or the sign-in", root.display());
        return Err(usage(why).hint(hint));
    }
    let is_hidden = |way: &Path| way.iter().any(|part| part.as_encoded_bytes().starts_with(b"."));
    // One message for all cases, so that it tells nothing about other folders.
    match root.join(folder).canonicalize() {
        Ok(found) if found.strip_prefix(root).is_ok_and(|way| !is_hidden(way)) => Ok(()),
        _ => {
            let why = format!("{} is not a folder in {}, or is a hidden one", folder.display(), root.display());
            Err(usage(why).hint(format!("name a folder below that one, or {hint}")))
        }
    }
}

/// Whether a file usually holds secrets: a `.env` file, or an agent's list of MCP servers with our own token.
pub(crate) fn is_private(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_in_hidden = path.parent().and_then(Path::file_name).is_some_and(|it| it.to_string_lossy().starts_with('.'));
    let is_variant = name.starts_with(".env.") && !EXAMPLES.iter().any(|ending| name.ends_with(ending));
    is_variant || matches!(&*name, ".env" | ".envrc" | ".mcp.json") || (name == "mcp.json" && is_in_hidden)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(unix)]
    fn only_visible_folders_below_the_project_are_deployed() {
        let home = tempfile::tempdir().unwrap();
        let home = home.path().canonicalize().unwrap();
        let root = home.join("shop");
        for folder in ["shop/web", "shop/.git", "shop-old", "keys"] {
            std::fs::create_dir_all(home.join(folder)).unwrap();
        }
        std::os::unix::fs::symlink("../keys", root.join("outward")).unwrap();
        std::os::unix::fs::symlink(".git", root.join("inward")).unwrap();
        let is_allowed = |root: &Path, folder: &Path| confine_to(root, folder, std::slice::from_ref(&home)).is_ok();
        for folder in [Path::new("."), Path::new("web"), Path::new("web/.."), &root.join("web")] {
            assert!(is_allowed(&root, folder), "{folder:?}");
        }
        for folder in ["..", "../shop-old", "outward", "inward", ".git", "absent"] {
            assert!(!is_allowed(&root, Path::new(folder)), "{folder}");
        }
        assert!(!is_allowed(&root, &home.join("keys")) && !is_allowed(&home, Path::new("keys")));
    }

    #[test]
    fn files_of_secrets_are_known_by_name() {
        for name in [".env", "api/.env.production", ".envrc", ".mcp.json", ".cursor/mcp.json"] {
            assert!(is_private(Path::new(name)), "{name}");
        }
        for name in [".env.example", ".env.local.dist", "env.py", ".environment", "src/mcp.json"] {
            assert!(!is_private(Path::new(name)), "{name}");
        }
    }
}
