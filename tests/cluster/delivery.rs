//! Delivery on a real API server, where no pod runs.

mod access;
mod install;
mod kinds;
mod migrations;
mod model;
mod promotion;
mod resolver;
mod stores;
mod workloads;

use bko_testkit::{Cluster, Test};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    let mut tests = Vec::new();
    tests.extend(access::tests());
    tests.extend(install::tests());
    tests.extend(kinds::tests());
    tests.extend(migrations::tests());
    tests.extend(stores::tests());
    tests.extend(promotion::tests());
    tests.extend(workloads::tests());
    tests.extend(resolver::tests());
    tests.extend(model::tests());
    tests
}
