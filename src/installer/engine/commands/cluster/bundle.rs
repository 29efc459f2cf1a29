//! Renders objects from the command line and the record of an earlier run.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::arch::Arch;
use bko_base::error::{not_ready, refused};
use bko_base::object::Live;
use bko_core::derive::NODES;
use bko_core::manifest::Rendered;
use bko_core::manifest::export::Recipe;
use bko_core::plan::{Record, ReleaseValues, Settings};
use bko_core::preflight::requirements::Listed;
use bko_core::profile::{self, ARCHITECTURES, IMAGE, MAKE_PULL_SECRET, REPOSITORY, Values, kept_defaults};
use serde_json::{Value, json};

use super::derived;
use crate::cli::bundle::{BundleArgs, Recorded};
use crate::cli::exit::Failure;
use crate::cli::linux::IS_LINUX;
use crate::cli::{Global, session};
use crate::cluster::exported::{self, Exported};
use crate::cluster::record::{self, RecordError};
use crate::cluster::{Cluster, Event, RequestError, stored_profile};
use crate::{collect, install};

/// Said of [`Exported::Unknown`].
pub(super) const UNKNOWN_EXPORT: &str = "an export is installed that does not record its profile and values";

/// The hint for an export that does not record its profile and values.
pub(crate) const REPEAT_VALUES: &str = "pass the --profile, --values and --set that the export was created with, or `--profile default` if there \
         were none";

/// Said where the record is out of date.
pub(super) const NEWER_EXPORT: &str = "an export was applied after the last run of the installer";

/// The value that says where the record is.
const OPERATOR: &str = "namespaces.operator";

/// What the command line asks for, rendered.
pub(super) struct Wanted {
    pub(super) rendered: Rendered,
    pub(super) settings: Settings,
    pub(super) values: Values,
    /// The record of the installation that is there.
    pub(super) record: Option<Record>,
    /// What is taken over of a release's values.
    pub(super) release: Option<ReleaseValues>,
}

/// Finds the installation that the command line means, and renders it once.
pub(super) struct Source<'a> {
    cluster: &'a Cluster,
    global: &'a Global,
    args: &'a BundleArgs,
    /// Where the values of the command line alone would put the record.
    namespace: String,
}

impl<'a> Source<'a> {
    pub(super) fn new(cluster: &'a Cluster, global: &'a Global, args: &'a BundleArgs) -> Result<Self, Failure> {
        let values = args.values_without_record(global)?;
        let namespace = values.get(OPERATOR).and_then(Value::as_str).unwrap_or_default().to_owned();
        Ok(Self { cluster, global, args, namespace })
    }

    /// The namespace of the installation's record, if there is one.
    pub(super) async fn locate(&self) -> Result<Option<String>, Failure> {
        record::locate(self.cluster, &self.namespace).await.map_err(session::record)
    }

    /// The operator namespace that these recorded values choose.
    pub(super) fn namespace_of(&self, record: &Record) -> String {
        record.run.settings.overrides.get(OPERATOR).and_then(Value::as_str).unwrap_or(&self.namespace).to_owned()
    }

    /// The installation's record, if there is one.
    pub(super) async fn record(&self) -> Result<Option<Record>, Failure> {
        let record = record::find(self.cluster, &self.namespace).await.map_err(session::record)?;
        self.load_stored_profile(record.as_ref().map(|record| &record.run.settings)).await?;
        Ok(record)
    }

    /// Gives the options the cluster's copy of the installed profile, if that is a file and there is a copy.
    async fn load_stored_profile(&self, installed: Option<&Settings>) -> Result<(), Failure> {
        let Some(Settings { profile, .. }) = installed else { return Ok(()) };
        if self.args.stored.get().is_some() || self.args.bundle(self.global)?.has_profiles(profile) {
            return Ok(());
        }
        let namespace = match self.locate().await? {
            Some(namespace) => namespace,
            None => {
                let recipe = exported::recipe_map(self.cluster, &self.namespace).await.map_err(session::record)?;
                recipe.as_ref().and_then(|map| Live(map).namespace()).unwrap_or(&self.namespace).to_owned()
            }
        };
        if let Some(stored) = stored_profile::load(self.cluster, &namespace).await.map_err(session::record)? {
            self.args.stored.set(stored);
        }
        Ok(())
    }

    /// The recipe of an export that was applied over the record, and so replaces its profile and values.
    pub(super) async fn newer_recipe(&self) -> Result<Option<Recipe>, Failure> {
        let Some(namespace) = self.locate().await? else { return Ok(None) };
        let recipe = exported::newer_recipe(self.cluster, &namespace).await.map_err(session::record)?;
        self.load_stored_profile(recipe.as_ref().map(|recipe| &recipe.settings)).await?;
        Ok(recipe)
    }

    /// Refuses a command that works from the record's inventory, which lacks whatever a later export has added.
    pub(super) async fn require_current_record(&self) -> Result<(), Failure> {
        if self.newer_recipe().await?.is_none() {
            return Ok(());
        }
        Err(refused(format!("{NEWER_EXPORT}, so its record is out of date"))
            .hint("change the installation in its repository, or let `bko-install cluster init` take it over first"))
    }

    /// What is installed now: the record or an export's recipe, whichever is newer.
    pub(super) async fn current(&self) -> Result<Option<Record>, Failure> {
        if let Some(recipe) = self.newer_recipe().await? {
            return Ok(Some(recipe.into_record()));
        }
        if let Some(record) = self.record().await? {
            return Ok(Some(record));
        }
        match self.exported().await? {
            Some(Exported::From(recipe)) => Ok(Some(recipe.into_record())),
            Some(Exported::Unknown) => {
                Err(not_ready(UNKNOWN_EXPORT)
                    .hint("export the installation again with this version, and apply the export"))
            }
            None => Ok(None),
        }
    }

    /// What the command line asks for, on top of the record. With `adopt`, a
    /// first installation begins from the values of a predecessor's release.
    pub(super) async fn wanted(&self, adopt: bool) -> Result<Wanted, Failure> {
        let record = match record::find(self.cluster, &self.namespace).await {
            // The checks report this together with all other missing permissions.
            Err(RecordError::Request { source: RequestError::Forbidden { .. }, .. }) => None,
            record => record.map_err(session::record)?,
        };
        self.load_stored_profile(record.as_ref().map(|record| &record.run.settings)).await?;
        if record.is_none()
            && let Some(exported) = self.exported().await?
        {
            return self.on_top_of_export(exported).await;
        }
        if !adopt || record.is_some() {
            return self.on_top_of(record).await;
        }
        let releases = install::release_charts(self.cluster, &self.namespace).await.map_err(session::failure)?;
        let Some(install::Release { release, chart, predecessor: Some(old) }) = releases.into_iter().next() else {
            return self.on_top_of(None).await;
        };
        let values = (old.values)(&chart, &|name, value| self.args.accepts(self.global, name, value));
        let file = (release.to_string(), serde_json::to_string(&values.mapped)?);
        // What is adopted runs already.
        let adopted = self.cluster.families().iter().filter(|family| family.predecessor.is_some());
        let installed = adopted.map(|family| family.name.to_owned()).collect();
        let wanted = self.derive(None, Recorded { release: Some(file), ..Recorded::default() }, installed).await?;
        let open = (old.open)(&wanted.values);
        Ok(Wanted { release: (!values.is_empty()).then_some(ReleaseValues { release, values, open }), ..wanted })
    }

    /// What the command line asks for, on top of this record or of an export that was applied over it.
    pub(super) async fn on_top_of(&self, record: Option<Record>) -> Result<Wanted, Failure> {
        if let Some(record) = &record
            && let Some(recipe) = self.newer_recipe().await?
        {
            let record = Record { run: recipe.clone().into_record().run, ..record.clone() };
            let wanted = self.on_top_of_export(Exported::From(recipe)).await?;
            return Ok(Wanted { record: Some(record), ..wanted });
        }
        let inventory = record.as_ref().map_or(&[][..], |record| record.inventory.as_slice());
        let installed = self.families(|component| inventory.iter().any(|entry| entry.component == component))?;
        self.derive(record, Recorded::default(), installed).await
    }

    /// The export that is installed. Where there is a record, ask [`Self::newer_recipe`] instead.
    pub(super) async fn exported(&self) -> Result<Option<Exported>, Failure> {
        let exported = exported::find(self.cluster, &self.namespace).await.map_err(session::record)?;
        if let Some(Exported::From(recipe)) = &exported {
            self.load_stored_profile(Some(&recipe.settings)).await?;
        }
        Ok(exported)
    }

    /// What the command line asks for, on top of what an export was made from.
    async fn on_top_of_export(&self, exported: Exported) -> Result<Wanted, Failure> {
        let running = exported::components(self.cluster).await.map_err(session::record)?;
        let has = |component: &str| running.as_ref().is_none_or(|names| names.contains(component));
        let defaults = kept_defaults(self.args.bundle(self.global)?, &BTreeMap::new(), has);
        let (beside, installed) = (Recorded { defaults, ..Recorded::default() }, self.families(has)?);
        let warn = |message: &str| self.cluster.report(Event::Warning { message: message.to_owned() });
        let Exported::From(recipe) = exported else {
            if !names_values(self.args) {
                return Err(refused(UNKNOWN_EXPORT).hint(REPEAT_VALUES));
            }
            warn(&format!("{UNKNOWN_EXPORT}: values that you do not pass now are reset to the profile's defaults"));
            return self.derive(None, beside, installed).await;
        };
        warn("an export is installed: its profile and values apply, unless others are given");
        let wanted = self.derive(Some(recipe.into_record()), beside, installed).await?;
        Ok(Wanted { record: None, ..wanted })
    }

    /// What an export has installed, with its image.
    pub(super) fn of_recipe(&self, recipe: Recipe) -> Result<Wanted, Failure> {
        let Settings { profile, image, .. } = recipe.settings.clone();
        self.as_recorded(recipe.into_record(), &image).map_err(|failure| {
            let context = format!("an export of profile \"{profile}\" is installed, which cannot be rendered here");
            let hint = failure.hint.or_else(|| {
                let is_unreadable = crate::cli::bundle::profile_text(&profile).is_err();
                is_unreadable.then(|| "run this command in the folder in which the export was made".to_owned())
            });
            Failure { code: failure.code, error: failure.error.map(|error| error.context(context)), hint }
        })
    }

    /// What to say where there is no record.
    pub(super) async fn absence(&self) -> Result<&'static str, Failure> {
        Ok(match self.exported().await? {
            Some(_) => "an export is installed, which `bko-install cluster init` has not taken over",
            None => "nothing is installed in this cluster",
        })
    }

    /// What is installed, with the image that was installed.
    pub(super) async fn installed(&self) -> Result<Option<Wanted>, Failure> {
        let Some(record) = self.record().await? else { return Ok(None) };
        let (image, mut usable) = (record.run.settings.image.clone(), record.clone());
        if !IS_LINUX && let Some(architecture) = self.installer_architecture(&record).await {
            usable.run.settings.overrides.insert(ARCHITECTURES.to_owned(), json!([architecture]));
        }
        let wanted = self.as_recorded(usable.clone(), &image).or_else(|_| {
            // An earlier version may have taken a value that this one refuses. Only a new run needs it mended.
            usable.run.settings.overrides.retain(|name, value| {
                let is_accepted = self.args.accepts(self.global, name, value);
                if !is_accepted {
                    let message = format!("recorded value \"{name}\" is invalid in this version, and is ignored");
                    self.cluster.report(Event::Warning { message });
                }
                is_accepted
            });
            self.as_recorded(usable, &image)
        })?;
        Ok(Some(Wanted { record: Some(record), ..wanted }))
    }

    /// The architecture of an executable that has installed its own image. The record does not have it, and this
    /// machine's need not be the same. The nodes tell it, if they all have one.
    async fn installer_architecture(&self, record: &Record) -> Option<Arch> {
        let recorded = self.args.recorded(self.global, record).ok()?;
        let (_, values) = self.args.resolve_quietly(self.global, recorded, &record.run.settings.image).ok()?;
        values.iter().find(|(name, entry)| *name == ARCHITECTURES && entry.source == profile::Source::Executable)?;
        let Listed::Items(nodes) = collect::list(self.cluster, NODES).await.ok()? else { return None };
        only_architecture(&nodes)
    }

    /// The families of the components that an installation has.
    fn families(&self, has: impl Fn(&str) -> bool) -> Result<BTreeSet<String>, Failure> {
        let components = self.args.bundle(self.global)?.components.values();
        Ok(components.filter(|it| has(&it.name)).filter_map(|it| it.family.clone()).collect())
    }

    /// Renders with the defaults that the cluster gives. `beside` is what is known of the installation that the record
    /// does not say, and `installed` are its families.
    async fn derive(
        &self,
        record: Option<Record>,
        beside: Recorded,
        installed: BTreeSet<String>,
    ) -> Result<Wanted, Failure> {
        let said =
            record.as_ref().map(|record| self.args.recorded(self.global, record)).transpose()?.unwrap_or_default();
        let defaults = beside.defaults.into_iter().chain(said.defaults).collect();
        let recorded = Recorded { defaults, release: beside.release, ..said };
        let recorded = derived::add(self.cluster, self.global, self.args, recorded, &installed).await?;
        self.render(record, recorded, &self.args.default_image()?)
    }

    fn as_recorded(&self, record: Record, image: &str) -> Result<Wanted, Failure> {
        let recorded = self.args.recorded(self.global, &record)?;
        let (args, namespace) = (self.args.as_installed(), self.namespace.clone());
        Source { cluster: self.cluster, global: self.global, args: &args, namespace }.render(
            Some(record),
            recorded,
            image,
        )
    }

    fn render(&self, record: Option<Record>, recorded: Recorded, default_image: &str) -> Result<Wanted, Failure> {
        let earlier = record.as_ref().map(|record| &record.run.settings);
        let installed = recorded.profile.clone();
        let (profile, values) = self.args.resolve_quietly(self.global, recorded, default_image)?;
        if let Some(message) = installed.and_then(|installed| replacement(&installed, &profile.name)) {
            self.cluster.report(Event::Warning { message });
        }
        for warning in values.warnings() {
            self.cluster.report(crate::cluster::Event::Warning { message: warning.to_string() });
        }
        let rendered = self.args.render(self.global, &profile, &values)?;
        for warning in rendered.own_images.warnings_with(&values) {
            self.cluster.report(Event::Warning { message: warning.to_string() });
        }
        if let Some(Value::String(home)) = earlier.and_then(|settings| settings.overrides.get(OPERATOR))
            && !values.overrides().contains_key(OPERATOR)
            && *home != rendered.operator_namespace
        {
            let error = format!(
                "the installation is in namespace \"{home}\": without value \"{OPERATOR}\" this run would \
                     create a second installation"
            );
            return Err(refused(error).hint("keep that value; to move the installation, uninstall it first"));
        }
        let settings = Settings {
            profile: profile.name,
            overrides: values.overrides().clone(),
            defaults: values.defaults().clone(),
            image: values.get(IMAGE).and_then(Value::as_str).unwrap_or(default_image).to_owned(),
            executable: earlier.and_then(|settings| settings.executable.clone()),
        };
        Ok(Wanted { rendered, settings, values, record, release: None })
    }
}

/// Whether the command line says what to install. Namespaces and the image do not count.
pub(crate) fn names_values(args: &BundleArgs) -> bool {
    let BundleArgs { profile, files, set, set_string, bundle, .. } = args;
    let aside = ["namespaces.", &format!("{IMAGE}="), REPOSITORY, MAKE_PULL_SECRET];
    let is_aside = |set: &String| aside.iter().any(|name| set.starts_with(name));
    profile.is_some() || bundle.is_some() || !files.is_empty() || !set.iter().chain(set_string).all(is_aside)
}

fn only_architecture(nodes: &[Value]) -> Option<Arch> {
    let mut all = nodes.iter().filter_map(|node| node["status"]["nodeInfo"]["architecture"].as_str()?.parse().ok());
    all.next().filter(|first| all.all(|other| other == *first))
}

/// The warning for a run with another profile than the installed one.
pub(crate) fn replacement(installed: &str, asked: &str) -> Option<String> {
    let adds = installed.split(',').all(|old| asked.split(',').any(|new| new == old));
    let advice = if adds { String::new() } else { format!(", or add another with `--profile {installed},NAME`") };
    (installed != asked).then(|| {
        format!("--profile {asked} replaces the installed profile \"{installed}\": omit --profile to keep it{advice}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_tell_an_architecture_only_if_they_agree() {
        let of = |names: &[&str]| {
            let nodes = names.iter().map(|name| json!({"status": {"nodeInfo": {"architecture": name}}}));
            only_architecture(&Vec::from_iter(nodes))
        };
        assert_eq!(of(&["amd64", "", "amd64"]), Some(Arch::Amd64));
        assert_eq!((of(&["amd64", "arm64"]), of(&[])), (None, None));
    }

    #[test]
    fn another_profile_is_said_to_replace_the_installed_one() {
        assert_eq!(replacement("server", "server"), None);
        let said = "replaces the installed profile \"server\": omit --profile to keep it";
        assert_eq!(
            replacement("server", "apps").unwrap(),
            format!("--profile apps {said}, or add another with `--profile server,NAME`")
        );
        assert_eq!(replacement("server", "server,ha").unwrap(), format!("--profile server,ha {said}"));
    }
}
