//! The console on a real API server, with PostgreSQL and Gitea. No pod runs: the tests play the kubelet.
//!
//! Each test has a console and a database of its own.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, reason = "tests")]

mod account;
mod actors;
mod apps;
mod client;
mod conformance;
mod connection;
mod console;
mod credentials;
mod dashboard;
mod data;
mod delivery;
mod entrances;
#[path = "../apps/cluster/export.rs"]
mod export;
mod farm;
#[path = "../apps/cluster/fixture.rs"]
#[allow(dead_code, reason = "the tests of apps use the rest")]
mod fixture;
mod generated;
mod inspection;
mod installation;
mod kept;
mod keycloak;
mod lifetimes;
mod limits;
mod links;
mod matrix;
mod operator;
mod outages;
mod people;
mod previews;
#[path = "../apps/cluster/project.rs"]
#[allow(dead_code, reason = "the tests of apps use the rest")]
mod project;
mod promotions;
mod protections;
mod pushes;
mod rehearsals;
mod rehearse;
mod released;
mod revocation;
mod secrets;
mod self_service;
mod sign_in;
mod sockets;
mod store;
mod templates;
mod two_factor;
mod upload;

use std::process::ExitCode;

fn main() -> ExitCode {
    // The longest first, and last the one that searches what the others have left.
    let groups = [
        dashboard::tests(),
        conformance::tests(),
        generated::tests(),
        matrix::tests(),
        links::tests(),
        pushes::tests(),
        connection::tests(),
        outages::tests(),
        sign_in::tests(),
        two_factor::tests(),
        keycloak::tests(),
        apps::tests(),
        data::tests(),
        delivery::tests(),
        farm::tests(),
        inspection::tests(),
        limits::tests(),
        people::tests(),
        kept::tests(),
        lifetimes::tests(),
        protections::tests(),
        entrances::tests(),
        revocation::tests(),
        sockets::tests(),
        credentials::tests(),
        templates::tests(),
        previews::tests(),
        promotions::tests(),
        rehearsals::tests(),
        rehearse::tests(),
        self_service::tests(),
        account::tests(),
        operator::tests(),
        store::tests(),
        released::tests(),
        secrets::tests(),
    ];
    let mut arguments = libtest_mimic::Arguments::from_args();
    // They mostly wait.
    arguments.test_threads.get_or_insert(6);
    bko_testkit::run_with(arguments, groups.into_iter().flatten().collect())
}
