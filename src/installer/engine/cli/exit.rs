//! Exit codes, and how an error is printed.

use std::process::ExitCode;

pub use bko_base::error::{Code, Failure};

use super::report::{OutputError, complain};

/// Prints what went wrong to standard error and returns the process's exit code. A closed standard
/// output is not a failure, as for `--help`.
pub fn finish(result: Result<(), Failure>) -> ExitCode {
    let Err(failure) = result else { return ExitCode::SUCCESS };
    if failure.error.as_ref().is_some_and(is_unread) {
        return ExitCode::SUCCESS;
    }
    if let Some(error) = &failure.error {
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

fn is_unread(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| {
        let inner = cause.downcast_ref::<std::io::Error>().and_then(|error| error.get_ref());
        inner.and_then(|inner| inner.downcast_ref()).is_some_and(|error| matches!(error, OutputError::Closed))
    })
}
