//! Keys and forms that people write, and that an App does not have → those of an App, or a warning. Pure.

use crate::api::AppSpec;
use crate::{command, procfile, validate};
use bko_base::fault::Fault;
use serde_json::{Value, json};

use super::reader::Reader;

/// Keys of shpyrd below `build` that have no effect here.
pub(super) const OF_BUILD: [&str; 2] = ["stack", "workspace"];
const INSTEAD: [&str; 2] = [
    "the builder determines the base image; choose another builder with build.builder",
    "set build.context to the root of the workspace, such as ../..",
];
/// Keys of a process that stand for `resources.limits`.
pub(super) const LIMITS: [&str; 2] = ["cpu", "memory"];
/// They replace the variables of the script that follows `-c`.
const SHELLS: [&str; 6] = ["sh", "ash", "bash", "dash", "ksh", "zsh"];

fn remove(parent: &mut Value, key: &str) -> Option<Value> {
    parent.as_object_mut()?.shift_remove(key)
}

pub(super) fn translate(reader: &mut Reader<'_>, raw: &mut Value) -> Result<(), Fault> {
    if remove(raw, "catalog").is_some() {
        reader.warn(&["catalog"], "has no effect; set its inputs with `app config set`, and create its volumes");
    }
    if let Some(build) = raw.get_mut("build") {
        for (key, instead) in OF_BUILD.into_iter().zip(INSTEAD) {
            if remove(build, key).is_some() {
                reader.warn(&["build", key], &format!("has no effect; {instead}"));
            }
        }
        if build["builder"] == "shpyrd" {
            remove(build, "builder");
            reader.warn(&["build", "builder"], "\"shpyrd\" is not an image, so the installation's builder is used");
        }
    }
    if raw["bindings"].as_array().is_some_and(Vec::is_empty) {
        reader.warn(&["bindings"], "an empty list has no effect; use `app detach` to detach an add-on");
    }
    if let Some(enabled) = raw["globals"].as_bool() {
        raw["globals"] = json!({"disabled": !enabled});
    }
    if let Some(enabled) = raw["rehearsal"].as_bool() {
        raw["rehearsal"] = json!({"enabled": enabled});
    }
    if let Some(rehearsal) = raw.get_mut("rehearsal") {
        commands(reader, &["rehearsal"], rehearsal)?;
    }
    if let Some(Value::Array(callers)) = raw.get_mut("allow") {
        allow(reader, callers);
    }
    for (name, process) in raw.get_mut("processes").and_then(Value::as_object_mut).into_iter().flatten() {
        limits(reader, name, process)?;
        commands(reader, &["processes", name.as_str()], process)?;
    }
    Ok(())
}

/// `{project: a}` → `a`.
fn allow(reader: &mut Reader<'_>, callers: &mut Vec<Value>) {
    for (at, caller) in std::mem::take(callers).into_iter().enumerate() {
        match caller.as_object().filter(|keys| keys.len() == 1).and_then(|keys| keys.iter().next()) {
            Some((key, name)) if key == "project" => callers.push(name.clone()),
            Some((key, _)) if key == "platform" => {
                reader.warn(&["allow", &at.to_string()], "has no effect; only projects can be allowed to call an app");
            }
            _ => callers.push(caller),
        }
    }
}

fn limits(reader: &Reader<'_>, name: &str, process: &mut Value) -> Result<(), Fault> {
    for key in LIMITS {
        let Some(amount) = remove(process, key) else { continue };
        let fault = |message| reader.fault(&["processes", name, key], message);
        let limits = ["resources", "limits"].into_iter().try_fold(&mut *process, |parent, key| {
            Some(parent.as_object_mut()?.entry(key).or_insert_with(|| json!({})))
        });
        let limits =
            limits.and_then(Value::as_object_mut).ok_or_else(|| fault("expected resources.limits as a mapping"))?;
        let amount = match amount {
            Value::Number(number) => number.to_string(),
            Value::String(text) => text,
            _ => return Err(fault("expected an amount, such as 500m of cpu or 512Mi of memory")),
        };
        if limits.insert(key.into(), amount.into()).is_some() {
            return Err(fault("is also set in resources.limits; keep one of the two"));
        }
    }
    Ok(())
}

fn commands(reader: &mut Reader<'_>, parents: &[&str], process: &mut Value) -> Result<(), Fault> {
    if process["command"].is_string() && process["args"].as_array().is_some_and(|args| !args.is_empty()) {
        let path = [parents, &["args"]].concat();
        return Err(reader.fault(&path, "add these arguments to command, or write command as a list"));
    }
    // Without a command, the program is the image's, and may be a shell.
    let (mut is_shell, mut is_script) = (process["command"].is_null(), false);
    for keys in [&["command"][..], &["args"], &["healthCheck", "command"]] {
        let path = [parents, keys].concat();
        if keys.len() > 1 {
            (is_shell, is_script) = (false, false);
        }
        match process.pointer_mut(&format!("/{}", keys.join("/"))) {
            Some(Value::Array(words)) => {
                for (at, word) in words.iter_mut().enumerate() {
                    let at = at.to_string();
                    let path = [&path[..], &[&at]].concat();
                    reader.as_written(&path, word)?;
                    let Value::String(word) = word else { continue };
                    is_script |= is_shell && word.starts_with('-') && !word.starts_with("--") && word.contains('c');
                    is_shell |= word.rsplit('/').next().is_some_and(|name| SHELLS.contains(&name));
                    if !is_script {
                        without_shell(reader, &path, word);
                    }
                }
            }
            Some(Value::String(line)) if line.trim().is_empty() => return Err(reader.fault(&path, "is empty")),
            Some(value) if keys != ["args"] => {
                if let Some(line) = value.as_str() {
                    *value = json!(command::shell(line.trim()));
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Kubernetes replaces only `$(NAME)`, and the controller `$PORT`.
fn without_shell(reader: &mut Reader<'_>, path: &[&str], word: &str) {
    let name = word.rsplit('=').next().and_then(|value| value.strip_prefix('$')).unwrap_or_default();
    let name = name.trim_matches(['{', '}']);
    if validate::build_variable(name).is_ok() {
        reader.warn(path, &format!("a list is not run by a shell, so ${name} is not expanded; write $({name})"));
    }
}

/// A process type gets the name that it would get in a Procfile.
pub(super) fn rename_types(reader: &mut Reader<'_>, settings: &mut AppSpec) -> Result<(), Fault> {
    for name in Vec::from_iter(settings.processes.keys().cloned()) {
        let plain = procfile::process_type(&name).map_err(|why| reader.fault(&["processes", &name], &why))?;
        if plain != name {
            let process = settings.processes.remove(&name).unwrap_or_default();
            if settings.processes.insert(plain.clone(), process).is_some() {
                let message = format!("another process type is also named \"{plain}\"; rename one");
                return Err(reader.fault(&["processes", &name], &message));
            }
            let awaited = settings.processes.values_mut().flat_map(|process| &mut process.after);
            awaited.filter(|other| **other == name).for_each(|other| other.clone_from(&plain));
            reader.warn(&["processes", &name], &format!("runs as \"{plain}\""));
        }
    }
    Ok(())
}
