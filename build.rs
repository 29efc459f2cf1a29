//! Names the commit for `--version`, and sets how the static executable is linked.
//!
//! Packed relocations save 2 MB of the file. The C library that is linked in applies them at start;
//! glibc can do so from 2.36 on.
#![expect(clippy::disallowed_methods, reason = "cargo describes the target in the environment")]

#[path = "src/commit.rs"]
mod commit;

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // Whole folders are embedded, so a file that is added or removed must rebuild this package.
    for folder in ["console", "console-ns", "console-policy", "control-plane-db", "monitors"] {
        println!("cargo::rerun-if-changed=manifests/{folder}");
    }
    println!("cargo::rerun-if-changed=src/console/pages");
    name_version();
    link_compactly();
    wrap_name_lookups();
}

/// Only `src/main.rs` reads this, so a new commit compiles no other package.
fn name_version() {
    println!("cargo::rerun-if-env-changed=BKO_COMMIT");
    match commit::find(Path::new(&variable("CARGO_MANIFEST_DIR")), &variable("BKO_COMMIT")) {
        Ok(found) => {
            found.watched.iter().for_each(|path| println!("cargo::rerun-if-changed={}", path.display()));
            let commit = found.name.as_deref().unwrap_or("unknown");
            println!("cargo::rustc-env=BKO_VERSION_LINE={} (commit {commit})", variable("CARGO_PKG_VERSION"));
        }
        Err(fault) => println!("cargo::error={fault}"),
    }
}

fn link_compactly() {
    let is_native = ["HOST", "TARGET"].iter().all(|name| variable(name) == "x86_64-unknown-linux-gnu");
    if is_native && is_static() && glibc_minor() >= Some(36) {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs,-O2");
    }
}

/// `src/name_service.rs` has the wrapper, and the reason for it.
fn wrap_name_lookups() {
    println!("cargo::rustc-check-cfg=cfg(wraps_getaddrinfo)");
    if is_static() && variable("TARGET").ends_with("-linux-gnu") {
        println!("cargo::rustc-cfg=wraps_getaddrinfo");
        println!("cargo::rustc-link-arg-bins=-Wl,--wrap=getaddrinfo");
    }
}

fn is_static() -> bool {
    variable("CARGO_ENCODED_RUSTFLAGS").contains("+crt-static")
}

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_default()
}

fn glibc_minor() -> Option<u32> {
    let answer = Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?.stdout;
    String::from_utf8(answer).ok()?.trim().strip_prefix("glibc 2.")?.parse().ok()
}
