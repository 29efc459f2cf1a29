//! How a restore becomes the only writer of a backup location, or a drill only a reader. IO: that location, and the
//! API server.

use anyhow::Result;
use bko_backup::Place;
use bko_backup::owner::{self, Writer};
use bko_base::error::{Failure, failed, refused};
use bko_engine::cli::{Global, report};
use jiff::Timestamp;

use super::args::RestoreArgs;
use super::installer;
use super::journal::Reached;
use super::location::Location;
use super::plan::Plan;
use super::silence::Signs;
use super::survey::Goal;
use crate::{installation, ownership};

pub(super) struct Takeover<'a> {
    pub(super) goal: &'a Goal,
    pub(super) location: &'a Location,
    /// The ID of the installation that wrote the archive; empty if that is not known.
    pub(super) old: &'a str,
    pub(super) args: &'a RestoreArgs,
    pub(super) global: &'a Global,
}

impl Takeover<'_> {
    /// Whether this run makes a new writer. One that resumes after that would only see its own writes.
    fn is_due(&self) -> bool {
        let journal = &self.goal.journal;
        journal.is_fresh && journal.reached < Reached::Keys && !self.args.drill
    }

    /// Tells a person what will happen to the location, or refuses one that cannot be checked.
    pub(super) async fn describe(&self, plan: &mut Plan<'_>) -> Result<(), Failure> {
        if let Some(problem) = &self.location.problem {
            if self.is_due() && !self.args.dry_run && !self.args.take_over {
                return Err(failed(problem.clone()).hint(
                    "export the location's access key, or correct the location with --set backup.url=… or --set \
                         backup.endpoint=…; if only the cluster can reach it and the old installation is off, pass \
                         --take-over",
                ));
            }
            plan.warnings
                .push(format!("{problem}; so the location is not checked for other writers or for newer data"));
        }
        if self.args.drill {
            plan.notes.push(
                "this is a drill: it only reads the backup location, lets no app or build out of the cluster, and \
                 starts no worker, schedule, release command, package, log drain or notification"
                    .into(),
            );
            self.describe_own_components(plan);
        }
        let Some(access) = self.location.readable().filter(|_| self.is_due()) else { return Ok(()) };
        let (root, url) = (&access.root, self.goal.installation.text("backup.url"));
        plan.notes.push(format!("this cluster takes over {url} from the old installation; a test needs --drill"));
        if self.old.is_empty() || owner::last_heartbeat(root, self.old).await?.is_none() {
            plan.notes.push(
                "no heartbeat of the old installation was found, so it may still be running, and an earlier \
                     release does not stop writing automatically: make sure that it stays off, or revoke its key to \
                     the location"
                    .into(),
            );
        }
        Ok(())
    }

    fn describe_own_components(&self, plan: &mut Plan<'_>) {
        let Goal { installation, journal, .. } = self.goal;
        let asked = &journal.asked.components;
        let left_out = installation.own_components.iter().filter(|name| !asked.contains(name));
        let left_out = Vec::from_iter(left_out.map(String::as_str)).join(", ");
        if journal.is_fresh && !left_out.is_empty() {
            plan.notes.push(format!(
                "the drill leaves out these own components: {left_out}; if the apps need one, and it does not act on \
                 production, add --with-component NAME"
            ));
        }
        if !asked.is_empty() {
            let names = asked.join(", ");
            plan.warnings.push(format!("the drill installs these own components with their real credentials: {names}"));
        }
    }

    /// Runs before the first write to the cluster: refuses a location that is in use, and stores a key that works.
    pub(super) async fn begin(&self) -> Result<(), Failure> {
        let Some(mut access) = self.location.readable() else { return Ok(()) };
        if self.is_due() {
            let now;
            (access, now) = self.location.writable().await?;
            if !self.args.take_over {
                self.require_silence(&access.root, now).await?;
            }
        }
        if let Some(message) = access.store_key(&self.goal.installation).await? {
            report::message(self.global, &message);
        }
        Ok(())
    }

    async fn require_silence(&self, root: &Place, now: Timestamp) -> Result<(), Failure> {
        let signs = Signs::read(root).await?;
        let time = signs.remaining(now);
        if time.is_zero() {
            return Ok(());
        }
        let seconds = time.as_secs() + 1;
        report::message(
            self.global,
            &format!("watching {root} for {seconds} s, to make sure that nothing is still writing there"),
        );
        let Some(sign) = signs.watch(root, time).await? else { return Ok(()) };
        Err(refused(format!("another installation is still writing to {root}: {sign} has just been updated")).hint(
            "to test your backups, add --drill; to replace that installation, shut it down and run this again; \
                 if it is an unrelated one that shares the location, add --take-over",
        ))
    }

    /// Runs once the new installation has its record and so its ID, and before it has any pod.
    pub(super) async fn claim(&self) -> Result<(), Failure> {
        let installation = &self.goal.installation;
        let Some(root) = installation.place().await? else { return Ok(()) };
        let (client, namespace) = (&installation.client, &installation.rendered.operator_namespace);
        let id = installation::expect(client, self.global, Some(namespace)).await?.id;
        installer::make_namespace(installation, ownership::NAMESPACE).await?;
        ownership::publish(client, &Writer { installation: id.clone(), drill: self.args.drill }).await?;
        if self.is_due() && self.location.readable().is_some() {
            for old in self.predecessors(&root).await? {
                owner::replace(&root, &old, &id).await?;
            }
        }
        Ok(())
    }

    /// An archive that does not name its installation may be of any that has used the location.
    async fn predecessors(&self, root: &Place) -> Result<Vec<String>> {
        if !self.old.is_empty() {
            return Ok(vec![self.old.to_owned()]);
        }
        Ok([root.below("archives")?.places().await?, owner::installations(root).await?].concat())
    }
}
