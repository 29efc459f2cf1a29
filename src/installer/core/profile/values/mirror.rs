//! Moves the images in the values to `images.registry`. Pure.

use bko_base::fault::Fault;
use bko_base::value::Type;
use bko_base::value::syntax::relocated;
use serde_json::{Map, Value};

use super::{Layers, Source, Values};
use crate::profile::own::COMPONENTS;
use crate::profile::{MIRROR_ALL, REGISTRY};

/// The switch for maps of images. Version 0.2.0 did not move them, so a mirror of that time may lack them.
const MIRROR_MAPS: &str = "images.mirrorAddons";

impl Values {
    /// `images.registry`, if it is set.
    pub(crate) fn mirror(&self) -> Option<&str> {
        self.get(REGISTRY)?.as_str().filter(|registry| !registry.is_empty())
    }

    /// An image's name in the mirror, if there is one. Docker Hub keeps `nginx` as `library/nginx`, and so does a copy.
    pub(crate) fn in_mirror(&self, image: &str) -> String {
        let Some(registry) = self.mirror().filter(|registry| relocated(image, registry) != image) else {
            return image.to_owned();
        };
        let on_hub = ["docker.io/", "index.docker.io/"].iter().find_map(|host| image.strip_prefix(host));
        match on_hub.unwrap_or(image) {
            short if !short.contains('/') => relocated(&format!("library/{short}"), registry),
            _ => relocated(image, registry),
        }
    }

    /// Whether the images of own components move wherever they are named.
    pub(crate) fn mirrors_all_images(&self) -> bool {
        self.get(MIRROR_ALL) == Some(&Value::Bool(true))
    }

    /// Each image of a value that has moved: the value's name, its owner, and the image as it was.
    pub(crate) fn moved_images(&self) -> impl Iterator<Item = (&str, &str, &str)> {
        self.moved
            .iter()
            .filter_map(|(name, image)| Some((name.as_str(), self.entries.get(name)?.owner.as_str(), image.as_str())))
    }
}

impl Layers<'_> {
    /// Moves every image that the user has not named, if there is a mirror.
    pub(super) fn relocate(&mut self) {
        let Some(registry) = self.values.mirror().map(str::to_owned) else {
            return self.forget_earlier_mirroring();
        };
        let moves_maps = self.values.get(MIRROR_MAPS) != Some(&Value::Bool(false));
        let mut moved = Vec::new();
        for (name, entry) in &self.values.entries {
            match &entry.value {
                Value::String(image) if entry.spec.kind == Type::Image => {
                    let is_named = self.values.overrides.get(name).is_some_and(|named| named != "");
                    if !image.is_empty() && !is_named {
                        let is_own = name.starts_with(COMPONENTS) && self.values.mirrors_all_images();
                        let copy = if is_own { self.values.in_mirror(image) } else { relocated(image, &registry) };
                        moved.push((name.clone(), Value::from(copy)));
                    }
                }
                Value::Object(images) if moves_maps && entry.spec.items == Some(Type::Image) => {
                    let known = [entry.spec.default.clone(), self.base_of(name).0];
                    moved.push((name.clone(), relocated_map(images, &known, &registry)));
                }
                _ => {}
            }
        }
        for (name, value) in moved {
            if let Some(entry) = self.values.entries.get_mut(&name) {
                let before = std::mem::replace(&mut entry.value, value);
                let changed = texts(&before).zip(texts(&entry.value)).filter(|(old, new)| old != new);
                self.values.moved.extend(changed.map(|(old, _)| (name.clone(), old.to_owned())));
            }
        }
        self.warn_of_unmoved_maps();
    }

    /// An installation without a mirror has no reason to keep the earlier default of [`MIRROR_ALL`].
    fn forget_earlier_mirroring(&mut self) {
        if let Some(entry) = self.values.entries.get_mut(MIRROR_ALL).filter(|it| it.source == Source::EarlierDefault) {
            (entry.value, entry.source) = (Value::Bool(true), Source::Default);
            self.values.defaults.remove(MIRROR_ALL);
        }
    }

    /// Warns until the user has set the switch either way.
    fn warn_of_unmoved_maps(&mut self) {
        if self.values.entries.get(MIRROR_MAPS).is_some_and(|switch| switch.source == Source::EarlierDefault) {
            let message = format!(
                "add-ons are not pulled from this registry; copy the images that `bko-install images list` prints, \
                 and then use --set {MIRROR_MAPS}=true, which restarts every add-on once; setting it to false \
                 silences this warning"
            );
            self.values.warnings.push(Fault::of(REGISTRY, message));
        }
    }
}

/// The text of a value, or the texts of a map.
fn texts(value: &Value) -> impl Iterator<Item = &str> {
    value.as_object().into_iter().flat_map(Map::values).chain([value]).filter_map(Value::as_str)
}

/// Moves the entries whose repository occurs in one of the `known` maps.
///
/// An override of one entry is recorded as a whole map, with the default tags of that time. So only the repository
/// shows, in every later version too, whether the user has chosen another source.
fn relocated_map(images: &Map<String, Value>, known: &[Value], registry: &str) -> Value {
    let known = known.iter().filter_map(Value::as_object).flat_map(Map::values).filter_map(Value::as_str);
    let repositories: Vec<&str> = known.map(repository).collect();
    let moved = |entry: &Value| match entry.as_str() {
        Some(image) if !image.is_empty() && repositories.contains(&repository(image)) => {
            Value::from(relocated(image, registry))
        }
        _ => entry.clone(),
    };
    Value::Object(images.iter().map(|(key, entry)| (key.clone(), moved(entry))).collect())
}

/// An image reference without its tag and digest.
fn repository(image: &str) -> &str {
    let tagged = image.split_once('@').map_or(image, |(tagged, _)| tagged);
    tagged.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).map_or(tagged, |(repository, _)| repository)
}
