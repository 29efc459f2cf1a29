//! The shell's half of the contract with families: verbs, roles, and looks at a live cluster.

use std::ffi::OsString;
use std::process::ExitCode;
use std::sync::OnceLock;

use bko_base::fault::Faults;
use bko_core::bundle::Bundle;
use bko_core::family::{self, Family};
use bko_core::manifest::Rendered;
use bko_core::preflight::Finding;
use bko_core::profile::Values;
use clap::{ArgMatches, Args, Command, FromArgMatches, Subcommand};
use futures::future::LocalBoxFuture;
use serde_json::Value;

use super::Global;
use crate::cluster::{Cluster, Preflight, RequestError, UndoHook};

/// What one executable consists of.
#[derive(Debug)]
pub struct Platform {
    /// The first line of `--help`.
    pub about: &'static str,
    /// Its families. `server` without `--roles` runs the first one that has roles.
    pub extensions: &'static [Extension],
    /// Verbs in the order of `--help`. Others follow them. An entry that ends with a colon is a heading.
    pub order: &'static [&'static str],
    bundle: OnceLock<Result<Bundle, Faults>>,
}

/// Stands in while the command line is parsed.
pub(super) static EMPTY: Platform = Platform::new("", &[], &[]);

impl Platform {
    /// An executable with these families.
    pub const fn new(about: &'static str, extensions: &'static [Extension], order: &'static [&'static str]) -> Self {
        Self { about, extensions, order, bundle: OnceLock::new() }
    }

    /// The pure half of each family.
    pub fn families(&self) -> Vec<Family> {
        self.extensions.iter().map(|extension| extension.family).collect()
    }

    /// The families that an installation has.
    pub fn of<'a>(&self, rendered: &'a Rendered) -> impl Iterator<Item = &'static Extension> + use<'a> {
        self.extensions.iter().filter(|extension| extension.family.is_on(rendered))
    }

    /// The risks that the families see in these values.
    pub fn notices(&self, values: &Values) -> Vec<String> {
        self.extensions.iter().filter_map(|extension| (extension.notice)(values)).collect()
    }

    /// The embedded components and profiles, parsed once.
    ///
    /// # Errors
    /// Faults of the embedded files; a test keeps them out of a release.
    pub fn bundle(&self) -> Result<&Bundle, Faults> {
        self.bundle.get_or_init(|| family::bundle(&self.families())).as_ref().map_err(Clone::clone)
    }
}

/// What the checks of an installed family will find.
pub type Health<'a> = LocalBoxFuture<'a, Result<Vec<Finding>, RequestError>>;

/// A family with everything that it adds to the executable. Begin with [`Extension::new`].
#[derive(Clone, Copy, Debug)]
pub struct Extension {
    /// Its pure half.
    pub family: Family,
    /// Its verbs.
    pub verbs: Option<Verbs>,
    /// Its verbs below `cluster`.
    pub cluster_verbs: Option<Verbs>,
    /// Its roles of `server`.
    pub roles: Option<Roles>,
    /// Checks what it needs outside the cluster. It is also called for an installation without the family.
    pub preflight: Option<Preflight>,
    /// Undoes its own state in a rollback, and in the return after a failed run.
    pub undo: Option<UndoHook>,
    /// Checks it once it is installed, for `cluster check`.
    pub health: for<'a> fn(&'a Cluster, &'a Rendered) -> Health<'a>,
    /// What `cluster init` prints about it at the end.
    pub next_steps: for<'a> fn(&'a Cluster, &'a Rendered, &'a Values) -> LocalBoxFuture<'a, NextSteps>,
    /// A risk that `cluster init`, `cluster status` and `export` name. It is also asked for an installation without the
    /// family.
    pub notice: fn(&Values) -> Option<String>,
    /// A present failure that `cluster status` names, because the readiness of objects does not show it.
    pub trouble: for<'a> fn(&'a Cluster, &'a Rendered) -> LocalBoxFuture<'a, Option<String>>,
}

impl Extension {
    /// A family that adds nothing to the shell.
    pub const fn new(family: Family) -> Self {
        Self {
            family,
            verbs: None,
            cluster_verbs: None,
            roles: None,
            preflight: None,
            undo: None,
            health: |_, _| Box::pin(async { Ok(Vec::new()) }),
            next_steps: |_, _, _| Box::pin(async { NextSteps::default() }),
            notice: |_| None,
            trouble: |_, _| Box::pin(async { None }),
        }
    }
}

/// How to use what was installed.
#[derive(Debug, Default)]
pub struct NextSteps {
    /// For people: a label of at most eight characters, and a text.
    pub lines: Vec<(&'static str, String)>,
    /// For programs: fields of the event `installed`.
    pub fields: Vec<(&'static str, Value)>,
}

impl NextSteps {
    /// The label of a line that says why the installation cannot work. `cluster init` fails with its text, and
    /// an upgrade returns to the last good revision.
    pub const FAILED: &'static str = "failed";
}

/// Parsed arguments that can be carried out.
pub trait Run: FromArgMatches {
    /// Runs to the exit code of the process.
    fn run(self, global: &Global) -> ExitCode;
}

type Runner = fn(&ArgMatches, &Global) -> Result<ExitCode, clap::Error>;

fn run<T: Run>(matches: &ArgMatches, global: &Global) -> Result<ExitCode, clap::Error> {
    Ok(T::from_arg_matches(matches)?.run(global))
}

/// Verbs at one level of the command line.
#[derive(Clone, Copy, Debug)]
pub struct Verbs {
    pub(crate) add: fn(Command) -> Command,
    pub(crate) has: fn(&str) -> bool,
    pub(crate) run: Runner,
    pub(crate) refused: fn(&str, &[OsString], &clap::Error),
}

impl Verbs {
    /// One verb for each variant of `T`.
    pub const fn of<T: Subcommand + Run>() -> Self {
        Self { add: T::augment_subcommands, has: T::has_subcommand, run: run::<T>, refused: |_, _, _| {} }
    }

    /// Calls `refused` with a verb of the top level and the words after it, if its command line cannot be parsed.
    #[must_use]
    pub const fn on_refusal(self, refused: fn(&str, &[OsString], &clap::Error)) -> Self {
        Self { refused, ..self }
    }
}

/// Roles of `server`. One process runs roles of one family, so flags of families never collide.
#[derive(Clone, Copy, Debug)]
pub struct Roles {
    /// What `--roles` may name.
    pub names: &'static [&'static str],
    pub(crate) add: fn(Command) -> Command,
    pub(crate) run: Runner,
}

impl Roles {
    /// `T` has all flags of `server` for these roles, `--roles` among them.
    pub const fn of<T: Args + Run>(names: &'static [&'static str]) -> Self {
        Self { names, add: T::augment_args, run: run::<T> }
    }
}
