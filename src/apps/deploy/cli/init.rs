//! `app init`. Shell.

use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use bko_apps_core::{root, validate};
use clap::Args;
use serde_json::{Value, json};

use super::file;
use crate::cli::session::Cli;
use crate::import::choice::{Databases, RunsAs};
use crate::import::summary::RootNeed;
use crate::import::{self, Imported, Note, Request, choice};
use crate::ops::{Outcome, failed, refused, usage};

const PATH: &str = file::NAMES[0];
/// A mounted folder with more files is too large to be carried over anyway.
const MOST_LISTED: usize = 1000;
/// How deep a Compose file is looked for, and among how many files and folders.
const DEEPEST: usize = 5;
const MOST_SEARCHED: usize = 100_000;

#[derive(Args)]
pub(crate) struct InitArgs {
    /// The app's name [default: the name in the imported file, or the folder's name]
    name: Option<String>,
    /// Read this app.json, heroku.yml, fly.toml, render.yaml or Compose file. Give it twice for two that belong together
    #[arg(long, value_name = "FILE")]
    from: Vec<String>,
    /// Import only this service of a Compose file or a render.yaml, with those of the same image and their databases
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// Run this database of a Compose file or a template from its own image, instead of as an add-on
    #[arg(long, value_name = "SERVICE", conflicts_with = "blank")]
    as_process: Vec<String>,
    /// Replace this database by an add-on, even if that lacks something. MySQL then becomes MariaDB
    #[arg(long, value_name = "SERVICE", conflicts_with = "blank")]
    as_addon: Vec<String>,
    /// Do not import another platform's files
    #[arg(long, conflicts_with_all = ["from", "service"])]
    blank: bool,
    /// Convert this template of the catalogue, instead of the folder's files. `app templates` lists them
    #[arg(long, value_name = "NAME", conflicts_with_all = ["from", "service", "blank"])]
    template: Option<String>,
}

pub(crate) async fn run(cli: &Cli, args: InitArgs) -> Outcome {
    if let Some(found) = file::NAMES.iter().find(|name| file::is_ours(Path::new(name))) {
        return Err(refused(format!("{found} already exists")).hint("edit it, or delete it first"));
    }
    let here = std::env::current_dir()?;
    let folder = here.file_name().unwrap_or_default().to_string_lossy().to_lowercase().replace(['_', '.', ' '], "-");
    let databases = databases(&args)?;
    let name = args.name.or(cli.app.clone());
    if let Some(template) = &args.template {
        let name = name.unwrap_or(folder);
        let converted = crate::import::cli::convert(cli, template, &name, databases).await?;
        write(&name, &converted.text)?;
        return crate::import::cli::show_written(cli, template, &name, &converted.summary);
    }
    let from = Vec::from_iter(args.from.iter().map(|file| {
        let path = Path::new(file);
        path.strip_prefix(&here).or(path.strip_prefix(".")).unwrap_or(path).display().to_string()
    }));
    let mut request = Request {
        from: &from,
        service: args.service.as_deref(),
        databases,
        name: name.as_deref(),
        default_name: &folder,
        list: Some(&files_below),
        is_executable: Some(&is_executable),
        is_standalone: false,
    };
    let mut imported = if args.blank { Ok(None) } else { import::import(&request, &load) };
    let nested = if !args.blank && matches!(imported, Ok(None)) { compose_files(&here) } else { Vec::new() };
    let chosen = import::choose_nested(&nested, &load);
    if !chosen.is_empty() {
        request.from = &chosen;
        imported = import::import(&request, &load);
    }
    let hint = "fix the file, choose another one with --from FILE, or skip the import with --blank";
    match imported.map_err(|why| usage(why).hint(hint))? {
        Some(imported) => {
            write(&imported.name, &imported.text)?;
            show(cli, &imported)
        }
        None if args.service.is_some() => Err(usage("--service: this folder has no Compose file and no render.yaml")),
        None if !request.databases.0.is_empty() => {
            Err(usage("--as-process and --as-addon: this folder has no Compose file"))
        }
        None => {
            let name = name.unwrap_or(folder);
            write(&name, &file::template(&name))?;
            let next = format!("run `bko-install app create {name}` and `bko-install app deploy`");
            let mut unread = if args.blank { Vec::new() } else { import::unread(&nested, &load) };
            unread.extend_from_slice(&nested);
            let mut text = format!("{}Wrote {PATH}. Commit it, and {next}.", choice::of_files(&unread));
            let mut json = json!({"app": name, "file": PATH});
            // Most apps of Heroku have no app.json.
            let notes = if args.blank { Vec::new() } else { import::classic::notes(&file::template(&name), &load) };
            if !notes.is_empty() {
                text = format!("{}\n{text}", import::report(&notes).trim_start());
                json["notes"] = notes.iter().map(note_as_json).collect();
            }
            if !unread.is_empty() {
                json["unread"] = json!(unread);
            }
            cli.show(&json, &text)
        }
    }
}

fn databases(args: &InitArgs) -> Outcome<Databases> {
    if args.as_process.iter().any(|service| args.as_addon.contains(service)) {
        return Err(usage("--as-process and --as-addon name the same service"));
    }
    let processes = args.as_process.iter().map(|service| (service.clone(), RunsAs::Process));
    let addons = args.as_addon.iter().map(|service| (service.clone(), RunsAs::Addon));
    Ok(Databases(processes.chain(addons).collect()))
}

/// A link that leads nowhere, or a file in a folder that may not be entered, is there and cannot be read.
fn load(path: &str) -> Option<io::Result<Vec<u8>>> {
    let is_missing = |error: io::Error| matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory);
    (!Path::new(path).symlink_metadata().is_err_and(is_missing))
        .then(|| std::fs::File::open(path).and_then(file::bytes))
}

fn is_executable(path: &str) -> bool {
    std::fs::metadata(path).is_ok_and(|file| file.permissions().mode() & 0o100 != 0)
}

fn files_below(folder: &str) -> Vec<String> {
    let entries = ignore::WalkBuilder::new(folder).standard_filters(false).build().flatten();
    let files = entries.filter(|entry| entry.depth() > 0 && entry.path().is_file());
    let paths = files.filter_map(|entry| Some(entry.path().strip_prefix(folder).ok()?.to_string_lossy().into_owned()));
    paths.take(MOST_LISTED).collect()
}

/// The Compose files below a folder, without those that are hidden, ignored by Git or part of a dependency.
fn compose_files(top: &Path) -> Vec<String> {
    let is_own = |entry: &ignore::DirEntry| entry.file_name() != "node_modules" && entry.file_name() != "vendor";
    let entries = ignore::WalkBuilder::new(top).max_depth(Some(DEEPEST)).filter_entry(is_own).build().flatten();
    let files = entries.take(MOST_SEARCHED).filter(|entry| entry.file_type().is_some_and(|kind| kind.is_file()));
    import::candidates(files.filter_map(|entry| Some(entry.path().strip_prefix(top).ok()?.to_str()?.to_owned())))
}

fn write(name: &str, text: &str) -> Outcome {
    validate::name(name).map_err(|why| usage(why).hint(choice::of_name(name)))?;
    let written = std::fs::File::create_new(PATH).and_then(|mut out| out.write_all(text.as_bytes()));
    written.map_err(|error| failed(format!("cannot write {PATH}: {error}")))
}

fn show(cli: &Cli, imported: &Imported) -> Outcome {
    let Imported { name, read, unread, notes, required, image, summary, .. } = imported;
    let needs_root = imported.needs_root || summary.as_ref().is_some_and(|summary| summary.root != RootNeed::No);
    let mut text = format!("Read {}.\n", read.join(" and "));
    text += &choice::of_files(unread);
    text += &import::report(notes);
    text.extend(summary.iter().map(|summary| format!("\n{summary}")));
    if summary.is_some() {
        text += &format!("\nFrom now on, edit {PATH}: a deploy reads neither the Compose file nor .env.\n");
    }
    text += &format!("\nWrote {PATH}. Commit it, and run:\n");
    if needs_root || !required.is_empty() {
        text += "  bko-install app create\n";
    }
    if needs_root {
        text += &format!("  {}\n", root::consent(name));
    }
    if !required.is_empty() {
        let pairs = Vec::from_iter(required.iter().map(|name| format!("{name}=…")));
        text += &format!("  bko-install app config set {}\n", pairs.join(" "));
    }
    text += "  bko-install app deploy";
    text.extend(image.iter().map(|image| format!(" --image {image}")));
    let ports = summary.iter().flat_map(|summary| &summary.ports);
    text.extend(ports.map(|open| format!("\n  bko-install app grant-port {} --app {name}", open.port)));
    let mut json = json!({
        "app": name, "file": PATH, "read": read, "unread": unread, "required": required, "image": image,
        "notes": Vec::from_iter(notes.iter().map(note_as_json)),
    });
    if let Some(summary) = summary {
        json["summary"] = json!(summary);
    }
    cli.show(&json, &text)
}

fn note_as_json(note: &Note) -> Value {
    json!({"file": note.file(), "key": note.key(), "kind": note.kind, "advice": note.advice})
}
