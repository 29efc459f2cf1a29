//! The calls about an app's hosts that several verbs share. Shell.

use std::time::Duration;

use bko_apps_core::api::DomainStatus;
use bko_base::error::not_ready;

use crate::api::{Backend, Wait};
use crate::ops::{Event, Outcome, POLL_INTERVAL, failed, instant};
use crate::routing::api::hosts::{LIST_DOMAINS, REMOVE_DOMAINS};
use crate::routing::ops::domains::{self, is_refused, is_secure, trouble};

impl Backend {
    /// Lists the app's hosts.
    pub async fn domains(&self) -> Outcome<Vec<DomainStatus>> {
        self.call(LIST_DOMAINS, &[]).send().await
    }

    /// Removes hosts.
    pub(crate) async fn remove_domains(&self, hosts: &[String], wait: bool) -> Outcome<Vec<String>> {
        // A path is logged, and a URL that was typed for a host may hold a password. But a host that kubectl has put
        // into the App can be removed as it stands there.
        let mut named = Vec::new();
        for text in hosts {
            let is_listed = async || self.domains().await.is_ok_and(|all| all.iter().any(|one| one.host == *text));
            named.push(match domains::host(text) {
                Ok(host) if host == *text => host,
                _ if is_listed().await => text.clone(),
                other => other?,
            });
        }
        let call = self.call(REMOVE_DOMAINS, &[&named.join(",")]).query(&Wait { wait });
        Ok(self.reported(call).await?.removed)
    }

    /// Waits until the edge serves each of these hosts with a certificate. One that it refuses is taken out again.
    pub(crate) async fn until_secure(&self, hosts: &[String], limit: Duration) -> Outcome<Vec<DomainStatus>> {
        let (start, mut told) = (instant(), String::new());
        loop {
            // Minutes may pass, so a server that is away for a moment ends nothing.
            let awaited = match self.domains().await {
                Ok(mut all) => {
                    all.retain(|one| hosts.contains(&one.host));
                    if let Some(gone) = hosts.iter().find(|host| all.iter().all(|one| one.host != **host)) {
                        return Err(failed(format!("{gone} was removed in the meantime")));
                    }
                    if let Some(first) = all.iter().find(|one| is_refused(one)) {
                        let going =
                            Vec::from_iter(all.iter().filter(|one| is_refused(one)).map(|one| one.host.clone()));
                        self.remove_domains(&going, false).await?;
                        return Err(domains::refusal(first));
                    }
                    let Some(open) = all.iter().find(|one| !is_secure(one)) else { return Ok(all) };
                    let said = |one: &DomainStatus| format!("{}: {}", one.host, trouble(one).unwrap_or_default());
                    // No waiting mends that.
                    let is_hopeless =
                        |one: &&DomainStatus| !is_secure(one) && one.reason.as_deref() == Some("NotConfigured");
                    if let Some(hopeless) = all.iter().find(is_hopeless) {
                        return Err(not_ready(said(hopeless)));
                    }
                    said(open)
                }
                Err(failure) => failure.error.map(|error| error.to_string()).unwrap_or_default(),
            };
            if start.elapsed() > limit {
                let why = format!("still not served with a certificate after {} s: {awaited}", limit.as_secs());
                return Err(not_ready(why).hint("the controller keeps trying; see `bko-install app domains list`"));
            }
            if awaited != told {
                self.emit(Event::Step(format!("Waiting for {awaited}")));
                told = awaited;
            }
            tokio::time::sleep(4 * POLL_INTERVAL).await;
        }
    }
}
