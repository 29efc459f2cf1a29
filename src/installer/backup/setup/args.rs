//! The flags of `cluster setup`. Pure.

use std::path::PathBuf;

use bko_backup::S3Flags;
use bko_base::error::Failure;
use bko_engine::cli::Output;
use bko_engine::commands::cluster::{InitArgs, show_flags};

/// Set up one server.
#[derive(Debug, clap::Args)]
#[command(mut_args = for_setup)]
#[command(
    after_long_help = "Run it as root on the server. It checks the machine, prints its plan, does what `cluster \
    prepare` does, installs k3s unless that is there, runs `cluster init`, and writes a recovery file and a first \
    backup. In a terminal, it asks for the domain and the backup location. Run it again to continue after an \
    interruption; it keeps the earlier answers."
)]
pub struct SetupArgs {
    /// Serve apps at NAME.DOMAIN, with certificates from Let's Encrypt, whose terms this accepts; *.DOMAIN must lead to
    /// this server
    #[arg(long, value_name = "DOMAIN", value_parser = domain)]
    pub(super) domain: Option<String>,
    /// Serve apps below sslip.io, with certificates that the platform signs itself [default for a new server]
    #[arg(long, conflicts_with = "domain")]
    pub(super) no_domain: bool,
    /// Back up to s3://BUCKET/PREFIX, or to a mounted folder; with --restore, where the backups have moved to
    #[arg(long, value_name = "URL")]
    pub(super) backup_url: Option<String>,
    #[command(flatten)]
    pub(super) s3: S3Flags,
    /// Back up to this server's own disk, which does not cover the server's loss [default for a new server]
    #[arg(long, conflicts_with = "backup_url")]
    pub(super) local_backups: bool,
    /// Where to write the file with the backups' key [default: bko-recovery.txt, unless the installation has such a file]
    #[arg(long, value_name = "PATH")]
    pub(super) recovery_file: Option<PathBuf>,
    /// Restore the lost server of this recovery file, instead of installing a new one
    #[arg(long, value_name = "RECOVERY_FILE", conflicts_with_all = ["domain", "no_domain", "local_backups"])]
    pub(super) restore: Option<PathBuf>,
    /// With --restore, do not watch the backup location to make sure that the lost server has stopped writing there
    #[arg(long, requires = "restore")]
    pub(super) take_over: bool,
    /// Take k3s's install.sh, its executable and its archive of images from this folder, and download nothing
    #[arg(long, value_name = "DIR")]
    pub(super) k3s_files: Option<PathBuf>,
    /// Ask nothing, and take the defaults; required without a terminal
    #[arg(long, short)]
    pub(super) yes: bool,
    /// Run the checks and print the plan, without changing the server
    #[arg(long)]
    pub(super) dry_run: bool,
    #[command(flatten)]
    pub(super) init: InitArgs,
}

impl SetupArgs {
    pub(crate) fn output(&self) -> Output {
        self.init.run.output.output
    }

    /// Whether questions are asked.
    pub(super) fn is_interactive(&self) -> bool {
        !self.yes && super::terminal::is_present()
    }
}

/// Adapts the flags of `init`.
fn for_setup(arg: clap::Arg) -> clap::Arg {
    match arg.get_id().as_str() {
        "only" | "skip" | "adopt" | "reset_values" => arg.hide(true),
        "profile" => arg.help("Profile to use [default: `server`, or `small-server` with less than 4 GB of memory]"),
        // A new server pulls every image, perhaps over a slow link.
        "timeout" => arg.default_value("1h").help("How long the installation of the platform may take"),
        _ => show_flags(arg),
    }
}

/// A domain as people paste it, from a DNS record or from a browser.
pub(super) fn domain(text: &str) -> Result<String, String> {
    let text = text.trim().to_lowercase();
    let name = text.trim_start_matches("https://").trim_start_matches("http://").trim_start_matches("*.");
    let name = name.trim_end_matches(['/', '.']);
    let is_label = |label: &str| bko_base::names::dns_label(label).is_ok();
    let is_address = name.parse::<std::net::IpAddr>().is_ok();
    if name.len() > 253 || !name.contains('.') || is_address || !name.split('.').all(is_label) {
        return Err("expected a domain such as apps.example.com, in ASCII".to_owned());
    }
    Ok(name.to_owned())
}

/// The flags of another verb, with their defaults.
pub(super) fn parse<T: clap::Args>(words: Vec<String>) -> Result<T, Failure> {
    let command = T::augment_args(clap::Command::new("step").no_binary_name(true));
    Ok(T::from_arg_matches(&command.try_get_matches_from(words)?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_domain_is_taken_as_people_paste_it() {
        for text in ["apps.example.com", " *.Apps.Example.com.\r\n", "https://apps.example.com/"] {
            assert_eq!(domain(text).as_deref(), Ok("apps.example.com"), "{text}");
        }
        for text in ["", "apps", "203.0.113.7", "a..b", "a.b,backup.url=/x", "a b.c", "bücher.example"] {
            assert!(domain(text).is_err(), "{text}");
        }
    }
}
