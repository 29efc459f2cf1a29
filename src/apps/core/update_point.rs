//! What `app update` writes into an App: the digests to release, and the backups to which a rollback can return.
//!
//! In and out: annotations of an App. IO: none.

use std::collections::BTreeMap;

use bko_base::json;
use kube_core::ResourceExt as _;
use serde::{Deserialize, Serialize};

use crate::api::{App, ReleaseSpec, annotation};
use crate::image_copy::digest;

/// On an App: its last [`UpdatePoint`] in JSON.
const ANNOTATION: &str = "shpyrd.io/update-point";
const FORMAT: u32 = 1;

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
    /// The backups that were taken for the update.
    pub backups: Vec<SavedData>,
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

    /// Whether the update has made this release. If it made none, another change may have taken the number.
    pub fn has_made(&self, release: &ReleaseSpec, before: &ReleaseSpec) -> bool {
        let runs =
            |(name, pin): (&String, &Pin)| digest(&release.image_of(name).reference) == Some(pin.digest.as_str());
        let is_own = |pin: &Pin| digest(&release.app_image().reference) == Some(pin.digest.as_str());
        (before.number, release.number.checked_sub(1)) == (self.before, Some(self.before))
            && !release.has_images_of(before)
            && self.processes.iter().all(runs)
            && (!self.processes.is_empty() || self.own.as_ref().is_some_and(is_own))
    }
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
