//! `cluster backups`: what a place holds, and whether a key opens it.

use std::path::PathBuf;

use bko_backup::{Archive, Identity, Index};
use bko_base::printable::printable;
use bko_base::table;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Global, Output, OutputArgs, report};
use serde::Serialize;

use crate::flags::InstallationArgs;
use crate::latest::Wanted;
use crate::outcome::Listed;
use crate::shelf::{self, Shelved, Source, SourceArgs};

/// List or verify archives.
#[derive(Debug, clap::Args)]
pub struct BackupsArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// Decrypt one archive with the private key in this file, and verify every entry against its index; - is standard
    /// input
    #[arg(long, short, value_name = "FILE")]
    identity: Option<PathBuf>,
    #[command(flatten)]
    installation: InstallationArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
}

/// The JSON output for an archive that was verified.
#[derive(Serialize)]
struct Verified {
    location: String,
    verified: bool,
    index: Index,
}

/// The JSON output for the contents of a backup location.
#[derive(Serialize)]
struct Listing {
    place: String,
    archives: Vec<ListingItem>,
    saves: Vec<ListingItem>,
}

/// An archive, or a save of changes, with the state of its record.
#[derive(Serialize)]
struct ListingItem {
    #[serde(flatten)]
    archive: Listed,
    state: &'static str,
}

pub(crate) async fn run(args: &BackupsArgs, global: &Global) -> Result<(), Failure> {
    let identities = args.identity.as_deref().map(Identity::read).transpose()?;
    let source =
        args.source.source(global, args.installation.namespace.as_deref(), &args.installation.bundle()).await?;
    let (wanted, output) = (args.source.archive.as_deref(), args.output.output);
    let Some(identities) = identities else { return list(&source, wanted, output).await };
    let (place, name) = source.choose(wanted, None, Wanted::default(), global).await?;
    let (index, location) = (Archive::verify(&place, &name, &identities).await?, place.locate(&name));
    if output == Output::Json {
        return report::print_json(&Verified { location, verified: true, index });
    }
    let rows = index.entries.iter().map(|it| [it.path.clone(), it.count.to_string(), it.digest.size.to_string()]);
    let entries = table::plain(["ENTRY", "COUNT", "BYTES"], rows);
    report::print(&format!("{entries}\n{} can be decrypted with this key, and is intact", printable(&location)))
}

async fn list(source: &Source, wanted: Option<&str>, output: Output) -> Result<(), Failure> {
    let mut all = shelf::list_all(&source.place).await?;
    let wanted = source.only.as_deref().or(wanted);
    all.retain(|shelved| wanted.is_none_or(|name| shelved.backup.name == name || shelved.listed().name == name));
    if output == Output::Json {
        let item = |shelved: &Shelved| ListingItem { archive: shelved.listed(), state: shelved.backup.state.word() };
        let archives = all.iter().filter(|it| !it.is_save).map(item).collect();
        let saves = all.iter().filter(|it| it.is_save).map(item).collect();
        return report::print_json(&Listing { place: source.place.to_string(), archives, saves });
    }
    if all.is_empty() {
        return report::print(&printable(&format!("{} contains no archives", source.place)));
    }
    let row = |shelved: &Shelved| {
        let it = shelved.listed();
        [it.name, format!("{:.0}", it.created), it.size.to_string(), shelved.backup.state.word().to_owned()]
    };
    report::print(&table::plain(["ARCHIVE", "CREATED", "BYTES", "STATE"], all.iter().map(row)))
}
