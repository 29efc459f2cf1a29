//! Everything that needs no cluster: rendering, plans, the command line, and
//! sockets on loopback.
//!
//! Each test may run in a process of its own, beside others. A test that only a long part runs is marked
//! `#[ignore = "make test-full PART=…"]`, and its name begins with `in_variants_`, `in_release_` or `in_soak_`.
//! A loop over costly cases of one feature takes a [`sample`].

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::disallowed_methods,
    reason = "helpers of tests, outside of #[test] functions"
)]

mod addon_kinds;
mod answering;
mod apps;
mod architecture;
mod benches;
mod bucket_host;
mod build;
mod cache_folder;
mod certificates;
mod cli;
mod clouds;
mod combined;
mod companion;
mod compose_oracle;
mod config;
mod console;
mod daemons;
mod default_images;
mod defaults;
mod delivery;
mod distributions;
mod edge;
mod effects;
mod election;
mod export;
mod families;
mod gateway;
mod image;
mod insight;
mod insight_role;
mod install;
mod installing;
mod key_command;
mod keys;
mod kube_errors;
mod links;
mod local_cluster;
mod metrics;
mod mirror;
mod monitors;
mod name_service;
mod openapi;
mod operations;
mod own_components;
mod ownership;
mod pages;
mod plans;
mod policy_directions;
mod preflight;
mod prepare;
mod private_images;
mod profiles;
mod readiness;
mod reference;
mod released;
mod rendering;
mod room;
mod router;
mod runtime;
mod server;
mod sign_in;
mod stand_ins;
mod supply;
mod values;

/// The executable under test: this build's own, unless `$BKO_EXECUTABLE` names another.
fn executable() -> &'static str {
    static NAMED: std::sync::LazyLock<Option<String>> =
        std::sync::LazyLock::new(|| std::env::var("BKO_EXECUTABLE").ok());
    NAMED.as_deref().unwrap_or(env!("CARGO_BIN_EXE_bko-install"))
}

/// Awaits what must end by itself.
async fn within<T>(work: impl Future<Output = T>) -> T {
    bko_testkit::in_time("what the test waits for", work).await.unwrap()
}

/// Waits until a condition holds.
async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let look = async || if holds().await { Ok(()) } else { Err(anyhow::anyhow!("it does not hold")) };
    bko_testkit::eventually(what, look).await.unwrap();
}

/// Every case in the part `variants`. Otherwise the first, the fifth, the ninth and so on.
fn sample<T>(cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    cases.into_iter().step_by(if bko_testkit::Part::Variants.runs() { 1 } else { 4 })
}

/// So many cases of a property. They are the same in every run, but for a soak.
fn cases(count: usize) -> proptest::test_runner::Config {
    use proptest::test_runner::{Config, RngSeed};
    let rng_seed = if bko_testkit::Part::Soak.runs() { RngSeed::Random } else { RngSeed::Fixed(1) };
    Config { cases: u32::try_from(count).unwrap(), rng_seed, failure_persistence: None, ..Config::default() }
}

/// An address for another process to listen on. Nobody else is given its port while the socket lives.
fn reserved() -> (tokio::net::TcpSocket, std::net::SocketAddr) {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap();
    (socket, address)
}
