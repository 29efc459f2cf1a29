//! The flags that ask for JSON. Pure.

use std::ffi::OsString;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, ValueEnum, value_parser};

const OUTPUT: &str = "output";
const JSON: &str = "json";

/// How results are printed: data goes to standard output, messages to standard error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// For people.
    #[value(alias = "table")]
    Text,
    /// For programs: one JSON document, or one event a line.
    Json,
}

/// `--output`, `-o` and `--json`; flattened into every command that prints results. Not
/// global, because `--output` is a file of `image`, and an export of `build`.
#[derive(Clone, Copy, Debug)]
pub struct OutputArgs {
    /// How to print results, by whichever flag it was said.
    pub output: Output,
}

impl OutputArgs {
    /// For `Command::mut_args`: hands these flags down to all verbs below the command.
    pub fn inherited(arg: Arg) -> Arg {
        if [OUTPUT, JSON].contains(&arg.get_id().as_str()) { arg.global(true) } else { arg }
    }
}

/// Whether a parsed command line asks for JSON, at any of its levels.
pub(crate) fn asks_for_json(matches: &ArgMatches) -> bool {
    std::iter::successors(Some(matches), |level| level.subcommand().map(|(_, below)| below)).any(|level| {
        matches!(level.try_get_one::<bool>(JSON), Ok(Some(&true)))
            || matches!(level.try_get_one::<Output>(OUTPUT), Ok(Some(&Output::Json)))
    })
}

/// The same for a command line that cannot be parsed. The words after `--` are another program's.
pub(crate) fn mentions_json(words: &[OsString]) -> bool {
    let own = words.iter().map(|word| word.to_str().unwrap_or_default()).take_while(|word| *word != "--");
    let own = Vec::from_iter(own);
    own.iter().any(|word| matches!(*word, "--json" | "--output=json" | "-o=json" | "-ojson"))
        || own.windows(2).any(|pair| matches!(pair, ["--output" | "-o", "json"]))
}

impl Args for OutputArgs {
    fn augment_args(command: Command) -> Command {
        let output = Arg::new(OUTPUT).long(OUTPUT).short('o').value_name("OUTPUT").help("How to print results");
        let json = Arg::new(JSON).long(JSON).action(ArgAction::SetTrue).help("The same as --output json");
        command.args([output.value_parser(value_parser!(Output)).default_value("text"), json])
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for OutputArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_json = matches.get_flag(JSON) || matches.get_one(OUTPUT) == Some(&Output::Json);
        Ok(Self { output: if is_json { Output::Json } else { Output::Text } })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|read| *self = read)
    }
}
