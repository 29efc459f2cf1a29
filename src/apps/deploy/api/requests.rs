//! The endpoint that streams the progress of a change. Any replica can serve it, since none keeps state for a client.

use std::time::Duration;

use axum::response::Response;
use bko_api::need::VIEWER;
use bko_api::{Call, Endpoint, Lines, Operation};

use crate::api::feed::{Feed, feeding};
use crate::api::stream::Item;
use crate::deploy::ops::follow::Request;
use crate::ops::Outcome;
use crate::projects::api::projects::release_filter;

pub(crate) const FOLLOW_REQUEST: Operation<(), (), Lines<Item>> =
    Operation::get("/api/projects/{project}/requests/{handle}", "followRequest", VIEWER)
        .summary("Streams the progress of a change, and its report.");

pub(crate) fn endpoints() -> Vec<Endpoint> {
    vec![FOLLOW_REQUEST.stream_encoded(request)]
}

async fn request(call: Call) -> Outcome<Response> {
    let feed = Feed::of(&call, true);
    let (mut request, sink) = (Request::resume(&feeding(&call, &feed).await?, call.parameter("handle"))?, feed.clone());
    let shown_release = release_filter(&call);
    let work = async move {
        let mut report = request.follow(|advice| sink.push(Item::Advice(advice))).await?;
        report.info.live = report.info.live.map(shown_release);
        sink.push(Item::Report(Box::new(report)));
        Ok(())
    };
    feed.answer(work, Duration::ZERO).await
}
