//! Finds the CI provider of a token, has the token verified, and admits its job.
//!
//! In: tokens. Out: verified identities, or the reason for a refusal. IO: that of [`Verifier`].

mod metrics;

use std::path::Path;
use std::sync::Arc;

use bko_farm_core::identity::config::Config;
use bko_farm_core::identity::provider::Provider;
use bko_farm_core::identity::token::Token;
use bko_farm_core::identity::{TokenRefusal, Verified};
use bko_identity::{Fetcher, KeySource, OwnCluster, Verifier};
use futures::future::join_all;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

pub use bko_identity::{FetchError, IssuerRefusal, RootsError, Timing};
pub use metrics::Metrics;

/// Every issuer whose tokens are accepted; cheap to clone.
#[derive(Clone)]
pub struct Issuers(Arc<Inner>);

struct Inner {
    config: Config,
    /// One per entry of `config.providers`, in the same order.
    verifiers: Vec<Verifier>,
    cluster: Arc<OwnCluster>,
    metrics: Metrics,
}

impl std::fmt::Debug for Issuers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.0.config.providers.iter().map(|p| p.issuer.as_str())).finish()
    }
}

impl Issuers {
    /// Prepares to look up the keys of every provider; [`keep_fresh`](Self::keep_fresh) does.
    /// `ca_file` holds authorities in PEM that are trusted beside the public ones.
    ///
    /// # Errors
    /// When a file of authorities cannot be read or holds none.
    pub fn new(config: Config, ca_file: Option<&Path>, timing: Timing) -> Result<Self, RootsError> {
        let cluster = Arc::new(OwnCluster::default());
        let verifier = |provider: &Provider| {
            // Made for the own cluster too, so that a wrong file never goes unnoticed.
            let fetcher = provider.ca_file.as_deref().map_or_else(|| Fetcher::public(ca_file), Fetcher::private)?;
            let source = match provider.own_cluster {
                true => KeySource::Cluster(cluster.clone()),
                false => KeySource::Discovery(fetcher.into()),
            };
            Ok(Verifier::new(provider.issuer.clone(), provider.audience.clone(), source, timing))
        };
        let verifiers = config.providers.iter().map(verifier).collect::<Result<_, _>>()?;
        Ok(Self(Arc::new(Inner { config, verifiers, cluster, metrics: Metrics::default() })))
    }

    /// Whether a provider needs [`use_cluster`](Self::use_cluster).
    pub(crate) fn needs_cluster(&self) -> bool {
        self.0.config.own_cluster().is_some()
    }

    /// Names the cluster whose service accounts a provider `kubernetes` without an issuer stands for.
    pub fn use_cluster(&self, client: &kube::Client) {
        self.0.cluster.connect(client);
    }

    /// The metrics of the issuers.
    pub fn metrics(&self) -> &Metrics {
        &self.0.metrics
    }

    /// Says who a token's holder is.
    ///
    /// # Errors
    /// [`IssuerRefusal`].
    pub async fn verify(&self, token: &str) -> Result<Verified, IssuerRefusal> {
        let (issuer, result) = self.check(token).await;
        let outcome = match &result {
            Ok(_) => "accepted",
            Err(IssuerRefusal::Refused(refused)) => refused.as_str(),
            Err(IssuerRefusal::Unavailable { .. }) => "unavailable",
        };
        self.0.metrics.verified(issuer, outcome);
        result
    }

    /// Verifies a token, and also returns its issuer if that is a configured one.
    async fn check(&self, token: &str) -> (&str, Result<Verified, IssuerRefusal>) {
        let token = match Token::parse(token) {
            Ok(token) => token,
            Err(refused) => return ("", Err(IssuerRefusal::Refused(refused))),
        };
        let unknown = ("", Err(IssuerRefusal::Refused(TokenRefusal::UnknownIssuer)));
        let Some(claimed) = token.unverified_issuer() else { return unknown };
        let Inner { config, verifiers, .. } = &*self.0;
        let Some((index, provider)) = config.provider(claimed).or_else(|| config.own_cluster()) else { return unknown };
        let result = match verifiers[index].verify(&token).await {
            Ok(claims) => config.admit(provider, claims).map_err(IssuerRefusal::Refused),
            Err(IssuerRefusal::Refused(TokenRefusal::UnknownIssuer)) => return unknown,
            Err(refusal) => Err(refusal),
        };
        (provider.issuer.as_str(), result)
    }

    /// Keeps the keys of all issuers fresh until `shutdown`.
    pub async fn keep_fresh(self, shutdown: CancellationToken) {
        let all = (0..self.0.verifiers.len()).map(|index| self.follow(index));
        shutdown.run_until_cancelled(join_all(all)).await;
    }

    async fn follow(&self, index: usize) {
        let Inner { config, verifiers, cluster, metrics } = &*self.0;
        let provider = &config.providers[index];
        if provider.has_default_audience() {
            info!(
                oidc.issuer = provider.issuer.as_str(),
                "the audience is the default of every farm, so another farm can replay a job's token here; give \
                     this farm a unique audience"
            );
        }
        if let Some(warning) = provider.warning() {
            warn!(oidc.issuer = provider.issuer.as_str(), "providers[{index}].{warning}");
        }
        let report = |succeeded_at| {
            if provider.own_cluster && cluster.issuer().is_some_and(|issuer| issuer.is(&provider.audience)) {
                warn!(
                    oidc.issuer = provider.issuer.as_str(),
                    "the audience is the API server's own, so all its tokens are refused; give this farm a \
                         unique audience"
                );
            }
            metrics.refreshed(provider.issuer.as_str(), succeeded_at);
        };
        verifiers[index].keep_fresh(report).await;
    }
}
