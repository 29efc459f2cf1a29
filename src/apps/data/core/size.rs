//! Validates the version, size and storage in an add-on's spec against what the installation offers.
//!
//! In: fields of the spec, and the installation's settings. Out: [`Wanted`], or the state `InvalidSpec`. IO: none.

use bko_apps_core::api::Resources;
use bko_apps_core::config::{Config, Images};
pub(crate) use bko_apps_core::quantity::MI;
use bko_apps_core::quantity::{Amounts, bytes, millis, show};
pub(crate) use bko_apps_core::render::requirements;
use bko_base::json;
use k8s_openapi::api::core::v1::Container;

use crate::pass::State;

/// The image, the resources and the disk that a spec asks for.
pub(crate) struct Wanted {
    pub(crate) image: String,
    pub(crate) requests: Amounts,
    pub(crate) limits: Amounts,
    /// The size of the disk, or `None` for a server without one.
    pub(crate) storage: Option<i128>,
}

/// The state of an add-on whose spec is wrong.
pub(crate) fn invalid(message: impl Into<String>) -> State {
    State::failed("InvalidSpec", message)
}

/// The installation's image for a major version.
pub(crate) fn image(images: &Images, version: &str) -> Result<String, State> {
    let offered = Vec::from_iter(images.iter().filter(|(_, image)| !image.is_empty()));
    let found = offered.iter().find(|(major, _)| *major == version).map(|(_, image)| (*image).clone());
    let all = Vec::from_iter(offered.iter().map(|(major, _)| major.as_str())).join(", ");
    let why = match version.split_once('.').filter(|(major, _)| offered.iter().any(|(it, _)| it.as_str() == *major)) {
        Some((major, _)) => format!("write {major}, since the installation's image decides the minor version"),
        None => "the installation has no image for other versions; an administrator can add one in apps.addons.images"
            .into(),
    };
    found.ok_or_else(|| invalid(format!("version: expected a major version of {all}, found {version:?}: {why}")))
}

/// Parses the size of a disk, which must be at least `least`.
pub(crate) fn storage(text: &str, least: i128) -> Result<i128, State> {
    bytes(text, least).map_err(|fault| invalid(format!("storage: {fault}")))
}

impl Wanted {
    /// Looks up a named size, which must have at least `least_memory`. Without a name the server gets the default
    /// size, and reserves only a part of that size's CPU, as an app's process does.
    pub(crate) fn new(
        image: String,
        size: Option<&String>,
        least_memory: i128,
        storage: Option<i128>,
        config: &Config,
    ) -> Result<Self, State> {
        let size = bko_apps_core::config::named_size(size, config);
        let name = size.unwrap_or(&config.default_size);
        let suits = |memory: &str| millis(memory) >= Some(least_memory);
        let Some(found) = config.sizes.get(name).filter(|found| suits(&found.memory)) else {
            let all = config.sizes.iter().filter(|(_, size)| suits(&size.memory)).map(|(name, _)| name.as_str());
            let (all, least) = (Vec::from_iter(all).join(", "), show("memory", least_memory));
            let hint = if size.is_none() { ", the installation's default; choose one with --size" } else { "" };
            let want = format!("size: expected a size with at least {least} of memory ({all})");
            return Err(invalid(format!("{want}, found {name:?}{hint}")));
        };
        let limits = Amounts::parse(&found.cpu, &found.memory).map_err(invalid)?;
        let percent = if size.is_none() { config.default_cpu_percent } else { 100 };
        let cpu = found.cpu_request.as_deref().and_then(millis).unwrap_or(limits.cpu * i128::from(percent) / 100);
        Ok(Self { image, requests: Amounts { cpu: cpu.max(1), ..limits }, limits, storage })
    }

    /// The requests and limits of one server.
    pub(crate) fn resources(&self) -> Resources {
        Resources::of(self.requests, self.limits)
    }
}

/// The requests and limits of a live container.
pub(crate) fn of_container(container: &Container) -> Option<Resources> {
    json::from_value(&json::to_value(container.resources.as_ref()?)).ok()
}
