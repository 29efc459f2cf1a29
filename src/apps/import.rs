//! The files of another platform → a `shpyrd.yaml`, and a note on each key that it lacks. Pure: the caller reads the
//! files.
//!
//! The reader of a format takes [`Node`]s out of a [`Source`], and writes them into the [`Plan`]. What no reader has
//! taken or named is named at the end, so no key is lost in silence. A Compose project also gets an [`account`] of all
//! its parts, from which its [`Summary`] says whether it is whole.

pub(crate) mod account;
mod amounts;
pub(crate) mod api;
pub(crate) mod catalogue;
pub(crate) mod choice;
pub(crate) mod classic;
pub(crate) mod cli;
mod compose;
mod emit;
mod fly;
mod folder;
mod heroku;
mod node;
mod note;
mod placeholder;
mod plan;
mod render;
mod secret;
mod source;
pub(crate) mod summary;
mod wiring;
mod words;

use std::collections::BTreeMap;

use bko_apps_core::foreign_files::{self, Format};
use indexmap::IndexSet;

use self::choice::Databases;
pub(crate) use self::compose::project::others::{candidates, choose_nested};
use self::compose::project::{Project, found, others};
use self::folder::{Folder, IsExecutable, List, Load, load_text};
use self::node::Node;
pub(crate) use self::note::{Note, report};
use self::plan::{Plan, Volume};
use self::source::Source;
pub(crate) use self::summary::Summary;

/// What the user has chosen.
#[derive(Default)]
pub(crate) struct Request<'a> {
    /// The files to read, instead of those that are found.
    pub(crate) from: &'a [String],
    /// Which of several services is the app.
    pub(crate) service: Option<&'a str>,
    /// Which databases of a Compose file stay processes, and which become add-ons.
    pub(crate) databases: Databases,
    /// The app's name. It wins over that of the files.
    pub(crate) name: Option<&'a str>,
    /// The name if there is no other.
    pub(crate) default_name: &'a str,
    /// Lists the files of a mounted folder.
    pub(crate) list: Option<List<'a>>,
    /// Tells whether a mounted file has the executable bit.
    pub(crate) is_executable: Option<IsExecutable<'a>>,
    /// Whether the result must work without the folder: mounted files are written into it, and nothing is built.
    pub(crate) is_standalone: bool,
}

/// What has become of the files.
pub(crate) struct Imported {
    pub(crate) name: String,
    /// The text of `shpyrd.yaml`.
    pub(crate) text: String,
    pub(crate) read: Vec<String>,
    /// The other foreign files of the folder.
    pub(crate) unread: Vec<String>,
    pub(crate) notes: Vec<Note>,
    /// The config vars that a deploy waits for.
    pub(crate) required: Vec<String>,
    /// What runs, if nothing is built.
    pub(crate) image: Option<String>,
    /// Whether the file asks for root.
    pub(crate) needs_root: bool,
    /// What a deploy will run and publish, if the files describe a stack.
    pub(crate) summary: Option<Summary>,
}

/// A stack whose settings need no other file.
pub(crate) struct Converted {
    /// The text of `shpyrd.yaml`.
    pub(crate) text: String,
    pub(crate) summary: Summary,
}

#[cfg(test)]
fn from_files(name: &str, files: &BTreeMap<String, String>) -> Result<Converted, String> {
    convert(name, files, Databases::default())
}

/// Converts a Compose file or a template for the app `name`. `files` maps relative paths to their text.
pub(crate) fn convert(name: &str, files: &BTreeMap<String, String>, databases: Databases) -> Result<Converted, String> {
    let load = |path: &str| files.get(path).map(|text| Ok::<_, std::io::Error>(text.as_bytes().to_vec()));
    let list = |folder: &str| {
        let inside = files.keys().filter_map(|path| folder::relative(folder, path));
        Vec::from_iter(inside.map(str::to_owned))
    };
    let request = Request { name: Some(name), databases, list: Some(&list), is_standalone: true, ..Request::default() };
    match import(&request, &load)? {
        Some(Imported { text, summary: Some(summary), .. }) => Ok(Converted { text, summary }),
        _ => Err("expected a Compose file with the name compose.yaml or docker-compose.yml".into()),
    }
}

/// None if there is no foreign file. `load` gives a file by its path from the current folder.
pub(crate) fn import(request: &Request<'_>, load: Load<'_>) -> Result<Option<Imported>, String> {
    let sources = sources(request, load)?;
    (!sources.is_empty()).then(|| translate(&sources, request, load)).transpose()
}

/// The folder's other foreign files. An `app.json` that seems to be another tool's is one, since that is a guess.
pub(crate) fn unread(read: &[String], load: Load<'_>) -> Vec<String> {
    unread_in(&Folder::of("", None, load), read, load)
}

fn unread_in(folder: &Folder<'_>, read: &[String], load: Load<'_>) -> Vec<String> {
    let mut names = Vec::from_iter(foreign_files::find(|name| load_text(load, name)).into_iter().map(|(name, _)| name));
    if !names.contains(&"app.json") && load("app.json").is_some() {
        names.push("app.json");
    }
    let all = IndexSet::<_>::from_iter(names.into_iter().map(str::to_owned).chain(others::all(folder)));
    all.into_iter().filter(|name| !read.contains(name)).collect()
}

/// Whether an `app.json` has no setting, so that a Compose project says more about the app.
fn only_describes(folder: &Folder<'_>, file: &str) -> bool {
    let descriptive = ["name", "description", "repository", "logo", "keywords", "website", "success_url"];
    let top = serde_json::from_str::<serde_json::Value>(&folder.mounted_text(file).unwrap_or_default());
    top.is_ok_and(|top| top.as_object().is_some_and(|keys| keys.keys().all(|key| descriptive.contains(&key.as_str()))))
}

/// The files that belong together.
fn sources(request: &Request<'_>, load: Load<'_>) -> Result<Vec<Source>, String> {
    let mut files = Vec::from_iter(request.from.iter().map(String::as_str));
    if files.is_empty() {
        let mut folder = Folder::of("", None, load);
        folder.is_standalone = request.is_standalone;
        folder.list = request.list;
        files = match *foreign_files::find(|name| load_text(load, name)) {
            [(app, Format::AppJson), (manifest, Format::HerokuYml), ..] => vec![app, manifest],
            [] | [(_, Format::Compose), ..] => return found::choose(&folder),
            [(file, Format::AppJson), ..] if only_describes(&folder, file) => match found::choose(&folder) {
                Ok(project) if !project.is_empty() => return Ok(project),
                _ => vec![file],
            },
            [(file, _), ..] => vec![file],
        };
    }
    let read = |file: &str| {
        let text = load_text(load, file).ok_or_else(|| format!("file {file} does not exist"))?;
        Source::parse(file, &text.map_err(|error| format!("cannot read {file}: {error}"))?)
    };
    files.into_iter().map(read).collect()
}

fn translate(sources: &[Source], request: &Request<'_>, load: Load<'_>) -> Result<Imported, String> {
    let mut folder = Folder::of(sources.first().map_or("", |source| &source.file), request.service, load);
    folder.databases.clone_from(&request.databases);
    folder.list = request.list;
    folder.is_executable = request.is_executable;
    folder.is_standalone = request.is_standalone;
    let chosen = Vec::from_iter(sources.iter().map(|source| source.file.clone()));
    let is_compose = sources.iter().all(|source| source.format == Format::Compose);
    let project = is_compose.then(|| Project::load(sources, &folder)).transpose()?;
    // A project has its own copies of the chosen files.
    let sources = project.as_ref().map_or_else(|| Vec::from_iter(sources), |project| project.sources().collect());
    let read = chosen.iter().chain(sources.iter().map(|source| &source.file));
    let read = Vec::from_iter(IndexSet::<_>::from_iter(read).into_iter().cloned());
    let mut plan = Plan::new(&read);
    let planned = match &project {
        Some(project) => compose::read(project, &folder, &mut plan),
        None => plan_by(&sources, &folder, &mut plan),
    };
    folder.check()?;
    planned.map_err(|why| format!("{}: {why}", chosen.join(" and ")))?;
    let unread = unread_in(&folder, &read, load);
    if request.from.is_empty() && !request.is_standalone {
        match (&project, sources.first()) {
            (Some(project), _) => others::name_routes(project, &folder, &mut plan),
            (None, Some(first)) => others::name_project(&first.top(), &Folder::of("", None, load), &mut plan),
            (None, None) => {}
        }
    }
    let mut imported = plan.finish(request, sources.into_iter().flat_map(Source::notes).collect());
    if imported.image.is_none() && imported.summary.is_none() {
        imported.notes.extend(classic::notes(&imported.text, load));
    }
    Ok(Imported { read, unread, ..imported })
}

fn name_procfile(top: &Node<'_>, folder: &Folder<'_>) {
    if folder.exists("Procfile") {
        top.remark("a build also reads the Procfile, so its process types run too; delete it if it is stale");
    }
}

/// Reads any format but Compose.
fn plan_by(sources: &[&Source], folder: &Folder<'_>, plan: &mut Plan) -> Result<(), String> {
    let tops = Vec::from_iter(sources.iter().map(|source| (source.format, source.top())));
    if folder.service.is_some() && !matches!(tops.first(), Some((Format::Render, _))) {
        return Err("there is only one app, so omit --service".into());
    }
    if !folder.databases.0.is_empty() {
        return Err("--as-process and --as-addon are only for a Compose file".into());
    }
    if let Some((Format::Fly | Format::Render, top)) = tops.first() {
        name_procfile(top, folder);
    }
    match tops.as_slice() {
        [(Format::Fly, top)] => fly::read(top, folder, plan),
        [(Format::Render, top)] => return render::read(top, folder, plan),
        [(Format::AppJson, app)] => heroku::read(Some(app), None, folder, plan),
        [(Format::HerokuYml, manifest)] => heroku::read(None, Some(manifest), folder, plan),
        [(Format::AppJson, app), (Format::HerokuYml, manifest)]
        | [(Format::HerokuYml, manifest), (Format::AppJson, app)] => {
            heroku::read(Some(app), Some(manifest), folder, plan);
        }
        _ => return Err("only app.json and heroku.yml, or Compose files, can be imported together".into()),
    }
    Ok(())
}

/// As `shpyrd.yaml` has one.
fn duration(seconds: u64) -> String {
    match seconds {
        1.. if seconds.is_multiple_of(3600) => format!("{}h", seconds / 3600),
        1.. if seconds.is_multiple_of(60) => format!("{}m", seconds / 60),
        _ => format!("{seconds}s"),
    }
}

#[cfg(test)]
mod tests;
