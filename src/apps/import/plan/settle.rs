//! Keeps those edits of a plan with which a deploy accepts the file, and names the others.

use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::api::AppSpec;
use bko_apps_core::config::{Config, RoutingMode};
use bko_apps_core::{settings_file, validate};
use bko_base::printable;
use serde_json::{Map, Value};

use super::counts::Counts;
use super::{Change, Edit, Plan};
use crate::import::note::{Kind, Note};
use crate::import::{Imported, Request, Summary, account, emit};

type Settings = Map<String, Value>;

/// The settings so far, and the edits that they cannot have, each with the reason.
#[derive(Default)]
struct Draft<'a> {
    settings: Settings,
    refused: Vec<(&'a Edit, String)>,
    notes: Vec<Note>,
    /// Whether a try leaves out the variables that earlier tries have admitted. They are most of a large file.
    is_brief: bool,
}

impl Edit {
    /// The key below one of these keys at the top that it changes.
    fn below(&self, tops: &[&str]) -> Option<&str> {
        let mut paths = self.changes.iter().map(|change| &change.path);
        paths.find(|path| path.len() > 1 && tops.contains(&path[0].as_str())).map(|path| path[1].as_str())
    }

    /// The process type that would be another thing without it, such as a job that never ends.
    fn defines(&self) -> Option<&str> {
        let is_vital = |change: &Change| {
            ["command", "schedule"].iter().any(|key| match change.path.get(2) {
                Some(own) => own == key,
                None => change.value.get(key).is_some(),
            })
        };
        let is_image = self.changes.iter().any(|change| change.path.get(2).is_some_and(|key| key == "image"));
        let name = self.below(&["processes"])?;
        (is_image || (name != validate::WEB && self.changes.iter().any(is_vital))).then_some(name)
    }
}

impl Plan {
    /// `notes` are those of the readers.
    pub(in crate::import) fn finish(self, request: &Request<'_>, mut notes: Vec<Note>) -> Imported {
        let mut settings = self.settle(&mut notes);
        let name = request.name.or(self.name.as_deref()).unwrap_or(request.default_name).to_owned();
        settings.extend([("name".into(), name.clone().into()), ("create".into(), true.into())]);
        let config = settings.get("config").and_then(Value::as_object).into_iter().flatten();
        let required = config.filter(|(_, var)| var["required"] == true && var["generate"] != true);
        let required: Vec<String> = required.map(|(name, _)| name.clone()).collect();
        let stack = self.is_stack.then(|| Value::Object(settings.clone()));
        let mut text = format!("# Generated from {}.\n", printable::line(&self.files.join(" and "), 200));
        text.extend(
            self.image.iter().map(|image| format!("# Deploy it with `bko-install app deploy --image {image}`.\n")),
        );
        text += &self.text(settings);

        notes.extend(self.notes);
        notes.extend(account::unclaimed(&self.parts, &notes));
        let mut said = BTreeSet::new();
        notes.retain(|note| said.insert(note.clone()));
        for note in &mut notes {
            note.advice = printable::line(&self.secrets.hide(&note.advice), 400);
        }
        let mut account = if stack.is_some() { account::entries(&self.parts, &notes) } else { Vec::new() };
        let names = account.iter_mut().flat_map(|entry| [&mut entry.service, &mut entry.attribute, &mut entry.item]);
        for name in names.flatten() {
            // In a key such as `A=b`, a value has slipped in.
            *name = printable::line(&self.secrets.hide(name.split_inclusive('=').next().unwrap_or_default()), 400);
        }
        let summary = stack.map(|settings| Summary {
            databases: self.databases,
            optional: self.optional,
            ..Summary::of(&settings, &required, account)
        });
        let Self { image, has_root: needs_root, .. } = self;
        Imported { name, text, read: Vec::new(), unread: Vec::new(), notes, required, image, needs_root, summary }
    }

    fn settle(&self, notes: &mut Vec<Note>) -> Settings {
        let mut edits = Vec::from_iter(self.edits.iter().filter(|edit| {
            let giver = self.giver(edit);
            notes.extend(giver.iter().map(|why| edit.origin.note(Kind::Needless, why)));
            giver.is_none()
        }));
        // Where a volume and more instances exclude each other, the data is what must stay.
        if !self.is_stack {
            edits.sort_by_key(|edit| edit.below(&["volumes"]).is_none());
        }
        let mut counts = Counts::default();
        edits.retain(|edit| counts.add(edit).map_err(|why| notes.push(edit.origin.note(Kind::Left, &why))).is_ok());
        loop {
            let draft = self.draft(&edits);
            let broken = BTreeSet::from_iter(draft.refused.iter().filter_map(|(edit, _)| edit.defines()));
            let is_of_broken = |edit: &Edit| edit.below(&["processes"]).is_some_and(|name| broken.contains(name));
            let refused = draft.refused.iter().filter(|(edit, _)| broken.is_empty() || is_of_broken(edit));
            notes.extend(refused.map(|(edit, why)| edit.origin.note(Kind::Left, why)));
            if broken.is_empty() {
                notes.extend(draft.notes);
                return draft.settings;
            }
            let waits = |edit: &Edit| {
                let mut orders = edit.changes.iter().filter(|it| it.path.get(2).is_some_and(|key| key == "after"));
                !is_of_broken(edit) && orders.any(|it| it.value.as_str().is_some_and(|name| broken.contains(name)))
            };
            for edit in edits.extract_if(.., |edit| waits(edit)) {
                notes.push(edit.origin.note(Kind::Left, "the process that it waits for was skipped; see `after`"));
            }
            for edit in edits.extract_if(.., |edit| is_of_broken(edit)) {
                if !draft.refused.iter().any(|(refused, _)| refused.origin == edit.origin) {
                    notes.push(
                        edit.origin.note(Kind::Left, "its process type was skipped; add that type to shpyrd.yaml"),
                    );
                }
            }
        }
    }

    /// Says so if an add-on gives the variable that an edit sets.
    fn giver(&self, edit: &Edit) -> Option<String> {
        let name = edit.below(&["env", "config"])?;
        let binding = self.bindings.iter().find(|binding| binding.variables().iter().any(|given| given == name))?;
        Some(format!("{binding} gives {name}"))
    }

    fn draft<'a>(&self, edits: &[&'a Edit]) -> Draft<'a> {
        let mut draft = Draft { is_brief: true, ..Draft::default() };
        // Only the whole file shows a fault of its variables together, such as their size.
        if !self.admit(&mut draft, edits, false) && self.check(draft.settings.clone()).is_err() {
            draft = Draft::default();
            self.admit(&mut draft, edits, false);
        }
        draft
    }

    /// Halves the edits until it has found those that are at fault, since each try parses the file. `has_fault` tells
    /// that one of them is known to be. Returns whether all are admitted.
    fn admit<'a>(&self, draft: &mut Draft<'a>, edits: &[&'a Edit], has_fault: bool) -> bool {
        match ((!has_fault || edits.len() <= 1).then(|| self.with(draft, edits)), edits) {
            (Some(Ok(settings)), _) => {
                draft.settings = settings;
                draft.notes.extend(edits.iter().filter_map(|edit| edit.note.clone()));
                return true;
            }
            (Some(Err(why)), [] | [_]) => draft.refused.extend(edits.first().map(|edit| (*edit, why))),
            _ => {
                let (first, second) = edits.split_at(edits.len() / 2);
                let is_in_second = self.admit(draft, first, false);
                self.admit(draft, second, is_in_second);
            }
        }
        false
    }

    fn with(&self, draft: &Draft<'_>, edits: &[&Edit]) -> Result<Settings, String> {
        let mut all = Value::Object(draft.settings.clone());
        for change in edits.iter().flat_map(|edit| &edit.changes) {
            // The reader of a stack has replaced the secrets of env files, and the others are in the Compose file.
            if !self.is_stack && self.has_secret(&change.value) {
                let advice =
                    "this seems to contain a secret; store the secret in a config var, and add the rest to shpyrd.yaml";
                return Err(advice.into());
            }
            change.apply(&mut all).ok_or_else(|| {
                format!("{} already has another value; choose one in shpyrd.yaml", change.path.join("."))
            })?;
        }
        let settings = all.as_object_mut().map(std::mem::take).unwrap_or_default();
        self.check(if draft.is_brief { without_known(&settings, &draft.settings) } else { settings.clone() })?;
        Ok(settings)
    }

    fn check(&self, settings: Settings) -> Result<(), String> {
        check(&settings_file::parse("", &self.text(settings)).map_err(|fault| fault.message)?.settings)
    }

    fn has_secret(&self, value: &Value) -> bool {
        match value {
            Value::String(text) => self.secrets.are_in(text),
            // A flag and its value are two words of a command.
            Value::Array(items) => {
                self.secrets.are_in(&Vec::from_iter(items.iter().filter_map(Value::as_str)).join(" "))
                    || items.iter().any(|item| self.has_secret(item))
            }
            Value::Object(map) => map.values().any(|value| self.has_secret(value)),
            _ => false,
        }
    }

    fn text(&self, mut settings: Settings) -> String {
        let hidden = self.descriptions.iter().map(|(name, text)| (name.clone(), self.secrets.hide(text)));
        let descriptions = BTreeMap::from_iter(hidden);
        for (name, var) in settings.get_mut("config").and_then(Value::as_object_mut).into_iter().flatten() {
            if let Some((var, text)) = var.as_object_mut().zip(descriptions.get(name)) {
                var.insert("description".into(), text.as_str().into());
            }
        }
        emit::file(&settings, &descriptions)
    }
}

/// The settings without those variables of processes that `known` has too. The first of each process stays, since a
/// process without any setting has another meaning.
fn without_known(settings: &Settings, known: &Settings) -> Settings {
    let mut brief = settings.clone();
    let known = known.get("processes").unwrap_or(&Value::Null);
    for (process, keys) in brief.get_mut("processes").and_then(Value::as_object_mut).into_iter().flatten() {
        let (mut is_first, known) = (true, &known[process]["env"]);
        if let Some(env) = keys.get_mut("env").and_then(Value::as_object_mut) {
            env.retain(|name, _| std::mem::take(&mut is_first) || known.get(name).is_none());
        }
    }
    brief
}

impl Change {
    /// None if the place has another value.
    fn apply(&self, settings: &mut Value) -> Option<()> {
        let mut place = settings;
        for key in &self.path {
            if place.is_null() {
                *place = Map::new().into();
            }
            place = place.as_object_mut()?.entry(key).or_insert(Value::Null);
        }
        match place {
            Value::Null if self.is_item => *place = vec![self.value.clone()].into(),
            Value::Array(items) if self.is_item => {
                items.extend((!items.contains(&self.value)).then(|| self.value.clone()));
            }
            _ => merge(place, &self.value)?,
        }
        Some(())
    }
}

fn merge(place: &mut Value, new: &Value) -> Option<()> {
    match (place, new) {
        (Value::Object(old), Value::Object(new)) => {
            new.iter().try_for_each(|(key, value)| merge(old.entry(key).or_insert(Value::Null), value))
        }
        (place @ Value::Null, _) => {
            place.clone_from(new);
            Some(())
        }
        (place, _) => (*place == *new).then_some(()),
    }
}

/// What a deploy checks, and what only the API server or the controller would find.
fn check(spec: &AppSpec) -> Result<(), String> {
    let mut config = Config::default();
    (config.routing.mode, config.routing.domain) = (RoutingMode::Edge, "apps.invalid".into());
    validate::spec(spec, &config).map_err(|problem| problem.message)?;
    let is_derived = |name: &String| spec.config.get(name).is_some_and(|var| var.generate || var.from.is_some());
    if let Some(twice) = spec.env.iter().find(|one| is_derived(&one.name)) {
        return Err(format!("{} already has another value; choose one in shpyrd.yaml", twice.name));
    }
    for (name, process) in &spec.processes {
        let most = process.autoscale.as_ref().map(|scale| scale.max).or(process.replicas).unwrap_or(1);
        if !(0..=1000).contains(&most) || process.autoscale.as_ref().is_some_and(|scale| scale.min < 1) {
            return Err(format!("processes.{name}: expected 0 to 1000 instances, and at least 1 for autoscale"));
        }
        if process.port.is_some_and(|port| !(1..=65535).contains(&port)) {
            return Err(format!("processes.{name}.port: expected 1 to 65535"));
        }
        if let Some(volume) = process.volumes.first().filter(|_| most > 1).map(|mount| &mount.name) {
            let remedy = format!("set volumes.{volume}.shared if the cluster has such storage");
            return Err(format!("a process with the volume {volume} can have only one instance; {remedy}"));
        }
    }
    Ok(())
}
