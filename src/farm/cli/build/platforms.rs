//! The platforms that a command line names, wherever it does: they choose the daemons. Pure.

use std::ffi::OsString;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};

/// Whether `--arch` is on the command line. It then wins over `--platform`, which wins over its variable.
#[derive(Debug)]
pub(super) struct ArchTyped(pub(super) bool);

impl FromArgMatches for ArchTyped {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self(matches.value_source("arches") == Some(ValueSource::CommandLine)))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|new| *self = new)
    }
}

impl Args for ArchTyped {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

/// How the builders name the platforms of a whole job: a flag, and what its value begins with.
const FORMS: [(&str, &str); 3] = [("--platform", ""), ("--opt", "platform="), ("--set", EVERY_TARGET)];

/// The override of bake that does.
pub(crate) const EVERY_TARGET: &str = "*.platform=";

/// Joins the platforms in `named` and those among the builder's own arguments. Also returns the other arguments.
pub(crate) fn gather(named: &[String], extra: &[OsString]) -> (Vec<String>, Vec<OsString>) {
    let (mut lists, mut others): (Vec<&str>, _) = (named.iter().map(String::as_str).collect(), Vec::new());
    let mut words = extra.iter().peekable();
    while let Some(word) = words.next() {
        let text = word.to_str().unwrap_or_default();
        let next = words.peek().copied().and_then(|next| next.to_str());
        let joined =
            FORMS.iter().find_map(|(flag, start)| text.strip_prefix(flag)?.strip_prefix('=')?.strip_prefix(start));
        let apart = FORMS.iter().filter(|(flag, _)| *flag == text).find_map(|(_, start)| next?.strip_prefix(start));
        match joined.or(apart) {
            Some(list) => lists.push(list),
            None => others.push(word.clone()),
        }
        if apart.is_some() {
            words.next();
        }
    }
    let mut platforms: Vec<String> = Vec::new();
    for platform in lists.into_iter().flat_map(|list| list.split(',')).map(str::trim) {
        if !platform.is_empty() && !platforms.iter().any(|known| known == platform) {
            platforms.push(platform.to_owned());
        }
    }
    (platforms, others)
}
