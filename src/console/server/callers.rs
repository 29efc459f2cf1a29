//! Who shows a credential. IO: asks the database, at most once in [`FRESH`] for each.
#![expect(clippy::disallowed_methods, reason = "the cache is held to the clock")]

use std::collections::HashMap;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use axum::http::{HeaderMap, Method};
use bko_api::{Caller, Outcome, Problem, Reason};
use bko_api_core::tokens::PREFIX;
use bko_api_store::{Hash, Store, Via};
use bko_base::clock::Clock;
use bko_runtime::lock;
use sha2::{Digest as _, Sha256};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::admin_session::{self, AdminSessions};
use crate::admin_token::AdminToken;
use crate::credential::{bearer, host, is_same_origin, session};
use crate::enrolment;
use crate::lifetimes::FirstPass;
use crate::limits::Failures;
use crate::settings::Settings;

/// How long an answer of the database is believed. The edge repeats ours for half a second more, and a lost role must
/// be refused within two.
pub(crate) const FRESH: Duration = Duration::from_millis(1500);
const MOST_CACHED: usize = 10_000;

pub(crate) struct Callers {
    pub(crate) admin_token: AdminToken,
    pub(crate) admin_sessions: AdminSessions,
    pub(crate) first_pass: FirstPass,
    url: String,
    store: Store,
    has_database: bool,
    passwords_enabled: bool,
    clock: Clock,
    failures: Failures,
    cache: Mutex<Cache>,
}

/// One query, whose answer all share who ask while it is under way.
type Question = OnceCell<Outcome<Option<Caller>>>;

#[derive(Default)]
struct Cache {
    questions: HashMap<(Hash, Via), Weak<Question>>,
    /// With the time at which the question was asked.
    answers: HashMap<(Hash, Via), (Instant, Option<Caller>)>,
    /// Nothing that was asked until then is believed.
    changed: Option<Instant>,
}

impl Callers {
    pub(crate) fn new(
        settings: &Settings,
        store: Store,
        has_database: bool,
        admin_sessions: AdminSessions,
        first_pass: FirstPass,
        clock: Clock,
    ) -> Self {
        let (url, failures) = (settings.url.clone(), Failures::new(settings.limits.failures_per_minute));
        Self {
            admin_token: AdminToken::default(),
            admin_sessions,
            first_pass,
            url,
            store,
            has_database,
            passwords_enabled: settings.passwords,
            clock,
            failures,
            cache: Mutex::default(),
        }
    }

    /// The caller of a request to the console's own host.
    pub(crate) async fn of_request(&self, headers: &HeaderMap, method: &Method, source: &str) -> Outcome<Caller> {
        let Some((secret, via)) = self.shown(headers) else {
            let problem = Problem::new(Reason::Unauthenticated, "the request has no token and no session");
            return Err(problem.hint("run `bko-install login`, or send a token as `Authorization: Bearer`"));
        };
        let caller = match self.admin_session(headers)? {
            Some(_) => Caller::admin(),
            None => self.of_secret(secret, via.clone(), source).await?,
        };
        self.check_origin(&via, headers, method).map(|()| caller)
    }

    /// The same for a page, with its secret. A browser that is not signed in, or no longer, has made no attempt.
    pub(crate) async fn of_page<'a>(
        &self,
        headers: &'a HeaderMap,
        method: &Method,
        source: &str,
    ) -> Outcome<(Caller, &'a str)> {
        let nobody = || Problem::new(Reason::Unauthenticated, "you are not signed in");
        let (secret, via) = self.shown(headers).ok_or_else(nobody)?;
        let caller = match via {
            Via::Cookie if self.admin_session(headers)?.is_some() => Caller::admin(),
            Via::Cookie => self.find(secret, Via::Cookie).await?.ok_or_else(nobody)?,
            _ => self.of_secret(secret, Via::Bearer, source).await?,
        };
        self.check_origin(&via, headers, method).map(|()| (caller, secret))
    }

    /// The id of the admin token's session, if that is what a request shows.
    pub(crate) fn admin_session(&self, headers: &HeaderMap) -> Outcome<Option<String>> {
        let Some((cookie, Via::Cookie)) = self.shown(headers) else { return Ok(None) };
        self.admin_sessions.find(cookie, &self.admin_token, host(headers))
    }

    fn check_origin(&self, via: &Via, headers: &HeaderMap, method: &Method) -> Outcome<()> {
        if *via == Via::Cookie && !method.is_safe() && !is_same_origin(headers, &self.url) {
            let problem = Problem::new(
                Reason::Forbidden,
                "a change that is authenticated by a cookie must come from the console's own pages",
            );
            return Err(problem.hint("send a token as `Authorization: Bearer`"));
        }
        Ok(())
    }

    /// A right credential works however often its address has failed: it cannot be guessed, and many share an address.
    pub(crate) async fn of_secret(&self, secret: &str, via: Via, source: &str) -> Outcome<Caller> {
        let is_known = lock(&self.cache).answers.contains_key(&(Hash::of(secret), via.clone()));
        if let Some(caller) = self.find(secret, via).await? {
            return Ok(caller);
        }
        if !is_known {
            self.failures.check(source, self.clock.now())?;
            self.failures.add(source, self.clock.now());
        }
        let problem =
            Problem::new(Reason::Unauthenticated, "the token or session is invalid, has expired or was revoked");
        Err(problem.hint("run `bko-install login`, or create a new token"))
    }

    /// The caller of a request that was let in, as it is now.
    pub(crate) async fn again(&self, headers: &HeaderMap) -> Outcome<Option<Caller>> {
        if self.admin_session(headers)?.is_some() {
            return Ok(Some(Caller::admin()));
        }
        let Some((secret, via)) = self.shown(headers) else { return Ok(None) };
        self.find(secret, via).await
    }

    /// Makes a change of people, grants or sessions apply at once on this replica.
    pub(crate) fn forget(&self) {
        let mut cache = lock(&self.cache);
        cache.changed = Some(Instant::now());
        cache.questions.clear();
    }

    /// The secret that a request shows, and how.
    pub(crate) fn shown<'a>(&self, headers: &'a HeaderMap) -> Option<(&'a str, Via)> {
        bearer(headers).map(|token| (token, Via::Bearer)).or_else(|| Some((session(headers, &self.url)?, Via::Cookie)))
    }

    pub(crate) fn is_admin_token(&self, secret: &str) -> bool {
        self.admin_token.is(&Sha256::digest(secret).into())
    }

    /// Counts no failure, and finds no session of the admin token.
    pub(crate) async fn find(&self, secret: &str, via: Via) -> Outcome<Option<Caller>> {
        if via == Via::Bearer && self.is_admin_token(secret) {
            return Ok(Some(Caller::admin()));
        }
        // It can only be meant as the admin token.
        if !self.has_database && via == Via::Bearer && !secret.starts_with(PREFIX) {
            return Ok(None);
        }
        if via == Via::Cookie && (!self.has_database || secret.starts_with(admin_session::PREFIX)) {
            return Ok(None);
        }
        let (key, now) = ((Hash::of(secret), via), Instant::now());
        if let Some(fresh) = lock(&self.cache).fresh(&key, now) {
            return Ok(fresh.clone());
        }
        let question = lock(&self.cache).question(&key);
        let is_known = matches!(lock(&self.cache).answers.get(&key), Some((_, Some(_))));
        let ask = || async {
            let _turn = if is_known { None } else { Some(self.store.strangers_turn().await?) };
            let was_reconciled = self.first_pass.is_done();
            let mut caller = self.store.caller(&key.0, &key.1).await?;
            if !was_reconciled && caller.as_ref().is_some_and(FirstPass::concerns) {
                self.first_pass.ensure(&self.store).await?;
                caller = self.store.caller(&key.0, &key.1).await?;
            }
            let caller = caller.map(|caller| enrolment::restrict(caller, self.passwords_enabled));
            lock(&self.cache).keep(key.clone(), now, caller.clone());
            Ok(caller)
        };
        question.get_or_init(ask).await.clone()
    }
}

impl Cache {
    fn question(&mut self, key: &(Hash, Via)) -> Arc<Question> {
        self.questions.retain(|_, question| question.upgrade().is_some_and(|it| !it.initialized()));
        self.questions.get(key).and_then(Weak::upgrade).unwrap_or_else(|| {
            let question = Arc::default();
            self.questions.insert(key.clone(), Arc::downgrade(&question));
            question
        })
    }

    fn fresh(&self, key: &(Hash, Via), now: Instant) -> Option<&Option<Caller>> {
        let (asked, caller) = self.answers.get(key)?;
        (now < *asked + FRESH && Some(*asked) > self.changed).then_some(caller)
    }

    /// A cookie that has ended is kept, and so counts as one failure: a page sends it with each of its requests.
    fn keep(&mut self, key: (Hash, Via), asked: Instant, caller: Option<Caller>) {
        if self.answers.len() >= MOST_CACHED {
            self.answers.retain(|_, (_, caller)| caller.is_some());
            if self.answers.len() >= MOST_CACHED / 2 {
                self.answers.clear();
            }
        }
        if caller.is_none() && key.1 == Via::Bearer {
            self.answers.remove(&key);
        } else {
            self.answers.insert(key, (asked, caller));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_question_is_shared_until_it_is_answered() {
        let (mut cache, key) = (Cache::default(), (Hash::of("a"), Via::Bearer));
        let first = cache.question(&key);
        assert!(Arc::ptr_eq(&first, &cache.question(&key)));
        assert!(!Arc::ptr_eq(&first, &cache.question(&(Hash::of("b"), Via::Bearer))));
        first.set(Ok(None)).unwrap();
        assert!(!Arc::ptr_eq(&first, &cache.question(&key)));
    }

    #[test]
    fn an_answer_is_believed_while_it_is_fresh_unless_it_was_asked_before_a_change() {
        let (mut cache, key, asked) = (Cache::default(), (Hash::of("a"), Via::Bearer), Instant::now());
        cache.keep(key.clone(), asked, Some(Caller::admin()));
        assert!(cache.fresh(&key, asked + FRESH / 2).is_some() && cache.fresh(&key, asked + FRESH).is_none());
        assert!(cache.fresh(&key, asked + Duration::from_millis(1500)).is_none(), "the edge needs the rest of 2 s");
        cache.changed = Some(asked + FRESH / 4);
        assert!(cache.fresh(&key, asked + FRESH / 2).is_none());
    }
}
