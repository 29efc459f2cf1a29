//! Names the commit for `--version`, and links the static executable so that it takes less room.
//!
//! Packed relocations save 2 MB of the file. The C library that is linked in applies them at start;
//! glibc can do so from 2.36 on. `src/rare.ld` saves 2 to 3 MiB of a server's memory.
#![expect(clippy::disallowed_methods, reason = "cargo describes the target in the environment")]

#[path = "src/commit.rs"]
mod commit;

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed=src/rare.ld");
    name_version();
    link_compactly();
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
    let flags = variable("CARGO_ENCODED_RUSTFLAGS");
    if !is_native || !flags.contains("+crt-static") {
        return;
    }
    if glibc_minor() >= Some(36) {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs,-O2");
    }
    // Not every linker understands scripts.
    if variable("RUSTC_LINKER").is_empty() && !flags.contains("-ld") && !flags.contains("linker") {
        println!("cargo::rustc-link-arg-bins=-T{}/src/rare.ld", variable("CARGO_MANIFEST_DIR"));
    }
}

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_default()
}

fn glibc_minor() -> Option<u32> {
    let answer = Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?.stdout;
    String::from_utf8(answer).ok()?.trim().strip_prefix("glibc 2.")?.parse().ok()
}
