//! Migrations on real databases, in a sandbox without Kubernetes.

mod clickhouse;
mod common;
mod faults;
mod histories;
mod hosted;
mod outcomes;
mod postgres;
pub(crate) mod runner;
mod sessions;
mod support;
mod traces;

use bko_simulation::sql::{model, texts};
use bko_testkit::{Part, Test, test};
use support::Kind::{Current, Old, Pooled, Postgres};

/// Registers a function once for each kind of server, with a new database. CI has one kind of each dialect.
macro_rules! on {
    ($kinds:expr, $function:path) => {
        Vec::from($kinds.map(|kind| {
            let name = format!("{}::{kind:?}", stringify!($function));
            let run = move |servers| async move { $function(support::Database::new(&servers, kind).await?).await };
            if matches!(kind, Pooled | Old) { test(&name, run).variant() } else { test(&name, run) }
        }))
    };
}

/// For the tests that repeat.
fn soaked(tests: Vec<Test<support::Servers>>) -> Vec<Test<support::Servers>> {
    tests.into_iter().map(|test| test.also_in(Part::Soak)).collect()
}

fn variants(tests: Vec<Test<support::Servers>>) -> Vec<Test<support::Servers>> {
    tests.into_iter().map(Test::variant).collect()
}

pub(crate) fn tests() -> Vec<Test<support::Servers>> {
    let all = [Postgres, Pooled, Old, Current];
    let tests = [
        soaked(on!([Old], clickhouse::a_host_that_is_down_is_waited_for)),
        on!([Old, Current], clickhouse::a_look_lists_no_tables_and_knows_its_own_lock),
        on!([Old], clickhouse::a_mutation_is_waited_for),
        on!([Old, Current], clickhouse::a_setting_holds_for_its_file_also_after_a_stop),
        on!([Old], clickhouse::a_body_that_is_cut_short_does_not_run),
        on!([Old, Current], clickhouse::a_failure_halfway_is_not_retried),
        variants(on!([Current], clickhouse::a_list_that_fails_halfway_is_not_retried)),
        variants(on!([Current], clickhouse::a_long_alter_outlives_its_client)),
        variants(on!([Current], clickhouse::a_live_mutation_is_not_sent_again)),
        on!([Current], clickhouse::a_stuck_mutation_is_named),
        on!([Old, Current], outcomes::an_error_behind_the_status_200_is_an_error),
        on!([Postgres, Old, Current], outcomes::a_down_section_never_runs),
        on!([Postgres, Pooled], sessions::a_setting_holds_for_its_file_and_no_longer),
        on!([Postgres, Pooled], sessions::a_file_has_a_say_in_its_transaction),
        on!([Postgres], sessions::a_dump_gives_its_schema_and_keeps_the_timeout),
        on!([Postgres], sessions::a_transaction_timeout_ends_no_session),
        on!([Postgres, Pooled], hosted::migrations_and_ledger_follow_the_schema),
        on!([Postgres], hosted::a_history_that_began_in_public_goes_on_there),
        on!([Postgres], hosted::default_grants_do_not_open_the_ledger).into_iter().map(Test::guard).collect(),
        on!([Old], hosted::a_replicated_database_gets_a_ledger_without_a_path),
        on!(all, hosted::another_tool_s_table_is_read),
        on!([Postgres, Pooled], histories::every_schema_is_searched_and_what_cannot_be_read_counts),
        on!([Old, Current], histories::clickhouse_is_searched),
        on!([Postgres, Pooled], postgres::an_invalid_index_is_named_and_resolved),
        on!([Postgres], postgres::a_rolled_back_transaction_is_not_skipped),
        on!([Postgres, Pooled], postgres::a_waiting_alter_lets_others_read),
        on!([Postgres, Pooled], postgres::a_file_is_one_transaction_and_leaves_no_setting),
        on!([Postgres, Pooled], postgres::an_index_build_outlives_its_client),
        on!([Postgres], postgres::a_standby_is_named_and_passed_over),
        on!([Postgres, Old], common::each_failure_to_connect_has_its_reason),
        on!(all, common::two_clusters_run_each_statement_once),
        soaked(on!(all, common::one_of_eight_wins_the_lock)),
        on!(all, common::a_secret_arrives_whole_and_is_never_told).into_iter().map(Test::guard).collect(),
        on!([Postgres, Old], common::a_restored_ledger_is_the_truth),
        soaked(on!([Postgres, Current], common::the_server_splits_as_we_do)),
        variants(soaked(on!(all, traces::the_model_answers_as_the_server_does))),
        soaked(on!(all, faults::every_form_survives_every_fault)),
        variants(soaked(on!(all, faults::random_kills_repeat_nothing))),
        on!(all, faults::a_frozen_holder_is_refused),
        vec![test!(faults::a_server_is_killed_in_between).variant().serial()],
    ];
    tests.into_iter().flatten().collect()
}
