//! The console on a real API server, with PostgreSQL and Gitea. No pod runs: the tests play the kubelet.
//!
//! Each test has a console and a database of its own.

mod account;
mod apps;
mod conformance;
mod connection;
mod credentials;
mod dashboard;
mod data;
mod delivery;
mod entrances;
mod farm;
mod forms;
mod generated;
mod inspection;
mod kept;
mod keycloak;
mod lifetimes;
mod limits;
mod links;
mod matrix;
mod mcp;
mod operator;
mod outages;
mod people;
mod previews;
mod promotions;
mod protections;
mod pushes;
mod rehearsals;
mod rehearse;
mod released;
mod revocation;
mod self_service;
mod sign_in;
mod sockets;
mod store;
mod templates;
mod two_factor;
mod upload;
mod used_secrets;

use bko_testkit::{Cluster, Test};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    let groups = [
        dashboard::tests(),
        conformance::tests(),
        generated::tests(),
        matrix::tests(),
        mcp::tests(),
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
        forms::tests(),
        inspection::tests(),
        crate::apps::notify::upgrades::tests(),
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
        used_secrets::tests(),
    ];
    groups.into_iter().flatten().collect()
}
