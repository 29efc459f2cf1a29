//! Packs the relocations of the static executable, which saves 2 MB. The C
//! library that is linked in applies them at start; glibc can do so from 2.36 on.
#![expect(clippy::disallowed_methods, reason = "cargo describes the target in the environment")]

use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is_native = ["HOST", "TARGET"].iter().all(|name| variable(name) == "x86_64-unknown-linux-gnu");
    if is_native && variable("CARGO_ENCODED_RUSTFLAGS").contains("+crt-static") && glibc_minor() >= Some(36) {
        println!("cargo::rustc-link-arg-bins=-Wl,-z,pack-relative-relocs,-O2");
    }
}

fn variable(name: &str) -> String {
    std::env::var(name).unwrap_or_default()
}

fn glibc_minor() -> Option<u32> {
    let answer = Command::new("getconf").arg("GNU_LIBC_VERSION").output().ok()?.stdout;
    String::from_utf8(answer).ok()?.trim().strip_prefix("glibc 2.")?.parse().ok()
}
