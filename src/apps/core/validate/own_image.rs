//! The defaults of a process that has its own image. As in Docker, its command is not rewritten, unless
//! buildpacks have built that image for it.

use super::{RELEASE, WEB, defaults, types};
use crate::api::{HealthCheck, Image, ImageConfig, Process, Resources};
use crate::config::{Config, named_size};
use crate::quantity::{Amounts, seconds};

/// The port of `web` if neither the App nor the image names one.
pub(super) const WEB_PORT: i32 = 8080;
/// The default of `healthCheck.gracePeriod`. A database may recover or convert its files for minutes.
pub(crate) const OWN_START_SECONDS: i32 = 600;
/// Many services fit on a small server, and each may still use what it would under Compose, which has no limits.
const REQUESTS: Amounts = Amounts { cpu: 25, memory: (64 << 20) * 1000 };
const LIMITS: Amounts = Amounts { cpu: 2000, memory: (2 << 30) * 1000 };

/// Gives such a process the default resources, unless it names a size or resources.
pub(super) fn with_default_resources(process: Process, config: &Config) -> Process {
    let is_sized = process.resources.is_some() || named_size(process.size.as_ref(), config).is_some();
    if !process.has_own_image() || is_sized {
        return process;
    }
    Process { resources: Some(Resources::of(REQUESTS, LIMITS)), ..process }
}

/// The process with the port and the health check of its image, and without what applies without a release.
pub(crate) fn with_image_defaults(name: &str, given: &Process, image: &Image) -> Process {
    let config = image.config.clone().unwrap_or_default();
    let port = given.port.or_else(|| (name == WEB).then(|| defaults::port(&config, &[], None).unwrap_or(WEB_PORT)));
    let ends = given.once || given.schedule.is_some() || name == RELEASE;
    let mut process = Process { port, replicas: None, autoscale: None, sleep: None, ..given.clone() };
    if given.build.is_some() && (config.buildpacks || crate::image::is_static_site(image)) {
        // The author of such an image has not chosen its port, and its server reads this variable.
        process.env.extend(port.filter(|_| !given.env.contains_key("PORT")).map(|it| ("PORT".into(), it.to_string())));
    }
    if given.build.is_some() && config.buildpacks {
        process = types::launched(name, process, image);
    }
    let health_check = if ends { None } else { health_check(&config, &process, port.is_some()) };
    Process { health_check, ..process }
}

fn health_check(config: &ImageConfig, given: &Process, has_port: bool) -> Option<HealthCheck> {
    let mut config = config.clone();
    if let Some(check) = &mut config.health_check {
        // Docker only reports a slow start, whereas here it would restart the process.
        check.grace_period.take_if(|period| seconds(Some(&*period), 0) < OWN_START_SECONDS);
    }
    let check = defaults::health_check(&config, given.health_check.clone())?;
    Some(HealthCheck { tcp: check.tcp && has_port, ..check })
}
