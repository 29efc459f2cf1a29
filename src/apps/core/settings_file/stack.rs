//! The forms that only the file has for the processes of a stack: plain YAML values as text, and `files[].source`.
//! Pure: the caller reads the files.

use std::io;

use bko_base::fault::Fault;
use bko_base::printable;
use serde_json::{Value, json};

use super::File;
use super::reader::Reader;
use crate::api::AppSpec;
use crate::{procfile, validate};

/// A mounted file whose content is still to be read from the app's folder.
#[derive(Debug)]
pub(super) struct UnreadFile {
    process: String,
    /// Its position in the process's `files`.
    index: usize,
    source: String,
    line: usize,
}

/// Whether these settings need no source and no image of the app, because every process type names its own image.
pub fn has_only_process_images(settings: &AppSpec) -> bool {
    !settings.processes.is_empty() && settings.processes.values().all(|process| process.image.is_some())
}

/// Turns the values that an App holds as text into text, and takes each `source` out of the processes' files.
pub(super) fn translate(reader: &Reader<'_>, raw: &mut Value) -> Result<Vec<UnreadFile>, Fault> {
    for (_, need) in raw.get_mut("config").and_then(Value::as_object_mut).into_iter().flatten() {
        if let Some(claims) = need.pointer_mut("/token/claims").filter(|claims| claims.is_object()) {
            *claims = claims.to_string().into();
        }
    }
    let mut unread = Vec::new();
    for (name, process) in raw.get_mut("processes").and_then(Value::as_object_mut).into_iter().flatten() {
        let name = name.as_str();
        if let Some(env) = process.get_mut("env") {
            variables(reader, name, env)?;
        }
        if let Some(build) = process.get_mut("build") {
            own_build(reader, name, build)?;
        }
        if let Some(user) = process.get_mut("user") {
            reader.as_written(&["processes", name, "user"], user)?;
        }
        for (index, file) in process.get_mut("files").and_then(Value::as_array_mut).into_iter().flatten().enumerate() {
            unread.extend(take_source(reader, name, index, file)?);
        }
    }
    Ok(unread)
}

/// As in Compose files, a plain text is the context.
fn own_build(reader: &Reader<'_>, process: &str, build: &mut Value) -> Result<(), Fault> {
    if build.is_string() {
        *build = json!({"context": build.take()});
    }
    build.get_mut("env").map_or(Ok(()), |env| reader.list_variables(&["processes", process, "build", "env"], env))
}

fn variables(reader: &Reader<'_>, process: &str, env: &mut Value) -> Result<(), Fault> {
    if env.is_array() {
        return Err(reader.fault(&["processes", process, "env"], "expected lines such as `NAME: value`, not a list"));
    }
    for (name, value) in env.as_object_mut().into_iter().flatten() {
        if value.is_null() {
            *value = "".into();
        }
        reader.as_written(&["processes", process, "env", name.as_str()], value)?;
    }
    Ok(())
}

fn take_source(
    reader: &Reader<'_>,
    process: &str,
    index: usize,
    file: &mut Value,
) -> Result<Option<UnreadFile>, Fault> {
    let position = index.to_string();
    let [content_key, source_key] =
        ["content", "source"].map(|key| ["processes", process, "files", position.as_str(), key]);
    if let Some(content) = file.get_mut("content") {
        reader.as_written(&content_key, content)?;
    }
    let Some(source) = reader.take(Some(&mut *file), &source_key)? else { return Ok(None) };
    if !file["content"].is_null() {
        return Err(reader.fault(&source_key, "content also gives the file's text; keep one of the two"));
    }
    if source.is_empty() || source.starts_with('/') || source.split('/').any(|part| part == "..") {
        let want = "expected a file inside the app's folder, without .. and without a leading /";
        return Err(reader.fault(&source_key, want));
    }
    // A name that cannot be used is reported when the process types are renamed.
    let process = procfile::process_type(process).unwrap_or_else(|_| process.to_owned());
    Ok(Some(UnreadFile { process, index, source, line: reader.document.line(&source_key) }))
}

impl File {
    /// Gives each mounted file that names a `source` its content, which is empty until then. `load` gets a path
    /// relative to the app's folder, and returns none if there is no such file.
    ///
    /// # Errors
    /// A file is missing, cannot be read, is too large or is not text.
    pub fn read_sources(&mut self, load: impl Fn(&str) -> Option<io::Result<Vec<u8>>>) -> Result<(), Fault> {
        for UnreadFile { process, index, source, line } in std::mem::take(&mut self.unread) {
            let content = text(load(&source)).map_err(|why| {
                let shown = printable::line(&source, 200);
                Fault::at(&self.place, line, format!("processes.{process}.files.{index}.source: \"{shown}\" {why}"))
            })?;
            if let Some(file) = self.settings.processes.get_mut(&process).and_then(|found| found.files.get_mut(index)) {
                file.content = content;
            }
        }
        Ok(())
    }
}

/// The bytes stay as they are, since the program that reads the file may depend on each of them.
fn text(loaded: Option<io::Result<Vec<u8>>>) -> Result<String, String> {
    let loaded = loaded.ok_or("is not a file in the folder that is deployed; in a Git repository, commit it")?;
    let bytes = loaded.map_err(|error| format!("cannot be read: {error}"))?;
    if bytes.len() > validate::LARGEST_FILE {
        return Err(format!("is larger than {} KiB; put it into an image or a volume", validate::LARGEST_FILE >> 10));
    }
    let text = String::from_utf8(bytes).ok().filter(|text| !text.contains('\0'));
    text.ok_or_else(|| "is not text in UTF-8; put it into an image or a volume".to_owned())
}

#[cfg(test)]
mod tests;
