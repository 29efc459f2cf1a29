//! The table of all rows: each is there once, says what it is, and names tests
//! that run.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;

use crate::named;

/// The tables of all rows, and those that tell the differences at length.
pub(crate) fn tables() -> (&'static str, &'static str) {
    include_str!("compatibility.md").split_once("\n## The differences in detail\n").unwrap()
}

struct Row<'a> {
    state: &'a str,
    tests: &'a str,
}

/// The rows by name; a name that comes twice is a fault.
fn rows() -> BTreeMap<&'static str, Row<'static>> {
    let mut rows = BTreeMap::new();
    for line in tables().0.lines().filter(|line| line.starts_with("| REF-") || line.starts_with("| BF-")) {
        let cells: Vec<&str> = line.trim_matches('|').split(" | ").map(|cell| cell.trim_matches([' ', '|'])).collect();
        let [name, reference, here, state, tests] = cells[..] else { panic!("five cells: {line}") };
        assert!(!reference.is_empty() && !here.is_empty(), "{line}");
        assert!(rows.insert(name, Row { state, tests }).is_none(), "{name} is there twice");
    }
    rows
}

#[test]
fn every_row_is_there_once() {
    let rows = rows();
    let wanted = (1..=250).map(|n| format!("REF-{n}")).chain((1..=41).map(|n| format!("BF-{n}")));
    let missing: Vec<String> = wanted.filter(|name| !rows.contains_key(name.as_str())).collect();
    assert!(missing.is_empty(), "{missing:?}");
    assert_eq!(rows.len(), 250 + 41);
}

#[test]
fn a_row_says_what_it_is_and_names_tests_that_run() {
    let mut faults = Vec::new();
    let mut unproved = 0;
    for (name, Row { state, tests }) in rows() {
        match state {
            "same" | "differs" if tests.starts_with("none: ") => unproved += 1,
            "same" | "differs" => {
                let named: Vec<&str> = named::names(tests).collect();
                if named.is_empty() {
                    faults.push(format!("{name} names no test"));
                }
                faults.extend(named.iter().filter_map(|test| Some(format!("{name}: {test}: {}", named::fault(test)?))));
            }
            other => faults.push(format!("{name}: \"{other}\" is no state")),
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
    assert!(unproved <= 1, "{unproved} rows say that no test can be");
}

#[test]
fn what_the_page_tells_at_length_is_a_row_that_differs() {
    let rows = rows();
    for line in tables().1.lines().filter(|line| line.starts_with("| BF-") || line.starts_with("| REF-")) {
        let name = line.trim_matches('|').split('|').next().unwrap().trim();
        assert_eq!(rows.get(name).map(|row| row.state), Some("differs"), "{name}");
    }
}
