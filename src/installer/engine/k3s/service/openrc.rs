//! The command and environment of an OpenRC service. IO: reads its script and its files of variables.

use bko_base::error::Failure;

use super::{Definition, Environment, UNKNOWN, assignments, is_variable_name, shell};
use crate::k3s::files::Files;

pub(super) fn read(files: &Files, name: &str, path: &str) -> Result<Definition, Failure> {
    let mut environment = Environment::new();
    // Distributions use the first file, and k3s's installer uses the last.
    for file in [format!("/etc/conf.d/{name}"), path.to_owned(), format!("/etc/rancher/k3s/{name}.env")] {
        for (key, value) in assignments(&files.read(&file)?.unwrap_or_default()) {
            let key = key.trim_start_matches("export ");
            if is_variable_name(key) {
                let value = shell::split(&value, &environment).map_or(UNKNOWN.to_string(), |words| words.join(" "));
                environment.insert(key.to_owned(), value);
            }
        }
    }
    // OpenRC evaluates these variables once more, as a shell command.
    let command = match (environment.get("command"), environment.get("command_args")) {
        (Some(program), Some(arguments)) => shell::split(&format!("{program} {arguments}"), &environment),
        _ => Err("the script does not set `command` and `command_args`"),
    };
    Ok(Definition { path: path.to_owned(), command, environment, has_own_cgroups: false })
}
