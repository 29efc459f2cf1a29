//! `bko-install exec` through the gateway, on a machine that has only what `bko-install credentials` printed.

use anyhow::{Result, ensure};
use bko_testkit::executable::executable;
use bko_testkit::installation::{Installation, bko};
use bko_testkit::process;

use crate::farm::credentials::add_names;
use bko_testkit::workstation::Workstation;

const REPO: &str = "github.com/acme/makefile";

pub(crate) async fn a_makefile_builds_unchanged_through_the_gateway(farm: &Installation<'_>) -> Result<()> {
    let node = farm.node;
    add_names(node, REPO).await?;
    let user = Workstation::new(node.tools(), "/run/bko/exec".into()).await?;
    let credentials = process::output(bko(node, &["credentials", "--format=env"])?).await?;
    std::fs::write(user.home.join("farm.env"), credentials)?;
    let program = std::path::absolute(executable()?)?;
    let script = format!(". ~/farm.env; exec '{}' exec --repo={REPO} -- make", program.display());

    let before = farm.gateway_metric("buildkit_operator_gateway_routed_total").await?;
    user.builds_twice(|| user.shell(&script)).await?;
    let routed = farm.gateway_metric("buildkit_operator_gateway_routed_total").await? - before;
    ensure!(routed >= 6.0, "the gateway routed {routed} connections for six builds");
    ensure!(farm.inflight(REPO).await? == 0, "a build was not released");
    Ok(())
}
