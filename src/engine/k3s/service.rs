//! How the installed k3s is started. IO: reads its systemd unit or its OpenRC script.

use std::collections::BTreeMap;

use bko_base::error::{Failure, failed};

use super::files::Files;

/// In rising order of precedence.
const UNIT_FOLDERS: [&str; 3] = ["/usr/lib/systemd/system", "/usr/local/lib/systemd/system", "/etc/systemd/system"];

/// Arguments and environment may hold the cluster's token, so this has no `Debug`.
#[derive(Default)]
pub(super) struct Service {
    /// Such as `k3s` or `k3s-agent`.
    pub(super) name: String,
    pub(super) arguments: Vec<String>,
    pub(super) environment: BTreeMap<String, String>,
}

impl Service {
    /// The service of k3s, if it is installed.
    pub(super) fn find(files: &Files) -> Result<Option<Self>, Failure> {
        let mut found = BTreeMap::new();
        for folder in ["/etc/init.d"].into_iter().chain(UNIT_FOLDERS) {
            for path in files.list(folder)? {
                let file = path.rsplit('/').next().unwrap_or_default();
                let service = match file.strip_suffix(".service") {
                    _ if !file.starts_with("k3s") => continue,
                    Some(name) => Self::of_unit(files, name, &path)?,
                    None if folder == "/etc/init.d" => Self::of_script(files, file, &path)?,
                    None => continue,
                };
                found.insert(service.name.clone(), service);
            }
        }
        found.retain(|_, service| service.role().is_some());
        // A distribution's package brings the units of both roles.
        if found.len() > 1 {
            let names = Vec::from_iter(found.keys().cloned()).join(", ");
            found
                .retain(|name, _| files.exists(&format!("/etc/systemd/system/multi-user.target.wants/{name}.service")));
            if found.len() != 1 {
                let message = format!("cannot determine which of these services runs k3s: {names}");
                return Err(failed(message).hint("enable only one of them"));
            }
        }
        Ok(found.into_values().next())
    }

    /// `server` or `agent`.
    pub(super) fn role(&self) -> Option<&str> {
        self.arguments.iter().map(String::as_str).find(|word| matches!(*word, "server" | "agent"))
    }

    /// The values of a flag on the command line. `names` have no dashes in front.
    pub(super) fn flag(&self, names: &[&str]) -> Vec<String> {
        let mut values = Vec::new();
        for (index, word) in self.arguments.iter().enumerate().filter(|(_, word)| word.starts_with('-')) {
            let flag = word.trim_start_matches('-');
            match flag.split_once('=') {
                Some((name, value)) if names.contains(&name) => values.push(value.to_owned()),
                None if names.contains(&flag) => values.extend(self.arguments.get(index + 1).cloned()),
                _ => {}
            }
        }
        values
    }

    fn of_unit(files: &Files, name: &str, path: &str) -> Result<Self, Failure> {
        let mut paths = files.list(&format!("/etc/systemd/system/{name}.service.d"))?;
        paths.retain(|path| path.ends_with(".conf"));
        paths.insert(0, path.to_owned());
        let mut service = Self { name: name.to_owned(), ..Self::default() };
        let (mut command, mut environment_files) = (Vec::new(), Vec::new());
        for path in paths {
            for (key, value) in assignments(&files.read(&path)?.unwrap_or_default()) {
                match key.as_str() {
                    "ExecStart" => command = words(&value),
                    "Environment" => service.environment.extend(assignments(&words(&value).join("\n"))),
                    "EnvironmentFile" if value.is_empty() => environment_files.clear(),
                    "EnvironmentFile" => environment_files.push(value.trim_start_matches('-').replace("%N", name)),
                    _ => {}
                }
            }
        }
        for path in environment_files {
            service.read_environment(files, &path)?;
        }
        service.arguments = command.iter().flat_map(|word| expand(word, &service.environment)).collect();
        Ok(service)
    }

    fn of_script(files: &Files, name: &str, path: &str) -> Result<Self, Failure> {
        let mut service = Self { name: name.to_owned(), ..Self::default() };
        for (key, value) in assignments(&files.read(path)?.unwrap_or_default()) {
            if key == "command_args" {
                service.arguments = words(value.trim_matches('"'));
            }
        }
        service.read_environment(files, &format!("/etc/rancher/k3s/{name}.env"))?;
        Ok(service)
    }

    fn read_environment(&mut self, files: &Files, path: &str) -> Result<(), Failure> {
        for (name, value) in assignments(&files.read(path)?.unwrap_or_default()) {
            self.environment.insert(name, words(&value).join(" "));
        }
        Ok(())
    }
}

/// The `KEY=VALUE` lines of a unit, an environment file or a file of sysctls. A backslash continues a line.
pub(super) fn assignments(text: &str) -> Vec<(String, String)> {
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])).collect();
    let joined = (lines.join("\n") + "\n").replace("\\\n", " ");
    let pairs = joined.lines().filter_map(|line| line.split_once('='));
    pairs.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned())).collect()
}

/// Splits a command line at white space outside of quotes.
fn words(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => word.extend(characters.next()),
            '\'' | '"' if quote.is_none() => quote = Some(character),
            _ if quote == Some(character) => quote = None,
            _ if quote.is_none() && character.is_whitespace() => words.push(std::mem::take(&mut word)),
            _ => word.push(character),
        }
    }
    words.push(word);
    words.retain(|word| !word.is_empty());
    words
}

/// As in systemd, `$NAME` is a list of words, and `${NAME}` is a part of one word.
fn expand(word: &str, environment: &BTreeMap<String, String>) -> Vec<String> {
    if let Some(value) = word.strip_prefix('$').and_then(|name| environment.get(name)) {
        return words(value);
    }
    vec![environment.iter().fold(word.to_owned(), |word, (name, value)| word.replace(&format!("${{{name}}}"), value))]
}
