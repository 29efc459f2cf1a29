//! Prints which tests plain `cargo test` leaves out, and how to run them. Cargo itself is silent about a test program
//! with `test = false`. This program counts as no test.

#![allow(clippy::print_stderr, reason = "the note is for a person")]

fn main() {
    eprintln!("\nnote: `cargo test` leaves out the tests that need root, other programs or a long build:");
    eprintln!("      those reported as ignored, those on real servers and clusters, and the simulations");
    eprintln!("hint: `make test` installs the tools and adds the main job on a real node;");
    eprintln!("      `make test-full` runs all (docs/develop/testing.md)\n");
}
