//! Finds all faults in the manifests of a source folder. Pure.

use std::collections::BTreeMap;

use bko_base::fault::Fault;
use serde_json::Value;

use super::document::Document;
use super::{Contents, Files, Migration, ROOT, Store, contents, kind_at, references, resource, rules, schema};
use crate::api::Mode;
use crate::{model_files, spelling};

/// What lint found.
#[derive(Debug, Default)]
pub struct Report {
    /// What prevents a build.
    pub faults: Vec<Fault>,
    /// What the author should know.
    pub warnings: Vec<Fault>,
    /// What a deployment will need. `--strict` does not count it.
    pub notes: Vec<Fault>,
    /// The manifests. They hold placeholders if there are faults.
    pub linted: Linted,
}

/// What a build needs of the manifests.
#[derive(Debug, Default)]
pub struct Linted {
    /// The manifests.
    pub contents: Contents,
    /// The image that runs, with its variables. A semantic package has none.
    pub image: Option<String>,
}

/// Manifests, and in the same order the documents that they came from.
#[derive(Default)]
pub(super) struct Parsed {
    pub(super) contents: Contents,
    pub(super) stores: Vec<Store>,
    /// Kinds with a file that could not be parsed. It may define any name.
    pub(super) incomplete: Vec<&'static str>,
    documents: Vec<Document>,
}

/// Checks the files of the manifest layer and of `store/`. `is_zone` knows the time zones.
pub fn lint(files: &Files, is_zone: &dyn Fn(&str) -> bool) -> Report {
    let mut report = Report::default();
    let mut parsed = Parsed::of(files, &mut report.faults);
    rules::check(&parsed, files, is_zone);
    references::check(&parsed);
    let all = Migration::read(files, &mut report);
    let forward = crate::migrations::lint::forward(all, files, &mut report);
    parsed.contents.migrations = references::migrations(&parsed, forward, &mut report.faults);
    crate::migrations::lint::check_all(&parsed.contents, files, &mut report);
    model(parsed.contents.transform.spec.mode, files, &mut report);
    let image = references::image(&parsed);
    for document in parsed.documents {
        report.faults.extend(document.faults.into_inner());
        report.warnings.extend(document.warnings.into_inner());
    }
    if report.faults.is_empty() {
        // What passes here must pass the limits of every reader.
        report.faults.extend(Contents::read(files).err());
    }
    report.faults.sort();
    Report { linted: Linted { contents: parsed.contents, image }, ..report }
}

/// Checks `semantic/` as the controller will.
fn model(mode: Option<Mode>, files: &Files, report: &mut Report) {
    let below = files.iter().filter_map(|(path, bytes)| Some((path.strip_prefix(model_files::FOLDER)?, bytes.len())));
    let faults = model_files::faults(below);
    match mode {
        Some(Mode::Semantic) => report.faults.extend(faults),
        // The deployment chooses the mode, and the other modes do not read the folder.
        None => report.notes.extend(
            faults.into_iter().map(|fault| Fault::of(fault.place, format!("for mode semantic, {}", fault.message))),
        ),
        Some(_) => {}
    }
}

impl Parsed {
    pub(super) fn of(files: &Files, faults: &mut Vec<Fault>) -> Self {
        let (mut parsed, mut schemas) = (Self::default(), BTreeMap::new());
        for (path, bytes) in files {
            let Some(kind) = kind_at(path) else { continue };
            let schema = schemas.entry(kind).or_insert_with(|| schema::of_kind(kind));
            if let Err(fault) = parsed.add_file(path, bytes, kind, schema) {
                faults.push(fault);
                parsed.incomplete.push(kind);
            }
        }
        parsed
    }

    fn add_file(&mut self, path: &str, bytes: &[u8], kind: &'static str, schema: &Value) -> Result<(), Fault> {
        contents::values(path, bytes)?;
        let text = contents::decode(path, bytes)?;
        let (documents, faults) = bko_base::document::parse(path, &text);
        faults.into_iter().next().map_or(Ok(()), Err)?;
        if path == ROOT && documents.len() != 1 {
            return Err(Fault::of(ROOT, format!("expected one Transform, found {} documents", documents.len())));
        }
        let mut spelt = spelling::documents(&text);
        for mut parsed in documents {
            let mut value = parsed.value.take();
            if let Some(found) = value["kind"].as_str().filter(|found| *found != kind) {
                let message = format!("kind: expected {kind} in this file{}", home(found));
                return Err(Fault::at(path, parsed.line(&["kind"]), message));
            }
            let document = Document::new(path, kind, parsed);
            for field in resource::respelt(&value, &spelt.next().unwrap_or_default()) {
                document.warn(&field, resource::RESPELT);
            }
            resource::conform(&mut value, schema, "", &document);
            if kind == "Store" {
                // This file reaches no cluster, but its copies in the cells do.
                let faults = resource::spec_faults(kind, &value).into_iter();
                for (field, message) in faults.filter(|(field, _)| document.is_sound(field)) {
                    document.warn(&field, &format!("{message}; a cell would reject this Store"));
                }
            } else if kind == "DataSet" && value["spec"].get("dev").is_some() {
                document.warn("spec.dev", "the field has no effect; bko-install loads no sample data");
            }
            let added = match kind {
                "Store" => bko_base::json::from_value(&value)
                    .map(|store| self.stores.push(store))
                    .map_err(|error| error.to_string()),
                _ => self.contents.add(kind, value),
            };
            added.map_err(|message| Fault::of(path, message))?;
            self.documents.push(document);
        }
        Ok(())
    }

    pub(super) fn documents(&self, kind: &'static str) -> impl Iterator<Item = &Document> {
        self.documents.iter().filter(move |document| document.kind == kind)
    }

    /// The document of the Transform, if it could be parsed.
    pub(super) fn root(&self) -> Option<&Document> {
        self.documents("Transform").next()
    }
}

/// Where a manifest belongs that is in the wrong file.
fn home(kind: &str) -> &'static str {
    match kind {
        "DataSet" => "; a DataSet is not a package: it belongs in dataset/ of a Transform, or in stores/ of a cell",
        "Connector" => "; a Connector belongs in connector/ of a Transform",
        "Store" => "; a Store belongs in store/ of a Transform, or in stores/ of a cell",
        "Transform" => "; a Transform belongs in the dk.yaml of its own folder",
        _ => "",
    }
}
