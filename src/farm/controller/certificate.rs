//! Keeps the Secret with a daemon's own certificate.
//!
//! It follows the wildcard certificate, which no daemon mounts: whenever that is renewed, gains a domain or passes a
//! stage of a rotation, each daemon gets a new certificate before its next start.

use std::collections::BTreeMap;

use bko_core::certificate::{LiveCertificate, LiveSecret, SecretData};
use bko_farm_core::build::{self, TEMPLATE_HASH};
use bko_farm_core::cached::CachedSet;
use bko_farm_core::certificates::{self, AUTHORITY_SECRET, SignError};
use bko_farm_core::health::DaemonState;
use bko_farm_core::pass::Step;
use bko_farm_core::recycle::{self, CERTIFICATES};
use bko_farm_core::validate::Valid;
use k8s_openapi::ByteString;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Secret;
use kube::api::Patch;
use kube::{Api, ResourceExt};

use super::requests::patch_params;
use super::{Controller, ReconcileError};

impl Controller {
    /// Makes sure that a daemon which may start in this step finds its certificate. A daemon that runs as it should
    /// costs no request.
    pub(super) async fn keep_certificate(
        &self,
        valid: &Valid<'_>,
        step: Step<'_>,
        live: Option<&CachedSet>,
        desired: &StatefulSet,
    ) -> Result<(), ReconcileError> {
        match step {
            _ if !self.settings.signs_daemons() => Ok(()),
            Step::Create(creation) if creation.replicas > 0 => self.write_certificate(valid, desired).await,
            Step::Revive(_) => self.write_certificate(valid, desired).await,
            Step::Keep(_) | Step::Retire if self.may_restart(valid, live, desired) => {
                // The running daemon must still be reported, and scaled down.
                if let Err(error) = self.write_certificate(valid, desired).await {
                    tracing::warn!(project.key = valid.key.as_str(), %error, "cannot renew the daemon's certificate");
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Whether the daemon has another template or certificate than it should, or cannot start.
    fn may_restart(&self, valid: &Valid<'_>, live: Option<&CachedSet>, desired: &StatefulSet) -> bool {
        let template = live.and_then(|live| live.metadata.annotations.template_hash.as_ref());
        let pod = self.view.pod(&valid.key);
        template != desired.annotations().get(TEMPLATE_HASH)
            || pod.is_some_and(|pod| pod.metadata.annotations.certificates.as_deref() != recycle::stamped(desired))
            || matches!(self.view.daemon(&valid.key), DaemonState::Troubled(..) | DaemonState::Failed(_))
    }

    async fn write_certificate(&self, valid: &Valid<'_>, desired: &StatefulSet) -> Result<(), ReconcileError> {
        let name = certificates::secret_name(&valid.key);
        let failed = |verb| Self::error(verb, format!("Secret {name}"));
        let mut metadata = build::metadata(valid, &self.settings);
        let digest = recycle::stamped(desired);
        // One that has another owner is of a deleted project, and is about to be deleted too.
        let is_current = |live: Secret| {
            live.metadata.owner_references == metadata.owner_references
                && digest.is_some()
                && live.annotations().get(CERTIFICATES).map(String::as_str) == digest
        };
        if self.secrets.get_opt(&name).await.map_err(failed("get"))?.is_some_and(is_current) {
            return Ok(());
        }
        let made = self.sign(valid).await?;
        let data = made.keys().map(|key| (key.to_owned(), ByteString(made.get(key).unwrap_or_default().to_vec())));
        metadata.name = Some(name.clone());
        metadata.annotations = digest.map(|digest| BTreeMap::from([(CERTIFICATES.to_owned(), digest.to_owned())]));
        let secret = Secret { metadata, data: Some(data.collect()), ..Secret::default() };
        self.secrets.patch(&name, &patch_params().force(), &Patch::Apply(secret)).await.map_err(failed("apply"))?;
        Ok(())
    }

    async fn sign(&self, valid: &Valid<'_>) -> Result<SecretData, ReconcileError> {
        let name = &self.settings.certs_secret;
        let wildcard = LiveCertificate::read_leaf(&Self::read_secret(&self.secrets, name).await?)
            .map_err(|why| ReconcileError::Wildcard(format!("Secret {name}: {why}")))?;
        let operator = self.view.seeds.secrets().await.ok_or(ReconcileError::Sign(SignError::NoAuthority))?;
        let ca = Self::read_secret(&operator, AUTHORITY_SECRET).await?;
        certificates::of_daemon(&valid.key, &wildcard, ca, self.settings.clock.now()).map_err(ReconcileError::Sign)
    }

    async fn read_secret(secrets: &Api<Secret>, name: &str) -> Result<SecretData, ReconcileError> {
        let secret = secrets.get(name).await.map_err(Self::error("get", format!("Secret {name}")))?;
        Ok(LiveSecret::from(secret).data)
    }
}
