//! Keeps the URLs of an externally hosted database in a Secret. No answer or error repeats them. Shell.

use bko_apps_core::api::{PostgresSpec, SecretName, label};
use bko_apps_data_core::dump::job::{BACKUP_URL, CA};
use bko_apps_data_core::postgres::Provider;
use bko_apps_data_core::{names, postgres};
use bko_base::json;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt as _;
use kube::api::PostParams;
use serde_json::{Map, Value};

use super::Resource;
use crate::ops::context::{Context, Outcome, Reason, ask, because, usage};
use crate::ops::event::Event;

/// The secrets that a request changes. An empty `backup_url` or `backup_ca` is removed.
#[derive(Default)]
pub(super) struct Secrets {
    pub(super) url: Option<String>,
    pub(super) backup_url: Option<String>,
    pub(super) backup_ca: Option<String>,
}

impl Secrets {
    /// The keys of the Secret that change, with their values.
    fn entries(&self) -> Vec<(&'static str, &str)> {
        // Otherwise the backups would go on with the database that the old URL led to.
        let backup_url = self.backup_url.as_deref().or(self.url.as_ref().map(|_| ""));
        let all = [("url", self.url.as_deref()), (BACKUP_URL, backup_url), (CA, self.backup_ca.as_deref())];
        all.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
    }

    /// Refuses a malformed URL or certificate.
    pub(super) fn check(&self) -> Outcome {
        self.url.iter().try_for_each(|url| postgres::check_url(url)).map_err(usage)?;
        let is_given = |text: &&String| !text.is_empty();
        self.backup_url.iter().filter(is_given).try_for_each(|url| postgres::check_url(url)).map_err(usage)?;
        self.backup_ca.iter().filter(is_given).try_for_each(|pem| postgres::check_ca(pem)).map_err(usage)
    }

    /// Refuses secrets for an add-on that would not read them.
    pub(super) fn check_for(&self, addon: &Resource) -> Outcome {
        if self.entries().is_empty() {
            return Ok(());
        }
        let Resource { kind, name, .. } = addon;
        let PostgresSpec { provider, url_from, .. } = addon.spec_as();
        if Provider::named(provider.as_deref()) != Some(Provider::External) {
            return Err(usage(format!("{kind} {name} is not hosted externally, so it does not accept a URL")));
        }
        let secret = url_from.unwrap_or_default().name;
        if self.url.is_none() && secret != names::url_secret(name) {
            let failure = usage(format!("{kind} {name} has its URL in your own Secret {secret:?}"));
            return Err(failure.hint(format!("add the key {BACKUP_URL} or {CA} to that Secret")));
        }
        Ok(())
    }

    /// Adds the fields that point a database at its new URL to a merge patch of its spec.
    pub(super) fn with_reference(&self, database: &str, mut spec: Map<String, Value>) -> Value {
        if self.url.is_some() {
            spec.insert("provider".into(), Provider::External.name().into());
            spec.insert("urlFrom".into(), json::to_value(&SecretName { name: names::url_secret(database) }));
        }
        spec.into()
    }

    pub(super) async fn store(&self, ctx: &Context, database: &str) -> Outcome {
        if self.entries().is_empty() {
            return Ok(());
        }
        let (name, secrets, params) = (names::url_secret(database), ctx.api::<Secret>(), PostParams::default());
        let old = ctx.get::<Secret>(&name).await?;
        if old.as_ref().is_some_and(|old| old.labels().get(label::POSTGRES).is_none_or(|of| of != database)) {
            return Err(
                because(Reason::Refused, format!("a Secret named {name} already exists")).hint("choose another name")
            );
        }
        let (exists, mut secret) = (old.is_some(), old.unwrap_or_default());
        secret.metadata.name = Some(name.clone());
        let data = secret.data.get_or_insert_default();
        if self.url.is_some() && self.backup_url.is_none() && data.contains_key(BACKUP_URL) {
            ctx.emit(Event::Step("Removed the URL for backups, which belonged to the old URL".into()));
        }
        data.extend(self.entries().into_iter().map(|(key, value)| (key.to_owned(), ByteString(value.into()))));
        data.retain(|_, value| !value.0.is_empty());
        secret.labels_mut().extend([(label::APP.into(), ctx.name.clone()), (label::POSTGRES.into(), database.into())]);
        let put = async {
            if exists { secrets.replace(&name, &params, &secret).await } else { secrets.create(&params, &secret).await }
        };
        ask(format!("write Secret {name}"), put).await.map(drop)
    }
}
