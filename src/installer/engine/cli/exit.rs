//! Exit codes, and how an error is printed: as text on standard error, and with `--json` also on standard output.

use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};

pub use bko_base::error::{Code, Failure};
use bko_base::printable;
use serde_json::{Map, Value, json};

use super::report::{OutputError, complain, print};

/// Whether the command line asks for JSON. Like standard output, this belongs to the process.
static IS_JSON: AtomicBool = AtomicBool::new(false);

/// Says whether [`finish`] also prints errors as JSON.
pub(crate) fn set_json(is_json: bool) {
    IS_JSON.store(is_json, Ordering::Relaxed);
}

/// The result of a verb that has failed, and has already explained that on standard error.
#[derive(Debug, thiserror::Error)]
#[error("{}", .fields.get("message").and_then(Value::as_str).unwrap_or("the operation failed"))]
struct Explained {
    fields: Map<String, Value>,
}

/// The failure of a verb that has printed `error: …` itself. The fields of `result` become part of the JSON error, and
/// its `reason` and `message` replace the general ones.
pub fn with_result(result: Value, hint: Option<String>) -> Failure {
    let fields = if let Value::Object(fields) = result { fields } else { Map::new() };
    Failure { hint, ..Failure::new(Code::Failed, Explained { fields }) }
}

/// The one form that every failure has for programs.
pub fn json(failure: &Failure) -> Value {
    let reason = if failure.code == Code::Interrupted { json!("Interrupted") } else { json!(failure.reason()) };
    let message = match &failure.error {
        Some(error) => format!("{error:#}"),
        None if failure.code == Code::Interrupted => "interrupted".into(),
        None => "the operation failed".into(),
    };
    let mut form =
        json!({"event": "failed", "ok": false, "reason": reason, "message": message, "exitCode": failure.code as u8});
    if let Some(Explained { fields }) = failure.error.as_ref().and_then(anyhow::Error::downcast_ref::<Explained>) {
        for (name, value) in fields.iter().filter(|(name, _)| !["event", "ok", "exitCode"].contains(&name.as_str())) {
            form[name.as_str()] = value.clone();
        }
    }
    if let Some(hint) = &failure.hint {
        form["hint"] = json!(hint);
    }
    if let Some(problem) = failure.cause().filter(|problem| !problem.names.is_empty()) {
        form["names"] = json!(problem.names);
    }
    form
}

/// Prints what went wrong and returns the process's exit code. A closed standard output is not a failure, as for
/// `--help`.
pub fn finish(result: Result<(), Failure>) -> ExitCode {
    let Err(failure) = result else { return ExitCode::SUCCESS };
    if failure.error.as_ref().is_some_and(is_unread) {
        return ExitCode::SUCCESS;
    }
    // A code without an error is the verdict of a report, which must stay the only document.
    if failure.error.is_some() || failure.code == Code::Interrupted {
        print_json(&failure);
    }
    if let Some(error) = failure.error.as_ref().filter(|error| !error.is::<Explained>()) {
        let mut said = error.to_string();
        complain(&format!("error: {said}"));
        for cause in error.chain().skip(1).map(ToString::to_string) {
            // Some libraries repeat their cause in their own words.
            if !said.contains(&cause) {
                complain(&format!("caused by: {cause}"));
            }
            said += &cause;
        }
    }
    if let Some(hint) = &failure.hint {
        complain(&format!("\nhint: {hint}"));
    }
    ExitCode::from(failure.code as u8)
}

/// Ends the process for a command line that cannot be parsed, or that asks for help.
pub(crate) fn with_usage(error: &clap::Error) -> ! {
    if error.use_stderr() {
        let text = error.render().to_string();
        let first = text.strip_prefix("error: ").unwrap_or(&text).split("\n\n").next().unwrap_or_default();
        let message = Vec::from_iter(first.split_whitespace()).join(" ");
        let tip = text.lines().find_map(|line| line.trim().strip_prefix("tip: "));
        print_json(&bko_base::error::usage(message).hint(tip.unwrap_or("--help shows the verbs and flags")));
    }
    error.exit()
}

fn print_json(failure: &Failure) {
    if IS_JSON.load(Ordering::Relaxed) {
        // A failure to print must not hide the original failure.
        let _ = print(&printable::json(&json(failure).to_string()));
    }
}

fn is_unread(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| {
        let inner = cause.downcast_ref::<std::io::Error>().and_then(|error| error.get_ref());
        inner.and_then(|inner| inner.downcast_ref()).is_some_and(|error| matches!(error, OutputError::Closed))
    })
}

#[cfg(test)]
mod tests {
    use bko_base::error::{Reason, because};

    use super::*;

    #[test]
    fn a_refusal_and_a_failed_result_have_the_same_form() {
        assert_eq!(
            json(&because(Reason::Forbidden, "you may not").hint("ask")),
            json!({"event": "failed", "ok": false, "reason": "Forbidden", "message": "you may not", "hint": "ask",
                "exitCode": 6})
        );
        let result = json!({"event": "other", "app": "shop", "reason": "CrashLoop", "message": "it crashes"});
        assert_eq!(
            json(&with_result(result, Some("fix it".into()))),
            json!({"event": "failed", "ok": false, "reason": "CrashLoop", "message": "it crashes", "hint": "fix it",
                "exitCode": 1, "app": "shop"})
        );
        assert_eq!(json(&Failure::silent(Code::Interrupted))["reason"], "Interrupted");
    }
}
