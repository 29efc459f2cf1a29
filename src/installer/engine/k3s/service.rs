//! How the installed k3s is started. IO: reads its systemd unit or its OpenRC script.

mod command;
mod openrc;
mod shell;
mod systemd;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use bko_base::error::{Failure, failed};

use super::files::Files;

/// Stands for text that is known only when the service starts, such as the output of `$(hostname)`.
/// No real argument can contain this character.
const UNKNOWN: char = '\0';

type Environment = BTreeMap<String, String>;

/// Arguments and environment may hold the cluster's token, so this has no `Debug`.
#[derive(Default)]
pub(super) struct Service {
    /// Such as `k3s` or `k3s-agent`.
    pub(super) name: String,
    pub(super) arguments: Vec<String>,
    pub(super) environment: Environment,
}

/// What a unit or script says, before shells and other wrappers are removed from its command.
struct Definition {
    /// The file that has the command.
    path: String,
    /// The words of the command, or why they cannot be determined.
    command: Result<Vec<String>, &'static str>,
    environment: Environment,
    /// Whether the service manages cgroups itself, as k3s does and its helpers, such as a backup job, do not.
    has_own_cgroups: bool,
}

impl Definition {
    /// `None` is a service that does not run k3s. One that seems to run it, but cannot be understood, is an error.
    fn into_service(self, name: &str) -> Option<Result<Service, Failure>> {
        let Self { path, command, mut environment, has_own_cgroups } = self;
        let seems_k3s = has_own_cgroups
            || matches!(name, "k3s" | "k3s-server" | "k3s-agent")
            || command.as_ref().is_ok_and(|words| command::mentions_role(words));
        match command.and_then(|words| command::k3s_arguments(words, &mut environment)) {
            Ok(arguments) => Some(Ok(Service { name: name.to_owned(), arguments, environment })),
            Err(reason) if seems_k3s => {
                // The command is not quoted, since it may hold the cluster's token.
                let message = format!("{path}: cannot determine the arguments of k3s, because {reason}");
                let hint = "let the service run `k3s server` or `k3s agent` directly, with its settings in \
                    /etc/rancher/k3s/config.yaml; other commands belong in ExecStartPre, or start_pre with OpenRC";
                Some(Err(failed(message).hint(hint)))
            }
            Err(_) => None,
        }
    }
}

impl Service {
    /// The service of k3s, if it is installed.
    pub(super) fn find(files: &Files) -> Result<Option<Self>, Failure> {
        let mut definitions = BTreeMap::new();
        for folder in ["/etc/init.d"].into_iter().chain(systemd::UNIT_FOLDERS) {
            for path in files.list(folder)? {
                let file = path.rsplit('/').next().unwrap_or_default();
                let (name, definition) = match file.strip_suffix(".service") {
                    _ if !file.starts_with("k3s") => continue,
                    Some(name) => (name, systemd::read(files, name, &path)?),
                    None if folder == "/etc/init.d" => (file, Some(openrc::read(files, file, &path)?)),
                    None => continue,
                };
                definitions.insert(name.to_owned(), definition);
            }
        }
        let mut found = BTreeMap::new();
        for (name, definition) in definitions {
            if let Some(service) = definition.and_then(|definition| definition.into_service(&name)) {
                found.insert(name, service);
            }
        }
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
        found.into_values().next().transpose()
    }

    /// `server` or `agent`.
    pub(super) fn role(&self) -> Option<&str> {
        command::role(&self.arguments)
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
}

/// The `KEY=VALUE` lines of a unit, an environment file or a file of sysctls. A backslash continues a line.
pub(super) fn assignments(text: &str) -> Vec<(String, String)> {
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])).collect();
    let joined = (lines.join("\n") + "\n").replace("\\\n", " ");
    let pairs = joined.lines().filter_map(|line| line.split_once('='));
    pairs.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned())).collect()
}

fn is_variable_name(name: &str) -> bool {
    !name.is_empty() && !name.starts_with(|first: char| first.is_ascii_digit()) && name.chars().all(is_name_character)
}

fn is_name_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}

/// A variable that the service's files do not set is empty, unless the service manager or a shell provides it.
fn variable(name: &str, environment: &Environment) -> String {
    let is_provided =
        matches!(name, "HOME" | "HOSTNAME" | "PWD" | "USER" | "RC_SVCNAME" | "SVCNAME") || name.ends_with("_DIRECTORY");
    match environment.get(name) {
        Some(value) => value.clone(),
        None if is_provided => UNKNOWN.to_string(),
        None => String::new(),
    }
}
