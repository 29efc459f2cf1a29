//! The builds that match a filter: a page of them, or all as a file. IO: the history and the clock.
#![expect(clippy::disallowed_methods, reason = "`hours` counts back from now")]

use axum::response::Response;
use bko_api::need::PLATFORM_VIEWER;
use bko_api::{Call, Download, Lines, Operation, Outcome, Problem};
use bko_farm_history_core::answer::{BuildList, BuildRow};
use bko_farm_history_core::question::{Builds, MOST_BUILDS, Question};
use bko_farm_history_core::report::Status;
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use jiff::{SignedDuration, Timestamp};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::backend::State;
use crate::{csv, download};

#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Filter {
    /// Words that must all be in the project, branch, target, commit, caller, deployer or error, in any case.
    q: Option<String>,
    /// With this status alone.
    status: Option<Status>,
    /// Of the project with this key.
    project: Option<String>,
    /// Whose commit begins so.
    commit: Option<String>,
    /// Whose deployer, or whose caller's provider or subject, has this text.
    who: Option<String>,
    /// That began within so many hours before now.
    hours: Option<u16>,
    /// That began at this time or later, in RFC 3339.
    #[schemars(with = "Option<String>")]
    since: Option<Timestamp>,
    /// That began before this time.
    #[schemars(with = "Option<String>")]
    until: Option<Timestamp>,
    /// `started`, `duration`, `hit` or `saved`, with `-` to descend. The default is `-started`.
    sort: Option<String>,
    /// The `next` of the page before.
    after: Option<String>,
}

impl Filter {
    fn question(self, now: Timestamp) -> Builds {
        let Self { q, status, project, commit, who, hours, since, until, sort, after } = self;
        let since = since.max(hours.and_then(|hours| now.checked_sub(SignedDuration::from_hours(hours.into())).ok()));
        Builds { q: q.unwrap_or_default(), status, project, commit, who, since, until, sort, after, limit: None }
    }
}

pub(crate) const LIST_FARM_BUILDS: Operation<Filter, (), BuildList> =
    Operation::get("/api/farm/builds", "listFarmBuilds", PLATFORM_VIEWER)
        .summary("Lists the farm's builds, 100 on a page.");
pub(crate) const EXPORT_FARM_BUILDS: Operation<Filter, (), Download> =
    Operation::get("/api/farm/builds.csv", "exportFarmBuilds", PLATFORM_VIEWER)
        .summary("Returns all matching builds as CSV.");
pub(crate) const STREAM_FARM_BUILDS: Operation<Filter, (), Lines<BuildRow>> =
    Operation::get("/api/farm/builds.ndjson", "streamFarmBuilds", PLATFORM_VIEWER)
        .summary("Returns all matching builds, one per line.");

pub(crate) async fn list(call: Call, filter: Filter) -> Outcome<BuildList> {
    let question = filter.question(Timestamp::now());
    call.state::<State>()?.ask(Question::Builds(question)).await
}

pub(crate) async fn as_csv(call: Call, filter: Filter) -> Outcome<Response> {
    let parts = all(&call, filter)?.enumerate().map(|(at, rows)| {
        let head = if at == 0 { csv::HEAD } else { "" };
        Ok(rows?.iter().fold(head.to_owned(), |text, row| text + &csv::line(row)))
    });
    download::answer(csv::MEDIA, "builds.csv", parts).await
}

pub(crate) async fn as_lines(call: Call, filter: Filter) -> Outcome<Response> {
    download::answer(download::NDJSON, "builds.ndjson", all(&call, filter)?.map_ok(|rows| download::json_lines(&rows)))
        .await
}

fn all(call: &Call, filter: Filter) -> Outcome<impl Stream<Item = Outcome<Vec<BuildRow>>> + use<>> {
    let first = Builds { limit: Some(MOST_BUILDS), ..filter.question(Timestamp::now()) };
    Ok(stream::try_unfold(Some((call.state::<State>()?, first)), |next| async move {
        let Some((state, question)) = next else { return Ok::<_, Problem>(None) };
        let BuildList { rows, next, .. } = state.ask(Question::Builds(question.clone())).await?;
        Ok(Some((rows, next.map(|after| (state, Builds { after: Some(after), ..question })))))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::at;

    #[test]
    fn of_two_beginnings_the_later_holds() {
        let since = |hours, since| Filter { hours, since, ..Filter::default() }.question(at(7200)).since;
        assert_eq!([since(Some(1), Some(at(0))), since(Some(1), Some(at(4000)))], [Some(at(3600)), Some(at(4000))]);
        assert_eq!(since(None, None), None);
    }
}
