//! How `build` and `bake` end: the exit code, and the file of `--result-file`.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::Write as _;
use std::process::ExitCode;

use anyhow::Context as _;
use bko_base::error::usage;
use bko_engine::cli::exit::{self, Code, Failure};
use bko_engine::cli::{Global, block_on};
use bko_runtime::os::Stop;
use serde_json::{Value, json};

use super::args::RunArgs;
use crate::client::builder::FindError;
use crate::client::{ApiError, BuildError, DialError, ProgressPrinter};

/// Runs a build, which returns the builder's exit code, and reports how it ended.
pub(crate) fn run(
    args: &RunArgs,
    global: &Global,
    build: impl AsyncFnOnce(&ProgressPrinter) -> Result<u8, Failure>,
) -> ExitCode {
    let json = args.result_file.is_some() && args.progress.as_deref() == Some("rawjson");
    let printer = if json { ProgressPrinter::json(global.quiet) } else { ProgressPrinter::new(global.quiet) };
    let build = || {
        let ended = block_on(build(&printer));
        if !matches!(ended, Ok(code) if exit_reason(code) != "BuilderFailed") {
            printer.repeat_pages();
        }
        ended
    };
    let run = || {
        let Some(path) = &args.result_file else { return build() };
        let unwritable = || format!("--result-file cannot be written: \"{}\"", path.display());
        // Emptied first, so that a build that is killed leaves no result of an earlier one.
        let mut file = File::create(path).with_context(unwritable).map_err(|error| Failure::new(Code::Usage, error))?;
        let ended = build();
        let (mut result, pages) = (document(&ended), printer.pages());
        if !pages.is_empty() {
            result["dashboardUrls"] = pages.into();
        }
        if let Err(error) = writeln!(file, "{result}") {
            // The build's own error would be lost with the file.
            let _ = exit::finish(ended.map(drop));
            return Err(anyhow::Error::new(error).context(unwritable()).into());
        }
        ended.map_err(|failure| if json { Failure::silent(failure.code) } else { failure })
    };
    run().map_or_else(|failure| exit::finish(Err(failure)), ExitCode::from)
}

/// Writes the result of a command line that cannot be parsed, so that an earlier result is not taken for it.
pub(crate) fn report_refusal(verb: &str, words: &[OsString], error: &clap::Error) {
    if !matches!(verb, "build" | "bake") {
        return;
    }
    // The whole error may quote a secret.
    let why = error.kind().as_str().unwrap_or("wrong usage");
    let failure = usage(format!("cannot parse the command line: {why}")).hint("see standard error for the argument");
    let result = document(&Err(failure));
    for path in result_files(words) {
        // The command fails anyway, and prints why.
        let _ = File::create(path).and_then(|mut file| writeln!(file, "{result}"));
    }
}

/// The values of `--result-file`. clap cannot find them, because it stops at the first wrong word.
fn result_files(words: &[OsString]) -> Vec<&OsStr> {
    let own: Vec<&OsStr> = words.iter().map(OsString::as_os_str).take_while(|word| *word != "--").collect();
    let joined = own.iter().copied().filter_map(|word| word.to_str()?.strip_prefix("--result-file=")).map(OsStr::new);
    let apart = own.windows(2).filter(|pair| pair[0] == "--result-file").map(|pair| pair[1]);
    joined.chain(apart.filter(|value| !value.as_encoded_bytes().starts_with(b"-"))).collect()
}

/// The result. It is an interface: docs/farm/ci.md.
fn document(ended: &Result<u8, Failure>) -> Value {
    let failure = match ended {
        Ok(code) => return json!({"ok": *code == 0, "reason": exit_reason(*code), "exitCode": code}),
        Err(failure) => failure,
    };
    let mut chain: Vec<_> = failure.error.iter().flat_map(anyhow::Error::chain).map(ToString::to_string).collect();
    // Some libraries repeat their cause in their own words.
    chain.dedup_by(|cause, error| error.contains(cause.as_str()));
    let error = json!({"message": chain.first(), "causes": chain.get(1..), "hint": failure.hint});
    json!({"ok": false, "reason": failure_reason(failure), "exitCode": failure.code as u8, "error": error})
}

fn exit_reason(code: u8) -> &'static str {
    match code {
        0 => "Succeeded",
        _ if [Stop::Interrupt, Stop::Terminate, Stop::HangUp].map(Stop::code).contains(&code) => "Interrupted",
        _ => "BuilderFailed",
    }
}

fn failure_reason(Failure { code, error, .. }: &Failure) -> &'static str {
    match error.as_ref().and_then(anyhow::Error::downcast_ref) {
        _ if *code == Code::Usage => "InvalidInput",
        Some(BuildError::Refused { source: ApiError::Refused { status, .. }, .. })
            if matches!(status.as_u16(), 401 | 403) =>
        {
            "Unauthorized"
        }
        Some(BuildError::Refused { .. } | BuildError::Endpoint(_)) => "RouteFailed",
        Some(BuildError::NotInTime { .. }) => "RouteTimeout",
        Some(BuildError::Dial { source, .. }) => match source {
            DialError::Resolve { .. } => "DaemonUnresolved",
            DialError::NotTrusted { .. } | DialError::Refused { .. } => "CertificateRefused",
            DialError::Away { .. } => "DaemonUnreachable",
        },
        None if error.as_ref().is_some_and(anyhow::Error::is::<FindError>) => "NoBuilder",
        _ => "Failed",
    }
}
