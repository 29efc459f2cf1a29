//! `--cut-WORK` and `--delete-DATA`: flags that are named after what a family protects.

use std::collections::BTreeSet;

use bko_core::family::Family;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

use crate::install::Scope;

const CUT: &str = "cut-";
const DELETE: &str = "delete-";

/// Adds the flags of these families to the verbs of `cluster`.
pub(crate) fn add(cluster: Command, families: &[Family]) -> Command {
    // In a help text, `*` stands for the family's word.
    let verbs = [
        (
            "init",
            "Disable a family even while * are running, which interrupts them",
            "Delete the * of a family that is disabled",
        ),
        ("rollback", "Roll back even while * are running", "Delete the * of a family that the revision does not have"),
        (
            "uninstall",
            "Continue even while * are running, which interrupts them",
            "Delete all * too; this cannot be undone",
        ),
    ];
    verbs.into_iter().fold(cluster, |cluster, (name, cut, delete)| {
        let delete = families.iter().filter_map(|family| Some(flag(DELETE, family.data?.plural, delete)));
        let cut = families.iter().filter_map(|family| Some(flag(CUT, family.work?.plural, cut)));
        cluster.mut_subcommand(name, |verb| verb.args(delete.chain(cut)))
    })
}

fn flag(prefix: &str, plural: &str, help: &str) -> Arg {
    // The parser takes names that live as long as the process.
    let name: &str = format!("{prefix}{plural}").leak();
    Arg::new(name).long(name).action(ArgAction::SetTrue).help(help.replace('*', plural))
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
