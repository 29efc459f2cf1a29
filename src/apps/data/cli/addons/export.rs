//! `app pg export`. Shell.

use std::path::{Path, PathBuf};

use bko_apps_core::bindings::AddonKind::{self, Postgres};
use clap::Args;
use serde_json::json;

use crate::cli::session::Cli;
use crate::data::api::sockets::{DumpFormat, EXPORT_DATABASE, ExportStart};
use crate::data::cli::download;
use crate::ops::{Outcome, usage};

#[derive(Args)]
pub(crate) struct ExportArgs {
    /// The database's name
    name: String,
    /// The file to write, or - for standard output. An existing file is replaced only when the dump is complete
    file: PathBuf,
    /// The format of the dump. Default: plain for a file that ends in .sql, else custom
    #[arg(long, value_enum)]
    format: Option<DumpFormat>,
}

/// Whether the name of a file promises a compression that no export has.
pub(super) fn is_named_compressed(file: &Path) -> bool {
    matches!(file.extension().and_then(|extension| extension.to_str()), Some("gz" | "bz2" | "xz" | "zst" | "zip"))
}

/// What the name of a file promises.
fn format_of(file: &Path, given: Option<DumpFormat>) -> Outcome<DumpFormat> {
    match file.extension().and_then(|extension| extension.to_str()) {
        _ if is_named_compressed(file) => Err(usage(format!("{} would not be compressed", file.display())).hint(
            "use a file name such as db.dump, which gives a compact format, or write to - and pipe the output \
                 to a compressor",
        )),
        Some("sql") => Ok(given.unwrap_or(DumpFormat::Plain)),
        _ => Ok(given.unwrap_or_default()),
    }
}

pub(super) async fn run(cli: &Cli, ExportArgs { name, file, format }: ExportArgs) -> Outcome {
    download::refuse_terminal(cli, &file, "a dump", "db.dump")?;
    let format = format_of(&file, format)?;
    save(cli, (Postgres, &name), &file, format).await
}

/// Writes a dump of a database to a file.
pub(super) async fn save(cli: &Cli, (kind, name): (AddonKind, &str), file: &Path, format: DumpFormat) -> Outcome {
    let call = cli.open().await?.call(EXPORT_DATABASE, &[kind.name(), name]);
    let Some(bytes) = download::save(cli, call, &ExportStart { format }, file).await? else { return Ok(()) };
    let text = format!("Exported {name} to {}, {}.", file.display(), bko_base::quantity::size(bytes));
    cli.show(&json!({"name": name, "file": file.to_string_lossy(), "format": format, "bytes": bytes}), &text)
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
