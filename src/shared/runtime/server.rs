//! The shell of every server: an admin listener, signals, and work that runs while this process leads.
//!
//! In: a client, a listener and the work. Out: nothing. IO: the listener, signals and the Lease.
//! Only [`Server::serve`] touches the host, so a simulation runs [`Server::lead`] on its own client and clock.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use axum::Router;
use bko_base::clock::Clock;
use kube::Client;
use prometheus_client::registry::Registry;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::admin::{self, Readiness};
use crate::election::Candidate;
use crate::lease;
use crate::shutdown::{self, Shutdown};

/// One process of a server.
#[derive(Clone)]
pub struct Server {
    /// The API server.
    pub client: Client,
    /// How it takes part in elections. Without one it always leads.
    pub candidate: Option<Candidate>,
    /// The wall clock.
    pub clock: Clock,
    /// What `/readyz` answers.
    pub readiness: Readiness,
    /// The two steps of its end.
    pub shutdown: Shutdown,
    /// The time between those steps after SIGTERM.
    pub shutdown_delay: Duration,
    /// What the admin listener serves beside `/metrics`, `/healthz` and `/readyz`.
    pub internal: Router,
}

impl Server {
    /// A server on the system's clock, which ends without a delay.
    pub fn new(client: Client, candidate: Option<Candidate>) -> Self {
        let (clock, readiness, shutdown, shutdown_delay, internal) = Default::default();
        Self { client, candidate, clock, readiness, shutdown, shutdown_delay, internal }
    }

    /// Serves the admin listener, and runs `work`. SIGTERM or Ctrl-C starts the shutdown, at which `work` must end.
    ///
    /// # Errors
    /// When signal handlers cannot be installed.
    pub async fn serve(
        &self,
        listener: TcpListener,
        metrics: Registry,
        work: impl Future<Output = ()>,
    ) -> anyhow::Result<()> {
        // Probes are answered until the process ends, also while the work drains.
        let (readiness, never) = (self.readiness.clone(), CancellationToken::new());
        tokio::spawn(admin::serve(listener, Arc::new(metrics), readiness, self.internal.clone(), never));
        let signals = shutdown::on_signal(self.shutdown.clone(), self.readiness.clone(), self.shutdown_delay);
        let work = async {
            work.await;
            Ok(())
        };
        tokio::try_join!(signals, work).map(drop).context("listen for signals")
    }

    /// Runs `term` each time that this process gains the Lease, and drops it when the Lease is lost. At `until` it
    /// gives the Lease back and returns.
    pub async fn lead<F>(&self, namespace: &str, lease: &str, until: &CancellationToken, term: impl Fn() -> F)
    where
        F: Future<Output = ()>,
    {
        let (leading, election) = self.elect(namespace, lease, until);
        // The election may sit in a slow renewal, and the work must not wait for that to stop.
        futures::join!(election, until.run_until_cancelled(while_leading(leading, term)));
    }

    /// Whether this process leads, for work that has several readers of it, and the election that must be polled.
    pub fn elect(
        &self,
        namespace: &str,
        lease: &str,
        until: &CancellationToken,
    ) -> (watch::Receiver<bool>, impl Future<Output = ()> + use<>) {
        let (sender, leading) = watch::channel(self.candidate.is_none());
        let (Self { client, candidate, clock, .. }, until) = (self.clone(), until.clone());
        let (namespace, name) = (namespace.to_owned(), lease.to_owned());
        let election = async move {
            if let Some(Candidate { identity, timing }) = candidate {
                let lease = lease::Config { namespace, name, identity, clock };
                lease::run(client, lease, timing, sender, until).await;
            } else {
                until.cancelled().await;
                sender.send_replace(false);
            }
        };
        (leading, election)
    }
}

/// Runs a new `term` for each stretch in which `leading` is true. Returns when it is false for good.
pub async fn while_leading<F: Future<Output = ()>>(mut leading: watch::Receiver<bool>, term: impl Fn() -> F) {
    while leading.wait_for(|leads| *leads).await.is_ok() {
        tokio::select! {
            biased;
            Ok(()) = leading.changed() => {}
            () = term() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_gain_of_the_lease_starts_a_term_and_each_loss_drops_it() {
        let ((sender, leading), terms) = (watch::channel(false), RefCell::new(Vec::new()));
        let term = || async {
            let token = CancellationToken::new();
            terms.borrow_mut().push(token.clone());
            let _running = token.drop_guard();
            std::future::pending().await
        };
        let election = async {
            let sender = sender;
            for (leads, ended) in [(false, &[][..]), (true, &[false]), (false, &[true]), (true, &[true, false])] {
                sender.send_replace(leads);
                sleep(Duration::from_secs(1)).await;
                assert_eq!(Vec::from_iter(terms.borrow().iter().map(CancellationToken::is_cancelled)), ended);
            }
            sender.send_replace(false);
        };
        futures::join!(while_leading(leading, term), election);
    }
}
