//! The source `acme`. IO: that of its modules.
//!
//! An attempt is a task of its own, so no pass waits for a host or an authority. Its outcome is kept until a pass
//! finds it stored, so a write that fails loses neither a certificate nor a pause.

mod account;
mod order;
mod pause;
mod renewal;
mod self_check;
mod transport;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_apps_core::edge::{self, CertificateRequest, Edge};
use bko_base::clock::Clock;
use bko_runtime::backoff::Backoff;
use bko_runtime::lock;
use bko_runtime::queue::{Key, Queue};
use jiff::Timestamp;
use tokio::sync::Semaphore;
use tokio_util::task::AbortOnDropHandle;

use self::account::Account;
use self::renewal::{Advice, Id};
use crate::failure::{Failure, Reason};
use crate::pair::Pair;
use crate::record::{Held, Offer, Record};
use crate::store::Store;

/// At once. Hosts that hang in the test request take no place of an order.
const CHECKS: usize = 32;
const ORDERS: usize = 8;
const QUESTIONS: usize = 2;
const FIRST_RECHECK: Duration = Duration::from_secs(1);
const LONGEST_RECHECK: Duration = Duration::from_secs(30);

/// The latest word of an attempt. A failure without a pause is not its last.
type Outcome = Arc<Mutex<Option<Result<Pair, Failure>>>>;

struct Attempt {
    host: String,
    outcome: Outcome,
    _task: AbortOnDropHandle<()>,
}

/// The attempts of one term, by the names of their requests.
pub(crate) struct Acme {
    attempts: Mutex<BTreeMap<String, Attempt>>,
    advice: Mutex<BTreeMap<String, Advice>>,
    pub(crate) client: Arc<Client>,
}

/// What attempts share.
pub(crate) struct Client {
    pub(crate) account: Account,
    settings: Edge,
    clock: Clock,
    queue: Queue,
    checks: Semaphore,
    orders: Semaphore,
    /// For advice on renewals.
    questions: Semaphore,
}

impl Acme {
    pub(crate) fn new(store: Store, settings: &Edge, clock: Clock, queue: Queue) -> Self {
        let [checks, orders, questions] = [CHECKS, ORDERS, QUESTIONS].map(Semaphore::new);
        let account = Account::new(store, settings.acme.clone());
        let client = Client { account, settings: settings.clone(), clock, queue, checks, orders, questions };
        Self { attempts: Mutex::default(), advice: Mutex::default(), client: Arc::new(client) }
    }

    /// Begins an attempt if one is due.
    pub(crate) fn offer(&self, request: &CertificateRequest, held: Option<&Held>, record: &Record) -> Offer {
        let (origin, now) = (format!("acme {}", self.client.settings.acme.directory), self.client.clock.now());
        let held = held.filter(|held| held.origin == origin);
        let id = held.and_then(|held| renewal::id(&held.pair));
        let advised = self.advised(&request.name, id.as_ref());
        let due = held.map(|held| renewal::due(held, advised));
        let mut attempts = lock(&self.attempts);
        if let Some(attempt) = attempts.get(&request.name).filter(|attempt| attempt.host == request.host) {
            match lock(&attempt.outcome).clone() {
                None => return Offer::trying(),
                Some(Ok(pair)) if now < pair.not_after && held.is_none_or(|held| held.pair.chain != pair.chain) => {
                    return Offer { pair: Some(pair), origin, ..Offer::default() };
                }
                Some(Err(failure)) if failure.retry_at.is_none() || failure.retry_at != record.shown.retry_at => {
                    return failure.into();
                }
                Some(_) => {}
            }
        }
        attempts.remove(&request.name);
        without_attempt(&self.client.settings.acme, &request.host, due, record, now).unwrap_or_else(|| {
            let outcome = Outcome::default();
            let task = self.client.clone().attempt(request.clone(), id, record.failures, outcome.clone());
            let task = AbortOnDropHandle::new(tokio::spawn(task));
            attempts.insert(request.name.clone(), Attempt { host: request.host.clone(), outcome, _task: task });
            Offer::trying()
        })
    }

    /// When the authority wants the certificate that a request holds renewed, as far as that is known.
    fn advised(&self, name: &str, id: Option<&Id>) -> Option<Timestamp> {
        let mut all = lock(&self.advice);
        let known = all.remove(name).filter(|advice| Some(&advice.id) == id);
        let advice = known.or_else(|| Some(Advice::start(self.client.clone(), name, id?.clone())))?;
        all.entry(name.to_owned()).or_insert(advice).at()
    }

    /// Ends the attempt of a request that has gone, or has another source.
    pub(crate) fn forget(&self, name: &str) {
        lock(&self.attempts).remove(name);
        lock(&self.advice).remove(name);
    }
}

/// The offer, unless an attempt is due.
fn without_attempt(
    settings: &edge::Acme,
    host: &str,
    due: Option<Timestamp>,
    record: &Record,
    now: Timestamp,
) -> Option<Offer> {
    let unusable = |what: &str, hint: &str| Some(Failure::new(Reason::NotConfigured, what, hint).into());
    if let Some(due) = due.filter(|due| now < *due) {
        Some(Offer::rest(due))
    } else if !account::is_configured(settings) {
        unusable("the installation has no ACME account", "set edge.certificates.acme.email")
    } else if host.starts_with("*.") {
        unusable("the HTTP-01 challenge cannot validate a wildcard", "set edge.certificates.wildcardSecret")
    } else {
        record.shown.retry_at.filter(|at| now < *at).map(|at| Offer { until: Some(at), ..Offer::trying() })
    }
}

impl Client {
    async fn attempt(
        self: Arc<Self>,
        request: CertificateRequest,
        replaces: Option<Id>,
        failures: u32,
        outcome: Outcome,
    ) {
        let tell = |news: Result<Pair, Failure>| {
            let is_told = matches!((&*lock(&outcome), &news), (Some(Err(old)), Err(new)) if old == new);
            if !is_told {
                *lock(&outcome) = Some(news);
                self.queue.add(Key::new("", &request.name));
            }
        };
        let mut backoff = Backoff::new(FIRST_RECHECK, LONGEST_RECHECK);
        while let Err(failure) = self.prepare(&request.host).await {
            let pause = backoff.next_pause();
            // The first miss may be that of a console that has not heard of the account yet.
            if pause > FIRST_RECHECK {
                tell(Err(failure));
            }
            tokio::time::sleep(pause).await;
        }
        let _place = self.orders.acquire().await;
        let ordered = order::run(&self.account, &request.host, replaces.as_ref(), &self.clock).await;
        tell(ordered.map_err(|failure| pause::after(failure, failures, self.clock.now())));
    }

    /// Sees to it that the challenge will be answered. The authority hears nothing of this.
    async fn prepare(&self, host: &str) -> Result<(), Failure> {
        let thumbprint = self.account.publish().await?;
        if !self.settings.acme.self_check {
            return Ok(());
        }
        let _place = self.checks.acquire().await;
        self_check::run(host, thumbprint, &self.settings.resolvers).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pair::tests::{DAY, now, pair};
    use crate::record::Note;

    #[test]
    fn an_attempt_waits_until_the_certificate_is_due_and_the_pause_is_over() {
        let (directory, email) = ("https://ca.example".into(), "a@example.com".into());
        let settings = edge::Acme { directory, email, ..edge::Acme::default() };
        let held = Held { pair: pair(&["a.example"]), origin: String::new(), obtained_at: now() };
        let mut record = Record::default();
        record.shown.retry_at = Some(now() + DAY * 61);
        let until = |days: i32| {
            without_attempt(&settings, "a.example", Some(held.renew_at()), &record, now() + DAY * days)
                .map(|offer| offer.until)
        };
        assert_eq!(
            [until(59), until(60), until(61)],
            [Some(Some(now() + DAY * 60)), Some(record.shown.retry_at), None]
        );
        for (settings, host) in [(&settings, "*.example.com"), (&edge::Acme::default(), "a.example")] {
            let note = without_attempt(settings, host, None, &Record::default(), now()).unwrap().note;
            assert!(matches!(note, Note::Failed(Failure { reason: Reason::NotConfigured, .. })));
        }
    }
}
