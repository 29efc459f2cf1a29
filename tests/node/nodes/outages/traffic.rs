//! 50 requests a second to the app, through the edge's load balancer.
//!
//! That is the sandbox's kube-proxy. It sends a new connection to a ready pod of the edge, as a cloud's does whose
//! targets are pods. It checks no health itself and repeats nothing, so it uses a dead pod until Kubernetes misses it.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Family, eventually};

use crate::apps::load::Load;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::World;

pub(super) const APP: &str = "shop";

/// A request that takes longer has failed.
const PATIENCE: Duration = Duration::from_secs(20);
/// So many requests in a row show that every way to the app is whole.
const IN_A_ROW: usize = 250;
/// The share of new connections that a drain may leave without an answer in IPv6.
const KNOWN_LOSS_PERCENT: usize = 2;

pub(super) struct Traffic {
    load: Load<()>,
    /// For each request that was sent, whether it has been answered well.
    answered: Arc<Mutex<Vec<bool>>>,
    /// How many were answered with another status than 200.
    wrong: Arc<AtomicUsize>,
}

impl Traffic {
    /// The requests are POSTs, which nobody on the way may repeat. Some are always under way.
    pub(super) async fn start(world: &World) -> Result<Self> {
        // All clients have one address here, so their ports come round again and would inherit a way to a dead pod.
        let family = Family::chosen();
        let forget = format!("conntrack -D -f {} --orig-dst {}", family.pick("ipv4", "ipv6"), family.balancer());
        // It fails if there is no flow, and gives up if one ends by itself meanwhile.
        let forget = format!("said=$({forget} 2>&1 >/dev/null) || true; echo $said; [[ $said = *'been deleted'* ]]");
        eventually("the load balancer forgets its flows", async || world.sh("", &forget).await).await?;
        // An ending edge closes idle connections, and a request may cross that.
        let client = world.internet.visitor()?.pool_max_idle_per_host(0).timeout(PATIENCE);
        let (client, answered) = (client.build()?, Arc::<Mutex<Vec<bool>>>::default());
        let wrong = Arc::<AtomicUsize>::default();
        let (noted, counted) = (Arc::clone(&answered), Arc::clone(&wrong));
        let load = Load::start(move |number| {
            let request = client.post(format!("https://{APP}.{DOMAIN}/?delay=100ms")).body(number.to_string());
            let (noted, counted) = (Arc::clone(&noted), Arc::clone(&counted));
            noted.lock().unwrap().push(false);
            async move {
                let answer = request.send().await?;
                let (status, body) = (answer.status(), answer.text().await?);
                counted.fetch_add(usize::from(status != 200), Ordering::Relaxed);
                ensure!(status == 200, "{status}: {body}");
                noted.lock().unwrap()[number] = true;
                Ok(())
            }
        });
        Ok(Self { load, answered, wrong })
    }

    /// Waits until the edge has connections to the instances.
    pub(super) async fn flows(&self) -> Result<()> {
        self.load.answered(IN_A_ROW).await
    }

    /// Waits until requests that are sent from now on are all answered.
    pub(super) async fn recovers(&self) -> Result<()> {
        let first = self.answered.lock().unwrap().len();
        eventually("the app answers every request", async || {
            let answered = self.answered.lock().unwrap();
            let (well, lost) = (
                answered[first..].split(|well| !well).map(<[bool]>::len).max(),
                answered.iter().filter(|well| !**well).count(),
            );
            well.filter(|well| *well >= IN_A_ROW)
                .with_context(|| format!("{lost} of {} have no answer", answered.len()))?;
            eprintln!("{} requests, of which {lost} have no answer so far", answered.len());
            Ok(())
        })
        .await
    }

    pub(super) async fn has_lost_nothing(self) -> Result<()> {
        self.flows().await?;
        self.load.stop().await.map(drop)
    }

    /// The same, but for the limit of IPv6 in `docs/operate/nodes.md`: there, a few requests may get no answer at all.
    pub(super) async fn has_outlived_a_drain(self) -> Result<()> {
        if Family::chosen() == Family::V4 {
            return self.has_lost_nothing().await;
        }
        self.flows().await?;
        let Err(failures) = self.load.stop().await else { return Ok(()) };
        let answered = self.answered.lock().unwrap();
        let (lost, all) = (answered.iter().filter(|well| !**well).count(), answered.len());
        ensure!(self.wrong.load(Ordering::Relaxed) == 0 && lost * 100 <= all * KNOWN_LOSS_PERCENT, failures);
        eprintln!("KNOWN LIMIT: in IPv6, {lost} of {all} requests have no answer: {failures}");
        Ok(())
    }
}
