//! Hosts, who may open them, and volumes. None of these makes a release.

use axum::http::Method;
use bko_api::{Call, Endpoint, Need, Right, Route};
use bko_apps_core::api::{self, DomainStatus, Volume, VolumeSpec};
use bko_base::dns;

use crate::api::console::open;
use crate::api::routes::{Events, change, read, waits};
use crate::api::wire::{
    AccessMode, AddedDomains, AppExposure, DeletedVolume, ExposureChange, Maintenance, NewDomains, NewVolume,
    RemovedDomains, Reported, Versioned, VolumeSize, Wait,
};
use crate::data::ops::data::BackupSettings;
use crate::data::ops::volumes;
use crate::deploy::wire::changes::MOST_NAMED;
use crate::ops::{Outcome, usage, version};
use crate::routing::ops::domains::{self, Certificate};

pub(crate) fn endpoints() -> Vec<Endpoint> {
    const DOMAINS: &str = "/api/projects/{project}/domains";
    const DOMAIN: &str = "/api/projects/{project}/domains/{host}";
    const MAINTENANCE: &str = "/api/projects/{project}/maintenance";
    const ACCESS: &str = "/api/projects/{project}/access";
    const EXPOSURE: &str = "/api/projects/{project}/exposure";
    const VOLUMES: &str = "/api/projects/{project}/volumes";
    const VOLUME: &str = "/api/projects/{project}/volumes/{volume}";
    let waiting = |method, path, id, label, summary| change(method, path, id, label, summary).with_query::<Wait>();
    let write = |method, path, id, label, summary| waiting(method, path, id, label, summary).versioned();
    let opens = write(Method::PUT, ACCESS, "setAccess", "Set access", "Sets who may open the app.");
    let exposes = write(Method::PUT, EXPOSURE, "setExposure", "Set exposure", "Makes the app internal or external.");
    vec![
        read(DOMAINS, "listDomains", "Lists hosts, with their DNS and certificates.").gives(answers!(domains)),
        write(Method::POST, DOMAINS, "addDomains", "Add domains", "Adds hosts, or changes their certificate.")
            .takes(answers!(add_domains, body)),
        write(
            Method::DELETE,
            DOMAIN,
            "removeDomains",
            "Remove domains",
            "Removes one host, or several separated by commas.",
        )
        .gives(answers!(remove_domains)),
        write(Method::PUT, MAINTENANCE, "setMaintenance", "Set maintenance", "Turns the maintenance page on or off.")
            .takes(answers!(maintenance, body)),
        read(ACCESS, "getAccess", "Returns who may open the app.").gives(answers!(access)),
        Route { need: Need::Project(Right::Manage), ..opens }.takes(answers!(set_access, body)),
        read(EXPOSURE, "getExposure", "Returns whether the app is internal or external.").gives(answers!(exposure)),
        Route { need: Need::Project(Right::Manage), ..exposes }.takes(answers!(set_exposure, body)),
        read(VOLUMES, "listVolumes", "Lists volumes.").gives(answers!(volumes)),
        waiting(Method::POST, VOLUMES, "createVolume", "Create a volume", "Creates a volume.")
            .takes(answers!(create_volume, body)),
        write(Method::PUT, VOLUME, "resizeVolume", "Resize a volume", "Enlarges a volume.")
            .takes(answers!(resize_volume, body)),
        change(Method::DELETE, VOLUME, "deleteVolume", "Delete a volume", "Deletes a volume that is not mounted.")
            .versioned()
            .gives(answers!(delete_volume)),
    ]
}

async fn domains(call: Call) -> Outcome<Vec<DomainStatus>> {
    domains::list(&open(&call, drop).await?).await
}

async fn add_domains(call: Call, body: NewDomains) -> Outcome<Reported<AddedDomains>> {
    let (events, wait) = (Events::default(), waits(&call)?);
    check_count(&body.hosts)?;
    let certificate = match (body.issuer, body.secret, body.certificate, body.key) {
        (None, None, None, None) => None,
        (Some(issuer), None, None, None) => Some(Certificate::Issuer(issuer)),
        (None, Some(name), None, None) => Some(Certificate::Secret(name)),
        (None, None, Some(chain), Some(key)) => Some(Certificate::Uploaded { chain: chain.into(), key: key.into() }),
        _ => return Err(usage("expected at most one of issuer, secret, and certificate with key")),
    };
    let ctx = open(&call, events.sink()).await?;
    if body.needs_edge {
        domains::can_await(&ctx).await?;
    }
    Ok(events.with(AddedDomains { domains: domains::add(&ctx, &body.hosts, certificate, wait).await? }))
}

async fn remove_domains(call: Call) -> Outcome<Reported<RemovedDomains>> {
    let (events, wait) = (Events::default(), waits(&call)?);
    let hosts = Vec::from_iter(call.parameter("host").split(',').map(String::from));
    check_count(&hosts)?;
    let removed = domains::remove(&open(&call, events.sink()).await?, &hosts, wait).await?;
    Ok(events.with(RemovedDomains { removed }))
}

fn check_count(hosts: &[String]) -> Outcome {
    if (1..=MOST_NAMED).contains(&hosts.len()) {
        Ok(())
    } else {
        Err(usage(format!("expected 1 to {MOST_NAMED} hosts")))
    }
}

async fn maintenance(call: Call, body: Maintenance) -> Outcome<Maintenance> {
    let wait = waits(&call)?;
    crate::routing::ops::maintenance::set(&open(&call, drop).await?, body.enabled, wait).await.map(|()| body)
}

async fn access(call: Call) -> Outcome<AccessMode> {
    Ok(AccessMode { access: crate::routing::ops::access::get(&open(&call, drop).await?).await? })
}

async fn set_access(call: Call, body: AccessMode) -> Outcome<AccessMode> {
    let wait = waits(&call)?;
    crate::routing::ops::access::set(&open(&call, drop).await?, body.access, wait).await.map(|()| body)
}

async fn exposure(call: Call) -> Outcome<AppExposure> {
    Ok(AppExposure { exposure: open(&call, drop).await?.app().await?.spec.exposure.unwrap_or_default() })
}

async fn set_exposure(call: Call, ExposureChange { exposure }: ExposureChange) -> Outcome<Reported<AppExposure>> {
    let (events, wait) = (Events::default(), waits(&call)?);
    crate::routing::ops::access::set_exposure(&open(&call, events.sink()).await?, exposure, wait).await?;
    Ok(events.with(AppExposure { exposure }))
}

async fn volumes(call: Call) -> Outcome<Vec<Versioned<Volume>>> {
    Ok(volumes::list(&open(&call, drop).await?).await?.into_iter().map(shown).collect())
}

async fn create_volume(call: Call, body: NewVolume) -> Outcome<Reported<Versioned<Volume>>> {
    let (NewVolume { name, size, storage_class, shared, backups }, wait) = (body, waits(&call)?);
    volumes::check_size("size", &size)?;
    let backups = backups.as_ref().map(BackupSettings::checked).transpose()?;
    if storage_class.as_ref().is_some_and(|class| !class.is_empty() && !dns::is_name(class)) {
        return Err(usage("storageClass: expected the name of a storage class"));
    }
    let access_mode = if shared { api::AccessMode::ReadWriteMany } else { api::AccessMode::ReadWriteOnce };
    let spec = VolumeSpec { size, storage_class, access_mode, backups, ..VolumeSpec::default() };
    let events = Events::default();
    let ctx = open(&call, events.sink()).await?;
    Ok(events.with(shown(volumes::create(&ctx, &name, spec, wait).await?)))
}

async fn resize_volume(call: Call, body: VolumeSize) -> Outcome<Versioned<Volume>> {
    let wait = waits(&call)?;
    volumes::check_size("size", &body.size)?;
    volumes::resize(&open(&call, drop).await?, call.parameter("volume"), &body.size, wait).await.map(shown)
}

async fn delete_volume(call: Call) -> Outcome<DeletedVolume> {
    Ok(DeletedVolume { claim_kept: volumes::delete(&open(&call, drop).await?, call.parameter("volume")).await? })
}

fn shown(mut volume: Volume) -> Versioned<Volume> {
    volume.metadata.managed_fields = None;
    Versioned { version: version::of(&volume), value: volume }
}
