//! The platform on three nodes, of which some are drained, cut off, killed or added.

mod harness;
mod outages;
mod storage;

use std::time::Duration;

use bko_testkit::{Nodes, Part, Test, test};

pub(crate) fn tests() -> Vec<Test<Nodes>> {
    let stories = [
        test!(harness::nodes_are_apart_and_come_and_go),
        test!(harness::nodes_are_apart_and_come_and_go).on_ipv6(),
        test!(storage::caches_are_copied_grow_and_outlive_their_nodes),
        test!(outages::builds_and_apps_outlive_their_nodes).guard(),
        test!(outages::builds_and_apps_outlive_their_nodes).guard().on_ipv6(),
    ];
    // They leave nodes dead.
    stories.map(|story| story.alone().limit(Duration::from_secs(2400)).only_in(Part::Machines)).into()
}
