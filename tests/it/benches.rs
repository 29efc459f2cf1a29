//! How the benches measure and report.

use std::pin::pin;
use std::process::Command;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bko_testkit::bench::report::Table;

const LONG: Duration = Duration::from_secs(3600);

/// Compares a side that repeats these figures with one that always gives 1, in three rounds at first.
/// Returns the table's rows, and the sides in the order of their turns.
fn compared(figures: &[f64], patience: Duration) -> (String, Vec<usize>) {
    let (mut table, mut turns) = (Table::new("test"), Vec::new());
    let measure = async |side: usize| {
        let round = turns.len() / 2;
        turns.push(side);
        anyhow::Ok(if side == 0 { figures[round % figures.len()] } else { 1.0 })
    };
    let rows = |table: &mut Table, [ours, theirs]: &[Vec<f64>; 2]| table.row("work", "s", ours, "peer", theirs);
    at_once(table.compare_within(3, patience, measure, rows)).unwrap();
    (table.body(), turns)
}

fn at_once<T>(work: impl Future<Output = T>) -> T {
    let work = pin!(work);
    match work.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("no side waits"),
    }
}

#[test]
fn a_narrow_row_gets_no_further_round() {
    let (rows, turns) = compared(&[1.0, 1.25, 0.75], LONG);
    assert_eq!(rows, "| work | 1.00 s | peer | 1.00 s | 1.00 | 0.75–1.25 |");
    assert_eq!(turns, [0, 1, 1, 0, 0, 1]);
}

#[test]
fn one_outlier_is_left_out_after_seven_rounds_in_which_the_sides_take_turns() {
    let (rows, turns) = compared(&[1.0, 3.0, 1.1, 0.9, 1.0, 0.8, 1.0], LONG);
    assert_eq!(rows, "| work | 1.00 s | peer | 1.00 s | 1.00 | 0.90–1.10 in 7 rounds |");
    assert_eq!(turns, [0, 1, 1, 0, 0, 1, 1, 0, 0, 1, 1, 0, 0, 1]);
}

#[test]
fn a_row_that_stays_wide_ends_after_fifteen_rounds_or_when_the_time_is_up() {
    assert_eq!(compared(&[1.0, 3.0], LONG).0, "| work | 1.00 s | peer | 1.00 s | 1.00 | 1.00–3.0 in 15 rounds |");
    let (rows, turns) = compared(&[1.0, 3.0], Duration::ZERO);
    assert_eq!((rows.as_str(), turns.len()), ("| work | 1.00 s | peer | 1.00 s | 1.00 | 1.00–3.0 |", 6));
}

#[test]
fn a_baseline_with_fewer_rounds_is_repeated() {
    let mut table = Table::new("test");
    assert!(table.row("work", "s", &[1.0], "peer", &[]).is_err());
    assert!(table.row("work", "s", &[1.0], "peer", &[1.0, 1.0]).is_err());
    table.row("work", "s", &[3.0, 3.0, 6.0], "peer", &[2.0, 4.0]).unwrap();
    assert_eq!(table.body(), "| work | 3.00 s | peer | 3.00 s | 1.00 | 0.75–3.0 |");
}

/// Makes a checkout with the benches `one` and `two`, whose table is the value of `FIGURE`, on a quiet machine.
const CHECKOUT: &str = r#"
mkdir -p benches/more docs/develop
printf '%s' "$1" >benches/run.sh
printf '[[bench]]\nname = "one"\n' >Cargo.toml
printf '[[bench]]\nname = "two"\n' >benches/more/Cargo.toml
printf '<!-- table: %s -->\n' machine one two >docs/develop/benchmarks.md
cargo() {
    shift 5
    echo "$*" >>calls
    [ "$1" != --no-run ] || return 0
    [ "$2" != "${FAILING-}" ] && printf '<!-- table: %s -->\n| %s |\n' "$2" "$FIGURE"
}
head() { echo "cpu 0 0 0 $(date +%s%N) 0 0 0 0"; }
sleep() { :; }
readelf() { :; }
export -f cargo head sleep readelf
run() { bash benches/run.sh /bin/true results "$@" >&2; }
"#;

/// Runs this script there. Returns the calls of Cargo, and then the figures on the page.
fn after(script: &str) -> Vec<String> {
    let (folder, mut bash) = (tempfile::tempdir().unwrap(), Command::new("bash"));
    let script = format!("{CHECKOUT}{script}\ncat calls; tail -n 4 docs/develop/benchmarks.md | grep -v table");
    bash.args(["-ec", &script, "test"]).arg(include_str!("../../benches/run.sh"));
    let output = bash.current_dir(&folder).env_clear().env("PATH", "/usr/bin:/bin").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

#[test]
#[ignore = "needs bash; run make test"]
fn a_whole_run_compiles_once_and_resumes_where_it_stopped() {
    let seen = after("FIGURE=1 FAILING=two run && exit 1; FIGURE=2 run; FIGURE=3 run");
    let first = ["--no-run --bench=one --bench=two", "--bench one", "--bench two"];
    assert_eq!(seen[..3], first);
    assert_eq!(seen[3..], ["--no-run --bench=two", "--bench two", "| 1 |", "| 2 |"]);
}

#[test]
#[ignore = "needs bash; run make test"]
fn a_named_bench_replaces_its_result_and_a_trial_does_not() {
    let trials = "BKO_BENCH_ROUNDS=1 run one; BKO_BENCH_DIVISOR=4 run one; KUBEBUILDER_ASSETS=other run one";
    let seen = after(&format!("FIGURE=1 run one; FIGURE=2 run one; export FIGURE=3; {trials}; run"));
    assert_eq!(seen[seen.len() - 4..], ["--no-run --bench=two", "--bench two", "| 2 |", "| 3 |"]);
}

#[test]
#[ignore = "needs bash; run make test"]
fn a_bench_gets_its_arguments_and_such_a_run_is_not_kept() {
    let seen = after("export FIGURE=1; run one -- wake; run -- wake && exit 1; FIGURE=2 run --");
    assert_eq!(seen[..3], ["--no-run --bench=one", "--bench one -- wake", "--no-run --bench=one --bench=two"]);
    assert_eq!(seen[3..], ["--bench one", "--bench two", "| 2 |", "| 2 |"]);
}
