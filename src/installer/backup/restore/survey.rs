//! What a restore finds before it writes: the installation that it makes or meets, and what is in its way.

use std::collections::BTreeSet;

use anyhow::Context as _;
use bko_base::error::{Failure, refused, usage};
use bko_base::object::{Live, ObjectId};
use bko_core::plan::Settings;
use bko_engine::cli::Global;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use jiff::Timestamp;
use kube::Client;
use serde_json::{Value, json};

use super::args::RestoreArgs;
use super::journal::{Asked, Journal, Reached};
use super::objects::{OBJECTS_AT_ONCE, Objects, Standing};
use super::shape::{self, Classes};
use crate::api;
use crate::contract::Contributor;
use crate::installation::{self, Installation};
use crate::layout::Opened;
use crate::note::JOURNAL;

/// How many objects a message names.
const SHOWN: usize = 10;

/// The installation as it will be, and the restore that leads there.
pub(super) struct Goal {
    pub(super) installation: Installation,
    /// What an empty cluster gets as its record.
    pub(super) settings: Settings,
    pub(super) journal: Journal,
    pub(super) is_resumed: bool,
    /// Whether the cluster runs this executable's version. An earlier controller ignores the hold of one project.
    pub(super) has_own_version: bool,
}

impl Goal {
    #[expect(clippy::disallowed_methods, reason = "a restore is marked with its time")]
    pub(super) async fn of(
        client: &Client,
        opened: &Opened,
        name: &str,
        (args, contributors): (&RestoreArgs, &[Contributor]),
        global: &Global,
    ) -> Result<Self, Failure> {
        let namespace = opened.manifest.namespaces.get("namespaces.operator");
        let (namespace, record) =
            namespace.zip(opened.manifest.record.as_ref()).context("the archive has no record")?;
        let found = installation::find(client, global, Some(args.namespace.as_ref().unwrap_or(namespace))).await?;
        let asked = asked(opened, args)?;
        let begun: Option<Journal> = JOURNAL.read(client, namespace).await?;
        // An uninstall has taken away what that one had done.
        let begun = begun.filter(|begun| found.is_some() || (begun.is_fresh && begun.reached == Reached::Nothing));
        if let Some(begun) = begun.as_ref().filter(|begun| begun.asked != asked) {
            let error = format!("another restore has not finished: {}", begun.asked);
            return Err(
                refused(error).hint("run that restore again with the same options, or abandon it with --abandon")
            );
        }
        let is_resumed = begun.is_some();
        let (mark, is_fresh, name) = (Timestamp::now().to_string(), found.is_none(), name.to_owned());
        let journal = begun.unwrap_or(Journal {
            name,
            asked,
            mark,
            is_fresh,
            leases: Vec::new(),
            held: Vec::new(),
            reached: Reached::Nothing,
        });
        if !journal.is_fresh && args.has_values() {
            return Err(usage(
                "this cluster already has an installation, and a restore cannot change its values or image",
            )
            .hint("change them with `bko-install cluster init`"));
        }
        let (flags, images) = args.open_images()?;
        let flags = &flags;
        let stored = found.as_ref().map_or_else(|| opened.stored_profile(), |found| Ok(found.stored.clone()))?;
        let mut settings = found.as_ref().map_or(record, |found| &found.record).run.settings.clone();
        if found.is_none() {
            set_drill(&mut settings, &journal.asked, contributors);
        }
        let mut installation = Installation::render(client, global, flags, &settings, stored.as_ref())?;
        if found.is_none() {
            settings = with_classes(settings, &installation, &journal.asked.classes);
            settings.profile = flags.profile.clone().unwrap_or(settings.profile);
            installation = Installation::render(client, global, flags, &settings, stored.as_ref())?;
        }
        if journal.is_fresh {
            flags.require_image(&installation.values)?;
        }
        same_namespaces(opened, &installation)?;
        check_drill(&installation, &journal)?;
        if let Some(images) = images {
            // The installer takes this executable's image, and not the one that the archive's installation ran.
            let settings = Settings { image: flags.default_image()?, ..settings.clone() };
            let Installation { values, rendered, .. } =
                Installation::render(client, global, flags, &settings, stored.as_ref())?;
            let (cluster, asked) = (installation::cluster(client), (&args.init.own_image, flags));
            images.check((&cluster, global), asked, (&values, &rendered), args.init.skip_checks).await?;
        }
        // Two builds of one version can differ in their protections.
        let has_own_version = found.is_some_and(|found| found.record.run.version == bko_base::VERSION)
            && installation.values.safe_defaults().is_empty();
        Ok(Self { installation, settings, journal, is_resumed, has_own_version })
    }
}

/// As a default of the installation, it outlasts `cluster init` with `--reset-values` or another profile.
fn set_drill(settings: &mut Settings, asked: &Asked, contributors: &[Contributor]) {
    settings.overrides.remove("drill");
    settings.defaults.remove("drill");
    if !asked.drill {
        return;
    }
    settings.defaults.insert("drill".to_owned(), Value::Bool(true));
    settings.overrides.insert("drillComponents".to_owned(), asked.components.clone().into());
    let emptied = contributors.iter().flat_map(|contributor| contributor.emptied_in_drill);
    settings.overrides.extend(emptied.map(|name| ((*name).to_owned(), Value::from(""))));
}

fn check_drill(installation: &Installation, journal: &Journal) -> Result<(), Failure> {
    let own = &installation.own_components;
    if let Some(unknown) = journal.asked.components.iter().find(|name| !own.contains(name)) {
        let hint = format!("its profile has {} own components: {}", own.len(), excerpt(own.iter()));
        return Err(usage(format!("the archive has no own component {unknown:?}")).hint(hint));
    }
    if journal.is_fresh && journal.asked.drill != installation.is_drill() {
        return Err(usage("a restore sets the value \"drill\" itself").hint("omit that value, and use --drill"));
    }
    match (journal.asked.drill, installation.is_drill()) {
        (true, false) => Err(refused("a drill needs an empty cluster, and this one has an installation")
            .hint("choose another cluster with --context")),
        (false, true) => Err(refused("this cluster contains a restore drill, which cannot become a real installation")
            .hint("restore on an empty cluster, or add --drill to continue testing")),
        _ => Ok(()),
    }
}

fn asked(opened: &Opened, args: &RestoreArgs) -> Result<Asked, Failure> {
    let (held, projects) = (opened.projects()?, BTreeSet::from_iter(args.project.iter().cloned()));
    if let Some(unknown) = projects.difference(&held).next() {
        let hint = format!("the archive contains {} projects: {}", held.len(), excerpt(held.iter()));
        return Err(usage(format!("the archive has no project {unknown:?}")).hint(hint));
    }
    let classes = args.map_storage_class.iter().cloned().collect();
    let components = Vec::from_iter(BTreeSet::from_iter(args.with_component.iter().cloned()));
    Ok(Asked {
        archive: opened.id.clone(),
        projects: projects.into_iter().collect(),
        classes,
        drill: args.drill,
        components,
    })
}

/// The values of an installation as settings, with the classes renamed that its profile names too.
fn with_classes(settings: Settings, installation: &Installation, classes: &Classes) -> Settings {
    let values = &installation.values;
    let mut overrides = values.overrides().clone();
    for (name, entry) in values.iter() {
        let mut mapped = json!({name: entry.value});
        shape::map_classes(&mut mapped, classes);
        if mapped[name] != entry.value {
            overrides.insert(name.to_owned(), mapped[name].take());
        }
    }
    Settings { overrides, defaults: values.defaults().clone(), ..settings }
}

/// In another namespace the installer would not find the keys, and would make new ones in silence.
fn same_namespaces(opened: &Opened, installation: &Installation) -> Result<(), Failure> {
    let now = installation.namespaces();
    for (name, was) in &opened.manifest.namespaces {
        if let Some(is) = now.get(name).filter(|is| *is != was) {
            let error = format!("value {name:?} is {is:?} here and {was:?} in the archive");
            return Err(refused(error).hint("a restore cannot move an installation: keep that value"));
        }
    }
    Ok(())
}

/// Saved objects by how they stand in the cluster.
#[derive(Default)]
pub(super) struct Sorted<'a> {
    pub(super) missing: Vec<&'a Value>,
    pub(super) differing: Vec<&'a Value>,
}

impl<'a> Sorted<'a> {
    pub(super) async fn of(objects: &Objects<'_>, saved: &[&'a Value]) -> anyhow::Result<Self> {
        let looks = stream::iter(saved).map(|saved| objects.look(saved)).buffered(OBJECTS_AT_ONCE);
        let standings: Vec<Standing> = looks.map_ok(|(standing, _)| standing).try_collect().await?;
        let mut sorted = Self::default();
        for (saved, standing) in saved.iter().zip(standings) {
            match standing {
                Standing::Missing | Standing::Ours => sorted.missing.push(saved),
                Standing::Differs => sorted.differing.push(saved),
                Standing::Same => {}
            }
        }
        Ok(sorted)
    }
}

/// `Secret shop/db, App shop/web and 3 more`.
pub(super) fn names(objects: &[&Value]) -> String {
    excerpt(objects.iter().filter_map(|object| ObjectId::of(object).ok()))
}

fn excerpt(all: impl Iterator<Item = impl ToString>) -> String {
    let all: Vec<String> = all.map(|item| item.to_string()).collect();
    let more = if all.len() > SHOWN { format!(" and {} more", all.len() - SHOWN) } else { String::new() };
    all[..all.len().min(SHOWN)].join(", ") + &more
}

/// The storage classes that these objects will ask for, and that neither the cluster nor the installation has.
pub(super) async fn absent_classes(goal: &Goal, objects: &[&Value]) -> anyhow::Result<BTreeSet<String>> {
    let wanted = |object: &&Value| {
        let spec = shape::anew(object, &goal.journal.asked.classes)["spec"].take();
        let class = spec["storageClassName"].as_str().or(spec["storageClass"].as_str());
        class.filter(|class| !class.is_empty()).map(str::to_owned)
    };
    let mut wanted: BTreeSet<String> = objects.iter().filter_map(wanted).collect();
    let live = api::list(&goal.installation.client, "/apis/storage.k8s.io/v1/storageclasses").await?;
    let rendered = goal.installation.rendered.objects.iter().map(|object| &*object.body);
    for class in live.iter().chain(rendered).filter(|object| Live(object).kind() == Some("StorageClass")) {
        wanted.remove(Live(class).name().unwrap_or_default());
    }
    Ok(wanted)
}
