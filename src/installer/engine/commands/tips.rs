//! Tips for a command line that mixes up the families. Pure.
//!
//! They need the whole tree of verbs, so that is built only after a command line has been refused.

use std::collections::VecDeque;
use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue, Error, ErrorKind};

use crate::cli::platform::Platform;

/// Each family has the flags of the tool that it came from. What was typed, what the verb has for it, and the tip.
const SLIPS: [(&[&str], &str, &str); 10] = [
    (&["--yes", "-y", "--force"], "confirm", "this command is confirmed with '--confirm NAME'"),
    (
        &["--yes", "-y", "--force"],
        "confirm-prune",
        "this command never prompts; deletions that need confirmation take '--confirm-prune'",
    ),
    (&["--confirm", "--force"], "yes", "this command is confirmed with '--yes'"),
    (&["--wait"], "no-wait", "this command waits by default; pass '--no-wait' to skip waiting"),
    (&["--no-wait"], "wait", "this command uses '--wait' to control waiting"),
    (&["--reason"], "message", "this command takes a note with '--message'"),
    (&["--message", "-m"], "reason", "this command takes a note with '--reason'"),
    // `app logs -n NAMESPACE` is refused as a wrong `--num`.
    (&["--namespace", "-n", "--num"], "app", "select an app with '--app' or '-a', not by its namespace"),
    (&["-n"], "namespace", "this command takes a namespace with '--namespace'"),
    (&["--app", "-a"], "namespace", "this command does not work on apps; it takes '--namespace'"),
];

/// The error, with a tip if there is one.
pub(super) fn add(mut error: Error, mut root: Command, words: &[OsString], platform: &Platform) -> Error {
    let Ok(matches) = root.clone().ignore_errors(true).try_get_matches_from(words) else { return error };
    root.build();
    let reached = std::iter::successors(matches.subcommand(), |(_, below)| below.subcommand());
    let names = Vec::from_iter(reached.map(|(name, _)| name));
    let Some(verb) = names.iter().try_fold(&root, |verb, name| verb.find_subcommand(name)) else { return error };
    let said = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let (word, argument) = (said(ContextKind::InvalidSubcommand), said(ContextKind::InvalidArg));
    // A known flag comes with the name of its value.
    let flag = argument.split(' ').next().unwrap_or_default();
    let tip = match (error.kind(), names.as_slice(), flag) {
        (ErrorKind::InvalidSubcommand, ..) => {
            let tip = elsewhere(namesakes(verb, &word)).or_else(|| elsewhere(namesakes(&root, &word)));
            // Among the verbs of all families, one that only looks alike is noise beside the right one.
            let is_noise = tip.is_some() && names.is_empty();
            keep_similar(&mut error, |name| {
                !is_noise && verb.find_subcommand(name).is_some_and(|it| !it.is_hide_set())
            });
            tip
        }
        (ErrorKind::UnknownArgument, [super::CLUSTER, "init"], "--dry-run") => {
            Some("'bko-install cluster plan' prints what 'init' would do, and writes nothing".to_owned())
        }
        (ErrorKind::InvalidValue, [super::SERVER], "--roles") => {
            let families = Vec::from_iter(super::all_roles(platform).map(|roles| roles.names.join(",")));
            Some(format!("a process runs roles of one family: {}", families.join(" or ")))
        }
        (ErrorKind::UnknownArgument | ErrorKind::MissingRequiredArgument, [name], _) => {
            // A verb of the top level, such as `logs`, is also typed for its namesakes below others.
            let is_flag = error.kind() == ErrorKind::UnknownArgument && flag.starts_with('-');
            let mut others = namesakes(&root, name);
            others.retain(|other| other.get_bin_name() != verb.get_bin_name() && (!is_flag || takes(other, flag)));
            elsewhere(others).or_else(|| slip(verb, flag))
        }
        // A word after a verb that takes none is most likely the app's name, as in `app destroy shop`.
        (ErrorKind::UnknownArgument, ..) if !flag.starts_with('-') && verb.get_positionals().next().is_none() => {
            takes(verb, "--app").then(|| "select an app with '--app NAME' or '-a NAME'".to_owned())
        }
        (ErrorKind::UnknownArgument | ErrorKind::ValueValidation, ..) => slip(verb, flag),
        _ => None,
    };
    if let Some(tip) = tip {
        error.remove(ContextKind::SuggestedArg);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}

fn slip(verb: &Command, flag: &str) -> Option<String> {
    let found = SLIPS.iter().find(|(typed, own, _)| typed.contains(&flag) && takes(verb, &format!("--{own}")));
    found.map(|(.., tip)| (*tip).to_owned())
}

fn takes(verb: &Command, flag: &str) -> bool {
    verb.get_arguments().any(|arg| match flag.strip_prefix("--") {
        Some(long) => arg.get_long() == Some(long),
        None => arg.get_short().is_some_and(|short| flag == format!("-{short}")),
    })
}

/// The verbs of this name below a command, the nearest first. None is hidden, or below a hidden one.
fn namesakes<'a>(command: &'a Command, name: &str) -> Vec<&'a Command> {
    let (mut found, mut queue) = (Vec::new(), VecDeque::from([command]));
    while let Some(parent) = queue.pop_front() {
        found.extend(parent.find_subcommand(name).filter(|verb| !verb.is_hide_set()));
        queue.extend(parent.get_subcommands().filter(|verb| !verb.is_hide_set()));
    }
    found
}

fn elsewhere(verbs: Vec<&Command>) -> Option<String> {
    let paths = Vec::from_iter(verbs.into_iter().filter_map(Command::get_bin_name).map(|path| format!("'{path}'")));
    (!paths.is_empty()).then(|| format!("did you mean {}?", paths.join(" or ")))
}

/// Sifts the verbs that clap finds similar, among which are hidden ones.
fn keep_similar(error: &mut Error, is_kept: impl Fn(&str) -> bool) {
    if let Some(ContextValue::Strings(mut similar)) = error.remove(ContextKind::SuggestedSubcommand) {
        similar.retain(|name| is_kept(name));
        if !similar.is_empty() {
            error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(similar));
        }
    }
}
