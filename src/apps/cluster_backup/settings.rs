//! The settings of apps as the installation renders them. In a restore, their ConfigMap may not exist yet. IO: none.

use anyhow::{Context as _, Result, anyhow};
use bko_apps_core::config::{CONFIG_KEY, CONFIG_MAP, Config};
use bko_backup_cluster::Installation;

pub(super) fn config(installation: &Installation) -> Result<Config> {
    let mut maps =
        installation.rendered.objects.iter().filter(|it| it.id.kind == "ConfigMap" && it.id.name == CONFIG_MAP);
    let text = maps.find_map(|map| map.body["data"][CONFIG_KEY].as_str()).context("the installation has no apps")?;
    text.parse().map_err(|fault| anyhow!("{fault}"))
}
