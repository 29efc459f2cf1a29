//! `bko-install pkg lint`.

use std::path::PathBuf;

use bko_base::fault::Fault;
use bko_delivery_core::manifest;
use bko_engine::cli::{Global, Output, OutputArgs, report};
use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser as _};
use serde::Serialize;

use crate::cli::notifier;
use crate::ops::{Code, Failure, build};
use crate::package::source::{Source, folder_of};

/// Options of `pkg lint`.
#[derive(Debug, Args)]
pub struct LintArgs {
    /// Folder with dk.yaml, or that file
    #[arg(value_name = "DIR", default_value = ".", value_parser = PathBufValueParser::new().map(folder_of))]
    folder: PathBuf,
    /// Treat warnings as errors
    #[arg(long)]
    strict: bool,
    /// Print the JSON Schema of the manifests, for editors
    #[arg(long, conflicts_with_all = ["folder", "strict", "output"])]
    schema: bool,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct Finding<'a> {
    severity: &'static str,
    file: &'a str,
    line: Option<usize>,
    message: &'a str,
}

pub(super) fn run(args: LintArgs, global: &Global) -> Result<(), Failure> {
    if args.schema {
        return report::print(&format!("{:#}", manifest::schema()));
    }
    let mut found = Source::read(&args.folder).report;
    if args.strict {
        found.faults.append(&mut found.warnings);
    }
    if args.output.output == Output::Text {
        found.notes.iter().for_each(|note| report::message(global, &format!("note: {note}")));
        build::accept(&found, &notifier(global))?;
        report::message(global, &format!("{}: no errors", found.linted.contents.transform.metadata.name));
        return Ok(());
    }
    let mut findings = Vec::new();
    for (severity, all) in [("error", &found.faults), ("warning", &found.warnings)] {
        findings.extend(all.iter().map(|Fault { place, line, message }| Finding {
            severity,
            file: place,
            line: *line,
            message,
        }));
    }
    report::print_json(&findings)?;
    if found.faults.is_empty() { Ok(()) } else { Err(Failure::silent(Code::Usage)) }
}
