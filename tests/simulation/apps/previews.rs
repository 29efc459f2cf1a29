//! What must hold for a connected app and its previews: after every step, and at rest.
//!
//! What is expected at rest follows from the forge and the parent's settings alone. No webhook and no fault has a part.

use bko_apps_core::api::{Access, App, Build, RequestStatus};
use bko_apps_core::connection::{Progress, status_name};
use bko_apps_core::{edge, preview, project};
use bko_simulation::{Kind, reach, require, text};

use crate::apps::forge::{CANARY, Origin, PREVIEWS_VALUE, Pull, archive};
use crate::apps::kubelet::data;
use crate::apps::objects::Object;
use crate::apps::registry::Flavour;
use crate::apps::world::{Project, State};

impl Project {
    pub(crate) fn is_preview(&self) -> bool {
        self.namespace().is_some_and(|namespace| namespace.value["metadata"]["labels"][preview::PARENT].is_string())
    }

    /// The commit of its live release.
    pub(crate) fn commit(&self) -> Option<String> {
        let live = self.is_alive().then(|| self.status().live_release)??;
        self.ledger.releases.get(&live)?.revision.clone()
    }
}

impl State {
    /// What the parent's status says of a pull request.
    pub(crate) fn listed(&self, number: u32) -> Option<RequestStatus> {
        self.projects[0].status().previews?.requests.into_iter().find(|request| request.number == number)
    }

    /// How many previews the parent asks for at most.
    fn room(&self) -> usize {
        let parent = self.projects[0].is_alive().then(|| self.projects[0].app()).filter(|app| preview::is_enabled(app));
        parent.and_then(|app| app.spec.review.as_ref()?.max).map_or(0, |max| max as usize)
    }

    fn previews(&self) -> usize {
        self.projects.iter().filter(|project| project.is_preview() && !project.is_leaving()).count()
    }

    /// The forge lists its open requests. Only that makes the previews of the others and of stale ones free to go.
    pub(crate) fn note_answer(&mut self) {
        for pull in self.forge.pulls.iter().filter(|pull| !pull.is_open || pull.is_stale) {
            let project = &mut self.projects[pull.at];
            project.ledger.may_go = project.is_preview();
        }
    }

    /// A controller has deleted the namespace of a project.
    pub(crate) fn check_deletion(&self, at: usize) {
        let Project { name, ledger, .. } = &self.projects[at];
        require(ledger.may_go, format_args!("a project is deleted without the forge's word: {name}"));
        reach("a preview is removed");
    }

    pub(crate) fn check_approval(&self, commit: &str) {
        let mut forks = self.forge.pulls.iter().filter(|pull| pull.origin == Origin::Fork);
        if forks.any(|pull| pull.commits.iter().any(|one| one == commit)) {
            require(self.forge.approved.contains(commit), format_args!("a fork's commit is not approved: {commit:.7}"));
            reach("an approved commit is taken");
        }
    }

    /// `made` is what a change has created, and `new` what it has created or modified.
    pub(crate) fn check_previews(&mut self, at: usize, made: Option<&Object>, new: Option<&Object>) {
        if self.forge.main.is_empty() {
            return;
        }
        // The parent wants none, or two controllers have each taken the last place.
        if self.previews() > self.room() {
            self.projects.iter_mut().for_each(|project| project.ledger.may_go = project.is_preview());
        }
        if let Some(build) = made.filter(|made| made.kind == Kind::Build && self.projects[at].is_alive()) {
            self.check_source(at, build.typed());
        }
        let project = &self.projects[at];
        let Some(new) = new.filter(|_| project.is_preview()) else { return };
        if new.kind == Kind::Secret {
            let is_own = self.forge.pulls.iter().any(|pull| pull.at == at && pull.origin == Origin::Own);
            let leaks = |value: &String| value.contains(CANARY) && !(is_own && value == PREVIEWS_VALUE);
            let holds = !data(new.typed()).values().any(leaks);
            require(holds, format_args!("a preview gets a secret that is not for it: {}", project.name));
        }
        if new.kind == Kind::App {
            let is_closed = new.typed::<App>().spec.access == Some(Access::Authenticated);
            require(is_closed, format_args!("a preview is not behind the sign-in: {}", project.name));
        }
        if made.is_some_and(|made| made.kind == Kind::App) {
            for part in project::objects(project.name, &self.settings.config) {
                let (kind, name) = (text(&part, "/kind"), text(&part, "/metadata/name"));
                let has = project.objects.everything().any(|it| it.kind.type_meta().1 == kind && it.name() == name);
                require(has, format_args!("a preview begins without its {kind} {name}"));
            }
        }
    }

    /// The parent builds only what has passed its checks, and a preview only what its own request has and may run.
    fn check_source(&self, at: usize, build: &Build) {
        let (project, commit) = (&self.projects[at], build.spec.revision.as_deref().unwrap_or_default());
        self.check_approval(commit);
        if at == 0 {
            let holds = self.forge.has_passed(commit);
            return require(holds, format_args!("a commit is built that has not passed its checks: {commit:.7}"));
        }
        let is_its = self.forge.pulls.iter().any(|pull| pull.at == at && pull.commits.iter().any(|it| it == commit));
        let is_stored = self.forge.archives.contains(&(project::id(project.app()), archive(commit)));
        let is_named = build.spec.source.blob.as_ref().is_some_and(|blob| blob.sha256 == archive(commit));
        let holds = project.is_preview() && is_its && is_stored && is_named;
        require(holds, format_args!("a project builds other files than those of its request: {}", project.name));
    }

    pub(crate) fn unrest_of_forge(&self) -> Option<String> {
        let (parent, head) = (&self.projects[0], self.forge.main.last()?);
        if !self.forge.webhooks.have_arrived() {
            return Some("webhooks never end".into());
        }
        let is_deployed = parent.commit().as_ref() == Some(head)
            && self.forge.status(head, &status_name(parent.name)) == Some(Progress::Success);
        if parent.is_alive() && self.forge.has_passed(head) && !is_deployed {
            return Some(format!("a push is never deployed, or its commit does not say so: {head:.7}"));
        }
        let mut pulls = (1..).zip(&self.forge.pulls);
        let fault = pulls.find_map(|(number, pull)| Some(format!("{}: #{number}", self.fault(number, pull)?)));
        fault.or_else(|| (self.previews() > self.room()).then(|| "there are too many previews".into()))
    }

    /// What is not yet as it should be for a pull request.
    fn fault(&self, number: u32, pull: &Pull) -> Option<String> {
        let (parent, project) = (&self.projects[0], &self.projects[pull.at]);
        let is_wanted = pull.is_open && !pull.is_stale && self.room() > 0;
        let is_routed = self.edge.objects.everything().any(|object| object.name() == edge::route_name(project.name));
        if project.is_preview() && !is_wanted || is_routed && project.namespace().is_none() {
            return Some("a preview is left behind".into());
        }
        // Its token has gone with it.
        if !parent.is_alive() {
            return None;
        }
        let approval = preview::approvals(parent.app()).remove(&number);
        let may_run = pull.origin == Origin::Own || approval.is_some_and(|approval| approval.commit == pull.head);
        let (words, status) = match project.namespace() {
            _ if !is_wanted && pull.comments.is_empty() => return None,
            _ if !is_wanted => ("was removed", None),
            _ if !may_run => ("needs approval", None),
            Some(_) if !project.is_preview() => ("cannot be deployed", Some(Progress::Failure)),
            None if self.previews() == self.room() => ("is queued", None),
            Some(_) if Flavour::of(&pull.head) != Flavour::Plain => ("failed to deploy", Some(Progress::Failure)),
            _ if project.commit().as_ref() == Some(&pull.head) => ("is ready", Some(Progress::Success)),
            _ => return Some("a request never gets its preview".into()),
        };
        let comment = pull.comments.values().next().map_or("", String::as_str);
        if !comment.contains(words) || is_wanted && !comment.contains(&pull.head[..7]) {
            return Some(format!("a comment never says that {:.7} {words}, but {comment:?}", pull.head));
        }
        let found = self.forge.status(&pull.head, &status_name(&format!("{}/preview", parent.name)));
        (status.is_some() && found != status).then(|| format!("a commit has the status {found:?}, and not {status:?}"))
    }
}
