//! Moves the images in the values to `images.registry`. Pure.

use bko_base::fault::Fault;
use bko_base::value::Type;
use bko_base::value::syntax::relocated;
use serde_json::{Map, Value};

use super::{Layers, Source};
use crate::profile::REGISTRY;

/// The switch for maps of images. Version 0.2.0 did not move them, so a mirror of that time may lack them.
const MIRROR_MAPS: &str = "images.mirrorAddons";

impl Layers<'_> {
    /// Moves every image that the user has not named, if there is a mirror.
    pub(super) fn relocate(&mut self) {
        let registry = self.values.get(REGISTRY).and_then(Value::as_str).unwrap_or_default().to_owned();
        if registry.is_empty() {
            return;
        }
        let moves_maps = self.values.get(MIRROR_MAPS) != Some(&Value::Bool(false));
        let mut moved = Vec::new();
        for (name, entry) in &self.values.entries {
            match &entry.value {
                Value::String(image) if entry.spec.kind == Type::Image => {
                    let is_named = self.values.overrides.get(name).is_some_and(|named| named != "");
                    if !image.is_empty() && !is_named {
                        moved.push((name.clone(), Value::from(relocated(image, &registry))));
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
                entry.value = value;
            }
        }
        self.warn_of_unmoved_maps();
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
