//! The flags of `cluster restore`.

use std::path::PathBuf;

use bko_base::error::{Failure, usage};
use bko_base::names::{dns_label, object_name};
use bko_engine::cli::Output;
use bko_engine::cli::bundle::BundleArgs;
use bko_engine::commands::cluster::{AirGap, InitArgs, show_flags};

use crate::contract::Conflict;
use crate::shelf::SourceArgs;

/// Restore from an archive.
#[derive(Debug, clap::Args)]
#[command(mut_args = without_choice, after_long_help = None::<&str>)]
pub struct RestoreArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// The file with the age private key, or - for standard input
    #[arg(long, short, value_name = "FILE", required_unless_present_any = ["abandon", "recovery_file"])]
    pub(super) identity: Option<PathBuf>,
    /// The file that `cluster recovery-file` wrote, or - for standard input; it has the key, and the location unless
    /// --from or --file names another
    #[arg(long, value_name = "FILE", conflicts_with_all = ["identity", "abandon", "state_dir"])]
    pub(super) recovery_file: Option<PathBuf>,
    /// Restore only this project; may be repeated. In an empty cluster, the installation is restored too
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub(super) project: Vec<String>,
    /// Use another storage class in values and objects; may be repeated
    #[arg(long, value_name = "OLD=NEW", value_parser = class_pair)]
    pub(super) map_storage_class: Vec<(String, String)>,
    /// What to do with objects that already exist and differ from the archive
    #[arg(long, value_enum, default_value_t = Conflict::Fail)]
    conflict: Conflict,
    /// The same as --conflict replace
    #[arg(long, conflicts_with = "conflict")]
    overwrite: bool,
    /// Start a database, volume, bucket or Redis empty if it has no backup, so that its app can start
    #[arg(long, conflicts_with_all = ["no_wait", "state_dir"])]
    pub(super) accept_empty: bool,
    /// Test the backups: only read the backup location, let no app out of the cluster, and start no worker, schedule,
    /// webhook, notification or own component
    #[arg(long, conflicts_with_all = ["abandon", "state_dir"])]
    pub(super) drill: bool,
    /// Install this own component in the drill, with its real credentials and its access to the network; may be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',', requires = "drill")]
    pub(super) with_component: Vec<String>,
    /// Take over the backup location from the archive's installation, without checking that nothing else writes there
    #[arg(long, conflicts_with_all = ["abandon", "drill", "state_dir"])]
    pub(super) take_over: bool,
    /// Do not wait until data is restored and apps respond
    #[arg(long, conflicts_with = "state_dir")]
    pub(super) no_wait: bool,
    /// The maximum number of JSON values to read from the archive; a million use up to 100 MB of memory
    #[arg(long, value_name = "N", default_value_t = bko_backup::MOST_VALUES)]
    pub(super) max_json_values: u64,
    /// Check the archive, print the plan, and write nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    pub(super) yes: bool,
    /// Abandon an unfinished restore, and resume the controllers with what has been restored
    #[arg(long, conflicts_with_all = ["identity", "dry_run", "state_dir"])]
    pub(super) abandon: bool,
    /// Restore this state folder of `up`, instead of a cluster
    #[arg(long, value_name = "DIR", conflicts_with_all = ["project", "map_storage_class", "namespace"])]
    pub(super) state_dir: Option<PathBuf>,
    /// Namespace of the installation's record [default: detected automatically]
    #[arg(long, value_name = "NAME", value_parser = dns_label)]
    pub(super) namespace: Option<String>,
    /// Kill the process at this point of its work
    #[arg(long, hide = true, value_name = "N")]
    pub(super) stop_at: Option<usize>,
    #[command(flatten)]
    pub(crate) init: InitArgs,
}

/// A restore chooses the components itself, and takes a bundle of images as `init` does.
fn without_choice(arg: clap::Arg) -> clap::Arg {
    if matches!(arg.get_id().as_str(), "only" | "skip" | "keep_failed") { arg.hide(true) } else { show_flags(arg) }
}

fn class_pair(text: &str) -> Result<(String, String), String> {
    let (old, new) = text.split_once('=').ok_or("expected OLD=NEW, such as gp3=standard")?;
    let name = |text| object_name(text).map_err(|error| error.to_string());
    Ok((name(old)?, name(new)?))
}

impl RestoreArgs {
    pub(crate) fn output(&self) -> Output {
        self.init.run.output.output
    }

    pub(super) fn conflict(&self) -> Conflict {
        if self.overwrite { Conflict::Replace } else { self.conflict }
    }

    pub(super) fn check(&self) -> Result<(), Failure> {
        if !self.init.choice.only.is_empty() || !self.init.choice.skip.is_empty() {
            return Err(usage("a restore installs all components, so --only and --skip cannot be used")
                .hint("choose projects with --project"));
        }
        if self.state_dir.is_some() && self.has_image_bundle() {
            return Err(usage("a state folder has no images to restore").hint("omit --bundle"));
        }
        Ok(())
    }

    /// Whether `--bundle` names a file of images, and not a folder of manifests.
    fn has_image_bundle(&self) -> bool {
        self.init.bundle.bundle.as_ref().is_some_and(|path| !path.is_dir())
    }

    /// The flags that choose values, for a reader that needs no image.
    pub(super) fn without_images(&self) -> BundleArgs {
        let flags = &self.init.bundle;
        BundleArgs { bundle: flags.bundle.clone().filter(|_| !self.has_image_bundle()), ..flags.clone() }
    }

    /// Verifies the bundle of images, if there is one, and returns the flags with the values that it stands for.
    pub(super) fn open_images(&self) -> Result<(BundleArgs, Option<AirGap>), Failure> {
        let InitArgs { bundle, own_image, .. } = &self.init;
        let mut flags = if self.has_image_bundle() { own_image.beside(bundle) } else { bundle.clone() };
        let images = AirGap::open(own_image, &mut flags)?;
        Ok((flags, images))
    }

    /// Whether a flag changes the values or the image.
    pub(super) fn has_values(&self) -> bool {
        let it = &self.init.bundle;
        let has_none = it.files.is_empty() && it.set.is_empty() && it.set_string.is_empty() && it.unset.is_empty();
        let has_image = it.image.is_some() || it.executables.is_given() || self.has_image_bundle();
        !has_none || it.reset_values || has_image || !self.with_component.is_empty()
    }
}
