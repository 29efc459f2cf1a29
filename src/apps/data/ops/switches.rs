//! What the verbs say and refuse about a switch to other data. Shell.

use bko_apps_core::api::{App, Release};
use bko_apps_core::switches::{self, between};
use bko_apps_core::volume_moves;
use bko_base::error::{Code, Failure};

use crate::deploy::ops::deploy::{Deploy, Settings};
use crate::deploy::ops::limits;
use crate::ops::context::{Context, Outcome, refused};
use crate::ops::event::Event;
use crate::settings::ops::config;

/// Refuses a deploy that would switch to an add-on which it does not name.
pub(crate) async fn require_consent(ctx: &Context, deploy: &Deploy) -> Outcome {
    require_consent_on(ctx, &ctx.app().await?, deploy).await
}

/// The same for an App that has just been read.
pub(crate) async fn require_consent_on(ctx: &Context, app: &App, deploy: &Deploy) -> Outcome {
    limits::check_options(ctx, deploy)?;
    keep_restored_volumes(app, deploy)?;
    let file = deploy.settings.as_ref().map(|settings| (settings.place.as_str(), &settings.spec.bindings[..]));
    if app.spec.bindings.is_empty() && file.is_none_or(|(_, bindings)| bindings.is_empty()) {
        return Ok(());
    }
    let live = ctx.release(app.status.as_ref().and_then(|status| status.live_release)).await?;
    let live = live.as_ref().map(|live| &live.spec.bindings[..]);
    // Somebody who may deploy need not have the right to read config vars.
    let config_vars = config::list(ctx).await.map(|(_, names)| names).unwrap_or_default();
    switches::check(app, file, live, &config_vars, &deploy.switch_to).map_err(|why| Failure::new(Code::Refused, why))
}

fn keep_restored_volumes(app: &App, deploy: &Deploy) -> Outcome {
    let Some(Settings { place, spec }) = &deploy.settings else { return Ok(()) };
    volume_moves::check(app, place, spec, &deploy.switch_to).map_err(|why| Failure::new(Code::Refused, why))
}

/// What a new release switches. A rollback does so as a side effect, which its user may not expect.
pub(crate) fn events(live: Option<&Release>, new: &Release) -> Vec<Event> {
    let switches = between(live.map_or(&[][..], |live| &live.spec.bindings[..]), &new.spec.bindings);
    let event = if new.spec.rollback_to.is_some() { Event::Warning } else { Event::Step };
    let moves = switches.iter().map(|switch| event(format!("v{} moves {switch}", new.spec.number)));
    moves.chain(kept_images(new).map(Event::Warning)).collect()
}

/// Which processes a rollback has left on their present image.
fn kept_images(new: &Release) -> Option<String> {
    let names = Some(new.kept_images().join(", ")).filter(|names| !names.is_empty())?;
    Some(format!(
        "the present image stays in {names}, because it may have changed the files of a volume: to return to the older \
         image anyway, run `bko-install app rollback {} --images`",
        new.spec.rollback_to?
    ))
}

/// A change of bindings releases the latest image. If that has failed, its migration would run on the other data too.
pub(crate) fn refuse_failed_code(live: Option<&Release>, latest: Option<&Release>) -> Outcome {
    let Some((live, latest)) = live.zip(latest) else { return Ok(()) };
    if latest.spec.has_images_of(&live.spec) || latest.phase().is_under_way() {
        return Ok(());
    }
    let (live, latest) = (live.spec.number, latest.spec.number);
    Err(refused(format!(
        "v{live} is live, but switching add-ons would retry the image of v{latest}, which did not go live"
    ))
    .hint(format!("run `bko-install app rollback {live}` first")))
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::Binding;
    use serde_json::json;

    use super::*;

    #[expect(clippy::disallowed_fields, reason = "a fixture sets the image")]
    fn release(number: u32, image: &str, database: &str, phase: &str) -> Release {
        let mut release = Release::default();
        (release.spec.number, release.spec.image.reference) = (number, image.into());
        release.spec.bindings.push(Binding {
            kind: "Postgres".into(),
            name: database.into(),
            prefix: None,
            version: None,
        });
        Release { status: bko_base::json::from_value(&json!({"phase": phase})).unwrap(), ..release }
    }

    #[test]
    fn a_rollback_to_another_database_is_a_warning() {
        let (live, mut new) = (release(2, "a", "db2", "Live"), release(3, "a", "db", "Pending"));
        let said = "v3 moves DATABASE_URL from Postgres db2 to Postgres db";
        assert_eq!(events(Some(&live), &new), [Event::Step(said.into())]);
        new.spec.rollback_to = Some(1);
        assert_eq!(events(Some(&live), &new), [Event::Warning(said.into())]);
    }

    #[test]
    fn a_rollback_names_the_processes_that_keep_their_image() {
        let (live, mut new) = (release(2, "a", "db", "Live"), release(3, "a", "db", "Pending"));
        new.spec.rollback_to = Some(1);
        new.metadata.annotations =
            Some([(bko_apps_core::api::annotation::KEPT_IMAGES.to_owned(), "db,queue".to_owned())].into());
        let said = events(Some(&live), &new);
        let is_complete = |text: &str| text.contains("in db, queue,") && text.ends_with("rollback 1 --images`");
        assert!(matches!(&said[..], [Event::Warning(text)] if is_complete(text)), "{said:?}");
    }

    #[test]
    fn only_another_image_that_has_failed_stops_a_move() {
        let live = release(2, "a", "db", "Live");
        let hint = |image, phase| refuse_failed_code(Some(&live), Some(&release(3, image, "db", phase))).err()?.hint;
        assert_eq!(hint("b", "Failed").unwrap(), "run `bko-install app rollback 2` first");
        assert_eq!([hint("a", "Failed"), hint("b", "Pending")], [None, None]);
    }
}
