//! Waits until the API server serves new kinds. IO: discovery.

use bko_base::object::ObjectId;
use bko_core::plan::Change;

use crate::cluster::applied::Applied;
use crate::cluster::{Cluster, RequestError, retry};

/// Waits until these definitions are established and discovery serves them
/// twice in a row: behind a load balancer, one API server learns it before another.
pub(in crate::cluster) async fn until_served(
    cluster: &Cluster,
    definitions: &[Change],
    applied: &[Applied],
) -> Result<(), RequestError> {
    let fresh = |change: &&Change| applied.iter().any(|a| a.id == change.id && a.written);
    for change in definitions.iter().filter(fresh) {
        let body = change.body.expose();
        let text = |pointer: &str| body.pointer(pointer).and_then(|v| v.as_str()).unwrap_or_default().to_owned();
        let versions = body.pointer("/spec/versions").and_then(|v| v.as_array()).into_iter().flatten();
        for version in versions.filter(|v| v["served"] == true) {
            let kind = ObjectId::new(
                &text("/spec/group"),
                version["name"].as_str().unwrap_or_default(),
                &text("/spec/names/kind"),
                None,
                &change.id.name,
            );
            serve(cluster, &kind).await?;
        }
    }
    Ok(())
}

async fn serve(cluster: &Cluster, kind: &ObjectId) -> Result<(), RequestError> {
    let (mut in_a_row, mut attempt) = (0, 0);
    while in_a_row < 2 {
        cluster.kinds.forget(kind);
        if cluster.find_resource(kind).await?.is_some() {
            in_a_row += 1;
            continue;
        }
        (in_a_row, attempt) = (0, attempt + 1);
        let request = format!("find kind {} in {}", kind.kind, kind.api_version());
        if !cluster.pause(&request, "not served yet".into(), retry::pause(attempt, None)).await? {
            return Err(RequestError::NotServed { object: Box::new(kind.clone()) });
        }
    }
    Ok(())
}
