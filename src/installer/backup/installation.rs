//! An installation as a backup and a restore see it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_backup::owner::{NotOwner, Writer};
use bko_backup::{Addressing, Credentials, Place, S3Settings};
use bko_base::error::{Failure, Reason, because};
use bko_base::names::OPERATOR_NAMESPACE;
use bko_base::object::Live;
use bko_core::manifest::export::Recipe;
use bko_core::manifest::{Rendered, own_components};
use bko_core::plan::{Record, Settings};
use bko_core::profile::{Values, kept_defaults};
use bko_engine::cli::Global;
use bko_engine::cli::bundle::{self, BundleArgs, Recorded};
use bko_engine::cluster::stored_profile::{self, StoredProfile};
use bko_engine::cluster::{Cluster, Limits, exported, record};
use http::HeaderValue;
use kube::Client;
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use crate::api;
use crate::note::WRITER;

/// Where the nightly Job has the folder that `backup.url` names.
pub(crate) const MOUNT: &str = "/run/bko/location";

/// What is installed, or will be.
pub struct Installation {
    /// The caller's own client.
    pub client: Client,
    /// Its objects.
    pub rendered: Rendered,
    /// Its values.
    pub values: Values,
    /// The own components of its profile, also those that a drill leaves out.
    pub(crate) own_components: Vec<String>,
    /// Whether the caller is the nightly Job, and not a person.
    pub is_nightly: bool,
    /// Whether the archive goes where `--to` says, and so must not depend on the installation's place.
    pub is_saved_elsewhere: bool,
}

impl Installation {
    /// Renders what was asked for earlier, with the command line on top.
    pub(crate) fn render(
        client: &Client,
        global: &Global,
        flags: &BundleArgs,
        settings: &Settings,
        stored: Option<&StoredProfile>,
    ) -> Result<Self, Failure> {
        let flags = flags.with_stored(stored);
        let Settings { profile, overrides, defaults, image, .. } = settings.clone();
        let recorded = Recorded { profile: Some(profile), overrides, defaults, release: None };
        let (profile, values) = flags.resolve_quietly(global, recorded, &image).map_err(|failure| {
            let is_file = bundle::bundle(global).is_ok_and(|bundle| !bundle.has_profiles(&settings.profile));
            let hint =
                "the installation's profile is a file: pass it with --profile; archives contain it as profile.yaml";
            if is_file { failure.hint(hint) } else { failure }
        })?;
        let rendered = flags.render(global, &profile, &values)?;
        let own_components = own_components(&profile);
        Ok(Self {
            client: client.clone(),
            rendered,
            values,
            own_components,
            is_nightly: false,
            is_saved_elsewhere: false,
        })
    }

    /// What is installed in a cluster, and the namespace of its record. `None` if nothing is.
    ///
    /// # Errors
    /// When its record cannot be read, or rendered.
    pub async fn installed(
        client: &Client,
        global: &Global,
        args: &crate::flags::InstallationArgs,
    ) -> Result<Option<(Self, String)>, Failure> {
        let Some(found) = find(client, global, args.namespace.as_deref()).await? else { return Ok(None) };
        let installation =
            Self::render(client, global, &args.bundle(), &found.record.run.settings, found.stored.as_ref())?;
        Ok(Some((installation, found.namespace)))
    }

    /// The values that name its namespaces.
    pub(crate) fn namespaces(&self) -> BTreeMap<String, String> {
        let is_place = |name: &str| name.starts_with("namespaces.") || name.ends_with(".namespace");
        let places = self.values.iter().filter(|(name, _)| is_place(name));
        places.filter_map(|(name, entry)| Some((name.to_owned(), entry.value.as_str()?.to_owned()))).collect()
    }

    /// A value that is a text; empty if there is none.
    pub fn text(&self, name: &str) -> &str {
        self.values.get(name).and_then(Value::as_str).unwrap_or_default()
    }

    /// The place that `backup.url` names, if there is one. Archives lie below it in `archives`.
    ///
    /// # Errors
    /// When the Secret with its key cannot be read.
    pub async fn place(&self) -> anyhow::Result<Option<Place>> {
        let (url, name) = (self.text("backup.url"), self.text("backup.secret"));
        if !self.rendered.families.contains("backup") {
            return Ok(None);
        }
        if url.starts_with('/') {
            return Ok(Some(Place::mounted(if self.is_nightly { MOUNT } else { url }, url)));
        }
        let secret = api::get(&self.client, &format!("/api/v1/namespaces/bko-backup/secrets/{name}")).await?;
        let secret = secret.with_context(|| format!("Secret bko-backup/{name} with the bucket's key is missing"))?;
        self.bucket(&secret).map(Some)
    }

    /// The backup location, for a caller that will write to it.
    ///
    /// # Errors
    /// Also when the installation is a restore drill, or a restore has replaced it.
    pub async fn writable_place(&self) -> anyhow::Result<Option<Place>> {
        let Some(place) = self.place().await? else { return Ok(None) };
        anyhow::ensure!(!self.is_drill(), NotOwner::Drill);
        if let Some(writer) = WRITER.read::<Writer>(&self.client, "bko-backup").await? {
            writer.require_ownership(&place).await?;
        }
        Ok(Some(place))
    }

    /// Whether it is a restore drill.
    pub fn is_drill(&self) -> bool {
        self.values.get("drill") == Some(&Value::Bool(true))
    }

    /// The bucket that `backup.url` names, with the key in this Secret.
    pub(crate) fn bucket(&self, secret: &Value) -> anyhow::Result<Place> {
        let (url, name) = (self.text("backup.url"), self.text("backup.secret"));
        let read = |key: &str| {
            let bytes = secret["data"][key].as_str().and_then(|text| STANDARD.decode(text).ok());
            let text = bytes.map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned());
            text.with_context(|| format!("Secret bko-backup/{name} has no key \"{key}\""))
        };
        let (id, token) = (read("AWS_ACCESS_KEY_ID")?, read("AWS_SESSION_TOKEN").unwrap_or_default());
        let settings = S3Settings {
            endpoint: Some(self.text("backup.endpoint").to_owned()),
            region: Some(self.text("backup.region").to_owned()),
            ca_bundle: self.text("backup.caBundle").into(),
            addressing: Addressing::named(self.text("backup.addressing")),
            credentials: Credentials::new_with_token(id, read("AWS_SECRET_ACCESS_KEY")?, token),
        };
        // A person would rather hear of an outage, and try again.
        let patience = self.values.get("backup.patienceSeconds").and_then(Value::as_u64).filter(|_| self.is_nightly);
        Ok(Place::s3(url, settings)?.with_patience(Duration::from_secs(patience.unwrap_or(0))))
    }

    /// A client for what the nightly Job may only do as this service account. A person acts with their own rights.
    pub fn acting_as(&self, namespace: &str, account: &str) -> Client {
        let user = HeaderValue::from_str(&format!("system:serviceaccount:{namespace}:{account}"));
        let (true, Ok(user)) = (self.is_nightly, user) else { return self.client.clone() };
        let client = self.client.clone();
        let service = tower::service_fn(move |mut request: http::Request<kube::client::Body>| {
            request.headers_mut().insert("impersonate-user", user.clone());
            let client = client.clone();
            async move { client.send(request).await }
        });
        Client::new(service, namespace)
    }
}

/// What a cluster says of the installation in it.
pub(crate) struct Found {
    /// The namespace of its record.
    pub(crate) namespace: String,
    /// Tells it from every other installation, also from an earlier one in the same cluster.
    pub(crate) id: String,
    /// With all the defaults that it keeps.
    pub(crate) record: Record,
    /// The cluster's copy of the profile, if that is a file.
    pub(crate) stored: Option<StoredProfile>,
}

/// The installation that `cluster init` has made or an export, whichever is newer. An export over a record keeps the
/// id of that record, so that its archives stay together.
pub(crate) async fn find(client: &Client, global: &Global, namespace: Option<&str>) -> Result<Option<Found>, Failure> {
    let (cluster, asked) = (cluster(client), namespace.unwrap_or(OPERATOR_NAMESPACE));
    let located = record::locate(&cluster, asked).await?;
    let name = if located.is_some() { record::NAME } else { Recipe::CONFIG_MAP };
    let namespace = match located {
        Some(namespace) => namespace,
        None => {
            let recipe = exported::recipe_map(&cluster, asked).await?;
            recipe.as_ref().and_then(|map| Live(map).namespace()).unwrap_or(asked).to_owned()
        }
    };
    let path = format!("/api/v1/namespaces/{namespace}/configmaps/{name}");
    let Some(map) = api::get(client, &path).await? else { return Ok(None) };
    let record = match exported::newer_recipe(&cluster, &namespace).await? {
        Some(recipe) => Some(recipe.into_record()),
        None => record::load(&cluster, &namespace).await?.or_else(|| Recipe::of(&map).map(Recipe::into_record)),
    };
    let mut record = record.ok_or_else(|| anyhow!("ConfigMap {namespace}/{name} does not record what is installed"))?;
    let has = |component: &str| record.inventory.iter().any(|entry| entry.component == component);
    record.run.settings.defaults = kept_defaults(bundle::bundle(global)?, &record.run.settings.defaults, has);
    let id = Live(&map).uid().unwrap_or_default().chars().filter(char::is_ascii_hexdigit).take(8).collect();
    let profile = &record.run.settings.profile;
    let stored = match bundle::bundle(global)?.has_profiles(profile) {
        true => None,
        false => stored_profile::load(&cluster, &namespace).await?.filter(|stored| stored.name == *profile),
    };
    Ok(Some(Found { namespace, id, record, stored }))
}

/// As [`find`], where there has to be one.
pub(crate) async fn expect(client: &Client, global: &Global, namespace: Option<&str>) -> Result<Found, Failure> {
    find(client, global, namespace).await?.ok_or_else(|| {
        because(Reason::NotFound, "nothing is installed in this cluster")
            .hint("choose another cluster with --context; to read backups without an installation, use --from")
    })
}

/// The engine's view of the cluster, for one reading or writing of the record.
#[expect(clippy::disallowed_methods, reason = "the deadline is set here")]
pub(crate) fn cluster(client: &Client) -> Cluster {
    let limits = Limits { concurrency: 4, deadline: tokio::time::Instant::now() + Duration::from_secs(120) };
    Cluster::new(client.clone(), limits, CancellationToken::new(), Arc::new(drop))
}
