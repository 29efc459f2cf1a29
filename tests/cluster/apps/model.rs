//! The simulation's API server answers as the real one does, for the kinds that apps adds to those of delivery.

use std::sync::Arc;

use anyhow::Result;
use bko_simulation::Kind;
use bko_simulation::traces::{self, NAMESPACE};
use bko_testkit::{Cluster, Part, Test, repetitions, test};
use serde_json::json;

use bko_testkit::apps::platform::Platform;

/// The controller would act on an App or a Build. The model treats a Build as a Release, and an App as any custom kind.
const KINDS: [Kind; 4] = [Kind::Release, Kind::ServiceAccount, Kind::NetworkPolicy, Kind::Ingress];

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(the_model_answers_as_the_api_server_does).variant().also_in(Part::Soak)]
}

async fn the_model_answers_as_the_api_server_does(cluster: Arc<Cluster>) -> Result<()> {
    let platform = Platform::shared(&cluster).await?;
    platform.put(&json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}})).await?;
    traces::compare(cluster.client(), &KINDS, repetitions(160)).await
}
