//! The runner on test programs that are shell scripts.

#![allow(clippy::unwrap_used, reason = "tests")]

mod benches;
mod changes;
mod targets;

use std::path::Path;
use std::time::Duration;

use crate::artifacts::Artifact;
use crate::flakes::{self, Flaky, RUNS};
use crate::output::Output;
use crate::plan::{self, Harness, Tier};
use crate::report;
use crate::run::Runner;

/// A runner whose program `node` is this script.
fn runner_of(folder: &Path, script: &str) -> Runner {
    // A file that this process has written is busy as long as a child of another thread holds it open.
    std::fs::write(folder.join("script"), script).unwrap();
    let installed = std::process::Command::new("install").args(["script", "node"]).current_dir(folder).status();
    assert!(installed.unwrap().success());
    let artifact = Artifact { target: "node".to_owned(), executable: folder.join("node"), package: folder.to_owned() };
    Runner { artifacts: vec![artifact], logs: folder.to_owned(), given: Vec::new(), grace: Duration::from_millis(200) }
}

/// Runs a tier whose failing tests have these verdicts, and each of which ends with `again` when it runs alone.
/// Returns whether the tier has failed, how many tests are flaky, and how many ran again.
fn judged(verdicts: &[&str], again: u8) -> (bool, usize, usize) {
    let folder = tempfile::tempdir().unwrap();
    let records = verdicts.iter().enumerate().map(|(at, verdict)| format!("echo 'bko-record t{at} 1.5 {verdict}'\n"));
    let script = format!(
        "#!/bin/sh\nif [ \"$1\" = --exact ]; then\necho $2 >>again\n\
         echo 'test result: ok. {} passed; {again} failed;'; exit {again}\nfi\n\
         {}echo 'test result: FAILED. 7 passed; {} failed;'; exit 101\n",
        1 - again,
        records.collect::<String>(),
        verdicts.len()
    );
    let runner = runner_of(folder.path(), &script);
    let tier = &plan::part("helm3").unwrap()[0][0][0];
    let mut outcomes = [runner.run(tier, "node", &[]).unwrap()];
    let flaky = flakes::run_late_tests_again(&runner, &mut outcomes).unwrap();
    let again = std::fs::read_to_string(folder.path().join("again")).unwrap_or_default();
    (outcomes[0].has_failed, flaky.len(), again.lines().count())
}

#[test]
#[ignore = "needs util-linux; run make test"]
fn only_a_few_missed_deadlines_run_again_and_only_once() {
    assert_eq!(judged(&["late", "late", "late"], 0), (false, 3, 3));
    assert_eq!(judged(&["late"], 1), (true, 0, 1), "late twice");
    assert_eq!(judged(&["late", "final"], 0), (true, 0, 0), "a broken assertion");
    assert_eq!(judged(&["late"; 4], 0), (true, 0, 0), "too many");
    assert_eq!(judged(&[], 0), (true, 0, 0), "a tier that did not come up");
}

#[test]
#[ignore = "needs util-linux; run make test"]
fn a_tier_that_hangs_is_stopped_with_all_that_it_has_started() {
    let folder = tempfile::tempdir().unwrap();
    // Neither minds SIGTERM, and the child, which holds the lock, has a session of its own.
    let script = "#!/bin/sh\ntrap '' TERM\necho 'bko-record t 1.5 late'; echo 'test result: FAILED. 0 passed; 1 failed;'\n\
                  setsid flock lock sh -c 'touch held; exec sleep 3600' &\nwait\n";
    let runner = runner_of(folder.path(), script);
    let ordinary = &plan::others()[0][0][0];
    // A busy machine may need more than one try to start the child in time.
    let mut outcomes = [1, 4, 16, 64]
        .into_iter()
        .map(|seconds| Tier { deadline: Duration::from_secs(seconds), ..ordinary.clone() })
        .map(|tier| [runner.run(&tier, "node", &[]).unwrap()])
        .find(|_| folder.path().join("held").exists())
        .unwrap();
    assert!(flakes::run_late_tests_again(&runner, &mut outcomes).unwrap().is_empty());
    assert!(outcomes[0].has_failed && report::verdict(&outcomes[0]).contains("stopped at its deadline"));
    assert!(!folder.path().join("node-again-0.log").exists(), "it has run again");
    let free = std::process::Command::new("flock").args(["--wait=60", "lock", "true"]).current_dir(&folder).status();
    assert!(free.unwrap().success(), "its child still runs");
}

#[test]
#[ignore = "needs root and util-linux; run make test"]
fn only_marked_tests_get_root_and_tools() {
    let folder = tempfile::tempdir().unwrap();
    let script = r#"#!/bin/sh
        case "$*" in *--ignored*) echo marked ;; *) echo unmarked ;; esac
        if [ "$(id -u)" = 0 ]; then echo root; fi
        if [ -e /usr/bin/unshare ]; then echo tools; fi"#;
    let mut runner = runner_of(folder.path(), script);
    runner.artifacts[0].target = "it".to_owned();
    let tier = plan::every_tier().into_iter().find(|tier| tier.name == "it").unwrap();
    let outcome = runner.run(&tier, "it", &[]).unwrap();
    assert_eq!(std::fs::read_to_string(outcome.log).unwrap(), "unmarked\nmarked\nroot\ntools\n");
}

#[test]
fn a_test_may_be_flaky_once_in_twenty_runs() {
    for (green_between, is_repeated) in [(0, true), (RUNS - 2, true), (RUNS - 1, false)] {
        let folder = tempfile::tempdir().unwrap();
        let history = folder.path().join("history");
        let run = |names: &[&str]| {
            let flaky: Vec<_> = names.iter().map(|name| Flaky { name: (*name).to_owned(), log: "".into() }).collect();
            flakes::remember(&history, &Vec::from_iter(&flaky)).unwrap()
        };
        assert!(run(&["node::a", "node::bb"]).is_empty());
        (0..green_between).for_each(|_| assert!(run(&[]).is_empty()));
        assert_eq!(run(&["node::b", "node::a"]), Vec::from_iter(is_repeated.then_some("node::a")), "{green_between}");
    }
}

#[test]
fn each_harness_tells_the_times_of_its_tests() {
    for (harness, first, second) in [
        (Harness::Libtest, "test a ... ok <2.000s>", "test b ... FAILED <3.000s>"),
        (Harness::Testkit, "test a ... bko-record a 2.000 final", "bko-record b 3.000 final"),
        (Harness::Sequential, "test a   ... ok", "test b   ... "),
    ] {
        let mut output = Output::default();
        for (line, at) in [(first, 2), (second, 5), ("test result: FAILED. 11 passed; 1 failed; 3 ignored", 5)] {
            output.read(harness, line, Duration::from_secs(at));
        }
        assert_eq!(output.times, [("a".to_owned(), 2.0), ("b".to_owned(), 3.0)], "{harness:?}");
        assert_eq!((output.passed, output.failed), (11, 1));
    }
}

#[test]
fn each_tier_has_a_budget_and_is_told_when_it_is_over() {
    let tiers: Vec<Tier> = plan::every_tier().into_iter().filter(|tier| tier.part.is_none()).collect();
    assert!(tiers.iter().all(|tier| tier.budget().is_some()) && tiers.len() == plan::BUDGETS.len());
    let all: u64 = tiers.iter().filter_map(Tier::budget).sum();
    assert!(all <= 2 * 30 * 60, "the budgets have {all} s; move variants to a part");
    let told =
        |used| report::spent(Duration::from_secs(used), Some(40)).split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!([told(40), told(41)], ["40 40", "41 40 over its budget"]);
}

#[test]
fn a_program_or_a_tier_that_the_plan_lacks_is_named() {
    assert_eq!(plan::forgotten(["it", "dashboard", "node"].into_iter()), ["dashboard"]);
    let mut stages = plan::others();
    assert!(plan::select(&mut stages, &["nod".to_owned()]).unwrap_err().to_string().contains("\"nod\""));
    plan::select(&mut stages, &["cluster".to_owned()]).unwrap();
    assert_eq!(Vec::from_iter(stages.iter().flatten().flatten().map(|tier| tier.name)), ["cluster-serial", "cluster"]);
}
