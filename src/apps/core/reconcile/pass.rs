//! The steps of a pass in their order.

use std::sync::Arc;

use bko_base::condition;
use bko_base::object::Live;
use bko_workload::live::LiveExt as _;
use jiff::Timestamp;
use serde_json::Value;

use super::context::{Pass, State, Step, Stop};
use super::stopped_writers::Stops;
use super::{
    Observed, Plan, Question, Settings, Write, attempts, bindings, builds, connection, desired, disk_stop, exits,
    held_release, kept_images, new_volumes, openness, order, process_secrets, rehearsal_request, rehearsals, releases,
    restored, rollback, rollout, route, scaling, schedules, standby, status, support, updates, volumes, workloads,
};
use crate::api::{App, AppPhase, READY, ReadySubject, Release, RolloutFailure, WAITING_FOR_ACCEPTANCE, label};
use crate::connection::{Notice, Repository};
use crate::{disk, edge, project, validate};

/// Plans one pass.
///
/// # Errors
/// A question that must be answered first. No question is asked twice.
pub fn plan(observed: &Observed, settings: &Settings, now: Timestamp) -> Result<Plan, Box<Question>> {
    let app = &observed.app;
    let name = app.metadata.name.as_deref().unwrap_or_default();
    if let Err(fault) = validate::name(name) {
        return Ok(refused(app, "InvalidSpec", None, &fault, now));
    }
    if app.metadata.namespace != Some(project::namespace(name)) {
        let message = format!("this App must be in the namespace app-{name}: run `bko-install app create {name}`");
        return Ok(refused(app, "InvalidSpec", None, &message, now));
    }
    if let Some(plan) = route::guard(app, &observed.edge.route) {
        return Ok(plan);
    }
    let pass = Pass::new(observed, settings, now);
    let returned = attempts::base(&pass);
    let mut pass = Pass { returned: returned.as_ref(), ..pass };
    pass.status.returned_to = returned.as_ref().map(|base| base.number);
    if observed.capacity.is_some() {
        // Nothing watches the pods of other projects.
        pass.again(30);
    }
    match run(&mut pass) {
        Ok(()) => Ok(pass.plan),
        Err(Stop::Ask(question)) => Err(question),
        Err(Stop::Change(writes)) => Ok(Plan { writes, again: None }),
        Err(Stop::Commit) => Ok(Plan { writes: vec![status::write(app, pass.status)], again: None }),
    }
}

fn run(pass: &mut Pass<'_>) -> Step {
    disk_stop::enforce(pass)?;
    builds::count(pass)?;
    if let Some(release) = releases::count(pass) {
        return Err(store_count(pass, release));
    }
    steps(pass)?;
    // The next pass counts a new Release, and would replace what the rest of this one writes.
    let writes = &mut pass.plan.writes;
    if let Some(at) = writes.iter().position(|write| matches!(write, Write::Create(_)) && write.kind() == "Release") {
        writes.truncate(at + 1);
    }
    end_with_rollout(pass);
    Ok(())
}

/// Ends a plan with the Deployment that begins a rollout, if the rest only tells of that or prunes Releases. The next
/// plan has that rest, and other apps may have their turn before it.
fn end_with_rollout(pass: &mut Pass<'_>) {
    let is_follow_up = |write: &Write| ["Release", "App", "Event"].contains(&write.kind());
    let Some(at) = pass.plan.writes.iter().rposition(|write| !is_follow_up(write)) else { return };
    let (Write::Create(new) | Write::Update(new)) = &pass.plan.writes[at] else { return };
    let is_behind = workloads::live(pass, new).is_none_or(|live| workloads::differ_in_release(live, new));
    if Live(new).is("Deployment") && is_behind && pass.status.rolling_since.is_some() {
        pass.plan.writes.truncate(at + 1);
    }
}

/// Commits the count of a release, together with the next decision if that is due.
///
/// A controller that has read an outdated App gets no further than this. So nothing is written before the count but
/// the Secrets of the release and of its processes, which follow from the Release alone.
fn store_count(pass: &mut Pass<'_>, release: &Release) -> Stop {
    // What was refused may be one of those Secrets.
    let is_refused = condition::find(&pass.status.conditions, READY).is_some_and(|it| it.reason == "WriteRefused");
    if is_refused || !release.phase().is_under_way() {
        return Stop::Commit;
    }
    status::note(pass, rollout::preparing(release.spec.number));
    let counted = pass.status.clone();
    if let Err(stop @ (Stop::Ask(_) | Stop::Commit)) = steps(pass) {
        return stop;
    }
    pass.status = counted;
    let mut names = vec![release.spec.env_secret.as_str()];
    names.extend(process_secrets::names(&release.spec).map(|(_, name)| name));
    let is_secret = |write: &&Write| write.kind() == "Secret" && names.contains(&write.name());
    let writes = Vec::from_iter(pass.plan.writes.iter().filter(is_secret).cloned());
    // One that has to be deleted first waits for the count.
    let only_creates = writes.iter().all(|write| matches!(write, Write::Create(_)));
    if writes.is_empty() || !only_creates { Stop::Commit } else { Stop::Change(writes) }
}

fn steps(pass: &mut Pass<'_>) -> Step {
    openness::keep_internal(pass)?;
    exits::record(pass);
    connection::observe(pass);
    bindings::observe(pass)?;
    kept_images::explain_failure(pass);
    let are_releases_current = releases::tell(pass);
    let mut objects = support::objects(pass);
    workloads::keep(pass, &objects);
    support::secrets(pass);
    if let Some(state) = restored::hold(pass)? {
        builds::follow(pass)?;
        volumes::keep(pass);
        builds::count_new(pass);
        status::finish(pass, state);
        return Ok(());
    }
    if let Some(stop) = disk::Stop::of(&pass.app.metadata) {
        return disk_stop::hold(pass, &stop);
    }
    new_volumes::provide(pass)?;
    updates::follow(pass)?;
    let wish = match rollback::answer(pass)? {
        Some(state) => Some(state),
        None => desired::pursue(pass)?,
    };
    held_release::unblock_if_unchanged(pass, wish.as_ref())?;
    updates::check_tags(pass, wish.as_ref())?;
    let secret = releases::keep_secrets(pass);
    rehearsal_request::answer(pass)?;
    builds::follow(pass)?;
    let route = route::decide(pass)?;
    super::addon_sleep::decide(pass)?;
    let (mut workloads, limit) = workloads::objects(pass, route.dormancy())?;
    let stops = Stops::find(pass);
    super::pod_defaults::record_host_names(pass, &stops.all())?;
    stops.apply(&mut workloads);
    let may_decide = are_releases_current && !stops.hold_release(pass);
    let course = rollout::advance(pass, &workloads, may_decide)?;
    let course = stops.explain(pass, course);
    let course = super::addon_sleep::explain(pass, course)?;
    scaling::tell(pass);
    rehearsals::follow(pass)?;
    route.keep(pass);
    order::keep(pass, &workloads)?;
    releases::tell_rolling(pass);
    schedules::follow(pass, &workloads)?;
    objects.extend(workloads);
    objects.extend(route.former(pass));
    objects.extend(super::entrances::keep(pass, &route)?);
    workloads::prune(pass, &objects);
    releases::prune(pass)?;
    volumes::keep(pass);
    builds::count_new(pass);
    // Once the Releases show which is live, the next plan would replace this status.
    let is_live = pass.status.live_release == pass.status.latest_release;
    if !are_releases_current && is_live && pass.plan.writes.iter().all(|write| write.kind() == "Release") {
        return Ok(());
    }
    // A release that is coming may end the trouble, but one that is held can wait for days.
    let course = match secret.or(limit).map(State::from) {
        Some(trouble) if course.reason == WAITING_FOR_ACCEPTANCE => {
            State { message: format!("{}; {}", trouble.message, course.message), hint: course.hint, ..trouble }
        }
        Some(trouble) if pass.coming_release().is_none() => trouble,
        _ => course,
    };
    let state = held_release::explain(pass, wish.unwrap_or_else(|| attempts::explain(pass, course)));
    let state = updates::explain(pass, state);
    let phase = state.phase;
    status::finish(pass, state);
    standby::keep(pass, phase)
}

/// The part of [`plan`] that ends a sleep: the route and the Deployment of `web`. Beyond [`route::guard`], it is empty
/// unless the app is waking. It needs no other write to succeed, and asks neither a registry nor a Git server.
///
/// # Errors
/// As [`plan`].
pub fn wake(observed: &Observed, settings: &Settings, now: Timestamp) -> Result<Plan, Box<Question>> {
    if let Some(plan) = route::guard(&observed.app, &observed.edge.route) {
        return Ok(plan);
    }
    let mut pass = Pass::new(observed, settings, now);
    let may_wake = edge::is_waking(&observed.edge.route) && disk::Stop::of(&observed.app.metadata).is_none();
    match may_wake.then(|| keep_web(&mut pass)) {
        Some(Err(Stop::Ask(question))) => Err(question),
        _ => Ok(pass.plan),
    }
}

fn keep_web(pass: &mut Pass<'_>) -> Step {
    let route = route::decide(pass)?;
    let (wanted, _) = workloads::objects(pass, route.dormancy())?;
    let mut objects = order::due(pass, &wanted);
    objects.retain(|one| Live(one).is("Deployment") && Live(one).label(label::PROCESS) == Some(validate::WEB));
    Stops::find(pass).apply(&mut objects);
    route.keep(pass);
    workloads::keep(pass, &objects);
    super::addon_sleep::wake(pass);
    Ok(())
}

/// The statuses that the commits of a connected App are to have, the newest first. They hold once a [`plan`] has
/// nothing to write.
pub fn notices(observed: &Observed, settings: &Settings, now: Timestamp) -> Option<(Repository, Vec<Notice>)> {
    let repository = Repository::of(&observed.app, &observed.secrets)?;
    Some((repository, super::notices::wanted(&Pass::new(observed, settings, now))))
}

/// The plan for an App that is gone. Its route in the edge's namespace has no owner that would take it along.
pub fn gone(route: &[Arc<Value>]) -> Plan {
    route::removal(route)
}

/// The plan for an App that cannot be served: the controller lacks its rights (`NoAccess`), or the API server
/// refuses a write with 403 or 422 (`WriteRefused`). It writes only the App's status, and only if that changes.
/// A refused write fails the rollout that is under way.
/// `kind` is that of the refused object.
pub fn refused(app: &App, reason: &str, kind: Option<&str>, message: &str, now: Timestamp) -> Plan {
    let subject = kind.map(|kind| Box::new(ReadySubject { kind: Some(kind.into()), ..ReadySubject::default() }));
    let mut state = State { subject, ..State::new(AppPhase::Failed, reason, message) };
    let mut status = app.status.clone().unwrap_or_default();
    // No pass may get far enough to wake a preview's add-ons for a command.
    status.conditions.retain(|condition| condition.type_ != crate::preview::sleep::IDLE);
    if let Some(release) = status.target_release.filter(|_| reason == "WriteRefused" && status.rolling_since.is_some())
    {
        let failure =
            RolloutFailure { release, reason: reason.into(), message: message.into(), ..RolloutFailure::default() };
        rollout::record(app, &mut status, failure, now);
        // As every failed rollout, it is told once, when the processes have returned.
        state = State::new(AppPhase::Deploying, "Deploying", format!("v{release} has failed"));
    }
    Plan { writes: status::writes(app, status, &state, now), again: None }
}
