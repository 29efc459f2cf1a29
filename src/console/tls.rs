//! The check that a running console is not replaced by one that cannot verify its managed database, since nobody could
//! sign in then. IO: the API server, and that database.

use bko_core::manifest::Rendered;
use bko_core::preflight::{Check, Finding};
use bko_engine::cluster::Cluster;

use super::database::NAMESPACE;
use super::tunnel;

const TLS: Check = Check::new(168, "database-tls");

/// A failure, if the URL has no `sslmode` and a login with the default fails.
pub(super) async fn check(cluster: &Cluster, rendered: &Rendered) -> Option<Finding> {
    let secret = &rendered.expected.iter().find(|it| it.namespace == NAMESPACE && it.key == "url")?.name;
    let client = cluster.client();
    tunnel::mounted(&client).await.ok()??;
    // The installer reports a missing Secret, and the console an invalid URL.
    let reached = tunnel::reach(&client, secret).await.ok()?;
    let problem = reached.database.try_default_tls().await.err()?;
    let unreachable = "if only the cluster can reach the database, write the sslmode that it needs into the URL";
    Some(TLS.fail(
        format!("the URL in Secret {NAMESPACE}/{secret} has no sslmode, and {}", problem.error),
        problem.hint.map_or(unreachable.to_owned(), |hint| format!("{hint}; {unreachable}")),
    ))
}
