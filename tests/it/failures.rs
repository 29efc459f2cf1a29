//! The pages on what went wrong for others, and on who is trusted with what, name tests that run.

use crate::named;

#[test]
fn every_named_test_runs() {
    let page = include_str!("failures.md");
    let names: Vec<&str> = named::names(page).collect();
    let faults: Vec<_> = names.iter().filter_map(|name| Some((name, named::fault(name)?))).collect();
    assert!(faults.is_empty(), "{faults:#?}");
    assert!(names.len() > 80, "{}", names.len());
}

#[test]
fn every_test_that_holds_somebody_back_runs() {
    let page = include_str!("security.md");
    let names: Vec<&str> = named::names(page).collect();
    let faults: Vec<_> = names.iter().filter_map(|name| Some((name, named::fault(name)?))).collect();
    assert!(faults.is_empty(), "{faults:#?}");
    assert!(names.len() > 30, "{}", names.len());
}
