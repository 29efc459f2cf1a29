//! Follows what happens to projects without a request to the console: it revokes the roles and tokens of those that
//! have ended, and audits those that were opened. IO: the database, and the family's watch of projects.

use std::sync::Arc;
use std::time::Duration;

use bko_api::{Caller, Inventory, Outcome, Projects, Right};
use bko_api_core::audit::{AuditEvent, OK};
use bko_api_store::Store;
use jiff::Timestamp;
use tokio::sync::OnceCell;
use tokio::time::sleep;

use crate::console::Console;

/// How often the cached projects are compared with those of the last pass.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A pass also runs after this many polls without a change, since a dump or an import may have brought grants.
const POLLS_BETWEEN_PASSES: u32 = 120;

/// Keeps a console that has just started from honouring roles whose project ended while it was down.
pub(crate) struct FirstPass {
    projects: Option<Arc<dyn Projects>>,
    done: OnceCell<()>,
}

impl FirstPass {
    pub(crate) fn new(projects: Option<Arc<dyn Projects>>) -> Self {
        Self { projects, done: OnceCell::new() }
    }

    pub(crate) fn is_done(&self) -> bool {
        self.done.initialized()
    }

    /// Whether a pass could take rights from this caller.
    pub(crate) fn concerns(caller: &Caller) -> bool {
        let mut grants = caller.grants.iter().chain(&caller.ceiling);
        grants.any(|grant| grant.project.is_some()) && !caller.may(Right::ManagePlatform, None)
    }

    pub(crate) async fn ensure(&self, store: &Store) -> Outcome<()> {
        let Some(projects) = &self.projects else { return Ok(()) };
        let inventory = projects.inventory().await?;
        let pass = || async { revoke_ended(store, &inventory).await.map(drop) };
        self.done.get_or_try_init(pass).await.copied()
    }
}

async fn revoke_ended(store: &Store, inventory: &Inventory) -> Outcome<Vec<String>> {
    let ended = store.reconcile_projects(inventory).await?;
    for project in &ended {
        tracing::info!(project, "the roles and tokens of a destroyed project are revoked");
    }
    Ok(ended)
}

async fn reconcile(console: &Console, inventory: &Inventory) -> Outcome<Vec<String>> {
    let ended = revoke_ended(&console.store, inventory).await?;
    if !ended.is_empty() {
        console.callers.forget();
    }
    let _ = console.callers.first_pass.done.set(());
    Ok(ended)
}

/// Runs until the console stops. The watch and the store log their own failures, and the next poll tries again.
pub(crate) async fn run(console: &Console) {
    let Some(projects) = console.projects.as_ref().filter(|_| console.has_database) else { return };
    let (mut last, mut polls_left) = (Inventory::default(), 0_u32);
    loop {
        if let Ok(inventory) = projects.inventory().await
            && (polls_left == 0 || inventory != last)
            && reconcile(console, &inventory).await.is_ok()
            && audit_openings(console, &last, &inventory).await.is_ok()
        {
            (last, polls_left) = (inventory, POLLS_BETWEEN_PASSES);
        }
        polls_left = polls_left.saturating_sub(1);
        sleep(POLL_INTERVAL).await;
    }
}

async fn audit_openings(console: &Console, last: &Inventory, inventory: &Inventory) -> Outcome<()> {
    for (project, object) in &inventory.openings {
        if last.openings.get(project) == Some(object) {
            continue;
        }
        let event = AuditEvent {
            time: console.clock.now(),
            actor: "controller".into(),
            action: "openProject".into(),
            object: object.clone(),
            project: project.clone(),
            outcome: OK.into(),
            ..AuditEvent::default()
        };
        console.store.append_audit_once(&event).await?;
        tracing::info!(actor = event.actor, action = event.action, object, project, outcome = OK, "audit");
    }
    Ok(())
}

/// Ties a new grant or token to its project at once. After a failure, a later pass does that.
pub(crate) async fn record_new(console: &Console) {
    if let Some(projects) = &console.projects
        && let Ok(inventory) = projects.inventory().await
    {
        drop(reconcile(console, &inventory).await);
    }
}

/// Prepares a name for a new grant, and returns whether roles of an earlier project had to be revoked.
///
/// A role that is granted while no project has the name is meant for the next one. So a project that is missing no
/// longer waits for a restore.
pub(crate) async fn clear_name(console: &Console, project: &str) -> Outcome<bool> {
    let Some(projects) = &console.projects else { return Ok(false) };
    let mut inventory = projects.inventory().await?;
    if !inventory.existing.contains_key(project) && projects.created_at(project).await?.is_none() {
        inventory.destroyed.insert(project.into(), Timestamp::MAX);
    }
    Ok(reconcile(console, &inventory).await?.iter().any(|ended| ended == project))
}
