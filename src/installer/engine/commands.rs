//! The whole command line: the engine's verbs and those of the families.

mod bundle;
pub mod cluster;
pub mod completions;
pub mod export;
pub mod image;
pub mod images;
pub mod man;
mod overview;
pub mod profile;
mod tips;

use std::ffi::OsString;
use std::process::ExitCode;

use bko_base::VERSION;
use clap::error::{ContextKind, ErrorKind};
use clap::{ArgMatches, Args as _, Command, FromArgMatches as _, Subcommand};

use crate::cli::platform::{Platform, Roles, Run, Verbs};
use crate::cli::{Global, asks_for_json, exit, linux, mentions_json};

const CLUSTER: &str = "cluster";
const SERVER: &str = "server";

#[derive(Debug, Subcommand)]
enum Verb {
    /// Install, plan, check and inspect the platform in a cluster
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Write the manifests for GitOps; needs no cluster
    Export(Box<export::ExportArgs>),
    /// List and show profiles
    #[command(subcommand)]
    Profile(profile::ProfileCommand),
    /// Write this executable as an OCI image, or push it; needs no Docker
    Image(image::ImageArgs),
    /// List the images that an installation pulls; needs no cluster
    #[command(subcommand)]
    Images(images::ImagesCommand),
    /// Pack an installation's images into one file, for a cluster without internet access
    #[command(subcommand)]
    Bundle(bundle::BundleCommand),
    /// Print a completion script for a shell
    Completions {
        /// Which shell
        shell: clap_complete::Shell,
    },
    /// Write a man page of every command to a folder
    Man {
        /// Folder, such as /usr/local/share/man/man1; created if it does not exist
        dir: std::path::PathBuf,
    },
}

impl Run for Verb {
    fn run(self, global: &Global) -> ExitCode {
        exit::finish(match self {
            Self::Cluster(command) => cluster::run(command, global),
            Self::Export(args) => export::run(*args, global),
            Self::Profile(command) => profile::run(command, global),
            Self::Image(args) => image::run(args, global),
            Self::Images(command) => images::run(command, global),
            Self::Bundle(command) => bundle::run(command, global),
            Self::Completions { shell } => completions::run(command(global.platform), shell),
            Self::Man { dir } => man::run(command(global.platform), &dir),
        })
    }
}

/// Runs a command line, program name first, to its exit code. `--help` and wrong usage end the process. `--version`
/// prints `version` after the name.
pub fn run(platform: &'static Platform, version: &'static str, words: impl IntoIterator<Item = OsString>) -> ExitCode {
    let words: Vec<OsString> = words.into_iter().collect();
    exit::set_json(mentions_json(&words));
    let matches = parse(platform, version, &words).unwrap_or_else(|error| exit_with(platform, &words, &error));
    // Only the parser knows that the flag of `app run jq --json` is not ours.
    exit::set_json(asks_for_json(&matches));
    let roles = roles(platform, first_role(&words));
    dispatch(platform, roles, &matches)
        .unwrap_or_else(|error| exit_with(platform, &words, &error.format(&mut command(platform))))
}

/// Ends the process. The owner of the verb hears of wrong usage first.
fn exit_with(platform: &Platform, words: &[OsString], error: &clap::Error) -> ! {
    let found = words.iter().enumerate().skip(1).find_map(|(index, word)| {
        let word = word.to_str()?;
        Some((verbs(platform).find(|verbs| (verbs.has)(word))?, word, &words[index + 1..]))
    });
    if let Some((owner, verb, rest)) = found.filter(|_| error.use_stderr()) {
        (owner.refused)(verb, rest, error);
    }
    exit::with_usage(error)
}

/// To clap, help and the version are errors too.
fn parse(platform: &Platform, version: &'static str, words: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let roles = roles(platform, first_role(words));
    let own = parser(platform, roles, words.get(1).and_then(|word| word.to_str()));
    own.version(version).try_get_matches_from(words).map_err(|error| {
        let unknown = error.get(ContextKind::InvalidSubcommand).map(ToString::to_string);
        if let Some(word @ ("help" | "version")) = unknown.as_deref() {
            let others = words.iter().filter(|other| *other != word).cloned();
            let as_flag = Vec::from_iter(others.chain([format!("--{word}").into()]));
            // `help app run ls` parses, with the flag as an argument of `ls`. It must not run.
            return parse(platform, version, &as_flag).err().unwrap_or(error);
        }
        if error.use_stderr() { tips::add(error, parser(platform, roles, None), words, platform) } else { error }
    })
}

/// The definition of the command line, with the default roles of `server`.
pub fn command(platform: &Platform) -> Command {
    parser(platform, roles(platform, None), None)
}

/// If the first word is a verb, the verbs of others are left out. Defining their flags takes time,
/// and maps megabytes of the executable that a server would keep in memory.
fn parser(platform: &Platform, roles: Option<Roles>, first: Option<&str>) -> Command {
    let is_verb = |word: &&str| (*word == SERVER && roles.is_some()) || verbs(platform).any(|verbs| (verbs.has)(word));
    let verb = first.filter(is_verb);
    let needed = verbs(platform).filter(|verbs| verb.is_none_or(verbs.has));
    let root = Command::new("bko-install").version(VERSION).propagate_version(true);
    let root = needed.fold(Global::augment_args(root), |root, verbs| (verbs.add)(root));
    let rank = |name: &str| platform.order.iter().position(|verb| *verb == name).unwrap_or(platform.order.len());
    let root = root
        .subcommands(roles.map(|roles| server(platform, roles)))
        .mut_subcommands(|verb| {
            let rank = rank(verb.get_name());
            let verb = if verb.get_name() == CLUSTER { with_families(verb, platform) } else { verb };
            verb.display_order(rank)
        })
        .about(platform.about)
        .disable_help_subcommand(true)
        .subcommand_required(true)
        .arg_required_else_help(true);
    overview::grouped(root, platform.order)
}

/// `cluster`, with the flags and the verbs that families add to it.
fn with_families(cluster: Command, platform: &Platform) -> Command {
    let cluster = cluster::consents::add(cluster, &platform.families());
    cluster_verbs(platform).fold(cluster, |cluster, verbs| (verbs.add)(cluster))
}

/// `server`, with the flags of one family's roles.
fn server(platform: &Platform, roles: Roles) -> Command {
    if !linux::IS_LINUX {
        return linux::Ignored::augment_args(Command::new(SERVER)).about("Run the roles of the platform's pods");
    }
    let about = about_server(platform);
    let opening = format!(
        "{about}.\n\nA process runs roles of one family, and `--roles NAME --help` shows their options. The \
             options below are for: {}.",
        roles.names.join(", ")
    );
    // The flags bring an `about` that knows only their own roles, so the help leaves that out. A man page has no
    // `before_help`, and takes the same text from `after_help`.
    let template = "{before-help}{usage-heading} {usage}\n\n{all-args}";
    Command::new(SERVER).about(about).before_help(&opening).after_help(opening).help_template(template).defer(roles.add)
}

fn about_server(platform: &Platform) -> String {
    let names: Vec<&str> = all_roles(platform).flat_map(|roles| roles.names).copied().collect();
    match names.split_last() {
        Some((last, others @ [_, ..])) => format!("Run the roles {} and {last}", others.join(", ")),
        _ => format!("Run the role {}", names.concat()),
    }
}

fn dispatch(platform: &'static Platform, roles: Option<Roles>, matches: &ArgMatches) -> Result<ExitCode, clap::Error> {
    let global = Global { platform, ..Global::from_arg_matches(matches)? };
    if let Some((roles, flags)) = roles.zip(matches.subcommand_matches(SERVER)) {
        return match linux::require("`server`", linux::IN_PODS) {
            Ok(()) => (roles.run)(flags, &global),
            refused => Ok(exit::finish(refused)),
        };
    }
    if let Some((CLUSTER, below)) = matches.subcommand()
        && let Some(owner) = cluster_verbs(platform).find(|verbs| below.subcommand_name().is_some_and(verbs.has))
    {
        return (owner.run)(below, &global);
    }
    let owner = verbs(platform).find(|verbs| matches.subcommand_name().is_some_and(verbs.has));
    (owner.ok_or_else(|| clap::Error::new(ErrorKind::MissingSubcommand))?.run)(matches, &global)
}

fn verbs(platform: &Platform) -> impl Iterator<Item = Verbs> {
    platform.extensions.iter().filter_map(|extension| extension.verbs).chain([Verbs::of::<Verb>()])
}

fn all_roles(platform: &Platform) -> impl Iterator<Item = Roles> {
    platform.extensions.iter().filter_map(|extension| extension.roles)
}

fn cluster_verbs(platform: &Platform) -> impl Iterator<Item = Verbs> {
    platform.extensions.iter().filter_map(|extension| extension.cluster_verbs)
}

/// The roles of the family that has this one. Any other role is left to the first family, which refuses it.
fn roles(platform: &Platform, role: Option<&str>) -> Option<Roles> {
    let all = || all_roles(platform);
    all().find(|roles| role.is_some_and(|role| roles.names.contains(&role))).or_else(|| all().next())
}

/// The first role decides which flags `server` has, so it is read before the parser exists.
fn first_role(words: &[OsString]) -> Option<&str> {
    let mut words = words.iter().filter_map(|word| word.to_str());
    let rest = words.find_map(|word| word.strip_prefix("--roles"))?;
    rest.strip_prefix('=').or_else(|| words.next())?.split(',').next()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_role_is_found_in_both_spellings() {
        for (line, role) in [
            ("x server --roles=a,b", Some("a")),
            ("x -v server --roles b", Some("b")),
            ("x server --roles", None),
            ("x server", None),
        ] {
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert_eq!(first_role(&words), role, "{line}");
        }
    }
}
