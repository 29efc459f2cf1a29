//! When this process is the one that notifies. IO: watches the controller's Lease.

use std::sync::Mutex;

use bko_apps_core::api::MANAGER;
use bko_apps_core::config::NAMESPACE;
use bko_runtime::server::Server;
use bko_runtime::watches::{Cache, Source};
use k8s_openapi::api::coordination::v1::Lease;
use tokio::time::timeout;

use crate::freshness;
use crate::ledger::ATTEMPT;
use crate::term::{self, Attempts, PAUSE, follow, until};
use crate::tokens::TokenExpiry;

/// Lives as long as its process, since an attempt outlasts the term in which it began.
#[derive(Clone, Default)]
pub struct Notifier {
    attempts: Attempts,
}

impl Notifier {
    /// Reports faults whenever the controller's Lease names this process, until it is dropped.
    ///
    /// That includes the time in which the Lease has expired and nobody else has taken it. With a full disk, the API
    /// server stores no renewal and the controller steps down, which is just when a message is needed.
    pub async fn run(&self, server: &Server, tokens: &TokenExpiry) {
        let Some(candidate) = &server.candidate else {
            return term::run(&self.attempts, server, &|| true, tokens).await;
        };
        let leases = Cache::<Lease>::new(Source { name: Some(MANAGER), ..Source::of::<Lease>() });
        let own = || {
            let lease = leases.get(NAMESPACE, MANAGER).and_then(|lease| lease.spec.clone());
            lease.filter(|lease| lease.holder_identity.as_ref() == Some(&candidate.identity))
        };
        let is_renewed = || own().is_some_and(|lease| freshness::is_renewed(&lease, server.clock.now()));
        let terms = async {
            loop {
                until(|| own().is_some()).await;
                tokio::select! {
                    () = until(|| own().is_none()) => {}
                    () = term::run(&self.attempts, server, &is_renewed, tokens) => {}
                }
            }
        };
        let state = Mutex::default();
        tokio::select! {
            () = follow(vec![leases.watch(&server.client, Some(NAMESPACE))], &state, &server.clock) => {}
            () = terms => {}
        }
    }

    /// Waits until the attempts under way are noted, so that the next leader repeats none.
    pub async fn finish(&self) {
        self.attempts.tasks.close();
        if timeout(ATTEMPT + PAUSE, self.attempts.tasks.wait()).await.is_err() {
            tracing::warn!("cannot record that a notification was delivered, so it may be sent again");
        }
    }
}
