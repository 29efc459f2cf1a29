//! Finds the arguments of k3s in a command that may start it through a shell or another program. No IO.
//!
//! An error is a reason in fixed words, so that it cannot quote the cluster's token.

use super::{Environment, UNKNOWN, is_variable_name, shell};

const SHELLS: [&str; 4] = ["sh", "bash", "dash", "ash"];

/// Programs that run the rest of their command line, and leave its arguments and variables alone.
const WRAPPERS: [&str; 9] = ["chrt", "ionice", "ip", "nice", "nohup", "numactl", "setsid", "systemd-cat", "taskset"];

/// A variable can make a shell start itself without end.
const MAX_WRAPPERS: usize = 16;

/// The flags and variables whose values `Config::read` uses.
const NEEDED_FLAGS: [&str; 5] = ["config", "c", "data-dir", "d", "kubelet-arg"];
const NEEDED_VARIABLES: [&str; 2] = ["K3S_CONFIG_FILE", "K3S_DATA_DIR"];

/// Flags that are known to take the next word as their value. After any other flag, that word could be a flag itself.
#[rustfmt::skip]
const VALUE_FLAGS: &[&str] = &[
    "advertise-address", "agent-token", "bind-address", "datastore-endpoint", "flannel-iface", "node-external-ip",
    "node-ip", "node-label", "node-name", "node-taint", "s", "server", "t", "tls-san", "token",
];

/// The arguments of `k3s server` or `k3s agent`. Variables that the command sets are added to `environment`.
pub(super) fn k3s_arguments(
    mut words: Vec<String>,
    environment: &mut Environment,
) -> Result<Vec<String>, &'static str> {
    for _ in 0..MAX_WRAPPERS {
        take_assignments(&mut words, environment);
        let Some((program, arguments)) = words.split_first() else { break };
        let program = file_name(program);
        if is_k3s(program) {
            check_arguments(arguments, environment)?;
            return Ok(arguments.to_vec());
        }
        words = match program {
            "env" | "exec" => arguments.to_vec(),
            _ if SHELLS.contains(&program) => shell::split(script(arguments)?, environment)?,
            _ if WRAPPERS.contains(&program) => {
                arguments.iter().skip_while(|word| !is_known_program(word)).cloned().collect()
            }
            _ => break,
        };
    }
    Err("the service runs a script or an unknown program")
}

/// The subcommand, if it is `server` or `agent`.
pub(super) fn role(arguments: &[String]) -> Option<&str> {
    let mut words = arguments.iter().map(String::as_str);
    loop {
        match words.next()? {
            word @ ("server" | "agent") => return Some(word),
            // Of the flags that may precede the subcommand, only this one has a value.
            "-d" | "-data-dir" | "--data-dir" => _ = words.next(),
            word if word.starts_with('-') => {}
            _ => return None,
        }
    }
}

/// Whether something like `k3s server` occurs anywhere in the command, also inside a shell's script.
pub(super) fn mentions_role(command: &[String]) -> bool {
    let words = Vec::from_iter(command.iter().flat_map(|word| word.split([' ', '\t', ';'])));
    let words = Vec::from_iter(words.into_iter().filter(|word| !word.is_empty()));
    words.windows(2).any(|pair| file_name(pair[0]).contains("k3s") && matches!(pair[1], "server" | "agent"))
}

/// Moves the leading `NAME=VALUE` words into the environment.
fn take_assignments(words: &mut Vec<String>, environment: &mut Environment) {
    let mut count = 0;
    for word in words.iter() {
        let Some((name, value)) = word.split_once('=').filter(|(name, _)| is_variable_name(name)) else { break };
        environment.insert(name.to_owned(), value.to_owned());
        count += 1;
    }
    words.drain(..count);
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

/// The executable may have its architecture or version in its name, as `k3s-arm64` has.
fn is_k3s(program: &str) -> bool {
    let Some(suffix) = program.strip_prefix("k3s") else { return false };
    let has_digit = suffix.contains(|character: char| character.is_ascii_digit());
    matches!(suffix, "" | "-armhf") || (has_digit && !suffix.ends_with(".sh"))
}

fn is_known_program(word: &str) -> bool {
    let program = file_name(word);
    is_k3s(program) || program == "env" || SHELLS.contains(&program)
}

/// The script of `sh -c`. Other options are refused, since one such as `-l` reads files that can set variables.
fn script(arguments: &[String]) -> Result<&str, &'static str> {
    let mut has_script = false;
    for word in arguments {
        match word.strip_prefix('-') {
            Some(letters) if letters.chars().all(|letter| "ceuvx".contains(letter)) => {
                has_script |= letters.contains('c');
            }
            None if has_script => return Ok(word.as_str()),
            _ => break,
        }
    }
    Err("the service runs a shell with a script file or with unknown options")
}

/// Accepts computed text only as the value of a flag that does not matter here.
fn check_arguments(arguments: &[String], environment: &Environment) -> Result<(), &'static str> {
    let mut previous_flag: Option<&str> = None;
    for word in arguments {
        let flag = word.starts_with('-').then(|| word.trim_start_matches('-'));
        let is_other_value = match flag.and_then(|flag| flag.split_once('=')) {
            Some((name, _)) => !name.contains(UNKNOWN) && !NEEDED_FLAGS.contains(&name),
            None => flag.is_none() && previous_flag.is_some_and(|name| VALUE_FLAGS.contains(&name)),
        };
        if word.contains(UNKNOWN) && !is_other_value {
            return Err("an argument is computed when the service starts, or has unknown quoting");
        }
        previous_flag = flag;
    }
    if NEEDED_VARIABLES.iter().filter_map(|name| environment.get(*name)).any(|value| value.contains(UNKNOWN)) {
        return Err("K3S_CONFIG_FILE or K3S_DATA_DIR is computed when the service starts");
    }
    if role(arguments).is_none() {
        return Err("the command names neither `server` nor `agent`");
    }
    Ok(())
}
