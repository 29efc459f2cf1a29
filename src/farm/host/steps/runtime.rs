//! The runtime that BuildKit runs steps with. It drops the privileges that a step does not need,
//! and executes runc. `confine` is pure.
#![expect(clippy::disallowed_methods, reason = "shell: reads and writes what runc reads")]

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use bko_farm_companion::guard::kill_container;
use clap::Args;
use serde_json::Value;

/// What runc is started with.
#[derive(Debug, Args)]
pub struct RunArgs {
    /// The program runc
    #[arg(long, value_name = "FILE")]
    runc: PathBuf,
    /// Its arguments
    #[arg(last = true, value_name = "WORD")]
    words: Vec<OsString>,
}

/// Why a step does not run.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The step's specification cannot be read or written.
    #[error("cannot drop the privileges of a step in \"{}\"", .0.display())]
    Confine(PathBuf, #[source] io::Error),
    /// runc cannot be started.
    #[error("cannot run \"{}\"", .0.display())]
    Run(PathBuf, #[source] io::Error),
}

/// Raw sockets would let a step forge packets and overhear others on its network, such as the daemon.
const TAKEN: [&str; 1] = ["CAP_NET_RAW"];

/// Becomes runc, except to kill a step that shares this host's processes: runc would kill only the first of them.
///
/// # Errors
/// See [`RunError`].
pub fn run(args: &RunArgs) -> Result<(), RunError> {
    if let [.., verb, container, signal] = args.words.as_slice()
        && verb == "kill"
        && signal == "9"
        && let Ok(daemon) = i32::try_from(std::os::unix::process::parent_id())
        && kill_container(daemon, &container.to_string_lossy())
    {
        return Ok(());
    }
    if let Some(file) = description(&args.words) {
        rewrite(&file).map_err(|error| RunError::Confine(file, error))?;
    }
    let error = Command::new(&args.runc).args(&args.words).exec();
    Err(RunError::Run(args.runc.clone(), error))
}

fn rewrite(file: &Path) -> io::Result<()> {
    let mut description: Value = bko_base::json::from_slice(&std::fs::read(file)?)?;
    confine(&mut description);
    std::fs::write(file, serde_json::to_vec(&description)?)
}

/// The specification file of the process to run; `None` if the command runs none.
fn description(words: &[OsString]) -> Option<PathBuf> {
    let (at, verb) = words.iter().enumerate().find_map(|(at, word)| match word.to_str()? {
        verb @ ("run" | "create" | "restore" | "exec") => Some((at, verb)),
        _ => None,
    })?;
    let rest = words.get(at + 1..).unwrap_or_default();
    match verb {
        // Without this flag, the process inherits its container's capabilities.
        "exec" => value(rest, "--process", "-p").map(PathBuf::from),
        _ => Some(value(rest, "--bundle", "-b").map_or_else(PathBuf::new, PathBuf::from).join("config.json")),
    }
}

fn value<'a>(words: &'a [OsString], long: &str, short: &str) -> Option<&'a OsStr> {
    words.iter().enumerate().find_map(|(at, word)| {
        if word == long || word == short {
            return words.get(at + 1).map(OsString::as_os_str);
        }
        word.to_str()?.strip_prefix(long)?.strip_prefix('=').map(OsStr::new)
    })
}

/// Takes rights from the process of a container, or from one that joins it.
fn confine(description: &mut Value) {
    for at in ["/process/capabilities", "/capabilities"] {
        let sets = description.pointer_mut(at).and_then(Value::as_object_mut);
        for set in sets.into_iter().flat_map(|sets| sets.values_mut()).filter_map(Value::as_array_mut) {
            set.retain(|right| right.as_str().is_none_or(|right| !TAKEN.contains(&right)));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn no_step_may_read_or_make_packets() {
        let sets = || json!({"bounding": ["CAP_CHOWN", "CAP_NET_RAW"], "effective": ["CAP_NET_RAW"], "ambient": []});
        let left = json!({"bounding": ["CAP_CHOWN"], "effective": [], "ambient": []});
        let mut container = json!({"process": {"args": ["x"], "capabilities": sets()}, "linux": {"devices": []}});
        confine(&mut container);
        let wanted = json!({"process": {"args": ["x"], "capabilities": left}, "linux": {"devices": []}});
        assert_eq!(container, wanted);
        let mut joining = json!({"args": ["x"], "capabilities": sets()});
        confine(&mut joining);
        assert_eq!(joining, json!({"args": ["x"], "capabilities": left}));
    }

    #[test]
    fn what_runs_is_found_where_runc_looks_for_it() {
        for (words, file) in [
            ("--log /run/l --log-format json run --bundle /b --keep id", Some("/b/config.json")),
            ("create -b /b id", Some("/b/config.json")),
            ("run --bundle=/b id", Some("/b/config.json")),
            ("run id", Some("config.json")),
            ("--log l exec --process /p.json --detach id", Some("/p.json")),
            ("exec id sh", None),
            ("delete id", None),
            ("kill --all id 9", None),
            ("", None),
        ] {
            let split: Vec<OsString> = words.split_whitespace().map(OsString::from).collect();
            assert_eq!(description(&split), file.map(PathBuf::from), "{words}");
        }
    }
}
