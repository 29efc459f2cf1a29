//! One pass over the previews of one parent: observe, plan, write, tell. IO: the API server and the forge.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bko_apps_core::api::{App, Rehearsal, annotation};
use bko_apps_core::connection::{self, Repository};
use bko_apps_core::preview::{self, Message, Observed, Plan, Preview, Question, Request};
use bko_apps_core::project::namespace;
use bko_apps_core::reconcile::{Settings, Unavailable};
use bko_apps_data_core::rehearsal_report;
use bko_runtime::lock;
use bko_runtime::queue::{Key, Next};
use bko_runtime::requests::Error;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::ResourceExt as _;

use super::memory::{Listing, Memories, Memory, Setback};
use super::project::{self, Maker, Stop};
use crate::context::Context;

/// Previews that one pass deploys, and messages that it sends. After them other parents have their turn.
const AT_ONCE: usize = 5;
/// Seconds after which it begins no further deploy or message, since a forge may be slow.
const TURN: i64 = 30;
const NO_TOKEN: &str = "the project has no token for its repository: run `bko-install app connect` again";

struct Pass<'a> {
    context: &'a Context,
    key: &'a Key,
    settings: Arc<Settings>,
    memory: &'a mut Memory,
    /// Whether the forge's list is of this very pass.
    is_fresh: bool,
}

pub(super) async fn run(context: Arc<Context>, memories: Arc<Memories>, key: Key) -> Result<Next, Error> {
    let mut memory = lock(&memories).remove(&key).unwrap_or_default();
    let settings = context.environment.settings();
    let outcome = Pass { context: &context, key: &key, settings, memory: &mut memory, is_fresh: false }.run().await;
    if !matches!(outcome, Ok(Next::Done)) {
        lock(&memories).insert(key, memory);
    }
    outcome
}

fn reasons<K: Clone + Ord>(setbacks: &BTreeMap<K, Setback>) -> BTreeMap<K, String> {
    setbacks.iter().map(|(key, setback)| (key.clone(), setback.why.clone())).collect()
}

impl Pass<'_> {
    fn now(&self) -> Timestamp {
        self.context.server.clock.now()
    }

    fn poll(&self) -> Duration {
        Duration::from_secs(self.settings.config.git_poll_seconds)
    }

    async fn run(mut self) -> Result<Next, Error> {
        let (mut observed, secrets) = self.observe().await?;
        let mut plan = self.plan(&mut observed).await?;
        // Data goes only on the forge's word of now.
        if !plan.remove.is_empty() && !self.is_fresh && observed.requests.take().is_some() {
            self.memory.listing = None;
            plan = self.plan(&mut observed).await?;
        }
        let is_disconnected = observed.parent.as_ref().is_some_and(|parent| parent.spec.connection.is_none());
        if !is_disconnected {
            self.forget_all_but(&plan, &observed);
        }
        // First, so that a pass which has seen an older parent goes no further, and no comment is forgotten.
        if let Some(mut parent) = observed.parent.clone() {
            let status = parent.status.get_or_insert_default();
            if std::mem::replace(&mut status.previews, plan.status.clone()) != plan.status {
                self.context.requests.update_status(&parent).await?;
                self.context.metrics.write("update", "App");
            }
        }
        for namespace in &plan.remove {
            project::remove(self.context, namespace, &observed.apps).await?;
        }
        let Some(parent) = &observed.parent else { return Ok(Next::Done) };
        // Once, and with the repository that is remembered: the App no longer names it.
        let last_told = self.memory.told.values().filter(|_| is_disconnected);
        let farewells = Vec::from_iter(last_told.map(|last| last.farewell(&self.key.name)));
        self.memory.unheard.retain(|_, _| !is_disconnected);
        for some in farewells.chunks(AT_ONCE) {
            self.tell(parent, some.to_vec()).await;
            if !self.memory.unheard.is_empty() {
                break;
            }
        }
        let (context, settings) = (self.context, self.settings.clone());
        let maker = Maker { context, settings: &settings, observed: &observed, parent, secrets: &secrets };
        let has_deployed = self.keep(&maker, &plan.previews).await;
        let has_told = self.tell(parent, plan.messages).await;
        let again = plan.again.map(|pause| self.memory.lasts(self.now()).map_or(pause, |left| left.min(pause)));
        Ok(if has_deployed? || has_told { Next::After(Duration::ZERO) } else { again.into() })
    }

    /// With the parent's Secrets.
    async fn observe(&mut self) -> Result<(Observed, Vec<Secret>), Error> {
        let (requests, Key { namespace, name }) = (&self.context.requests, self.key);
        let label = format!("{}={name}", preview::PARENT);
        // Before the parent, so that no namespace is of a later App than the one that is seen.
        let namespaces = requests.of::<Namespace>(None).list_metadata(&label).await?;
        let apps = if namespaces.is_empty() { Vec::new() } else { requests.of::<App>(None).list(&label).await? };
        let parent = requests.of::<App>(Some(namespace)).get::<App>(name).await?;
        let parent = parent.filter(|app| app.metadata.deletion_timestamp.is_none());
        let mut secrets = Vec::new();
        if let Some(parent) = parent.as_ref().filter(|app| app.spec.connection.is_some()) {
            secrets = requests.of::<Secret>(Some(namespace)).list("").await?;
            let basis = (parent.uid(), Repository::of(parent, &secrets));
            if self.memory.basis != basis {
                *self.memory = Memory { basis, ..Memory::default() };
            }
        }
        let (mut obstacles, unheard) = (reasons(&self.memory.obstacles), reasons(&self.memory.unheard));
        // A preview that waits for the end of a rate limit has not failed.
        obstacles.retain(|attempt, _| !self.memory.obstacles[attempt].is_rate_limit);
        let told = self.memory.told.clone();
        let reports = self.reports(&apps).await?;
        Ok((Observed { parent, namespaces, apps, obstacles, told, unheard, reports, ..Observed::default() }, secrets))
    }

    /// Those of the rehearsals that have judged the latest build of a preview.
    async fn reports(&self, apps: &[App]) -> Result<BTreeMap<String, String>, Error> {
        let mut reports = BTreeMap::new();
        for (app, status) in apps.iter().filter_map(|app| Some((app, app.status.as_ref()?))) {
            let Some(seen) = status.rehearsal.as_ref().filter(|seen| seen.phase.has_ended()) else { continue };
            let name = bko_apps_core::project::rehearsal(&app.name_any(), seen.number);
            let all = self.context.requests.of::<Rehearsal>(app.metadata.namespace.as_deref());
            let found =
                all.get::<Rehearsal>(&name).await?.filter(|one| one.spec.candidate.build == status.latest_build);
            reports.extend(found.map(|one| (app.namespace().unwrap_or_default(), rehearsal_report::markdown(&one))));
        }
        Ok(reports)
    }

    async fn plan(&mut self, observed: &mut Observed) -> Result<Plan, Error> {
        let parent = observed.parent.clone().unwrap_or_default();
        loop {
            match preview::plan(observed, &self.settings.config, self.now()) {
                Ok(plan) => return Ok(plan),
                Err(Question::Requests(known)) => observed.requests = Some(self.requests(&parent, known).await),
                Err(Question::Paths(number)) => match self.concerns(&parent, number).await {
                    Ok(concerns) => {
                        observed.concerns.insert(number, concerns);
                    }
                    Err(why) => observed.requests = Some(Err(why)),
                },
                Err(Question::Taken(number)) => {
                    let name = namespace(&preview::name(&self.key.name, number));
                    let found = self.context.requests.of::<Namespace>(None).get_metadata(&name).await?;
                    observed.taken.insert(number, found.is_some());
                }
            }
        }
    }

    /// Whether a request changes the parent's paths. In doubt it does, except at a rate limit: then the list of requests
    /// counts as unread, so that the previews stay as they are until the next try.
    async fn concerns(&mut self, parent: &App, number: u32) -> Result<bool, String> {
        let Some(repository) = self.memory.basis.1.clone() else { return Ok(true) };
        let changed = self.context.environment.changed_by(&repository, number).await;
        match changed {
            Ok(Some(paths)) => Ok(connection::touches(parent, &paths)),
            Err(cause @ Unavailable::RateLimited(_)) => {
                let Setback { why, until, .. } = Setback::new(cause, self.now(), self.poll());
                if let Some(listing) = &mut self.memory.listing {
                    listing.requests = Err(why.clone());
                    listing.until = until;
                }
                Err(why)
            }
            _ => Ok(true),
        }
    }

    /// The last answer, unless a webhook has come since or it is time to poll.
    async fn requests(&mut self, parent: &App, known: Vec<u32>) -> Result<Vec<Request>, String> {
        let (notified, now) = (parent.annotations().get(annotation::NOTIFIED_AT).cloned(), self.now());
        let last = self.memory.listing.as_ref().filter(|last| last.notified == notified && now < last.until);
        if let Some(last) = last.filter(|last| known.iter().all(|number| last.covered.contains(number))) {
            return last.requests.clone();
        }
        let answer = match &self.memory.basis.1 {
            Some(repository) => self.context.environment.open_requests(repository, &known).await,
            None => Err(Unavailable::Missing(NO_TOKEN.into())),
        };
        let covered = answer.iter().flatten().map(|request| request.number).chain(known).collect();
        let (requests, until) = match answer.map_err(|cause| Setback::new(cause, self.now(), self.poll())) {
            Ok(open) => (Ok(open), now.checked_add(self.poll()).unwrap_or(now)),
            Err(Setback { why, until, .. }) => (Err(why), until),
        };
        self.memory.listing = Some(Listing { notified, covered, requests: requests.clone(), until });
        self.is_fresh = true;
        requests
    }

    /// Drops what no later step would renew.
    fn forget_all_but(&mut self, plan: &Plan, observed: &Observed) {
        let Memory { listing, obstacles, told, unheard, .. } = &mut *self.memory;
        listing.take_if(|_| observed.requests.is_none());
        let is_wanted = |one: &Preview, number, commit| one.number == number && one.commit == Some(commit);
        obstacles.retain(|(number, commit), _| plan.previews.iter().any(|one| is_wanted(one, *number, commit.clone())));
        unheard.retain(|number, _| plan.messages.iter().any(|message| message.number == *number));
        told.retain(|number, _| plan.status.iter().flat_map(|status| &status.requests).any(|it| it.number == *number));
    }

    /// Returns whether it has tried a deploy. One preview that fails holds up no other.
    async fn keep(&mut self, maker: &Maker<'_>, previews: &[Preview]) -> Result<bool, Error> {
        let (mut tried, mut failure, end) = (0, None, self.now().as_second() + TURN);
        for preview in previews {
            // After a write, the rest is for the next pass.
            match maker.adjust(preview).await {
                Ok(false) => {}
                outcome => {
                    failure = outcome.err().or(failure);
                    continue;
                }
            }
            let Some((commit, repository)) = preview.commit.clone().zip(self.memory.basis.1.clone()) else { continue };
            let attempt = (preview.number, commit.clone());
            if !maker.lacks(preview, &commit) {
                tried += usize::from(self.memory.obstacles.remove(&attempt).is_some());
                continue;
            }
            let is_over = tried >= AT_ONCE || (tried > 0 && self.now().as_second() > end);
            if is_over || self.memory.obstacles.get(&attempt).is_some_and(|last| self.now() < last.until) {
                continue;
            }
            tried += 1;
            self.memory.obstacles.remove(&attempt);
            match maker.deploy(preview, &repository, commit).await {
                Ok(()) => {}
                Err(Stop::Again(error)) => failure = Some(error),
                Err(Stop::Blocked(cause)) => {
                    let setback = Setback::new(cause, self.now(), self.poll());
                    tracing::warn!(app = %self.key, preview.name, error = setback.why, "cannot deploy a preview");
                    self.memory.obstacles.insert(attempt, setback);
                }
            }
        }
        failure.map_or(Ok(tried > 0), Err)
    }

    /// Returns whether it has tried to send any.
    async fn tell(&mut self, parent: &App, mut messages: Vec<Message>) -> bool {
        let Some(repository) = self.memory.basis.1.clone() else { return false };
        let (now, key) = (self.now(), parent.uid().unwrap_or_default());
        messages.retain(|message| self.memory.unheard.get(&message.number).is_none_or(|last| last.until <= now));
        let is_any = !messages.is_empty();
        for message in messages.into_iter().take(AT_ONCE) {
            if self.now().as_second() > now.as_second() + TURN {
                break;
            }
            let (environment, number) = (&self.context.environment, message.number);
            // Whether a request that has failed has arrived is unknown.
            let last = self.memory.told.remove(&number);
            let mut sent = environment.comment(&repository, number, &key, &message.comment).await;
            if let Some(notice) = message.notice.as_ref().filter(|_| last.is_none_or(|it| it.notice != message.notice))
            {
                sent = sent.and(environment.set_status(&repository, notice).await);
            }
            self.memory.unheard.remove(&number);
            match sent {
                Ok(()) => drop(self.memory.told.insert(number, message)),
                Err(cause) => {
                    let setback = Setback::new(cause, self.now(), self.poll());
                    let why = format!("cannot post the status to the pull request: {}", setback.why);
                    self.memory.unheard.insert(number, Setback { why, ..setback });
                }
            }
        }
        is_any
    }
}
