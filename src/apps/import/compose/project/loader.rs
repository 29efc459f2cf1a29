//! Follows `include` and `extends` from the chosen files. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use bko_apps_core::settings_file::source::join;
use bko_base::printable;
use bko_base::value::did_you_mean;
use serde_json::{Value, json};

use super::super::examples;
use super::super::interpolation::Dotenv;
use super::paths::{self, Mover, parent};
use super::scopes::{self, Scope};
use super::{MOST_FILES, Part, Project, at, at_mut, defined, items, unnamed};
use crate::import::Folder;
use crate::import::source::{self, Source};

/// Keys and items of all files, with those that `extends` repeats.
const MOST_VALUES: usize = 100_000;
/// Services that extend each other.
const LONGEST_CHAIN: usize = 16;
const KEYS_OF_INCLUDE: [&str; 3] = ["path", "project_directory", "env_file"];

/// The project that a file belongs to: that of the chosen files, or an included one.
#[derive(Clone)]
struct Context {
    /// The folder of its relative paths, from the current folder.
    folder: String,
    scope: usize,
}

struct Loader<'l> {
    folder: &'l Folder<'l>,
    /// The folder of the first file.
    root: String,
    project: Project,
    scopes: Vec<Scope>,
    parsed: BTreeMap<String, Rc<Source>>,
    /// The files whose `include` is being followed.
    open: Vec<String>,
    /// The files, the folder and the env files of each included project. One that is reached twice counts once.
    included: BTreeSet<(Vec<String>, String, Vec<String>)>,
    values: usize,
    remarks: Vec<String>,
}

pub(super) fn load(chosen: &[Source], folder: &Folder<'_>) -> Result<Project, String> {
    let Some(first) = chosen.first().filter(|_| chosen.len() <= MOST_FILES) else {
        return Err(format!("expected 1 to {MOST_FILES} Compose files"));
    };
    let root = parent(&first.file);
    let mut loader = Loader {
        folder,
        root: root.clone(),
        project: Project::default(),
        scopes: Vec::new(),
        parsed: BTreeMap::new(),
        open: Vec::new(),
        included: BTreeSet::new(),
        values: 0,
        remarks: Vec::from_iter(first.why_chosen.clone()),
    };
    let scope = loader.scope(&Dotenv::default(), &root, &first.env_files);
    let context = Context { folder: root, scope };
    for (position, source) in chosen.iter().enumerate() {
        let value = unnamed::with_builds(source, chosen, folder, &loader.scopes[scope].dotenv, &mut loader.remarks);
        let part = loader.file(&Rc::new(source.with(value)), &context)?;
        if position == 0 {
            loader.project.first = part;
        }
    }
    let Loader { mut project, scopes, mut remarks, .. } = loader;
    project.dotenv = scopes::unite(&mut project.parts, &scopes, &mut remarks);
    for remark in &remarks {
        project.top().get("services").remark(remark);
    }
    Ok(project)
}

impl Loader<'_> {
    /// Reads the variables of a project in `folder`, and returns their position. Those of `outer` win.
    fn scope(&mut self, outer: &Dotenv, folder: &str, env_files: &[String]) -> usize {
        let default = [paths::inside(folder, ".env")];
        let wanted = if env_files.is_empty() { default.as_slice() } else { env_files };
        // Compose skips a folder called `.env`, which is often a virtual environment of Python.
        let (present, missing): (Vec<_>, Vec<_>) = wanted.iter().cloned().partition(|path| self.folder.is_file(path));
        let mut dotenv = outer.with_files(self.folder, &present);
        let mut read = Vec::<String>::new();
        for path in &missing {
            // Such a project is often started with the `.env` above it, or at the top of the repository.
            let above = || {
                examples::find_above(self.folder, &default[0])
                    .or_else(|| examples::find(self.folder, ".env"))
                    .filter(|_| self.scopes.is_empty() && present.is_empty())
            };
            match examples::find(self.folder, path).or_else(above) {
                Some(example) => {
                    dotenv.add_examples(self.folder, &example);
                    read.extend((!read.contains(&example)).then_some(example));
                }
                None if env_files.is_empty() => {}
                None => self.remarks.push(format!("{path} is not here, so the variables that it sets are unset")),
            }
        }
        for (name, _) in dotenv.all().iter().filter(|(name, value)| value.has_gap && outer.get(name).is_none()) {
            self.remarks.push(format!("{name} in .env needs a variable that is not set there"));
        }
        self.scopes.push(Scope { dotenv, folder: folder.to_owned(), examples: read });
        self.scopes.len() - 1
    }

    /// Adds a file after those that it includes, and returns its position.
    fn file(&mut self, source: &Rc<Source>, context: &Context) -> Result<usize, String> {
        let first_included = self.project.layers.len();
        self.open.push(source.file.clone());
        for (index, entry) in items(at(&source.value, "include")).iter().enumerate() {
            self.include(entry, &format!("{}: include[{index}]", source.file), context)?;
        }
        self.open.pop();
        for (name, _) in defined(&source.value, "services").filter(|(_, keys)| !at(keys, "extends").is_null()) {
            let bases = self.bases(source, name, context, first_included)?;
            self.project.bases.insert((source.file.clone(), name.clone()), bases);
        }
        let mut value = source.value.clone();
        if let Some(top) = value.as_object_mut().filter(|_| !self.open.is_empty()) {
            top.shift_remove("name");
        }
        let part = self.add(source.with(value), context)?;
        self.project.layers.push(part);
        Ok(part)
    }

    fn add(&mut self, mut source: Source, context: &Context) -> Result<usize, String> {
        self.values += source::count(&source.value);
        if self.values > MOST_VALUES {
            return Err(format!("{}: the project has more than {MOST_VALUES} values in all its files", source.file));
        }
        let dotenv = &self.scopes[context.scope].dotenv;
        Mover { from: &context.folder, to: &self.root, dotenv }.move_all(&mut source.value);
        self.project.parts.push(Part { source, scope: context.scope });
        Ok(self.project.parts.len() - 1)
    }

    fn text(&self, written: &Value, place: &str, context: &Context) -> Result<String, String> {
        let written = written.as_str().ok_or_else(|| format!("{place}: expected a text"))?;
        let text = self.scopes[context.scope].dotenv.expand(written);
        let unknown = || format!("{place}: this uses a secret or a variable that is not set; set it in .env");
        text.plain().filter(|_| !text.has_secret).ok_or_else(unknown)
    }

    /// A path as seen from the current folder.
    fn path(&self, written: &Value, place: &str, context: &Context) -> Result<String, String> {
        let path = self.text(written, place, context)?;
        if paths::is_remote(&path) {
            return Err(format!("{place}: a remote file is not read; copy it into the repository"));
        }
        join(&context.folder, &path).filter(|_| !path.starts_with('~')).ok_or_else(|| {
            let path = printable::line(&path, 200);
            format!("{place}: {path} is outside the current folder; run `app init` in a folder that has all files")
        })
    }

    fn parse(&mut self, path: &str, place: &str) -> Result<Rc<Source>, String> {
        if let Some(source) = self.parsed.get(path) {
            return Ok(Rc::clone(source));
        }
        if self.parsed.len() >= MOST_FILES {
            return Err(format!("{place}: the project includes and extends more than {MOST_FILES} files"));
        }
        let missing = || format!("{place}: file {} does not exist", printable::line(path, 200));
        let source = Rc::new(Source::parse_compose(path, &self.folder.text(path).ok_or_else(missing)?)?);
        self.parsed.insert(path.to_owned(), Rc::clone(&source));
        Ok(source)
    }

    fn include(&mut self, entry: &Value, place: &str, outer: &Context) -> Result<(), String> {
        let has_other_key =
            entry.as_object().is_some_and(|keys| keys.keys().any(|it| !KEYS_OF_INCLUDE.contains(&&**it)));
        let paths_of = |written: &Value| -> Result<Vec<String>, String> {
            let named = items(written).iter().filter(|path| **path != "/dev/null");
            named.map(|path| self.path(path, place, outer)).collect()
        };
        let files = paths_of(if entry.is_object() { &entry["path"] } else { entry })?;
        let Some(first) = files.first().filter(|_| !has_other_key) else {
            return Err(format!("{place}: expected a path, or `path` with `project_directory` and `env_file`"));
        };
        let folder = paths_of(&entry["project_directory"])?.pop().unwrap_or_else(|| parent(first));
        let env_files = paths_of(&entry["env_file"])?;
        if let Some(again) = files.iter().find(|file| self.open.contains(file)) {
            return Err(format!("{place}: the files include each other: {} → {again}", self.open.join(" → ")));
        }
        if !self.included.insert((files.clone(), folder.clone(), env_files.clone())) {
            return Ok(());
        }
        if self.included.len() > MOST_FILES {
            return Err(format!("{place}: the project includes more than {MOST_FILES} others"));
        }
        let variables = self.scopes[outer.scope].dotenv.clone();
        let context = Context { scope: self.scope(&variables, &folder, &env_files), folder };
        let first_part = self.project.parts.len();
        for file in &files {
            let source = self.parse(file, place)?;
            self.file(&source, &context)?;
        }
        self.add_contexts(first_part, &context.folder);
        Ok(())
    }

    /// A build without a `context` has the folder of its own project. The project's parts begin at `first_part`.
    fn add_contexts(&mut self, first_part: usize, folder: &str) {
        let mut builds = BTreeMap::<String, Vec<(usize, String)>>::new();
        for layer in self.project.layers.iter().filter(|layer| **layer >= first_part) {
            let source = &self.project.parts[*layer].source;
            for (name, _) in defined(&source.value, "services") {
                let bases = self.project.bases.get(&(source.file.clone(), name.clone())).into_iter().flatten();
                let inherited = bases.flat_map(|base| {
                    defined(&self.project.parts[*base].source.value, "services").map(|(name, _)| (*base, name.clone()))
                });
                builds.entry(name.clone()).or_default().extend(inherited.chain([(*layer, name.clone())]));
            }
        }
        for places in builds.into_values() {
            let build = |(part, name): &(usize, String)| {
                at(at(at(&self.project.parts[*part].source.value, "services"), name), "build")
            };
            let has_context = places.iter().map(build).any(|build| build.is_string() || !build["context"].is_null());
            let Some((part, name)) = places.iter().find(|place| !has_context && build(place).is_object()) else {
                continue;
            };
            let top = &mut self.project.parts[*part].source.value;
            let build = at_mut(top, "services").and_then(|all| at_mut(at_mut(all, name)?, "build"));
            if let Some(build) = build {
                build["context"] = paths::way(&self.root, folder).into();
            }
        }
    }

    /// Adds a copy of each service that `name` extends, so that every use of a service has its own record of notes.
    /// The layers from `first_included` on are those that the file includes.
    fn bases(
        &mut self,
        file: &Rc<Source>,
        name: &str,
        own: &Context,
        first_included: usize,
    ) -> Result<Vec<usize>, String> {
        let (mut source, mut name, mut context) = (Rc::clone(file), name.to_owned(), own.clone());
        let (mut chain, mut bases) = (vec![format!("{name} of {}", source.file)], Vec::new());
        loop {
            let extends = at(at(at(&source.value, "services"), &name), "extends").clone();
            if extends.is_null() {
                return Ok(bases);
            }
            let place = printable::line(&format!("{}: services.{name}.extends", source.file), 300);
            name = self.text(if extends.is_object() { &extends["service"] } else { &extends }, &place, &context)?;
            if !extends["file"].is_null() {
                let path = self.path(&extends["file"], &place, &context)?;
                (source, context.folder) = (self.parse(&path, &place)?, parent(&path));
            }
            let link = format!("{name} of {}", source.file);
            if chain.contains(&link) {
                let chain = printable::line(&format!("{} → {link}", chain.join(" → ")), 500);
                return Err(format!("{place}: the services extend each other: {chain}"));
            }
            if chain.len() > LONGEST_CHAIN {
                return Err(format!("{place}: more than {LONGEST_CHAIN} services extend each other"));
            }
            chain.push(link);
            if Rc::ptr_eq(&source, file) {
                let included = self.included_service(&name, first_included)?;
                if !included.is_empty() && at(&source.value, "services").get(&name).is_none() {
                    return Ok([included, bases].concat());
                }
                // The file may also override what it includes, and then its own keys come last.
                bases
                    .splice(0..0, included.iter().copied().chain([self.add(only(&source, &name, &place)?, &context)?]));
            } else {
                bases.insert(0, self.add(only(&source, &name, &place)?, &context)?);
            }
        }
    }

    /// Copies of all that defines a service in the layers from `first_layer` on.
    fn included_service(&mut self, name: &str, first_layer: usize) -> Result<Vec<usize>, String> {
        let mut copies = Vec::new();
        for layer in &self.project.layers[first_layer..] {
            let part = &self.project.parts[*layer];
            let bases = self.project.bases.get(&(part.source.file.clone(), name.to_owned())).into_iter().flatten();
            let bases = bases.map(|base| &self.project.parts[*base]);
            copies.extend(bases.map(|base| (base.source.with(base.source.value.clone()), base.scope)));
            copies.extend(only(&part.source, name, "").ok().map(|source| (source, part.scope)));
        }
        // Their paths are moved already.
        let folder = self.root.clone();
        copies.into_iter().map(|(source, scope)| self.add(source, &Context { folder: folder.clone(), scope })).collect()
    }
}

/// A file with nothing but this service.
fn only(source: &Source, name: &str, place: &str) -> Result<Source, String> {
    let Some(mut keys) = at(at(&source.value, "services"), name).as_object().cloned() else {
        let names = Vec::from_iter(defined(&source.value, "services").map(|(name, _)| name.as_str()));
        let suggestion = did_you_mean(name, names.into_iter());
        return Err(format!("{place}: {} has no service {}{suggestion}", source.file, printable::line(name, 80)));
    };
    keys.shift_remove("extends");
    Ok(source.with(json!({"services": {name: keys}})))
}
