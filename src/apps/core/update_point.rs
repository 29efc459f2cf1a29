//! What an update writes into an App: the digests to release, and how. `app update` and the schedule both write it.
//!
//! In and out: annotations of an App and of its Releases. IO: none.

use std::collections::BTreeMap;

use bko_base::{json, printable};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube_core::ResourceExt as _;
use serde::{Deserialize, Serialize};

use crate::api::{App, Image, Reason, Release, ReleaseSpec, annotation};
use crate::image_copy::{digest, is_bundled};

/// On an App: its last [`UpdatePoint`] in JSON.
const ANNOTATION: &str = "shpyrd.io/update-point";
const FORMAT: u32 = 1;
/// On a Release that has the digests of an update: [`WITH_BACKUP`] or [`WITHOUT_BACKUP`].
const MARK: &str = "shpyrd.io/update";
const WITH_BACKUP: &str = "backup";
const WITHOUT_BACKUP: &str = "no-backup";
/// How many digests of earlier updates are remembered.
const MAX_TRIED: usize = 100;

/// An image as the settings write it, and the digest that it is to have.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct Pin {
    /// The image, usually with a tag.
    pub image: String,
    /// Such as `sha256:1a2b…`.
    pub digest: String,
}

impl Pin {
    /// The reference that names both.
    pub fn reference(&self) -> String {
        format!("{}@{}", self.image, self.digest)
    }
}

/// Asks the controller to release these digests, by process type.
pub fn pin_processes(app: &mut App, pins: &BTreeMap<String, Pin>) {
    if !pins.is_empty() {
        app.annotations_mut().insert(annotation::PINNED_IMAGES.into(), json::to_value(pins).to_string());
    }
}

/// The backup of one volume or database.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct SavedData {
    /// The `kind` of its object.
    pub kind: String,
    /// The name of its object.
    pub name: String,
    /// The name of the backup.
    pub backup: String,
}

/// The last update of an app's images, and the state before it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UpdatePoint {
    /// The release that was live before the update.
    pub before: u32,
    /// The new images of process types.
    pub processes: BTreeMap<String, Pin>,
    /// The app's own image as an update has last pinned it, which may have been an earlier update.
    pub own: Option<Pin>,
    /// The backups of an update that version 0.3.0 has made. Now the Release has them, as its restore points.
    pub backups: Vec<SavedData>,
    /// Whether the release waits for backups of the app's data.
    pub backs_up: bool,
    /// Whether the release goes on without a rehearsal.
    pub skips_rehearsal: bool,
    /// Whether the schedule has asked for it.
    pub scheduled: bool,
    /// The digests of this update and of earlier ones, which the schedule does not try again.
    pub tried: Vec<String>,
}

#[derive(Deserialize, Serialize)]
struct Stored {
    format: u32,
    #[serde(flatten)]
    point: UpdatePoint,
}

impl UpdatePoint {
    /// Reads an App's update point. An annotation that is unreadable, or of a later format, counts as none.
    pub fn of(app: &App) -> Option<Self> {
        let stored: Stored = json::from_slice(app.annotations().get(ANNOTATION)?.as_bytes()).ok()?;
        (stored.format == FORMAT).then_some(stored.point)
    }

    /// Records it on an App.
    pub fn write(&self, app: &mut App) {
        let stored = Stored { format: FORMAT, point: self.clone() };
        app.annotations_mut().insert(ANNOTATION.into(), json::to_value(&stored).to_string());
    }

    /// Adds the new digest of a process type, or of the app's own image. Returns the one that it replaces.
    pub fn add(&mut self, process: Option<String>, pin: Pin) -> Option<Pin> {
        match process {
            Some(name) => self.processes.insert(name, pin),
            None => self.own.replace(pin),
        }
    }

    /// Asks the controller for this update. With the app's own image, the caller must also stamp a deploy.
    pub fn request(&self, app: &mut App) {
        let earlier = Self::of(app).unwrap_or_default();
        if let Some(pin) = &self.own {
            app.spec.image = Some(pin.reference());
        }
        pin_processes(app, &self.processes);
        let names = self.own.iter().map(|_| "the image").chain(self.processes.keys().map(String::as_str));
        let subject = printable::line(&format!("Update {}", Vec::from_iter(names).join(", ")), 200);
        app.annotations_mut().insert(annotation::SUBJECT.into(), subject);
        let mut tried = earlier.tried;
        tried.extend(self.own.iter().chain(self.processes.values()).map(|pin| pin.digest.clone()));
        tried.drain(..tried.len().saturating_sub(MAX_TRIED));
        Self { own: self.own.clone().or(earlier.own), tried, ..self.clone() }.write(app);
    }

    /// Whether the update has made this release. If it made none, another change may have taken the number.
    pub fn has_made(&self, release: &ReleaseSpec, before: &ReleaseSpec) -> bool {
        release.number.checked_sub(1) == Some(self.before) && self.is_brought_by(release, before)
    }

    /// Whether going from `before` to this release brings the update's digests.
    fn is_brought_by(&self, release: &ReleaseSpec, before: &ReleaseSpec) -> bool {
        let runs =
            |(name, pin): (&String, &Pin)| digest(&release.image_of(name).reference) == Some(pin.digest.as_str());
        let is_own = |pin: &Pin| digest(&release.app_image().reference) == Some(pin.digest.as_str());
        before.number == self.before
            && !release.has_images_of(before)
            && self.processes.iter().all(runs)
            && (!self.processes.is_empty() || self.own.as_ref().is_some_and(is_own))
    }

    /// Marks a new release if it is this update's. So is a later one that brings the same digests, as for a config
    /// var, but it does not inherit `--no-backup`.
    pub(crate) fn mark(&self, new: &ReleaseSpec, live: &ReleaseSpec, metadata: &mut ObjectMeta) {
        let mark = match self.backs_up {
            _ if new.reason == Reason::Rollback => return,
            true if self.is_brought_by(new, live) => WITH_BACKUP,
            false if self.has_made(new, live) => WITHOUT_BACKUP,
            _ => return,
        };
        metadata.annotations.get_or_insert_default().insert(MARK.into(), mark.into());
    }
}

fn mark_of(metadata: &ObjectMeta) -> Option<&str> {
    metadata.annotations.as_ref()?.get(MARK).map(String::as_str)
}

/// Whether the Release with this metadata is that of an update.
pub fn is_update(metadata: &ObjectMeta) -> bool {
    mark_of(metadata).is_some()
}

/// Whether the Release with this metadata is that of an update that backs up the app's data.
pub fn is_backed_up(metadata: &ObjectMeta) -> bool {
    mark_of(metadata) == Some(WITH_BACKUP)
}

impl Release {
    /// Whether `app update` or the schedule has asked for its images.
    pub fn is_update(&self) -> bool {
        is_update(&self.metadata)
    }

    /// Whether it is an update that backs up the app's data.
    pub fn is_backed_up_update(&self) -> bool {
        is_backed_up(&self.metadata)
    }
}

/// An image that the live release has by a name in the settings.
#[derive(Clone, Debug, PartialEq)]
pub struct Followed {
    /// The process type. None for the app's own `image`.
    pub process: Option<String>,
    /// The image as the settings write it.
    pub image: String,
    /// The digest that runs.
    pub current: String,
    /// Why the image is never updated.
    pub skipped: Option<&'static str>,
}

impl Followed {
    fn new(process: Option<&String>, image: String, running: &Image, is_deployed: bool) -> Self {
        let skipped = if image.contains('@') {
            Some("it is pinned to a digest")
        } else if !is_deployed {
            Some("the settings name another image, which a deploy releases")
        } else {
            is_bundled(&image).then_some("it is in the bundled registry, so deploy it by a new tag")
        };
        let current = digest(&running.reference).unwrap_or_default().to_owned();
        Self { process: process.cloned(), image, current, skipped }
    }
}

/// The app's own `image`, and then the images of its processes.
pub fn followed(app: &App, live: &ReleaseSpec) -> Vec<Followed> {
    let own = own_image(app).filter(|_| live.build.is_none() && !live.has_only_process_images());
    let own = own.map(|image| Followed::new(None, image, live.app_image(), true));
    let of_processes = live.processes.iter().filter_map(|(name, process)| {
        let is_deployed = app.spec.processes.get(name).is_some_and(|wanted| wanted.image == process.image);
        Some(Followed::new(Some(name), process.image.clone()?, live.image_of(name), is_deployed))
    });
    own.into_iter().chain(of_processes).collect()
}

/// The app's own `image` as its user wrote it, without the digest that an update has added.
pub fn own_image(app: &App) -> Option<String> {
    let image = app.spec.image.clone().filter(|_| app.spec.source.is_none())?;
    let pinned = UpdatePoint::of(app).and_then(|point| point.own).filter(|pin| pin.reference() == image);
    Some(pinned.map_or(image, |pin| pin.image))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pin(digest: &str) -> Pin {
        Pin { image: "hub.example/db:1".into(), digest: digest.into() }
    }

    #[test]
    fn only_a_digest_that_an_update_has_added_is_taken_off_the_image() {
        let mut app = App::default();
        app.spec.image = Some(pin("sha256:1").reference());
        assert_eq!(own_image(&app), app.spec.image);
        UpdatePoint { own: Some(pin("sha256:1")), ..UpdatePoint::default() }.write(&mut app);
        assert_eq!(own_image(&app).unwrap(), "hub.example/db:1");
        app.spec.image = Some(pin("sha256:2").reference());
        assert_eq!(own_image(&app), app.spec.image);
    }

    #[test]
    fn a_point_belongs_to_the_next_release_if_that_has_its_digests() {
        let release = |number, digest: &str| {
            let resolved = json!({"db": {"pinned": {"image": {"reference": format!("hub.example/db@{digest}")}}}});
            ReleaseSpec { number, resolved: json::from_value(&resolved).unwrap(), ..ReleaseSpec::default() }
        };
        let processes = [("db".to_owned(), pin("sha256:2"))].into();
        let (point, before) = (UpdatePoint { before: 4, processes, ..UpdatePoint::default() }, release(4, "sha256:1"));
        let all = [release(5, "sha256:2"), release(6, "sha256:2"), release(5, "sha256:1"), release(5, "sha256:3")];
        assert_eq!(all.map(|release| point.has_made(&release, &before)), [true, false, false, false]);
    }

    #[test]
    fn a_point_of_a_later_format_is_not_used() {
        let mut app = App::default();
        app.annotations_mut().insert(ANNOTATION.into(), r#"{"format": 2, "before": 4}"#.into());
        assert_eq!(UpdatePoint::of(&app), None);
    }
}
