//! Which bundle: the options that choose a profile and its values, shared by
//! every command that renders.

mod files;
mod folders;
mod stored;

use std::collections::BTreeMap;
use std::path::PathBuf;

use bko_base::fault::{Fault, Faults};
use bko_core::bundle::Bundle;
use bko_core::family;
use bko_core::manifest::{self, Rendered};
use bko_core::plan::Record;
use bko_core::profile::{self, Profile, Request, Source, Values};
use clap::Args;
use serde_json::Value;

use super::executables::{self, ExecutableArgs};
use super::exit::{Code, Failure};
use super::{Global, report};
use crate::cluster::stored_profile;
use crate::image::{self, ImageError};
pub use files::profile_text;
pub use stored::StoredCopy;

/// Stands for the image of an executable that can have none. Values are merged with it, and nothing is rendered.
const NO_IMAGE: &str = "none/needs-linux-executable:v0";

/// Which profile, with which values.
#[derive(Clone, Debug, Default, Args)]
pub struct BundleArgs {
    /// Profile to use: a name from `profile list`, a file, or several separated by commas [default: `default`; for
    /// `cluster` commands, the installed profile]
    #[arg(long, value_name = "NAME|FILE")]
    pub profile: Option<String>,
    /// File with values, several files separated by commas, or - for standard input; may be repeated, and later files
    /// take precedence
    #[arg(long = "values", short = 'f', value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Set a value, or several separated by commas, as with Helm; may be repeated, and overrides files
    #[arg(long, value_name = "NAME=VALUE")]
    pub set: Vec<String>,
    /// Like --set, but `null` and the contents of free-form values stay strings; may be repeated, and overrides --set
    #[arg(long, value_name = "NAME=VALUE")]
    pub set_string: Vec<String>,
    /// Forget a value, a group of values or a map's key that an earlier run was given; may be repeated
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub unset: Vec<String>,
    /// Forget all values that earlier runs were given, except the namespaces and the repository that the image is
    /// pushed to
    #[arg(long)]
    pub reset_values: bool,
    /// Image of the platform's own pods [default: the image named in an earlier run, else the image that `bko-install
    /// image` creates from this executable]
    #[arg(long, value_name = "REF")]
    pub image: Option<String>,
    /// What that image is made of.
    #[command(flatten)]
    pub executables: Box<ExecutableArgs>,
    /// Folder with another bundle: manifests/, profiles/ and certs/, as in this repository
    #[arg(long, value_name = "DIR", hide = true)]
    pub bundle: Option<PathBuf>,
    /// The cluster's copy of the installed profile.
    #[arg(skip)]
    pub stored: StoredCopy,
}

/// What the record remembers of earlier runs.
#[derive(Clone, Debug, Default)]
pub struct Recorded {
    /// The profile that is installed.
    pub profile: Option<String>,
    /// Overrides of values: [`Values::overrides`] of the last run.
    pub overrides: BTreeMap<String, Value>,
    /// The defaults that the installation keeps: see [`profile::kept_defaults`].
    pub defaults: BTreeMap<String, Value>,
    /// Values of an adopted release: their source and a values file. Explicit values override them.
    pub release: Option<(String, String)>,
}

impl BundleArgs {
    /// What a record remembers.
    pub(crate) fn recorded(&self, global: &Global, record: &Record) -> Result<Recorded, Failure> {
        let settings = &record.run.settings;
        let has = |component: &str| record.inventory.iter().any(|entry| entry.component == component);
        Ok(Recorded {
            profile: Some(settings.profile.clone()),
            overrides: settings.overrides.clone(),
            defaults: profile::kept_defaults(self.bundle(global)?, &settings.defaults, has),
            release: None,
        })
    }

    /// Reads the files, merges the values, and prints their warnings.
    ///
    /// # Errors
    /// Exit code 2 with every fault of the profile and the values.
    pub fn resolve(
        &self,
        global: &Global,
        recorded: Recorded,
        default_image: &str,
    ) -> Result<(Profile, Values), Failure> {
        let (profile, values) = self.resolve_quietly(global, recorded, default_image)?;
        warn(global, values.warnings());
        Ok((profile, values))
    }

    /// The same for a caller that reports [`Values::warnings`] itself.
    ///
    /// # Errors
    /// Exit code 2 with every fault of the profile and the values.
    pub fn resolve_quietly(
        &self,
        global: &Global,
        recorded: Recorded,
        default_image: &str,
    ) -> Result<(Profile, Values), Failure> {
        self.resolve_in(self.bundle(global)?, recorded, default_image)
    }

    /// The values of the command line alone. Those of the installed profile's own components cannot be checked yet.
    pub(crate) fn values_without_record(&self, global: &Global) -> Result<Values, Failure> {
        let resolve = |bundle: &Bundle| self.resolve_in(bundle, Recorded::default(), "unused/image:v0");
        let bundle = self.bundle(global)?;
        let resolved = match resolve(bundle) {
            Err(_) if self.profile.is_none() => resolve(&profile::ignoring_own_values(bundle)),
            resolved => resolved,
        };
        resolved.map(|(_, values)| values)
    }

    fn resolve_in(
        &self,
        bundle: &Bundle,
        mut recorded: Recorded,
        default_image: &str,
    ) -> Result<(Profile, Values), Failure> {
        // This release records that default for every profile file, so a record without it is of an earlier one.
        if recorded.profile.as_deref().is_some_and(|name| files::profile_files(name).next().is_some()) {
            recorded.defaults.entry(profile::MIRROR_ALL.to_owned()).or_insert(Value::Bool(false));
        }
        let installed = self.installed(bundle, &recorded, default_image);
        if self.reset_values {
            // Other namespaces would be another installation, and without the repository its nodes have no image.
            let of_image = [profile::REPOSITORY, profile::MAKE_PULL_SECRET];
            let is_place = |name: &str| name.starts_with("namespaces.") || name.ends_with(".namespace");
            recorded.overrides.retain(|name, _| is_place(name) || of_image.contains(&name.as_str()));
        }
        let (profile, warnings) = self.source(self.profile_name(&recorded))?;
        let (files, mut unread) = files::values_files(&self.files);
        let request = Request {
            defaults: recorded.defaults,
            profile,
            recorded: recorded.overrides,
            unset: self.unset.clone(),
            files: recorded.release.into_iter().chain(files).collect(),
            set: [self.executables.values()?, self.set.clone()].concat(),
            set_string: self.set_string.clone(),
            image: self.image.clone(),
            default_image: default_image.to_owned(),
        };
        // A file that is missing hides no other fault.
        let resolved = profile::resolve(bundle, &request).map_err(|Faults(faults)| unread.extend(faults));
        let (profile, mut values) = match resolved {
            Ok(resolved) if unread.is_empty() => resolved,
            _ => return Err(usage(Faults(unread))),
        };
        values.add_warnings(warnings);
        if let Some(installed) = &installed {
            values.warn_of_brought(installed);
        }
        if let Some(repository) = values.repository() {
            // Any other default is the image of an earlier run.
            let is_own = default_image.starts_with(image::DEFAULT_REPOSITORY);
            let own = || Ok::<_, Failure>(image::reference_in(&self.executables.open()?.platforms()?, repository)?);
            values.pin_image(&if is_own { own()? } else { default_image.to_owned() });
        }
        for name in values.forgotten() {
            tracing::warn!(value.name = %name, "recorded override of a value that this version does not have");
        }
        Ok((profile, values))
    }

    /// The values of the installation without this command line, if they can be had.
    fn installed(&self, bundle: &Bundle, recorded: &Recorded, default_image: &str) -> Option<Values> {
        let request = Request {
            defaults: recorded.defaults.clone(),
            profile: self.as_installed().source(recorded.profile.as_deref()?).ok()?.0,
            recorded: recorded.overrides.clone(),
            ..Request::named(DEFAULT_PROFILE, default_image)
        };
        profile::resolve(bundle, &request).ok().map(|(_, values)| values)
    }

    /// Whether a value is valid by itself.
    pub fn accepts(&self, global: &Global, name: &str, value: &Value) -> bool {
        // Only the installed profile declares the values of its own components.
        let installed = self.stored.get().filter(|_| name.starts_with("components."));
        let recorded = Recorded { profile: installed.map(|stored| stored.name.clone()), ..Recorded::default() };
        let Ok((profile, _)) = self.as_installed().source(self.profile_name(&recorded)) else { return false };
        let text = serde_json::json!({name: value}).to_string();
        let request = Request {
            profile,
            files: vec![(name.to_owned(), text)],
            ..Request::named(DEFAULT_PROFILE, "unused/image:v0")
        };
        self.bundle(global).is_ok_and(|bundle| profile::resolve(bundle, &request).is_ok())
    }

    /// Renders the objects, and lets each family read its configuration.
    ///
    /// # Errors
    /// Exit code 2 with every fault.
    pub fn render(&self, global: &Global, profile: &Profile, values: &Values) -> Result<Rendered, Failure> {
        if values.get(profile::IMAGE).is_some_and(|image| image == NO_IMAGE) {
            self.require_image(values)?;
        }
        let (mut rendered, copy) = manifest::render_with_copy(self.bundle(global)?, profile, values).map_err(usage)?;
        if let Some(text) = copy {
            stored_profile::add_to(&mut rendered, &text)?;
        }
        let built_in = rendered.built_in();
        global.platform.of(&built_in).try_for_each(|on| (on.family.validate)(&built_in)).map_err(usage)?;
        Ok(rendered)
    }

    /// The reference that `bko-install image` gives the running executable, or those of `--executable`;
    /// no executable is read when an image is named.
    ///
    /// # Errors
    /// The executable cannot be read.
    pub fn default_image(&self) -> Result<String, Failure> {
        let Some(named) = &self.image else {
            return match self.executables.open()?.default_reference() {
                // A values file or the record may still name an image.
                Err(ImageError::NotLinux(_)) => Ok(NO_IMAGE.to_owned()),
                reference => Ok(reference?),
            };
        };
        Ok(named.clone())
    }

    /// Refuses values that name no image, if there is no Linux executable to make one of.
    ///
    /// # Errors
    /// Exit code 2, with the flags that mend it.
    pub fn require_image(&self, values: &Values) -> Result<(), Failure> {
        match self.executables.open()?.platforms() {
            Err(error @ ImageError::NotLinux(_)) if values.image_source() == Some(&Source::Executable) => {
                let hint = format!("{}; or name an image with `--image REF`", error.hint().unwrap_or_default());
                Err(executables::failure(error).hint(hint))
            }
            _ => Ok(()),
        }
    }

    /// The bundle: the executable's own, unless another is named.
    pub(crate) fn bundle(&self, global: &Global) -> Result<&'static Bundle, Failure> {
        let Some(folder) = &self.bundle else { return bundle(global) };
        let mut files = Vec::new();
        files::collect(folder, folder, &mut files)
            .map_err(|error| usage_of(error.context(format!("cannot read bundle \"{}\"", folder.display()))))?;
        // One for the life of the process, like the embedded one.
        family::bundle_of(files, &global.platform.families()).map(|bundle| &*Box::leak(Box::new(bundle))).map_err(usage)
    }

    /// The profile that is asked for, else the recorded one, else the default.
    pub(crate) fn profile_name<'a>(&'a self, recorded: &'a Recorded) -> &'a str {
        self.profile.as_deref().or(recorded.profile.as_deref()).unwrap_or(DEFAULT_PROFILE)
    }
}

/// Hides the options that forget values, in a command that remembers none.
pub(crate) fn without_record(arg: clap::Arg) -> clap::Arg {
    if matches!(arg.get_id().as_str(), "unset" | "reset_values") { arg.hide(true) } else { arg }
}

/// Prints warnings about a profile or its values.
pub(crate) fn warn(global: &Global, warnings: &[Fault]) {
    warnings.iter().for_each(|warning| report::message(global, &format!("warning: {warning}")));
}

/// The embedded bundle.
pub fn bundle(global: &Global) -> Result<&'static Bundle, Failure> {
    global.platform.bundle().map_err(usage)
}

/// Faults of a profile or of values, as exit code 2.
pub fn usage(faults: Faults) -> Failure {
    Failure::new(Code::Usage, faults)
}

fn usage_of(error: anyhow::Error) -> Failure {
    Failure::new(Code::Usage, error)
}

const DEFAULT_PROFILE: &str = "default";
