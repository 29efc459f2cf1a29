//! What a person does about a migration that does not go on by itself. Pure.

use bko_base::shell::quote;
use bko_delivery_core::api::{annotation, condition};
use bko_delivery_core::migrations::{self, Step, request, survey};
use schemars::JsonSchema;
use serde::Serialize;

/// The states that need nobody.
const PASSING: [&str; 9] = [
    condition::APPLIED,
    migrations::PENDING,
    migrations::RUNNING,
    migrations::WAITING_FOR_LOWER,
    "LockHeld",
    "LockLost",
    "MutationRunning",
    "StatementRunning",
    "Suspended",
];

/// How a migration is mended.
#[derive(Serialize, JsonSchema)]
pub(super) struct MigrationRemedy {
    /// What to do, beside what its message says.
    advice: &'static str,
    /// Commands to choose from. A word in capitals is yours to fill in.
    commands: Vec<MigrationCommand>,
}

/// A command, and when it is the right one.
#[derive(Serialize, JsonSchema)]
struct MigrationCommand {
    /// When to run it.
    when: &'static str,
    /// The command line.
    command: String,
}

impl MigrationRemedy {
    pub(super) fn of(step: &Step) -> Option<Self> {
        let state = step.state().0;
        if PASSING.contains(&state) {
            return None;
        }
        let commands = decisions(step).into_iter().chain(other_commands(step));
        let commands = commands.map(|(when, command)| MigrationCommand { when, command }).collect();
        Some(Self { advice: advice(state), commands })
    }
}

fn advice(state: &str) -> &'static str {
    match state {
        "ExecutionFailed" => "fix the migration's SQL; the migration is retried within 10 minutes",
        "OutcomeUnknown" => "check in the database whether the statement took effect, and record the outcome",
        "ChecksumMismatch" | "Renamed" => {
            "restore the SQL, name or order that was applied, or accept the current version"
        }
        "OrderTaken" | "DuplicateOrder" => {
            "give the migration an unused order number; deploying one package twice in a cell also causes this"
        }
        "OutOfOrder" => "give the migration a higher order number, or allow it to run out of order",
        "BaselineRefused" => {
            "the ledger has an unfinished migration or a higher order number, so withdraw the baseline request"
        }
        "LedgerMissing" => {
            "record which migrations the database already has; if the database is empty, delete all its \
                 migrations and create them again"
        }
        survey::OTHER_TOOL => {
            "stop using the other tool, and record which of these migrations the database already has"
        }
        "TableBusy" => "finish or terminate the long transaction that locks the table",
        "WaitingForHosts" | "MutationStuck" => {
            "start the host or fix the mutation, or abandon the statement and record the outcome"
        }
        _ => "fix the problem in the message, and the migration continues automatically",
    }
}

/// The decisions that the verbs would take now.
fn decisions(step: &Step) -> Vec<(&'static str, String)> {
    let (name, namespace) = (quote(step.name()), quote(step.namespace()));
    let command =
        |verb: &str, flag: &str| format!("bko-install migrate {verb} {name}{flag} -n {namespace} --reason WHY");
    let (can_resolve, has_failed) = (request::resolve(step, true).is_ok(), step.state().0 == "ExecutionFailed");
    let all = [
        (
            request::accept(step).is_ok(),
            "to record the current version as applied, without running it",
            command("accept", ""),
        ),
        (
            can_resolve && !has_failed,
            "if the statement took effect, continue after it",
            command("resolve", " --applied"),
        ),
        (can_resolve, "if the statement changed nothing, run it again now", command("resolve", " --failed")),
    ];
    all.into_iter().filter(|(applies, ..)| *applies).map(|(_, when, command)| (when, command)).collect()
}

fn other_commands(step: &Step) -> Vec<(&'static str, String)> {
    let (namespace, store) = (quote(step.namespace()), quote(step.place().0));
    let annotate =
        format!("kubectl annotate {} {} -n {namespace}", migrations::resource(step.engine).plural, quote(step.name()));
    let baseline = |what| survey::baseline(what, step);
    let by_order = ("if the database already has the schema up to an order number", baseline("ORDER"));
    match step.state().0 {
        "OutOfOrder" => {
            vec![(
                "to run the migration after one with a higher order number",
                format!("{annotate} {}=true", annotation::ALLOW_OUT_OF_ORDER),
            )]
        }
        "BaselineRefused" => vec![("to withdraw the request", format!("{annotate} {}-", annotation::REQUEST))],
        "LedgerMissing" => vec![by_order],
        survey::OTHER_TOOL => vec![
            ("to read the order number from that tool's table", baseline("--from TOOL")),
            by_order,
            ("if the database has none of these migrations, run them all", baseline("--none")),
        ],
        "Unreachable" | "TlsFailed" | "LoginFailed" | "DatabaseNotFound" | "Standby" | "LookupFailed" => {
            vec![(
                "to test the connection from your machine",
                format!("bko-install store check {store} -n {namespace}"),
            )]
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use bko_delivery_core::migrations::status::STALLING;
    use bko_delivery_core::migrations::{Body, Engine};
    use serde_json::json;

    use super::*;

    pub(in crate::api) fn step(state: &str) -> Step {
        let ready = json!({"type": "Ready", "status": "False", "reason": state, "message": "", "lastTransitionTime": "2030-01-01T00:00:00Z"});
        let body = json!({
            "metadata": {"name": "ids", "namespace": "dk"},
            "spec": {"store": "db", "database": "my sales", "order": 2, "sql": "SELECT 1"},
            "status": {"applied": state == "Applied", "queryId": "q", "conditions": [ready]},
        });
        Step { engine: Engine::Postgres, body: bko_base::json::from_value::<Body>(&body).unwrap().into() }
    }

    fn commands(state: &str) -> Vec<String> {
        MigrationRemedy::of(&step(state)).unwrap().commands.into_iter().map(|one| one.command).collect()
    }

    #[test]
    fn only_what_passes_by_itself_has_no_remedy() {
        for state in STALLING.into_iter().chain(["ExecutionFailed", "OfALaterVersion"]) {
            assert!(MigrationRemedy::of(&step(state)).is_some(), "{state}");
        }
        for state in ["Applied", "Running", "WaitingForLower", "Suspended"] {
            assert!(MigrationRemedy::of(&step(state)).is_none(), "{state}");
        }
    }

    #[test]
    fn the_commands_are_whole_and_those_that_the_state_allows() {
        let [applied, failed] =
            ["applied", "failed"].map(|flag| format!("bko-install migrate resolve ids --{flag} -n dk --reason WHY"));
        assert_eq!(commands("OutcomeUnknown"), [applied, failed.clone()]);
        assert_eq!(commands("ExecutionFailed"), [failed]);
        assert_eq!(commands("Renamed"), [request::command(&step("Renamed")).unwrap()]);
        assert_eq!(commands("LoginFailed"), ["bko-install store check db -n dk"]);
        assert!(commands("LedgerMissing")[0].contains(" --store db --database 'my sales' "));
        assert!(commands("OtherTool")[2].starts_with("bko-install migrate baseline --none -n dk "));
        assert!(commands("TooLarge").is_empty());
    }
}
