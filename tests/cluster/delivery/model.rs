//! The simulation's API server answers as the real one does, for the kinds and the writes of delivery.

use std::sync::Arc;

use anyhow::Result;
use bko_delivery_core::api::definitions;
use bko_simulation::Kind;
use bko_simulation::traces::{self, NAMESPACE};
use bko_testkit::{Cluster, Part, Test, repetitions, test};

use bko_testkit::delivery::Delivery;

const KINDS: [Kind; 6] = [Kind::Job, Kind::CronJob, Kind::Deployment, Kind::ConfigMap, Kind::Secret, Kind::Package];

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test("model::the_model_answers_as_the_api_server_does", the_model_answers_as_the_api_server_does)
            .variant()
            .serial()
            .also_in(Part::Soak),
    ]
}

async fn the_model_answers_as_the_api_server_does(cluster: Arc<Cluster>) -> Result<()> {
    let delivery = Delivery::stopped(&cluster).await?;
    delivery.define(&definitions::installed()).await?;
    delivery.namespace(NAMESPACE).await?;
    traces::compare(delivery.client(), &KINDS, repetitions(240)).await
}
