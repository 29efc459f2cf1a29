//! Image, size and disk of a server, and whether the project's quota has room for it.

use bko_apps_core::api::Resources;
use bko_apps_core::config::{Config, Images};
use bko_apps_core::quantity::{Amounts, millis, show};
use serde_json::{Value, json};

use crate::pass::{Pass, State};

/// A mebibyte, in the thousandths that amounts have.
pub(crate) const MI: i128 = 1000 << 20;

/// What a spec asks of a server.
pub(crate) struct Wanted {
    pub(crate) image: String,
    pub(crate) requests: Amounts,
    pub(crate) limits: Amounts,
    /// Absent without a disk.
    pub(crate) storage: Option<i128>,
}

pub(crate) fn invalid(message: impl Into<String>) -> State {
    State::failed("InvalidSpec", message)
}

pub(crate) fn image(images: &Images, version: &str) -> Result<String, State> {
    let offered = Vec::from_iter(images.iter().filter(|(_, image)| !image.is_empty()));
    let found = offered.iter().find(|(major, _)| *major == version).map(|(_, image)| (*image).clone());
    let all = Vec::from_iter(offered.iter().map(|(major, _)| major.as_str())).join(", ");
    let why = match version.split_once('.').filter(|(major, _)| offered.iter().any(|(it, _)| it.as_str() == *major)) {
        Some((major, _)) => format!("write {major}, since the installation's image decides the minor version"),
        None => {
            "the installation has an image for no other, and an administrator adds one in apps.addons.images".into()
        }
    };
    found.ok_or_else(|| invalid(format!("version: want a major version of {all}, found {version:?}: {why}")))
}

pub(crate) fn storage(text: &str, least: i128) -> Result<i128, State> {
    let want = || format!("storage: want at least {}, with a unit as in 5Gi, found {text:?}", show("storage", least));
    millis(text).filter(|size| *size >= least && size % 1000 == 0).ok_or_else(|| invalid(want()))
}

impl Wanted {
    /// Without a size it has the default one, and reserves as little of its CPU as a process does.
    pub(crate) fn new(
        image: String,
        size: Option<&String>,
        least_memory: i128,
        storage: Option<i128>,
        config: &Config,
    ) -> Result<Self, State> {
        let name = size.unwrap_or(&config.default_size);
        let suits = |memory: &str| millis(memory) >= Some(least_memory);
        let Some(found) = config.sizes.get(name).filter(|found| suits(&found.memory)) else {
            let all = config.sizes.iter().filter(|(_, size)| suits(&size.memory)).map(|(name, _)| name.as_str());
            let (all, least) = (Vec::from_iter(all).join(", "), show("memory", least_memory));
            let cure = if size.is_none() { ", the installation's default; name one with --size" } else { "" };
            let want = format!("size: want one with at least {least} of memory ({all})");
            return Err(invalid(format!("{want}, found {name:?}{cure}")));
        };
        let limits = Amounts::parse(&found.cpu, &found.memory).map_err(invalid)?;
        let percent = if size.is_none() { config.default_cpu_percent } else { 100 };
        let cpu = found.cpu_request.as_deref().and_then(millis).unwrap_or(limits.cpu * i128::from(percent) / 100);
        Ok(Self { image, requests: Amounts { cpu: cpu.max(1), ..limits }, limits, storage })
    }

    pub(crate) fn resources(&self) -> Resources {
        Resources::of(self.requests, self.limits)
    }
}

/// Refuses new sizes that the project's quotas have no room for, before a server that runs is stopped for them.
pub(crate) fn check_quota(pass: &Pass<'_>, old: &[Resources], new: &[Resources]) -> Result<(), State> {
    let containers = pass.project.pods.iter().flat_map(|pod| pod.spec.iter().flat_map(|spec| &spec.containers));
    let running = Vec::from_iter(containers.flat_map(|it| serde_json::from_value::<Resources>(json!(it.resources))));
    let is_plain = |quota: &&Value| quota["spec"]["scopes"].is_null() && quota["spec"]["scopeSelector"].is_null();
    let quotas = pass.project.objects.iter().filter(|it| old != new && it["kind"] == "ResourceQuota");
    for quota in quotas.filter(is_plain) {
        for (resource, hard) in quota["spec"]["hard"].as_object().into_iter().flatten() {
            let sum = |all: &[Resources]| all.iter().filter_map(|one| one.amount(resource)).sum::<i128>();
            let [hard, used] =
                [hard, &quota["status"]["used"][resource]].map(|it| it.as_str().and_then(millis).unwrap_or(0));
            let (need, others) = (sum(new), (used - sum(&running)).max(0));
            if need > sum(&running) && need + others > hard {
                let [need, others, hard] = [need, others, hard].map(|amount| show(resource, amount));
                let (name, cure) = (&quota["metadata"]["name"], "choose a smaller size, or have the quota raised");
                let amounts = format!("it needs {need} of {resource} beside the {others} that are used");
                return Err(State::failed(
                    "QuotaExceeded",
                    format!("{amounts}, and quota {name} allows {hard}: {cure}"),
                ));
            }
        }
    }
    Ok(())
}
