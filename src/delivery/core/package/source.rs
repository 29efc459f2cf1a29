//! Which files of a source folder enter a package, and which layer. Pure.

use crate::manifest::ROOT;

/// How much of a file's beginning [`looks_secret`] wants to see.
pub const HEAD: u64 = 16 << 10;

/// Whether a file belongs to the manifest layer.
pub fn is_manifest(path: &str) -> bool {
    let folders = ["dataset/", "connector/", "schemas/", "migrations/", "semantic/"];
    path == ROOT || folders.iter().any(|folder| path.starts_with(folder))
}

/// Whether a file defines stores. Lint reads it, but stores belong to cells and enter no layer.
pub fn is_store(path: &str) -> bool {
    path.starts_with("store/")
}

/// Whether a file or folder of this name is always left out.
pub fn is_excluded(name: &str) -> bool {
    const NAMES: &[&str] = &[
        ".git",
        ".hg",
        ".svn",
        "__pycache__",
        ".pytest_cache",
        ".mypy_cache",
        ".ruff_cache",
        "node_modules",
        ".venv",
        ".idea",
        ".vscode",
        ".DS_Store",
        "Thumbs.db",
    ];
    NAMES.contains(&name)
        || [".env", ".#"].iter().any(|start| name.starts_with(start))
        || [".pyc", ".swp", ".swo", "~"].iter().any(|end| name.ends_with(end))
        || (name.starts_with('#') && name.ends_with('#'))
}

/// Whether a file's path or beginning suggests a key or credentials.
pub fn looks_secret(path: &str, head: &[u8]) -> bool {
    const ENDS: &[&str] = &[
        ".key",
        ".p12",
        ".pfx",
        ".jks",
        ".env",
        ".tfstate",
        "/id_rsa",
        "/id_dsa",
        "/id_ecdsa",
        "/id_ed25519",
        "/.netrc",
        "/.pgpass",
        "/.pypirc",
        "/.git-credentials",
        "/credentials.json",
        "/kubeconfig",
        "/.kube/config",
        "/.aws/credentials",
        "/.docker/config.json",
    ];
    let path = format!("/{}", path.to_ascii_lowercase());
    let text = head.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    // Code that only mentions the marker has no line break after it. JSON escapes the line break.
    let has_key =
        |marker| text.split(marker).skip(1).any(|rest| rest.starts_with(['\n', '\r']) || rest.starts_with("\\nM"));
    ENDS.iter().any(|end| path.ends_with(end)) || has_key("PRIVATE KEY-----") || has_key("PRIVATE KEY BLOCK-----")
}

/// Checks that a path is safe to unpack.
///
/// # Errors
/// Why it is not.
pub fn check_path(path: &str) -> Result<(), &'static str> {
    if path.starts_with('/') {
        return Err("the path is absolute");
    }
    if path.len() > 1024 {
        return Err("the path is longer than 1024 bytes");
    }
    if path.contains(|c: char| c.is_control() || c == '\\') {
        return Err("the path has a control character or a backslash");
    }
    path.split('/').try_for_each(|step| match step {
        ".." => Err("the path has \"..\""),
        "" | "." => Err("the path has an empty segment or \".\""),
        // Git would run the commands that such a folder configures.
        _ if step.eq_ignore_ascii_case(".git") => Err("the path has \".git\""),
        _ => Ok(()),
    })
}
