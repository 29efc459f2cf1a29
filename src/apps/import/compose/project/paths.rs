//! The relative paths of an included or extended file → the same places, as seen from the first file. Pure.

use bko_apps_core::settings_file::source::join;
use serde_json::Value;

use super::super::interpolation::Dotenv;
use super::{at_mut, defined_mut, items_mut};

/// The folder of a file. The current folder is empty.
pub(super) fn parent(file: &str) -> String {
    file.rfind('/').map_or("", |end| &file[..end.max(1)]).to_owned()
}

pub(super) fn inside(folder: &str, name: &str) -> String {
    if folder.is_empty() { name.to_owned() } else { format!("{folder}/{name}") }
}

pub(super) fn is_remote(path: &str) -> bool {
    path.contains("://") || path.starts_with("git@") || path.starts_with("github.com/")
}

/// The way from one folder to a path, as a Compose file writes it. It begins with a dot.
pub(super) fn way(from: &str, to: &str) -> String {
    let [from, to] = [from, to].map(|path| Vec::from_iter(path.split('/').filter(|part| !["", "."].contains(part))));
    let shared = from.iter().zip(&to).take_while(|(one, other)| one == other).count();
    let start = if shared == from.len() { vec!["."] } else { vec![".."; from.len() - shared] };
    [start.as_slice(), &to[shared..]].concat().join("/").replace('$', "$$")
}

pub(super) struct Mover<'m> {
    /// The folder that the paths begin at.
    pub(super) from: &'m str,
    /// The folder that they must begin at.
    pub(super) to: &'m str,
    pub(super) dotenv: &'m Dotenv,
}

impl Mover<'_> {
    pub(super) fn move_all(&self, top: &mut Value) {
        if self.from == self.to {
            return;
        }
        for service in defined_mut(top, "services") {
            self.move_service(service);
        }
        for key in ["configs", "secrets"] {
            defined_mut(top, key).for_each(|definition| self.move_path(at_mut(definition, "file")));
        }
        for volume in defined_mut(top, "volumes") {
            let options = at_mut(volume, "driver_opts").filter(|options| options["o"] == "bind");
            self.move_path(options.and_then(|options| at_mut(options, "device")));
        }
    }

    fn move_service(&self, service: &mut Value) {
        if let Some(build) = at_mut(service, "build") {
            self.move_short_or(build, "context");
        }
        for key in ["env_file", "label_file"] {
            at_mut(service, key).into_iter().flat_map(items_mut).for_each(|file| self.move_short_or(file, "path"));
        }
        for mount in at_mut(service, "volumes").into_iter().flat_map(items_mut) {
            match mount {
                Value::String(line) if self.dotenv.expand(line).template.starts_with('.') => {
                    // A colon may also be that of `${NAME:-default}`.
                    let plain = line.split_once(':').filter(|(source, _)| !source.contains('$'));
                    *line = plain.map_or_else(|| self.moved(line), |(source, rest)| self.moved(source) + ":" + rest);
                }
                Value::Object(keys) if keys.get("type").is_some_and(|kind| *kind == "bind") => {
                    self.move_path(keys.get_mut("source"));
                }
                _ => {}
            }
        }
    }

    /// A path that stands alone, or under `key` in the long syntax.
    fn move_short_or(&self, value: &mut Value, key: &str) {
        self.move_path(if value.is_string() { Some(value) } else { at_mut(value, key) });
    }

    fn move_path(&self, value: Option<&mut Value>) {
        if let Some(Value::String(path)) = value {
            let expanded = self.dotenv.expand(path).template;
            if !expanded.starts_with(['/', '~', '$']) && !is_remote(&expanded) {
                *path = self.moved(path);
            }
        }
    }

    /// Variables stay in it, and a path outside the current folder stays outside.
    fn moved(&self, path: &str) -> String {
        match join(self.from, path).filter(|_| !path.contains('$')) {
            Some(whole) => way(self.to, &whole),
            None => format!("{}/{path}", way(self.to, self.from)),
        }
    }
}
