//! `app pg export`. Shell.

use std::io::{IsTerminal as _, Write};
use std::path::{Path, PathBuf};

use bko_api_client::{Received, Session};
use bko_apps_core::bindings::AddonKind::Postgres;
use bko_engine::cli::files::Replacement;
use bko_engine::cli::report;
use clap::Args;
use serde_json::json;

use crate::api::wire::{DumpFormat, ExportStart, NoDetails};
use crate::cli::remote::{self, Printer};
use crate::cli::session::Cli;
use crate::ops::{Outcome, failed, usage};

#[derive(Args)]
pub(in crate::cli) struct ExportArgs {
    /// Its name
    name: String,
    /// Where the dump goes; - for standard output. A file is replaced only by a whole dump
    file: PathBuf,
    /// What the dump is. Default: plain for a file that ends in .sql, else custom
    #[arg(long, value_enum)]
    format: Option<DumpFormat>,
}

/// What the name of a file promises.
fn format_of(file: &Path, given: Option<DumpFormat>) -> Outcome<DumpFormat> {
    match file.extension().and_then(|extension| extension.to_str()) {
        Some("gz" | "bz2" | "xz" | "zst" | "zip") => Err(usage(format!("{} would not be compressed", file.display()))
            .hint("name a file such as db.dump, which is compact, or write to - and pipe that to a compressor")),
        Some("sql") => Ok(given.unwrap_or(DumpFormat::Plain)),
        _ => Ok(given.unwrap_or_default()),
    }
}

pub(super) async fn run(cli: &Cli, ExportArgs { name, file, format }: ExportArgs) -> Outcome {
    let is_piped = file == Path::new("-");
    if is_piped && (cli.json || std::io::stdout().is_terminal()) {
        return Err(usage("a dump goes neither to a terminal nor beside JSON").hint("name a file, such as db.dump"));
    }
    let format = format_of(&file, format)?;
    let unwritable = |error| failed(format!("cannot write {}: {error}", file.display()));
    let mut target = (!is_piped).then(|| Replacement::new(&file, 0o600)).transpose().map_err(unwritable)?;
    let call = cli.open().await?.call("exportDatabase", &[Postgres.name(), &name])?;
    let work = async |session: &mut Session| match &mut target {
        Some(target) => receive(cli, session, target.writer()).await,
        None => receive(cli, session, &mut report::stdout()).await,
    };
    let bytes = remote::attend(call.connect(&ExportStart { format }).await?, work).await?;
    let Some(target) = target else { return Ok(()) };
    target.commit().map_err(unwritable)?;
    let text = format!("Exported {name} to {}, {}.", file.display(), bko_base::quantity::size(bytes));
    cli.show(&json!({"name": name, "file": file.to_string_lossy(), "format": format, "bytes": bytes}), &text)
}

async fn receive(cli: &Cli, session: &mut Session, to: &mut dyn Write) -> Outcome<u64> {
    let (mut count, mut errors) = (0, Printer::errors());
    loop {
        match remote::next::<NoDetails>(cli, session).await? {
            Received::Output(bytes) => count += to.write_all(&bytes).map(|()| bytes.len() as u64)?,
            Received::Errors(bytes) => errors.print(&bytes)?,
            Received::End(_) => return Ok(to.flush().map(|()| count)?),
            Received::Ready(_) | Received::Event(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dump_is_what_its_name_says() {
        let of = |file: &str, given| format_of(Path::new(file), given).ok();
        assert!([of("db.sql", None), of("db.dump", Some(DumpFormat::Plain))] == [Some(DumpFormat::Plain); 2]);
        assert!([of("db.dump", None), of("-", None)] == [Some(DumpFormat::Custom); 2]);
        assert!(of("db.sql.gz", Some(DumpFormat::Plain)).is_none());
    }
}
