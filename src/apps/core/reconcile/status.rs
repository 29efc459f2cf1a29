//! Conditions, Events and the App's status.

use bko_base::{condition, json, printable};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Event, EventSource};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};
use kube_core::Resource as _;

use super::context::{LONGEST_MESSAGE, Pass, State};
use super::{Write, requests, schedules};
use crate::api::{
    AUTOSCALING, App, AppPhase, AppStatus, CertificateState, DOMAINS_READY, DRILL, DomainStatus, MANAGER, READY,
    WAITING_FOR_ACCEPTANCE, annotation,
};
use crate::connection::SOURCE;
use crate::preview::sleep::IDLE;

/// The conditions of an object. The time of the last transition stays while the answer does.
pub(super) fn ready(old: &[Condition], holds: bool, reason: &str, message: &str, now: Timestamp) -> Vec<Condition> {
    let mut conditions = Vec::from_iter(condition::find(old, READY).cloned());
    let message = printable::line(message, LONGEST_MESSAGE);
    condition::set(&mut conditions, condition::new(READY, holds, reason, &message, None, now));
    conditions
}

/// Makes a release the one that the workloads are made of.
pub(super) fn set_target(status: &mut AppStatus, release: Option<u32>) {
    if status.target_release != release {
        status.target_release = release;
        status.epoch += 1;
        // They were counted for the release before.
        status.processes.values_mut().for_each(|process| process.updated = 0);
    }
}

pub(super) fn write(app: &App, status: AppStatus) -> Write {
    Write::status(&App { metadata: app.metadata.clone(), spec: app.spec.clone(), status: Some(status) })
}

/// Puts a state into a status that is committed. That status does not claim to have seen the App's last request.
pub(super) fn note(pass: &mut Pass<'_>, state: State) {
    let ready = condition::new(READY, false, &state.reason, &state.message, None, pass.now);
    condition::set(&mut pass.status.conditions, ready);
    (pass.status.phase, pass.status.hint) = (Some(state.phase), state.hint);
    pass.status.subject = state.subject.map(|subject| *subject);
}

pub(super) fn finish(pass: &mut Pass<'_>, mut state: State) {
    if state.phase == AppPhase::Running && pass.is_asleep {
        let message = format!("v{} is asleep until its next request", pass.status.live_release.unwrap_or(0));
        state = State::new(AppPhase::Sleeping, "Sleeping", message);
    }
    if pass.config.drill && matches!(state.phase, AppPhase::Running | AppPhase::Sleeping) {
        let message = "this is a restore drill, so workers and schedules do not run, and nothing outside the cluster is reachable";
        state.message += &format!("; {message}");
        condition::set(&mut pass.status.conditions, condition::new(DRILL, true, DRILL, message, None, pass.now));
    } else {
        pass.status.conditions.retain(|condition| condition.type_ != DRILL);
    }
    pass.status.project_id = Some(pass.id.clone());
    pass.plan.writes.extend(writes(pass.app, pass.status.clone(), &state, pass.now));
}

/// The condition of an App's hosts. It tells the first trouble, or else the first thing that is waited for.
/// `obstacle` says why the App has no route at all.
pub(super) fn domains_ready(domains: &[DomainStatus], obstacle: Option<&str>, now: Timestamp) -> Condition {
    let said = |domain: &DomainStatus| domain.message.clone().unwrap_or_default();
    let troubles = Vec::from_iter(domains.iter().filter_map(|domain| Some((domain.reason.as_deref()?, said(domain)))));
    let waiting =
        |reason, waits: fn(&DomainStatus) -> bool| Some((reason, said(domains.iter().find(|one| waits(one))?)));
    let found = match &troubles[..] {
        [] => obstacle.map(|why| ("NoRoute", format!("the app has no route: {why}"))),
        [only] => Some(only.clone()),
        [(reason, message), ..] => {
            Some((*reason, format!("{} hosts have problems; the first: {message}", troubles.len())))
        }
    };
    let found = found
        .or_else(|| waiting("WaitingForDns", |domain| !domain.served))
        .or_else(|| waiting("Issuing", |domain| domain.certificate == Some(CertificateState::Issuing)));
    let holds = found.is_none();
    let (reason, message) = found.unwrap_or(("Served", "each host is served with a certificate".into()));
    condition::new(DOMAINS_READY, holds, reason, &printable::line(&message, LONGEST_MESSAGE), None, now)
}

/// The status if it changes, and after it an Event for each new failure, each release that went live, and each new
/// trouble of a host, a schedule, an autoscaler or a followed branch.
pub(super) fn writes(app: &App, mut status: AppStatus, state: &State, now: Timestamp) -> Vec<Write> {
    let before = condition::find(&status.conditions, READY).map(|ready| ready.reason.clone());
    let others = [DOMAINS_READY, AUTOSCALING, SOURCE, DRILL, IDLE]
        .map(|kind| condition::find(&status.conditions, kind).cloned());
    let holds = matches!(state.phase, AppPhase::Running | AppPhase::Sleeping);
    status.conditions = ready(&status.conditions, holds, &state.reason, &state.message, now);
    status.conditions.extend(others.into_iter().flatten());
    (status.phase, status.subject) = (Some(state.phase), state.subject.as_deref().cloned());
    status.hint = state.hint.as_ref().map(|hint| printable::line(hint, LONGEST_MESSAGE));
    status.observed_generation = app.metadata.generation;
    status.observed_request = app.metadata.annotations.as_ref().and_then(|all| all.get(annotation::REQUEST)).cloned();
    if app.status.as_ref() == Some(&status) {
        return Vec::new();
    }
    requests::record(app, &mut status, state);
    let is_warning = state.phase == AppPhase::Failed
        || state.reason.ends_with("Unavailable")
        || state.reason == WAITING_FOR_ACCEPTANCE;
    let is_news = before.as_ref() != Some(&state.reason) && (is_warning || state.phase == AppPhase::Running);
    let mut events = Vec::from_iter(is_news.then(|| event(app, is_warning, &state.reason, &state.message, now)));
    for domain in &status.domains {
        let mut told = app.status.iter().flat_map(|old| &old.domains);
        if let Some(reason) = domain.reason.as_deref().filter(|_| !told.any(|old| has_told(old, domain))) {
            events.push(event(app, true, reason, domain.message.as_deref().unwrap_or_default(), now));
        }
    }
    events.extend(schedules::warnings(app, &status).iter().map(|(reason, said)| event(app, true, reason, said, now)));
    for kind in [AUTOSCALING, SOURCE] {
        let previous = app.status.as_ref().and_then(|old| condition::find(&old.conditions, kind));
        let is_new = |new: &&Condition| new.status == "False" && previous.is_none_or(|old| old.reason != new.reason);
        let trouble = condition::find(&status.conditions, kind).filter(is_new);
        events.extend(trouble.map(|new| event(app, true, &new.reason, &new.message, now)));
    }
    [write(app, status)].into_iter().chain(events).collect()
}

/// Whether an earlier status had this trouble. That of a certificate hides that of DNS, which is no news after it.
fn has_told(old: &DomainStatus, new: &DomainStatus) -> bool {
    let is_of_dns = new.reason.as_ref().is_some_and(|reason| matches!(&**reason, "DnsWrong" | "DnsMissing"));
    old.host == new.host && (old.reason == new.reason || (is_of_dns && old.reason.is_some() && old.dns == new.dns))
}

pub(super) fn event(app: &App, is_warning: bool, reason: &str, message: &str, now: Timestamp) -> Write {
    let generate_name = app.metadata.name.as_ref().map(|name| format!("{name}-"));
    Write::Event(json::to_value(&Event {
        metadata: ObjectMeta { generate_name, namespace: app.metadata.namespace.clone(), ..ObjectMeta::default() },
        involved_object: app.object_ref(&()),
        type_: Some(if is_warning { "Warning" } else { "Normal" }.into()),
        reason: Some(reason.into()),
        message: Some(printable::line(message, LONGEST_MESSAGE)),
        source: Some(EventSource { component: Some(MANAGER.into()), host: None }),
        count: Some(1),
        first_timestamp: Some(Time(now)),
        last_timestamp: Some(Time(now)),
        ..Event::default()
    }))
}
