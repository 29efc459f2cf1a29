//! Copies backups whose project key is lost to the key that the project has today. IO: the backup location, the API
//! server, and restic.
//!
//! Each backup is also encrypted to `backup.recipients`, so the operator's key opens it. The originals stay as they are,
//! and a run that was cut off is completed by the next.

mod repository;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};

use anyhow::{Context as _, Result};
use bko_apps_core::api::{API_VERSION, label};
use bko_apps_core::project;
use bko_apps_data_core::dump::log::{BASES, Chain, Piece, SEGMENT};
use bko_apps_data_core::dump::{self, SEED, SEED_SECRET};
use bko_apps_data_core::names::{LONGEST_NAME, MANAGED_BY};
use bko_apps_data_core::restic;
use bko_backup::{Backup, Identity, Place, Recipient, Record, Upload};
use bko_backup_cluster::{Installation, api};
use bko_base::error::hinted;
use bko_workload::parts;
use k8s_openapi::api::core::v1::Secret;
use kube::api::PostParams;
use kube::{Api, Client};
use serde_json::Value;

use super::dumps::RECORD;
use super::inventory::{self, Stored};
use super::sources;

/// Copies into one project.
pub(crate) struct Importer {
    pub(crate) root: Place,
    /// The project's tag today.
    pub(crate) tag: String,
    /// The secret of the project's key today.
    secret: String,
    /// The operator's private keys.
    identities: Vec<Identity>,
    /// `backup.recipients`, or the installation's own key.
    operators: Vec<Recipient>,
}

impl Importer {
    pub(crate) async fn new(installation: &Installation, project: &str, identities: Vec<Identity>) -> Result<Self> {
        let root = installation.writable_place().await?;
        let root = root.ok_or_else(|| hinted("no backup location is configured", "set backup.url"))?;
        let seed = seed(&installation.client, project).await?;
        let secret = dump::secret(&sources::key(&installation.client).await?, &project::namespace(project), &seed);
        let operators = installation.recipients().await?;
        Ok(Self { root, tag: inventory::tag(&seed), secret, identities, operators })
    }

    /// The copy keeps its name, unless it would then mix with the backups of other data.
    pub(crate) async fn target(&self, client: &Client, from: &Stored) -> Result<Stored> {
        let same = Stored { tag: self.tag.clone(), ..from.clone() };
        let (namespace, name) = (project::namespace(&from.project), &from.name);
        let path = format!("/apis/{API_VERSION}/namespaces/{namespace}/{}/{name}", from.kind.row().plural);
        if api::get(client, &path).await?.is_none() && self.has_only_copies(&same, from).await? {
            return Ok(same);
        }
        Ok(Stored { name: format!("{name:.0$}-{1:.6}", LONGEST_NAME - "-123456-restored".len(), from.tag), ..same })
    }

    async fn has_only_copies(&self, to: &Stored, from: &Stored) -> Result<bool> {
        let names = async |data: &Stored| {
            let backups = self.root.below(&data.folder())?.backups().await?;
            let mut names = Vec::from_iter(backups.into_iter().map(|backup| backup.name));
            if let Some(log) = data.log_folder() {
                names.extend(self.root.below(&log)?.places().await?);
            }
            anyhow::Ok(names)
        };
        let originals = names(from).await?;
        Ok(names(to).await?.iter().all(|name| originals.contains(name)))
    }

    pub(crate) async fn copy(&self, from: &Stored, to: &Stored) -> Result<()> {
        let (source, target) = (self.root.below(&from.folder())?, self.root.below(&to.folder())?);
        let Some((from_log, to_log)) = from.log_folder().zip(to.log_folder()) else {
            return self.copy_snapshots(&source, &target, &restic::password(&self.secret, &to.folder())).await;
        };
        self.copy_log(&self.root.below(&from_log)?, &self.root.below(&to_log)?).await?;
        self.copy_backups(&source, &target).await
    }

    /// The bases come last, so that no restore replays a part of the log.
    async fn copy_log(&self, source: &Place, target: &Place) -> Result<()> {
        for name in source.places().await? {
            let Some(chain) = Chain::parse(&name).map_err(anyhow::Error::msg)? else { continue };
            let (source, target) = (source.below(&name)?, target.below(&name)?);
            for file in source.list().await? {
                if Piece::parse(&file.name, chain.timeline).is_some() && !target.has(&file.name).await? {
                    let sealed = source.read(&file.name).await?.bytes(2 * SEGMENT as usize).await?;
                    let sealed =
                        self.reseal(&sealed).with_context(|| format!("cannot open {}", source.locate(&file.name)))?;
                    target.put(&file.name, &sealed).await?;
                }
            }
        }
        self.copy_backups(&source.below(BASES)?, &target.below(BASES)?).await
    }

    /// Dumps or bases.
    async fn copy_backups(&self, source: &Place, target: &Place) -> Result<()> {
        for record in source.backups().await?.iter().filter_map(Backup::record) {
            let unopened = || format!("cannot open {}", source.locate(&record.name));
            let mut about = self.about(record)?;
            about["key"] = dump::key_id(&self.secret).into();
            if let Some(settings) = record.about["settings"].as_str() {
                about["settings"] = hex::encode(self.reseal(&hex::decode(settings)?).with_context(unopened)?).into();
            }
            let Some(mut upload) = self.begin(target, record).await? else { continue };
            let plain = source.open(&record.name).await?.decrypted(&self.identities);
            if let Err(error) = upload.copy(plain.into_reader()).await {
                upload.abort().await;
                return Err(error.context(unopened()));
            }
            upload.finish(about).await?;
        }
        Ok(())
    }

    /// The repository of the newest backup, and then the records of its snapshots.
    async fn copy_snapshots(&self, source: &Place, target: &Place, password: &str) -> Result<()> {
        let backups = source.backups().await?;
        let newest = bko_backup::newest_good(&backups).context("none of its backups is complete")?;
        let old = restic::About::parse(&newest.about).map_err(anyhow::Error::msg)?.repository;
        let old_password = source.open(&newest.name).await?.decrypted(&self.identities).bytes(1024).await?;
        let new = restic::repository(&self.secret);
        repository::copy(&source.below(&old)?, &target.below(&new)?, &old_password, password).await?;
        for record in backups.iter().filter_map(Backup::record).filter(|record| record.about["repository"] == old) {
            let mut about = self.about(record)?;
            about["repository"] = new.as_str().into();
            // The repository keeps its key, so later backups must avoid it if one of its recipients was removed.
            let lists = [&about["recipients"], &record.about["recipients"]];
            let recipients = lists.into_iter().filter_map(Value::as_array).flatten().filter_map(Value::as_str);
            let recipients = Value::from_iter(BTreeSet::from_iter(recipients));
            about["recipients"] = recipients;
            let Some(mut upload) = self.begin(target, record).await? else { continue };
            upload.write(password.as_bytes()).await?;
            upload.finish(about).await?;
        }
        Ok(())
    }

    fn about(&self, record: &Record) -> Result<Value> {
        let about = record.about.as_object().cloned();
        let mut about = about.with_context(|| format!("the record of {} is damaged", record.name))?;
        about.insert("recipients".into(), self.operators.iter().map(ToString::to_string).collect());
        Ok(about.into())
    }

    /// `None` if an earlier run has copied this backup.
    async fn begin(&self, target: &Place, record: &Record) -> Result<Option<Upload>> {
        if target.has(&format!("{}{RECORD}", record.name)).await? {
            return Ok(None);
        } else if target.has(&record.name).await? {
            target.delete(&record.name).await?;
        }
        let mut upload = Upload::begin(target, &record.name, &self.recipients()?, record.created).await?;
        upload.reserve(record.digest.size)?;
        Ok(Some(upload))
    }

    fn recipients(&self) -> Result<Vec<Recipient>> {
        Ok([self.operators.clone(), vec![Identity::from_hex(&self.secret)?.recipient()]].concat())
    }

    fn reseal(&self, sealed: &[u8]) -> Result<Vec<u8>> {
        let mut plain = Vec::new();
        bko_backup::decrypt(&self.identities, sealed)?.read_to_end(&mut plain)?;
        let mut cipher = bko_backup::encrypt(&self.recipients()?, Vec::new())?;
        cipher.write_all(&plain)?;
        Ok(cipher.finish()?)
    }
}

/// The project's seed. The controller makes one only with the project's first data.
#[expect(clippy::disallowed_methods, reason = "a seed is random")]
async fn seed(client: &Client, name: &str) -> Result<Vec<u8>> {
    let secrets = Api::<Secret>::namespaced(client.clone(), &project::namespace(name));
    if let Some(secret) = secrets.get_opt(SEED_SECRET).await? {
        let seed = secret.data.unwrap_or_default().remove(SEED);
        return Ok(seed.with_context(|| format!("the Secret {SEED_SECRET} of {name} has no key {SEED:?}"))?.0);
    }
    let mut random = [0; 32];
    getrandom::fill(&mut random).map_err(anyhow::Error::msg)?;
    let seed = hex::encode(random);
    let labels = [(label::APP, name), (label::MANAGED_BY, MANAGED_BY)];
    let metadata = parts::metadata(&project::namespace(name), SEED_SECRET, &labels);
    let string_data = Some(parts::string_map(&[(SEED, &seed)]));
    let secret = Secret { metadata, immutable: Some(true), string_data, ..Secret::default() };
    secrets.create(&PostParams::default(), &secret).await?;
    Ok(seed.into_bytes())
}
