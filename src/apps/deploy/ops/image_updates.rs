//! `app update`: finds the image tags that have moved, and asks the controller to release their new digests. Shell.
//!
//! The caller reads the [`Plan`], and sends back the digests that it has seen. So a tag that moves again in between
//! changes nothing. The controller rehearses the release, backs up the data and rolls it out.

mod tags;

use bko_apps_core::api::{App, Release, ReleaseSpec, annotation};
use bko_apps_core::update_point::{self, Pin, UpdatePoint};
use bko_base::printable;
use bko_registry::Digest;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use self::tags::ImageState;
use super::change::Change;
use super::deploy::Deploy;
use super::follow::Goal;
use super::order::Submitted;
use crate::data::ops::backups::update_backups::{self, DataName};
use crate::data::ops::switches;
use crate::ops::context::{Context, Outcome, refused, usage};
use crate::repositories::ops::credentials::Asker;

/// What an update would do.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "UpdatePlan")]
pub(crate) struct Plan {
    /// The live release.
    pub(crate) release: u32,
    /// The app's own `image`, and the images of its processes.
    pub(crate) images: Vec<ImageState>,
    /// The new digests of the tags that have moved, as `updateImages` takes them.
    #[serde(default)]
    pub(crate) updates: Vec<NewDigest>,
    /// The volumes and databases that are backed up first.
    pub(crate) data: Vec<DataName>,
    /// The data that is not backed up, in sentences.
    pub(crate) warnings: Vec<String>,
}

/// The digests to release.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "ImageUpdate")]
pub(crate) struct Update {
    /// The release that must still be live.
    pub(crate) release: u32,
    /// The images that get another digest.
    pub(crate) images: Vec<NewDigest>,
    /// Whether the volumes and databases are neither backed up nor rehearsed. No rollback can then return the data.
    #[serde(default)]
    pub(crate) no_backup: bool,
    /// Whether the new images are not tried on a copy of the data first.
    #[serde(default)]
    pub(crate) no_rehearsal: bool,
    /// A note for the release.
    pub(crate) note: Option<String>,
}

/// The new digest of one image.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewDigest {
    /// The process type. Absent for the app's own `image`.
    pub(crate) process: Option<String>,
    /// The image as the settings write it.
    pub(crate) image: String,
    /// Such as `sha256:1a2b…`.
    pub(crate) digest: String,
}

/// The new digests of the images whose tags have moved.
pub(crate) fn new_digests(images: &[ImageState]) -> Vec<NewDigest> {
    let one = |state: &ImageState| {
        let digest = state.latest.clone().filter(|_| state.moved)?;
        Some(NewDigest { process: state.process.clone(), image: state.image.clone(), digest })
    };
    images.iter().filter_map(one).collect()
}

/// The App and its live release.
async fn live(ctx: &Context) -> Outcome<(App, ReleaseSpec)> {
    let app = ctx.app().await?;
    let live: Option<Release> = ctx.release(app.status.as_ref().and_then(|status| status.live_release)).await?;
    let live = live.ok_or_else(|| refused("the app has no live release").hint("run `bko-install app deploy`"))?;
    Ok((app, live.spec))
}

/// Asks the registries for the digests that the tags name now.
pub(crate) async fn plan(ctx: &Context, asker: Asker) -> Outcome<Plan> {
    let (app, live) = live(ctx).await?;
    let images = Box::pin(tags::look_up(ctx, &app, &live, asker)).await?;
    let (data, warnings) = update_backups::covered(ctx, &app, &live).await?;
    Ok(Plan { release: live.number, updates: new_digests(&images), images, data, warnings })
}

/// Refuses an update unless `release` is both live and the one that a new release takes its content from.
fn require_rest(app: &App, release: u32) -> Outcome {
    let status = app.status.clone().unwrap_or_default();
    let (live, latest) = (status.live_release.unwrap_or(0), status.base_release().unwrap_or(0));
    if live != release {
        let failure = refused(format!("v{live} has replaced v{release} as the live release, so nothing was updated"));
        return Err(failure.hint("run `bko-install app update` again"));
    }
    if latest != live {
        let hint = format!("wait for v{latest}; if it has failed, run `bko-install app rollback {live}` first");
        return Err(
            refused(format!("v{live} is live, but an update would include the changes of v{latest}")).hint(hint)
        );
    }
    Ok(())
}

/// Writes the digests into the App. From there on, the update needs no client.
pub(crate) async fn submit(ctx: &Context, update: Update) -> Outcome<Submitted> {
    let ctx = &ctx.acting_as_caller().await;
    let (app, live) = live(ctx).await?;
    let point = checked(&app, &live, &update.images)?;
    let point = UpdatePoint { backs_up: !update.no_backup, skips_rehearsal: update.no_rehearsal, ..point };
    require_rest(&app, update.release)?;
    if point.backs_up {
        update_backups::require_location(ctx, &app, &live).await?;
    }
    // Only a deploy resolves the app's own image again, also to a digest that a rollback has left in the settings.
    let goal = match point.own {
        Some(_) => {
            switches::require_consent(ctx, &Deploy::default()).await?;
            Goal::stamped(annotation::DEPLOYED_AT, String::new())
        }
        None => Goal::default(),
    };
    let change = Change::new(goal, move |app| {
        require_rest(app, point.before)?;
        point.request(app);
        Ok(())
    });
    let request = change.submit(ctx, update.note).await?;
    Ok(Submitted { handle: request.handle(), request: request.token, version: None })
}

/// The update, if each of its images is one whose tag the app follows.
fn checked(app: &App, live: &ReleaseSpec, images: &[NewDigest]) -> Outcome<UpdatePoint> {
    if images.is_empty() {
        return Err(usage("images: expected at least one image"));
    }
    let known = update_point::followed(app, live);
    let mut point = UpdatePoint { before: live.number, ..UpdatePoint::default() };
    for NewDigest { process, image, digest } in images {
        let shown = printable::line(image, 200);
        let Some(state) = known.iter().find(|one| one.process == *process && one.image == *image) else {
            let failure = refused(format!("images: v{} does not run \"{shown}\" in that process", live.number));
            return Err(failure.hint("list the images with `bko-install app update --check`"));
        };
        if let Some(why) = &state.skipped {
            return Err(refused(format!("images: \"{shown}\" cannot be updated: {why}")));
        }
        if digest.parse::<Digest>().is_err() || *digest == state.current {
            return Err(usage(format!("images: expected a new digest for \"{shown}\", as sha256: and 64 hex digits")));
        }
        if point.add(process.clone(), Pin { image: image.clone(), digest: digest.clone() }).is_some() {
            return Err(usage(format!("images: \"{shown}\" is listed twice for one process")));
        }
    }
    Ok(point)
}

#[cfg(test)]
mod tests {
    use bko_base::json::{from_slice, from_value};
    use kube::ResourceExt as _;
    use serde_json::{Value, json};

    use super::*;

    fn sha256(digit: &str) -> String {
        format!("sha256:{}", digit.repeat(64))
    }

    /// `web` runs the app's image. `db` follows a tag, `cache` is pinned, and the settings of `mail` have changed.
    fn stack() -> (App, ReleaseSpec) {
        let pinned = format!("hub.example/cache@{}", sha256("1"));
        let processes = |mail: &str| json!({"web": {}, "db": {"image": "hub.example/db:1"}, "cache": {"image": pinned}, "mail": {"image": mail}});
        let spec = json!({"image": "hub.example/web:1", "processes": processes("hub.example/mail:2")});
        let status = json!({"liveRelease": 3, "latestRelease": 3});
        let image = json!({"reference": format!("hub.example/any@{}", sha256("1"))});
        let resolved = ["db", "cache", "mail"].map(|name| (name.to_owned(), json!({"pinned": {"image": image}})));
        let live = ReleaseSpec {
            number: 3,
            image: from_value(&image).unwrap(),
            processes: from_value(&processes("hub.example/mail:1")).unwrap(),
            resolved: from_value(&Value::from_iter(resolved)).unwrap(),
            ..ReleaseSpec::default()
        };
        (from_value(&json!({"metadata": {}, "spec": spec, "status": status})).unwrap(), live)
    }

    fn new(process: Option<&str>, image: &str, digest: &str) -> NewDigest {
        NewDigest { process: process.map(Into::into), image: format!("hub.example/{image}"), digest: digest.into() }
    }

    #[test]
    fn an_update_writes_exactly_its_digests_and_keeps_following_the_tags() {
        let ((mut app, live), digest) = (stack(), sha256("2"));
        let point = checked(&app, &live, &[new(None, "web:1", &digest), new(Some("db"), "db:1", &digest)]).unwrap();
        point.request(&mut app);
        let pins: Value = from_slice(app.annotations()[annotation::PINNED_IMAGES].as_bytes()).unwrap();
        assert_eq!([&pins["db"]["image"], &pins["db"]["digest"]], ["hub.example/db:1", digest.as_str()]);
        assert_eq!(app.spec.image, Some(format!("hub.example/web:1@{digest}")));
        let point = checked(&app, &live, &[new(Some("db"), "db:1", &sha256("3"))]).unwrap();
        point.request(&mut app);
        assert_eq!(update_point::followed(&app, &live)[0].image, "hub.example/web:1");
    }

    #[test]
    fn what_the_controller_would_ignore_is_refused() {
        let ((app, live), digest) = (stack(), sha256("2"));
        let db = |digest: &str| new(Some("db"), "db:1", digest);
        for (images, words) in [
            (vec![], "at least one"),
            (vec![new(Some("db"), "db:2", &digest)], "does not run"),
            (vec![new(Some("mail"), "mail:1", &digest)], "the settings name another image"),
            (vec![new(Some("cache"), &format!("cache@{}", sha256("1")), &digest)], "pinned to a digest"),
            (vec![db("latest")], "expected a new digest"),
            (vec![db(&sha256("1"))], "expected a new digest"),
            (vec![db(&digest), db(&digest)], "twice"),
        ] {
            let said = checked(&app, &live, &images).unwrap_err().into_problem().error;
            assert!(said.contains(words), "{said}");
        }
    }

    #[test]
    fn an_update_needs_the_release_that_was_shown_to_be_live_and_the_latest() {
        let (mut app, _) = stack();
        assert!(require_rest(&app, 3).is_ok() && require_rest(&app, 2).is_err());
        app.status.as_mut().unwrap().latest_release = Some(4);
        assert!(require_rest(&app, 3).unwrap_err().hint.unwrap().contains("app rollback 3"));
    }
}
