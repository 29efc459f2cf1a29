//! The calls themselves.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method};
use axum::response::Response;
use bko_farm_core::cold_cache::{self, ColdCache, Purpose};
use bko_farm_core::identity::Verified;
use bko_farm_core::key::{Project, ProjectKey};
use bko_farm_core::provisioner::{BuildId, ProvisionError, Released};
use bko_farm_history_core::id;
use tokio::time::{sleep, timeout_at};

use super::Shared;
use super::answer::{Extras, HttpAnswer, HttpRefusal};
use super::audit::Call;
use super::entry::Registration;
use super::identity::{AuthRefusal, Identity, is_owner};
use super::limit::Caller;
use super::metrics::Outcome;
use super::request::{self, BadRequest, Fields, RouteOptions};
use super::serve::Arrival;
use super::spread;

/// How often a route checks whether a cache has been deleted. A check sends no request.
const DISCARD_POLL: Duration = Duration::from_millis(250);

/// `POST /route`: an endpoint for one build, once its daemon can take it.
pub(super) async fn route(State(shared): State<Arc<Shared>>, request: Request) -> Response {
    let mut call = shared.call("/route", &request);
    let result = shared.route(&mut call, request).await;
    call.answer(result)
}

/// `POST /prewarm`: wakes a project's daemon and waits for nothing.
pub(super) async fn prewarm(State(shared): State<Arc<Shared>>, request: Request) -> Response {
    let mut call = shared.call("/prewarm", &request);
    let result = shared.prewarm(&mut call, request).await;
    call.answer(result)
}

/// `POST /complete`: one build has ended.
pub(super) async fn complete(State(shared): State<Arc<Shared>>, request: Request) -> Response {
    let mut call = shared.call("/complete", &request);
    let result = shared.complete(&mut call, request).await;
    call.answer(result)
}

impl Shared {
    fn call(&self, path: &'static str, request: &Request) -> Call {
        let peer = request.extensions().get::<Arrival>().map(|arrival| arrival.peer.ip());
        let client = peer.map(|peer| self.config.trusted_proxies.client(peer, request.headers()));
        Call::begin(path, client, Arc::clone(&self.strangers))
    }

    async fn route(&self, call: &mut Call, request: Request) -> Result<HttpAnswer, HttpRefusal> {
        let (project, options) = self.admit(call, request).await?;
        call.wants(&project);
        let mut timer = self.metrics.route();
        let renewed = match &options.renews {
            Some(previous) => self.renew(call, &project, previous).await?,
            None => None,
        };
        let (key, entry) = if let Some(entry) = renewed {
            timer.skip();
            (entry.key().clone(), entry)
        } else {
            self.register(call, &project).await?
        };
        let outcome = self.wait_ready(call, &key).await?;
        let outcome = if project.untrusted { Outcome::Untrusted } else { outcome };
        let isolated = self.provisioner.verify_isolation(&key).await;
        isolated.map_err(|error| HttpRefusal::provisioning("verify isolation", error))?;
        let (endpoint, namespace) = (self.provisioner.endpoint(&key), self.provisioner.namespace());
        let pair = self.provisioner.client_pair(&key).await;
        let pair = pair.map_err(|error| HttpRefusal::provisioning("issue client certificate", error))?;
        // This comes last, so that a route that fails does not use up the export grant.
        let cache = self.cold_cache(call, &key, options.skip_export).await;
        let extras = Extras { cache, dashboard_url: self.page("builds", &id::of_route(&entry.build().digest())) };
        let answer = HttpAnswer::routed(&key, entry.build(), endpoint, namespace, pair, extras, outcome.as_str())?;
        timer.succeed(outcome);
        entry.keep();
        Ok(answer)
    }

    /// Makes the project exist and registers a build of it. The key may be that of a clone. While the project's cache
    /// is being deleted, it tries again for as long as the route may wait.
    async fn register(&self, call: &mut Call, project: &Project) -> Result<(ProjectKey, Registration), HttpRefusal> {
        let deadline = call.since() + self.config.route_wait;
        loop {
            let key = timeout_at(deadline, self.ensure(project))
                .await
                .map_err(|_| HttpRefusal::out_of_time("ensure project"))??;
            call.about(&key);
            let begin = self.place(&key, new_build(call)?);
            let placed = timeout_at(deadline, begin).await.map_err(|_| HttpRefusal::out_of_time("register build"))?;
            let has_time = call.since().elapsed() + 2 * DISCARD_POLL < self.config.route_wait;
            if has_time && matches!(placed, Err(ProvisionError::Discarding)) {
                sleep(DISCARD_POLL).await;
                continue;
            }
            let entry = placed.map_err(|error| HttpRefusal::provisioning("register build", error))?;
            call.about(entry.key());
            return Ok((entry.key().clone(), entry));
        }
    }

    /// Registers the successor of a build of this project. Returns `None` if there is no such build to renew.
    async fn renew(
        &self,
        call: &mut Call,
        project: &Project,
        previous: &BuildId,
    ) -> Result<Option<Registration>, HttpRefusal> {
        let (deadline, build) = (call.since() + self.config.route_wait, new_build(call)?);
        let renewal = async {
            let key = self.ensure(project).await?;
            let placed = self.place_renewal(&key, build, previous).await;
            placed.map_err(|error| HttpRefusal::provisioning("renew build", error))
        };
        let entry = timeout_at(deadline, renewal).await.map_err(|_| HttpRefusal::out_of_time("renew build"))??;
        if let Some(entry) = &entry {
            call.about(entry.key());
        }
        Ok(entry)
    }

    /// Makes the project exist, if the caller may have it.
    async fn ensure(&self, project: &Project) -> Result<ProjectKey, HttpRefusal> {
        self.provisioner.ensure(project).await.map_err(|error| {
            if let ProvisionError::Denied { why, .. } = &error {
                self.metrics.denied(*why);
            }
            HttpRefusal::provisioning("ensure project", error)
        })
    }

    /// Waits, if need be, until the daemon can take a build. Queue and wait
    /// share what is left of the route's budget.
    async fn wait_ready(&self, call: &Call, key: &ProjectKey) -> Result<Outcome, HttpRefusal> {
        if self.provisioner.ready(key) {
            return Ok(Outcome::Warm);
        }
        let budget = self.config.route_wait.saturating_sub(call.since().elapsed());
        let waiting = self.metrics.cold_start();
        super::coldstart::wait(&*self.provisioner, key, budget).await?;
        waiting.succeed();
        Ok(Outcome::Cold)
    }

    async fn prewarm(&self, call: &mut Call, request: Request) -> Result<HttpAnswer, HttpRefusal> {
        // For unreviewed code this is the fork, so the call neither affects nor reveals the
        // project.
        let (project, _) = self.admit(call, request).await?;
        call.wants(&project);
        let deadline = call.since() + self.config.route_wait;
        let prewarmed = async {
            let key = self.ensure(&project).await?;
            self.provisioner.touch(&key).await.map_err(|e| HttpRefusal::provisioning("touch project", e))?;
            Ok::<_, HttpRefusal>(key)
        };
        let key = timeout_at(deadline, prewarmed).await.map_err(|_| HttpRefusal::out_of_time("ensure project"))??;
        let (endpoint, namespace) = (self.provisioner.endpoint(&key), self.provisioner.namespace());
        let cache =
            if self.bucket.is_silent() { None } else { self.provisioner.cold_cache(&key, Purpose::Prewarm).await };
        let extras = Extras { cache, dashboard_url: self.page("projects", key.as_str()) };
        HttpAnswer::prewarmed(&key, endpoint, namespace, self.provisioner.ready(&key), extras)
    }

    /// The cold cache for a route, unless its server is silent or issues no credentials. Then the export grant is not
    /// taken either.
    async fn cold_cache(&self, call: &Call, key: &ProjectKey, skip_export: bool) -> Option<ColdCache> {
        if !cold_cache::is_entitled(key) {
            return None;
        }
        let deadline = call.since() + self.config.route_wait;
        let is_usable = if skip_export { !self.bucket.is_silent() } else { self.bucket.is_usable(deadline).await };
        if !is_usable {
            return None;
        }
        let scope = match self.issuer.get() {
            Some(issuer) => Some(issuer.scope(key, &*self.provisioner).await?),
            None => None,
        };
        // A prewarm asks for no grant either.
        let purpose = if skip_export { Purpose::Prewarm } else { Purpose::Build };
        let cache = self.provisioner.cold_cache(key, purpose).await?;
        Some(ColdCache { skip_export: skip_export || cache.skip_export, scope, ..cache })
    }

    fn page(&self, list: &str, id: &str) -> Option<String> {
        self.dashboard.as_ref().map(|dashboard| format!("{dashboard}/ui/{list}/{id}"))
    }

    /// Who may have a daemon, and which: identify → rate → method → decode →
    /// bind → validate. The shared tokens and an open API trust what the body
    /// declares; an identity that names its repository replaces it here.
    async fn admit(&self, call: &mut Call, request: Request) -> Result<(Project, RouteOptions), HttpRefusal> {
        let identity = self.identify(call, request.headers()).await.map_err(HttpRefusal::from)?;
        let mut fields = self.fields(request, &Caller::of(&identity, call.client())).await?;
        let options = request::route_options(&mut fields)?;
        let (project, ignored) = request::project(fields, identity.verified().map(|who| &**who))?;
        call.ignores(ignored);
        Ok((project?, options))
    }

    /// Identifies the caller, and notes it for the audit log.
    async fn identify(&self, call: &mut Call, headers: &HeaderMap) -> Result<Identity, AuthRefusal> {
        let identified = self.identity(headers, call.client()).await;
        match &identified {
            Ok(identity) => call.by(identity),
            Err(denied) => call.refused(denied),
        }
        identified
    }

    /// Identifies a caller. A source with too many wrong credentials is refused before its
    /// credential is checked. A valid credential costs nothing.
    pub(super) async fn identity(&self, headers: &HeaderMap, client: Option<IpAddr>) -> Result<Identity, AuthRefusal> {
        let (source, rate) = (Caller::source(client), &self.config.source_rate);
        if let Some(wait) = rate.spent(&source) {
            return Err(AuthRefusal::TooMany(wait));
        }
        let identified = self.config.auth.identify(headers, || rate.take(&source)).await;
        match identified {
            Err(denied) if denied.is_free() => Err(rate.take(&source).err().map_or(denied, AuthRefusal::TooMany)),
            identified => identified,
        }
    }

    async fn complete(&self, call: &mut Call, request: Request) -> Result<HttpAnswer, HttpRefusal> {
        let identity = match self.identify(call, request.headers()).await {
            Ok(identity) => Ok(identity),
            // A build may outlive its credential, or its provider may be down. So the id of a live
            // build is enough to end it.
            Err(denied @ (AuthRefusal::Unaccepted(_) | AuthRefusal::Unavailable(_))) => Err(denied),
            Err(denied) => return Err(denied.into()),
        };
        let source = || Caller::source(call.client());
        let caller = identity.as_ref().map_or_else(|_| source(), |identity| Caller::of(identity, call.client()));
        let fields = self.fields(request, &caller).await?;
        let (completion, ignored) = request::completion(fields)?;
        call.ignores(ignored);
        let completion = completion?;
        let build = self.named_build(&completion.build_id, &identity)?;
        // Any text may be sent. An invalid key names no project.
        let Ok(key) = completion.key.parse::<ProjectKey>() else { return completed(identity, Released::Nothing) };
        call.about(&key);
        if let Ok(Identity::Verified(who)) = &identity {
            // Do not reveal whether the project exists.
            if !who.may_touch(&key) {
                return Err(HttpRefusal::forbidden());
            }
            self.may_complete(call, who, &key).await?;
        }
        let released = self.release(call, key, build).await?;
        completed(identity, released)
    }

    /// A job may end only the builds of its own repository. It is refused if the owner cannot be determined.
    async fn may_complete(&self, call: &Call, who: &Verified, key: &ProjectKey) -> Result<(), HttpRefusal> {
        let owner = timeout_at(call.since() + self.config.route_wait, self.provisioner.owner(key))
            .await
            .map_err(|_| HttpRefusal::out_of_time("look up project"))?
            .map_err(|error| HttpRefusal::provisioning("look up project", error))?;
        if owner.is_none_or(|owner| is_owner(who, &owner)) { Ok(()) } else { Err(HttpRefusal::forbidden()) }
    }

    /// Runs to its end even if the caller leaves: a release must not stop halfway.
    async fn release(&self, call: &Call, key: ProjectKey, build: Option<BuildId>) -> Result<Released, HttpRefusal> {
        let provisioner = Arc::clone(&self.provisioner);
        let released = self.releases.spawn(async move { spread::end(&*provisioner, &key, build.as_ref()).await });
        timeout_at(call.since() + self.config.route_wait, released)
            .await
            .map_err(|_| HttpRefusal::out_of_time("release build"))?
            .map_err(|error| HttpRefusal::internal(format!("release build: {error}")))?
            .map_err(|error| HttpRefusal::provisioning("release build", error))
    }

    /// The build that a `/complete` names; none means the oldest, which only
    /// an identity may end.
    fn named_build(&self, id: &str, identity: &Result<Identity, AuthRefusal>) -> Result<Option<BuildId>, HttpRefusal> {
        match (id, identity) {
            ("", Err(denied)) => Err(denied.clone().into()),
            ("", Ok(_)) if self.config.require_build_id => Err(BadRequest::NeedBuildId.into()),
            ("", Ok(_)) => Ok(None),
            (id, _) => Ok(Some(BuildId::parse(id).map_err(|_| BadRequest::MalformedBuildId)?)),
        }
    }

    /// rate → method → decode.
    async fn fields(&self, request: Request, caller: &Caller) -> Result<Fields, HttpRefusal> {
        self.config.rate.take(caller).map_err(HttpRefusal::rate_limited)?;
        if request.method() != Method::POST {
            return Err(HttpRefusal::method_not_allowed());
        }
        let read_by = request.extensions().get::<Arrival>().map(|arrival| arrival.read_by);
        Ok(Fields::read(request.into_body(), read_by).await?)
    }
}

/// A new build id for the caller.
fn new_build(call: &Call) -> Result<BuildId, HttpRefusal> {
    let build = BuildId::random().map_err(|error| HttpRefusal::internal(format!("generate a build id: {error}")))?;
    Ok(build.drawn_for(call.caller()))
}

/// Without an identity, only an entry that was really there proves the right.
fn completed(identity: Result<Identity, AuthRefusal>, released: Released) -> Result<HttpAnswer, HttpRefusal> {
    match (released, identity) {
        (Released::Entry, _) => Ok(HttpAnswer::completed("released")),
        (Released::Nothing, Ok(_)) => Ok(HttpAnswer::completed("nothing to release")),
        (Released::Nothing, Err(denied)) => Err(denied.into()),
    }
}

impl From<AuthRefusal> for HttpRefusal {
    fn from(denied: AuthRefusal) -> Self {
        match denied {
            AuthRefusal::Anonymous | AuthRefusal::WrongAdmin | AuthRefusal::Unaccepted(None) => Self::unauthorized(),
            AuthRefusal::Unaccepted(Some(why)) => Self::invalid_token(&why),
            AuthRefusal::NotAllowed(_) => Self::forbidden(),
            AuthRefusal::Unavailable(wait) => Self::identity_unavailable(wait),
            AuthRefusal::TooMany(wait) => Self::rate_limited(wait),
            AuthRefusal::Twice(header) => BadRequest::Twice(header).into(),
        }
    }
}
