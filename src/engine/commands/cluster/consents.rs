//! `--cut-WORK` and `--delete-DATA`: flags that are named after what a family protects.

use std::collections::BTreeSet;

use bko_core::family::Family;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

use crate::install::Scope;

const CUT: &str = "cut-";
const DELETE: &str = "delete-";

/// Adds the flags of these families to the verbs of `cluster`.
pub(crate) fn add(cluster: Command, families: &[Family]) -> Command {
    let flag = |prefix, plural, help: String| {
        // The parser takes names that live as long as the process.
        let name: &str = format!("{prefix}{plural}").leak();
        Arg::new(name).long(name).action(ArgAction::SetTrue).help(help)
    };
    let work = || families.iter().filter_map(|family| Some(family.work?.plural));
    let data = families.iter().filter_map(|family| Some(family.data?.plural));
    let back = work().map(|plural| flag(CUT, plural, format!("Go back even while {plural} run")));
    let cut = work().map(|plural| flag(CUT, plural, format!("Go on although {plural} run; they are cut")));
    let delete =
        data.map(|plural| flag(DELETE, plural, format!("Delete all {plural}, too; they cannot be brought back")));
    cluster
        .mut_subcommand("rollback", |verb| verb.args(back))
        .mut_subcommand("uninstall", |verb| verb.args(delete.chain(cut)))
}

/// Those of the flags that were given.
#[derive(Clone, Debug)]
pub struct Consents(pub Scope);

impl FromArgMatches for Consents {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = |prefix| -> BTreeSet<String> {
            let ids = matches.ids().map(clap::Id::as_str);
            ids.filter_map(|id| id.strip_prefix(prefix).filter(|_| matches.get_flag(id))).map(str::to_owned).collect()
        };
        Ok(Self(Scope { cut: given(CUT), delete: given(DELETE) }))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// `add` defines the flags, since it knows the families.
impl Args for Consents {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
