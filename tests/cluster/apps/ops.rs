//! The operations as a server calls them: in a task, with no command line.

use std::sync::{Arc, Mutex};

use anyhow::{Result, anyhow, ensure};
use bko_apps::deploy::ops::change::Change;
use bko_apps::deploy::ops::deploy::Deploy;
use bko_apps::deploy::ops::rollback::Rollback;
use bko_apps::ops::{Context, Event, Outcome};
use bko_apps::projects::ops::{inspect, lifecycle};
use bko_apps::settings::ops::config;
use bko_apps_core::rollback::ConfigChoice;
use bko_testkit::{Cluster, Test, test};

use bko_testkit::apps::project::Project;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(an_app_is_released_and_rolled_back_without_a_command_line)]
}

async fn an_app_is_released_and_rolled_back_without_a_command_line(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::named(&cluster, "ops").await?;
    project.platform.publish_config().await?;
    let (image, events) = (project.image("1").await?, Arc::new(Mutex::new(Vec::new())));
    let (client, sink) = (cluster.client(), events.clone());
    let task = tokio::spawn(async move {
        let ctx = Context::new(client, "ops", move |event| sink.lock().unwrap().push(event))?;
        let ctx = &ctx.acting_as(Some("ada".into()));
        let created = lifecycle::create(ctx, true).await?;
        let deploy = Change::deploy(Deploy { image: Some(image), ..Deploy::default() }, Some(ctx.config().await?));
        let deployed = live_after(ctx, deploy).await?;
        let long = |count: u8, bytes| {
            config::Changes::from_iter((0..count).map(|at| (format!("V{at}"), Some("x".repeat(bytes)))))
        };
        for (changes, limit) in [(long(1, 300_000), "V0 is larger than 128 KiB"), (long(9, 120_000), "exceed 1 MiB")] {
            let refusal = config::write(ctx, &changes, None, None).await.err().and_then(|failure| failure.error);
            assert!(refusal.is_some_and(|error| error.to_string().contains(limit)), "{limit}");
        }
        let (_, change) = config::write(ctx, &[("A".into(), Some("1".into()))].into(), None, None).await?;
        let configured = live_after(ctx, change).await?;
        let refusal = Change::rollback(ctx, Rollback::default()).await.err().and_then(|failure| failure.error);
        assert!(refusal.is_some_and(|error| error.to_string().ends_with("these config vars: A")));
        let back =
            Change::rollback(ctx, Rollback { config: Some(ConfigChoice::Restore), ..Rollback::default() }).await?;
        let live = [deployed, configured, live_after(ctx, back).await?];
        Outcome::Ok((created, live, inspect::releases(ctx).await?))
    });
    let (created, live, releases) = task.await?.map_err(|failure| anyhow!("{failure:?}"))?;
    ensure!(created.is_new && live == [Some(1), Some(2), Some(3)], "{created:?}, {live:?}");

    let specs = releases.iter().map(|release| &release.spec);
    let history = Vec::from_iter(specs.map(|spec| (spec.number, spec.rollback_to, spec.actor.as_deref())));
    ensure!(history == [(3, Some(1), Some("ada")), (2, None, Some("ada")), (1, None, Some("ada"))], "{history:?}");
    let events = events.lock().unwrap();
    let is_audience = |event: &&Event| {
        [" can open ops", "ops cannot be reached from outside the cluster"]
            .iter()
            .any(|words| event.to_string().contains(words))
    };
    ensure!(events.iter().filter(is_audience).count() == 1, "only the first deploy says who: {events:?}");
    let added = Event::TypesAdded { release: 1, names: vec!["web".into()] };
    let ready = Event::Ready { process: "web".into(), ready: 1, desired: 1, only_new: true };
    ensure!(events.iter().skip_while(|event| **event != added).any(|event| *event == ready), "{events:?}");
    Ok(())
}

/// The live release, if the change has ended well.
async fn live_after(ctx: &Context, change: Change) -> Outcome<Option<u32>> {
    let report = change.submit(ctx, None).await?.follow(drop).await?;
    Ok(report.info.status.live_release.filter(|_| report.problem.is_none()))
}
