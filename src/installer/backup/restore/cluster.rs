//! The steps of a restore into a cluster.

use std::cell::RefCell;

use bko_base::error::{Failure, refused};
use bko_base::object::Live;
use bko_engine::cli::Global;
use kube::Client;
use serde_json::Value;

use super::args::RestoreArgs;
use super::journal::{Journal, Reached};
use super::location::{self, Location};
use super::objects::Objects;
use super::originals::Originals;
use super::plan::Plan;
use super::survey::{self, Goal, Sorted, names};
use super::takeover::Takeover;
use super::{hold, installer};
use crate::contract::{Closing, Conflict, Contributor, Restore, Stage, Step};
use crate::failpoint::Countdown;
use crate::latest::left_out_projects;
use crate::layout::{Manifest, Opened, Part};
use crate::note::JOURNAL;
use crate::{api, keys, own_key};

/// All that the steps need.
struct Run<'a> {
    goal: &'a Goal,
    objects: &'a Objects<'a>,
    takeover: &'a Takeover<'a>,
    args: &'a RestoreArgs,
    global: &'a Global,
    countdown: &'a Countdown,
}

pub(super) async fn restore(
    client: &Client,
    opened: &Opened,
    plan: Plan<'_>,
    args: &RestoreArgs,
    contributors: &[Contributor],
    global: &Global,
) -> Result<(), Failure> {
    let mut goal = Goal::of(client, opened, &plan.name, (args, contributors), global).await?;
    let mut originals = Originals::default();
    let location = match Location::of_copy(&goal.installation, opened).filter(|_| args.dry_run) {
        Some(copy) => copy,
        None => Location::find(&goal.installation, &opened.keys).await?,
    };
    let (mut parts, notes) = parts(opened, &goal, contributors, &mut originals)?;
    for (_, part) in &mut parts {
        part.location = location.readable().map(|access| access.root.clone());
    }
    choose_hold(&mut goal, &parts);
    let (installation, journal, conflict) = (&goal.installation, &goal.journal, args.conflict());
    let (is_fresh, waits, accepts_empty) = (journal.is_fresh, !args.no_wait, args.accept_empty);
    let views: Vec<_> = parts
        .iter()
        .map(|(_, contents)| Restore { installation, contents, conflict, is_fresh, waits, accepts_empty })
        .collect();
    let (mut steps, mut closings) = (Vec::new(), left_out_projects(opened, &journal.asked.projects));
    let mut warnings = Vec::from_iter(journal.is_fresh.then(|| rotations(opened)));
    for ((contributor, _), view) in parts.iter().zip(&views) {
        steps.extend((contributor.restore)(view).await?);
        warnings.extend((contributor.warnings)(view).await);
        closings.extend((contributor.closing)(view));
    }
    let (stored, running) = steps.into_iter().partition(|step| step.stage == Stage::Stored);
    let saved: Vec<&Value> = parts.iter().flat_map(|(_, part)| &part.objects).map(|saved| &saved.object).collect();
    let stores: Vec<&str> = parts.iter().flat_map(|(contributor, _)| contributor.stores).copied().collect();
    let (classes, mark, held) = (&journal.asked.classes, &journal.mark, &journal.held);
    let objects = Objects { client, classes, originals: &originals, mark, held, served: RefCell::default() };
    let countdown = Countdown::new(args.stop_at);
    let takeover = Takeover { goal: &goal, location: &location, old: &opened.installation, args, global };
    let run = Run { goal: &goal, objects: &objects, takeover: &takeover, args, global, countdown: &countdown };
    let mut plan = plan;
    plan.notes.extend(notes);
    plan.warnings = warnings;
    takeover.describe(&mut plan).await?;
    plan.precondition = Some(Box::pin(takeover.begin()));
    let Manifest { place, beside, .. } = &opened.manifest;
    if !beside.is_empty() && place != installation.text("backup.url") {
        plan.notes.push(format!(
            "the backups that are not in the archive are stored in {place}, but this installation uses another \
                 location: first copy everything except archives/ to the new location"
        ));
    }
    if journal.reached < Reached::Keys {
        run.plan_keys(&mut plan, opened).await?;
    }
    if journal.reached < Reached::Data {
        run.plan_data(&mut plan, &saved, &stores, stored).await?;
    }
    run.plan_end(&mut plan, running, closings);
    plan.carry_out(args, global, &countdown).await
}

fn rotations(opened: &Opened) -> String {
    format!(
        "the CA and the installation's tokens are restored to their state of {}; repeat each later `bko-install \
             token rotate` and `certs rotate`",
        opened.id
    )
}

type Parts<'a> = Vec<(Contributor, Part<'a>)>;

/// What each family gets back, and a note for each that gets nothing.
fn parts<'a>(
    opened: &'a Opened,
    goal: &Goal,
    contributors: &[Contributor],
    originals: &mut Originals,
) -> anyhow::Result<(Parts<'a>, Vec<String>)> {
    let is_on = |it: &&Contributor| goal.installation.rendered.families.contains(it.family);
    let mut parts = Vec::new();
    for contributor in contributors.iter().filter(is_on).filter(|it| opened.manifest.families.contains_key(it.family)) {
        let mut part = opened.part(contributor.family, &goal.journal.asked.projects, is_whole(&goal.journal))?;
        part.objects.iter_mut().for_each(|saved| originals.adapt(&mut saved.object, contributor.adapt));
        parts.push((*contributor, part));
    }
    let left = opened.manifest.families.keys().filter(|family| parts.iter().all(|(it, _)| it.family != *family));
    let notes = left.map(|family| format!("the family {family} is not installed, so none of it is restored")).collect();
    Ok((parts, notes))
}

/// Holds only the restored projects if that is enough, and otherwise all controllers.
fn choose_hold(goal: &mut Goal, parts: &Parts<'_>) {
    // A run that resumes must release what the first has held.
    if !goal.journal.leases.is_empty() || !goal.journal.held.is_empty() {
        return;
    }
    for (contributor, part) in parts {
        if is_whole(&goal.journal) || !goal.has_own_version {
            goal.journal.leases.extend((contributor.leases)(&goal.installation));
        } else {
            goal.journal.held.extend(part.objects.iter().filter_map(|saved| (contributor.held_path)(&saved.object)));
        }
    }
}

/// What the plan says is paused and resumed.
fn paused(journal: &Journal) -> String {
    if is_whole(journal) || !journal.leases.is_empty() {
        return "the controllers".to_owned();
    }
    format!("deploys and backups of {}", journal.asked.projects.join(", "))
}

/// Whether what belongs to no project comes back too.
fn is_whole(journal: &Journal) -> bool {
    journal.is_fresh || journal.asked.projects.is_empty()
}

impl<'a> Run<'a> {
    async fn note(&self, reached: Reached) -> anyhow::Result<()> {
        let Goal { installation, journal, .. } = self.goal;
        let journal = Journal { reached, ..journal.clone() };
        JOURNAL.write(&installation.client, &installation.rendered.operator_namespace, &journal, None).await
    }

    fn install(&self, skip: Vec<String>) -> Result<(), Failure> {
        installer::init(self.args, &self.goal.installation.rendered.operator_namespace, skip, self.global)
    }

    /// With `fail`, what differs ends a restore before its first write.
    fn allow(&self, differing: &[&Value]) -> Result<(), Failure> {
        if differing.is_empty() || self.args.conflict() != Conflict::Fail || self.goal.is_resumed {
            return Ok(());
        }
        let error = format!("these objects in the cluster differ from the archive: {}", names(differing));
        Err(refused(error).hint("keep them with --conflict skip, or replace them with --overwrite"))
    }

    async fn plan_keys(&'a self, plan: &mut Plan<'a>, opened: &'a Opened) -> Result<(), Failure> {
        let Goal { installation, journal, settings, .. } = self.goal;
        let homes = keys::homes(&installation.rendered, &installation.values);
        // The takeover stores whichever key to the bucket works.
        let is_tried = |key: &Value| self.takeover.location.readable().is_some() && location::is_key(installation, key);
        let is_wanted = |key: &&Value| {
            let is_at_home = homes.contains(Live(key).namespace().unwrap_or_default());
            is_whole(journal) && !is_tried(key) && (is_at_home || keys::is_own(&installation.rendered, key))
        };
        let Sorted { missing: mut keys, differing } =
            Sorted::of(self.objects, &opened.keys.iter().filter(is_wanted).collect::<Vec<_>>()).await?;
        self.allow(&differing)?;
        if journal.is_fresh && self.args.conflict() == Conflict::Replace {
            keys.extend(differing);
        } else if !differing.is_empty() {
            // A running database would not know the password of the archive.
            plan.notes.push(format!("these keys in the cluster are left unchanged: {}", names(&differing)));
        }
        let record =
            if journal.is_fresh { format!(", and the values of profile {}", settings.profile) } else { String::new() };
        plan.add(format!("restore {} keys{record}", keys.len()), async move {
            installer::make_namespace(installation, &installation.rendered.operator_namespace).await?;
            self.note(Reached::Nothing).await?;
            for key in keys {
                self.countdown.tick();
                installer::put_key(installation, key).await?;
                // Whoever has opened the archive has this key.
                if Live(key).name() == Some(own_key::SECRET) {
                    own_key::mark_written(installation).await?;
                }
            }
            if journal.is_fresh {
                installer::record_settings(installation, settings.clone()).await?;
                self.countdown.tick();
                self.takeover.claim().await?;
                self.countdown.tick();
            }
            Ok(self.note(Reached::Keys).await?)
        });
        Ok(())
    }

    async fn plan_data(
        &'a self,
        plan: &mut Plan<'a>,
        saved: &'a [&'a Value],
        stores: &[&str],
        steps: Vec<Step<'a>>,
    ) -> Result<(), Failure> {
        let (Goal { installation, journal, .. }, conflict) = (self.goal, self.args.conflict());
        let Sorted { missing, differing } = Sorted::of(self.objects, saved).await?;
        self.allow(&differing)?;
        for class in survey::absent_classes(self.goal, &missing).await? {
            plan.notes.push(format!("storage class {class} does not exist; use --map-storage-class {class}=NEW"));
        }
        let mut line = format!("create {} objects with their owners and status", missing.len());
        match (differing.is_empty(), conflict) {
            (true, _) => {}
            (false, Conflict::Replace) => line += &format!(", and replace {}", names(&differing)),
            (false, _) => {
                plan.notes.push(format!("these objects in the cluster are left unchanged: {}", names(&differing)))
            }
        }
        plan.add(format!("pause {}", paused(journal)), async move {
            for namespace in journal.leases.iter().filter_map(|lease| lease.namespace.as_deref()) {
                installer::make_namespace(installation, namespace).await?;
            }
            Ok(hold::begin(&installation.client, journal).await?)
        });
        if journal.is_fresh {
            let skip = installer::later(&installation.rendered, stores);
            let line = "install the definitions, the permissions and the components that store data";
            plan.add(line, async move { self.install(skip) });
        }
        plan.add(line, async move { Ok(self.objects.put_back(saved, conflict, self.countdown).await?) });
        plan.add_independent(steps);
        Ok(())
    }

    fn plan_end(&'a self, plan: &mut Plan<'a>, steps: Vec<Step<'a>>, closings: Vec<Closing<'a>>) {
        let Goal { installation, journal, .. } = self.goal;
        plan.add(format!("resume {}", paused(journal)), async move {
            self.note(Reached::Data).await?;
            self.countdown.tick();
            Ok(hold::release(&installation.client, journal).await?)
        });
        if journal.is_fresh {
            plan.add("install all other components", async move { self.install(Vec::new()) });
        }
        plan.add_independent(steps);
        plan.add_closings(closings);
        let path = JOURNAL.path(&installation.rendered.operator_namespace);
        plan.add("allow backups again", async move { Ok(api::delete(&installation.client, &path).await?) });
    }
}
