//! The supply chain: what `make audit` says of an advisory, and without a network.
//! A mirror of the database is a git repository; here, one of the test's own.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

const ADVISORY: &str = r#"```toml
[advisory]
id = "RUSTSEC-2026-0999"
package = "adler2"
date = "2026-01-01"
url = "https://example.org/advisory"

[versions]
patched = ["PATCHED"]
```

# A rehearsal

It is not a real advisory.
"#;

fn git(folder: &Path, arguments: &[&str]) {
    let who = ["-c", "user.name=test", "-c", "user.email=test@example.org"];
    let status = Command::new("git").arg("-C").arg(folder).args(who).args(arguments).status().unwrap();
    assert!(status.success(), "git {arguments:?}");
}

/// A mirror with one advisory, of a crate that we use, mended by `patched`.
fn mirror(folder: &Path, patched: &str) -> String {
    std::fs::create_dir_all(folder.join("crates/adler2")).unwrap();
    let file = folder.join("crates/adler2/RUSTSEC-2026-0999.md");
    std::fs::write(file, ADVISORY.replace("PATCHED", patched)).unwrap();
    git(folder, &["init", "--quiet", "--initial-branch=main", "."]);
    git(folder, &["add", "--all"]);
    git(folder, &["commit", "--quiet", "--message=advisories"]);
    format!("file://{}", folder.display())
}

fn audit(cache: &Path, mirror: &str) -> Output {
    let tools = std::env::var_os("BKO_CACHE")
        .map_or_else(|| PathBuf::from(std::env::var_os("HOME").unwrap()).join(".cache/bko"), PathBuf::from);
    let path = std::env::join_paths(
        [tools.join("bin")].into_iter().chain(std::env::split_paths(&std::env::var_os("PATH").unwrap())),
    );
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/tools/audit.sh");
    Command::new(script).arg(mirror).env("PATH", path.unwrap()).env("BKO_CACHE", cache).output().unwrap()
}

#[test]
fn an_advisory_of_a_crate_that_we_use_fails_the_audit() {
    let (cache, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let refused = audit(cache.path(), &mirror(folder.path(), ">= 99.0.0"));
    let said = String::from_utf8_lossy(&refused.stderr).into_owned() + &String::from_utf8_lossy(&refused.stdout);
    assert_eq!(refused.status.code(), Some(1), "{said}");
    assert!(said.contains("RUSTSEC-2026-0999") && said.contains("adler2"), "{said}");
}

#[test]
fn an_advisory_that_our_version_has_mended_does_not() {
    let (cache, folder) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let passed = audit(cache.path(), &mirror(folder.path(), ">= 1.0.0"));
    assert!(passed.status.success(), "{}", String::from_utf8_lossy(&passed.stderr));
}

#[test]
fn an_audit_without_its_database_is_no_audit() {
    let cache = tempfile::tempdir().unwrap();
    let failed = audit(cache.path(), "file:///nonexistent/advisory-db");
    let said = String::from_utf8_lossy(&failed.stderr);
    assert_eq!(failed.status.code(), Some(3), "{said}");
    assert!(said.contains("nothing was checked") && said.contains("ADVISORY_DB"), "{said}");
}
