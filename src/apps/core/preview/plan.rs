//! Which previews a parent has: its forge's open requests and the namespaces that exist → the next steps.
//!
//! Both lists are read whole each time, so the order and the number of webhooks do not matter, and a pass can be cut
//! anywhere. Without an answer of the forge, only what has lost its parent or has long expired is removed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bko_base::printable;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use kube_core::ResourceExt as _;

use super::approvals::{Approval, approvals};
use super::limits::Limits;
use super::making::{Origin, Preview};
use super::message::{self, Message};
use super::{Request, is_enabled, name};
use crate::api::PreviewState::{Active, Blocked, Closed, Expired, Unchanged, WaitingForApproval, WaitingForRoom};
use crate::api::{App, PreviewsStatus, RequestStatus};
use crate::config::Config;
use crate::{connection, project};

/// Requests without a preview that a status lists.
const LISTED: usize = 100;
/// Characters of a title or a branch there.
const LONGEST_TEXT: usize = 100;
/// Seconds for which a closed request is listed while the forge takes no comment.
const FAREWELL: i64 = 3600;
/// Between two looks at a namespace that is being deleted, while its name is needed.
const WHILE_LEAVING: Duration = Duration::from_secs(3);
/// The least age at which a preview expires while its forge cannot be read.
const SHORTEST_TTL_WITHOUT_FORGE: Duration = Duration::from_secs(86_400);

/// One parent.
#[derive(Clone, Default)]
pub struct Observed {
    /// Its App, unless that is gone or going.
    pub parent: Option<App>,
    /// The namespaces whose label names it.
    pub namespaces: Vec<ObjectMeta>,
    /// The Apps whose label does.
    pub apps: Vec<App>,
    /// To [`Question::Requests`]. The error is fit for a status.
    pub requests: Option<Result<Vec<Request>, String>>,
    /// To [`Question::Paths`]: whether the request concerns the parent.
    pub concerns: BTreeMap<u32, bool>,
    /// To [`Question::Taken`].
    pub taken: BTreeMap<u32, bool>,
    /// Why a preview could not be given a commit, by its request and that commit.
    pub obstacles: BTreeMap<(u32, String), String>,
    /// What the forge has last taken for each request.
    pub told: BTreeMap<u32, Message>,
    /// Why it has not taken the message after that.
    pub unheard: BTreeMap<u32, String>,
    /// The report of the rehearsal of a preview's latest build, in Markdown, by its namespace.
    pub reports: BTreeMap<String, String>,
}

impl Observed {
    /// The App of the preview with this name. Any App may have the label, but only a preview's has such a namespace.
    pub fn app(&self, name: &str) -> Option<&App> {
        let namespace = &self.namespace(name)?.name;
        self.apps.iter().find(|app| app.metadata.namespace == *namespace && app.name_any() == name)
    }

    /// Its namespace.
    pub fn namespace(&self, name: &str) -> Option<&ObjectMeta> {
        self.namespaces.iter().find(|namespace| namespace.name == Some(project::namespace(name)))
    }
}

/// What is read only when a plan asks for it.
#[derive(Clone, Debug, PartialEq)]
pub enum Question {
    /// The open requests. One of these numbers that the answer lacks must be closed.
    Requests(Vec<u32>),
    /// Whether the paths that a request changes concern the parent.
    Paths(u32),
    /// Whether the namespace that its preview would have exists.
    Taken(u32),
}

/// What to do, in the order of the fields.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Plan {
    /// The parent's `status.previews`.
    pub status: Option<PreviewsStatus>,
    /// The namespaces to delete, with all their data.
    pub remove: Vec<ObjectMeta>,
    /// The previews to make or to keep current.
    pub previews: Vec<Preview>,
    /// What the forge has not been told yet.
    pub messages: Vec<Message>,
    /// When the parent needs a pass, even if nothing tells of a change.
    pub again: Option<Duration>,
}

struct Pass<'a> {
    observed: &'a Observed,
    parent: &'a App,
    name: String,
    now: Timestamp,
    /// The namespaces of its previews, by request.
    projects: BTreeMap<u32, (&'a ObjectMeta, Origin)>,
    /// The requests whose name an earlier namespace still has.
    leaving: BTreeSet<u32>,
    /// What its status says of this repository.
    before: BTreeMap<u32, &'a RequestStatus>,
    plan: Plan,
}

/// Plans one pass.
///
/// # Errors
/// A question that must be answered first. No question is asked twice.
pub fn plan(observed: &Observed, config: &Config, now: Timestamp) -> Result<Plan, Question> {
    let (mut plan, mut projects, mut leaving) = (Plan::default(), BTreeMap::new(), BTreeSet::new());
    let wanting = observed.parent.as_ref().filter(|parent| is_enabled(parent) && config.max_previews > 0);
    for (namespace, origin) in observed.namespaces.iter().filter_map(|one| Some((one, Origin::of(one)?))) {
        let is_own = wanting.is_some_and(|parent| origin == Origin::new(parent, origin.number, origin.from_fork));
        if is_own && namespace.deletion_timestamp.is_none() {
            projects.insert(origin.number, (namespace, origin));
        } else {
            leaving.insert(origin.number);
            plan.remove.extend(namespace.deletion_timestamp.is_none().then(|| namespace.clone()));
        }
    }
    let Some(parent) = &observed.parent else { return Ok(plan) };
    let Some(repository) = parent.spec.connection.as_ref().map(|it| it.url.clone()) else { return Ok(plan) };
    let stored = parent.status.iter().flat_map(|status| &status.previews).filter(|it| it.repository == repository);
    let before = stored.flat_map(|status| &status.requests).map(|request| (request.number, request)).collect();
    // The API server keeps whole seconds.
    let now = Timestamp::from_second(now.as_second()).unwrap_or(now);
    let mut pass = Pass { observed, parent, name: parent.name_any(), now, projects, leaving, before, plan };
    let (mut requests, problem) = match wanting.map(|_| Limits::of(&parent.spec, config)) {
        None => (pass.with_closed(Vec::new()), None),
        Some(Err(problem)) => match pass.open_requests()? {
            Ok(open) => (pass.only_close(open), Some(problem)),
            Err(_) => (pass.as_before(), Some(problem)),
        },
        Some(Ok(limits)) => match pass.open_requests()? {
            Ok(open) => (pass.follow(open, &limits)?, None),
            Err(problem) => {
                let requests = pass.expire_without_forge(&limits);
                let all = pass.projects.iter().map(|(number, (_, it))| pass.preview(*number, it.from_fork, &limits));
                pass.plan.previews = all.collect();
                (requests, Some(problem.clone()))
            }
        },
    };
    if !matches!(observed.requests, Some(Err(_))) {
        pass.tell(&mut requests, config);
    }
    if wanting.is_some() || !requests.is_empty() {
        pass.again(Duration::from_secs(config.git_poll_seconds));
        pass.plan.status = Some(PreviewsStatus { repository, problem, requests });
    }
    Ok(pass.plan)
}

impl<'a> Pass<'a> {
    fn again(&mut self, pause: Duration) {
        self.plan.again = Some(self.plan.again.map_or(pause, |earlier| earlier.min(pause)));
    }

    fn age(&self, request: &RequestStatus) -> i64 {
        request.since.as_ref().map_or(0, |since| self.now.as_second() - since.0.as_second())
    }

    fn as_before(&self) -> Vec<RequestStatus> {
        self.before.values().copied().cloned().collect()
    }

    fn preview(&self, number: u32, from_fork: bool, limits: &Limits) -> Preview {
        Preview { number, name: name(&self.name, number), from_fork, commit: None, limits: limits.clone() }
    }

    fn open_requests(&self) -> Result<&'a Result<Vec<Request>, String>, Question> {
        let announced = self.before.values().filter(|one| one.announced && one.state != Closed).map(|one| one.number);
        let known = BTreeSet::from_iter(announced.chain(self.projects.keys().copied()));
        self.observed.requests.as_ref().ok_or_else(|| Question::Requests(known.into_iter().collect()))
    }

    /// Decides on each open request, and on each namespace.
    fn follow(&mut self, open: &[Request], limits: &Limits) -> Result<Vec<RequestStatus>, Question> {
        // A namespace that was given secrets must never get the code of a fork.
        for request in open {
            if self.projects.get(&request.number).is_some_and(|(_, origin)| origin.from_fork != request.from_fork) {
                self.remove(request.number);
            }
        }
        let (approved, mut newest) = (approvals(self.parent), Vec::from_iter(open));
        newest.sort_by_key(|one| Reverse((self.projects.contains_key(&one.number), one.updated, one.number)));
        let mut all = Vec::new();
        for request in newest.into_iter().take(self.projects.len() + LISTED) {
            let approval = approved.get(&request.number).filter(|approval| approval.commit == request.head);
            all.push(self.judge(request, approval, limits)?);
        }
        // A preview that exists keeps its place.
        all.sort_by_key(|one| Reverse((self.projects.contains_key(&one.number), one.since.clone(), one.number)));
        let mut room = limits.max;
        for request in &mut all {
            self.place(request, &mut room, limits)?;
        }
        let is_kept = |number: &u32| all.iter().any(|one| one.number == *number && one.app.is_some());
        for number in Vec::from_iter(self.projects.keys().copied().filter(|number| !is_kept(number))) {
            self.remove(number);
        }
        self.before.retain(|number, _| open.iter().all(|one| one.number != *number));
        Ok(self.with_closed(all))
    }

    /// Removes the previews whose last known commit is twice as old as their `ttl`. The extra time protects a preview
    /// that has got a new commit during an outage.
    fn expire_without_forge(&mut self, limits: &Limits) -> Vec<RequestStatus> {
        let limits = Limits { ttl: limits.ttl.saturating_mul(2).max(SHORTEST_TTL_WITHOUT_FORGE), ..limits.clone() };
        let mut requests = self.as_before();
        for request in &mut requests {
            if self.projects.contains_key(&request.number) && self.time_left(request, &limits).is_none() {
                (request.state, request.app, request.message) = (Expired, None, None);
                self.remove(request.number);
            }
        }
        requests
    }

    /// While a setting is wrong, nothing is made, and a typo in a limit removes nothing.
    fn only_close(&mut self, open: &[Request]) -> Vec<RequestStatus> {
        let is_open = |number: &u32| open.iter().any(|request| request.number == *number);
        for number in Vec::from_iter(self.projects.keys().copied().filter(|number| !is_open(number))) {
            self.remove(number);
        }
        let kept = self.as_before().into_iter().filter(|request| is_open(&request.number)).collect();
        self.before.retain(|number, _| !is_open(number));
        self.with_closed(kept)
    }

    fn remove(&mut self, number: u32) {
        self.plan.remove.extend(self.projects.remove(&number).map(|(namespace, _)| namespace.clone()));
        self.leaving.insert(number);
    }

    /// The state of a request, but for the room. `approval` is that of its newest commit.
    fn judge(
        &self,
        request: &Request,
        approval: Option<&Approval>,
        limits: &Limits,
    ) -> Result<RequestStatus, Question> {
        let (number, has_project) = (request.number, self.projects.contains_key(&request.number));
        let last = self.before.get(&number).filter(|last| last.state != Closed);
        let is_waiting = request.from_fork && approval.is_none();
        let since = match last {
            // A stranger's pushes keep no preview alive.
            Some(last) if last.head == request.head || (is_waiting && has_project) => last.since.clone(),
            Some(_) => Some(Time(self.now)),
            // Only at first sight, since our own comment counts as a change.
            None => Timestamp::from_second(request.updated.min(self.now).as_second()).ok().map(Time),
        };
        let mut status = RequestStatus {
            number,
            title: printable::line(&request.title, LONGEST_TEXT),
            author: printable::line(&request.author, LONGEST_TEXT),
            branch: printable::line(&request.branch, LONGEST_TEXT),
            url: request.url.clone(),
            head: request.head.clone(),
            from_fork: request.from_fork,
            since: since.max(approval.and_then(|approval| approval.at.clone())),
            announced: self.before.get(&number).is_some_and(|last| last.announced),
            ..RequestStatus::default()
        };
        let concerns = || match last.filter(|last| last.head == request.head) {
            _ if has_project || approval.is_some() || !connection::has_paths(self.parent) => Ok(true),
            Some(last) if last.state != Expired => Ok(last.state != Unchanged),
            _ => self.observed.concerns.get(&number).copied().ok_or(Question::Paths(number)),
        };
        status.state = match self.time_left(&status, limits) {
            None => Expired,
            Some(_) if !concerns()? => Unchanged,
            Some(_) if is_waiting => WaitingForApproval,
            Some(_) => Active,
        };
        Ok(status)
    }

    fn time_left(&self, request: &RequestStatus, limits: &Limits) -> Option<Duration> {
        let age = Duration::from_secs(self.age(request).max(0).unsigned_abs());
        limits.ttl.checked_sub(age).filter(|left| !left.is_zero())
    }

    /// Gives a request its preview, if it is to have one and there is room.
    fn place(&mut self, request: &mut RequestStatus, room: &mut u32, limits: &Limits) -> Result<(), Question> {
        let (number, has_project) = (request.number, self.projects.contains_key(&request.number));
        request.announced |= !matches!(request.state, Expired | Unchanged);
        if request.state != Active && !(request.state == WaitingForApproval && has_project) {
            return Ok(());
        }
        let mut preview = self.preview(number, request.from_fork, limits);
        preview.commit = (request.state == Active).then(|| request.head.clone());
        let is_taken = || self.observed.taken.get(&number).copied().ok_or(Question::Taken(number));
        if *room == 0 {
            request.state = if request.state == Active { WaitingForRoom } else { request.state };
        } else if self.leaving.contains(&number) {
            *room -= 1;
            request.message = Some("the previous preview of this pull request is still being deleted".into());
            self.again(WHILE_LEAVING);
        } else if !has_project && is_taken()? {
            let cure = "destroy that project with its data, or open a new pull request";
            request.message =
                Some(format!("the preview's name {} is already used by another project: {cure}", preview.name));
            request.state = Blocked;
        } else {
            *room -= 1;
            if let Some(why) = preview.commit.clone().and_then(|commit| self.observed.obstacles.get(&(number, commit)))
            {
                (request.state, request.message) = (Blocked, Some(why.clone()));
            }
            request.app = has_project.then(|| preview.name.clone());
            self.again(self.time_left(request, limits).unwrap_or_default());
            self.plan.previews.push(preview);
        }
        Ok(())
    }

    /// These requests, and those that are left of the last status while their comment is behind, by number.
    fn with_closed(&self, mut all: Vec<RequestStatus>) -> Vec<RequestStatus> {
        for last in self.before.values().filter(|last| last.announced) {
            let since = if last.state == Closed { last.since.clone() } else { Some(Time(self.now)) };
            let closed = RequestStatus { state: Closed, since, app: None, message: None, ..(*last).clone() };
            all.extend((self.age(&closed) < FAREWELL).then_some(closed));
        }
        all.sort_by_key(|request| request.number);
        all
    }

    /// Finds the messages that are due. A closed request leaves the list once it has had its last.
    fn tell(&mut self, requests: &mut Vec<RequestStatus>, config: &Config) {
        requests.retain_mut(|request| {
            let app = request.app.as_ref().and_then(|name| self.observed.app(name));
            let last = self.observed.told.get(&request.number);
            let report = app.and_then(|app| self.observed.reports.get(app.metadata.namespace.as_ref()?));
            let message = request.announced.then(|| message::of(&self.name, request, (app, report), last, config));
            let Some(due) = message.filter(|message| last != Some(message)) else {
                return request.state != Closed;
            };
            request.message = request.message.take().or(self.observed.unheard.get(&request.number).cloned());
            self.plan.messages.push(due);
            true
        });
    }
}
