//! How commands start in an image that buildpacks have made. Pure.
//!
//! The language's runtime lies in a layer, which only the launcher puts on the `PATH`. The launcher then replaces
//! itself with the command, so it does nothing about signals.

use serde_json::Value;

use crate::api::Image;
use crate::command::{self, LAUNCHER, PROCESS_FOLDER, SHELL};

/// The command of the process type `name`, whose entry in the image's label is `process`.
pub(crate) fn declared(name: &str, process: &Value) -> Vec<String> {
    // Before platform API 0.10, the command is a string.
    let program = process["command"][0].as_str().or(process["command"].as_str()).unwrap_or_default();
    let program = if process["direct"] == false { "bash" } else { program };
    command::supervised(program, vec![format!("{PROCESS_FOLDER}{name}")])
}

/// The image's command for a process type of its buildpacks, which is given by name or by path.
pub(crate) fn process_type<'a>(image: &'a Image, program: &str) -> Option<&'a Vec<String>> {
    let path = [format!("{PROCESS_FOLDER}{}", program.trim_start_matches(PROCESS_FOLDER))];
    image.processes.values().find(|words| command::without_supervisor(words) == path.as_slice())
}

/// Puts the launcher before a command, unless the image has none or the command already calls it.
pub fn launched(image: &Image, words: Vec<String>) -> Vec<String> {
    let has_launcher = image.config.as_ref().is_some_and(|config| config.buildpacks);
    if !has_launcher || words.is_empty() || calls_launcher(image, &words) {
        return words;
    }
    [vec![LAUNCHER.into(), "--".into()], words].concat()
}

/// The `command` and `args` of a process as one list that finds the runtime and gets SIGTERM, if they need a change.
pub(crate) fn of_list(image: &Image, words: &[String]) -> Option<Vec<String>> {
    let (program, arguments) = words.split_first()?;
    if calls_launcher(image, words) {
        return process_type(image, program).filter(|_| arguments.is_empty()).cloned();
    }
    Some(command::supervised(program, launched(image, words.to_vec())))
}

/// Supervises a Procfile's line that the build has put behind the launcher, because no buildpack has read that file.
pub(crate) fn of_procfile_line(words: &[String]) -> Option<Vec<String>> {
    let is_from_build = command::line(words)?.starts_with(&format!("exec {LAUNCHER} -- {SHELL} -c "));
    is_from_build.then(|| command::supervised(SHELL, words.to_vec()))
}

/// The launcher and the process types are on the image's `PATH`, so a bare name calls them too.
fn calls_launcher(image: &Image, words: &[String]) -> bool {
    let called: Vec<&str> = match words {
        [shell, flag, line, ..] if command::is_shell(shell) && flag == "-c" => {
            line.split_whitespace().skip_while(|word| *word == "exec").collect()
        }
        _ => words.iter().map(String::as_str).collect(),
    };
    let Some((program, arguments)) = called.split_first() else { return false };
    // Arguments would replace the line of a supervised type, so `celery beat` means the program and not the type `celery`.
    let is_type = process_type(image, program).is_some_and(|own| arguments.is_empty() || own.len() == 1);
    is_type || *program == "launcher" || command::names_launcher(words)
}

#[cfg(test)]
mod tests;
