//! What the files of an earlier export say about its installation, and what a new export would drop from it.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::document;
use bko_base::names::COMPONENT_LABEL;
use bko_base::object::{BOOTSTRAP, Live, Object, ObjectId};
use serde_json::Value;

use super::{Recipe, immutable};
use crate::bundle::Bundle;
use crate::manifest::STORED_PROFILE;
use crate::plan::PruneGuard;
use crate::profile;

/// Components whose objects are named by their content, so that they come and go with ordinary changes.
const RENAMED: [&str; 2] = [BOOTSTRAP.1, STORED_PROFILE];

/// The defaults that the installation of an export keeps. `texts` are its files.
pub fn kept_defaults(bundle: &Bundle, texts: impl Iterator<Item = String>) -> BTreeMap<String, Value> {
    Earlier::read(texts).kept_defaults(bundle)
}

/// The content of an earlier export.
#[derive(Debug, Default)]
pub struct Earlier {
    recipes: Vec<Recipe>,
    has_damaged_recipe: bool,
    /// The component of each object, except those of [`RENAMED`].
    objects: BTreeMap<ObjectId, String>,
    /// The bodies of the objects that have immutable fields.
    bodies: BTreeMap<ObjectId, Value>,
}

/// Why the profile and values of an earlier export cannot be used.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecipeError {
    /// Its file was edited, or has a merge conflict.
    #[error("ConfigMap bko-install-export, which has the profile and values, cannot be read")]
    Damaged,
    /// The folder has files of more than one export.
    #[error("there are several exports with different profiles or values")]
    Several,
}

/// What a new export no longer has.
#[derive(Debug, Default)]
pub struct Dropped {
    /// The number of dropped objects, by component.
    pub components: BTreeMap<String, usize>,
    /// The reasons why dropping them needs consent.
    pub guards: Vec<String>,
}

impl Earlier {
    /// Reads the texts of an export's files, in any format.
    pub fn read(texts: impl Iterator<Item = String>) -> Self {
        let mut earlier = Self::default();
        for text in texts {
            let known_recipes = earlier.recipes.len();
            for document in document::parse("", &text).0 {
                earlier.add(&document.value);
            }
            earlier.has_damaged_recipe |= text.contains(Recipe::LABEL) && earlier.recipes.len() == known_recipes;
        }
        earlier.recipes.dedup();
        earlier
    }

    fn add(&mut self, object: &Value) {
        self.recipes.extend(Recipe::of(object));
        let component = Live(object).label(COMPONENT_LABEL).filter(|component| !RENAMED.contains(component));
        if let (Ok(id), Some(component)) = (ObjectId::of(object), component) {
            if !immutable::fields(&id, object).is_empty() {
                self.bodies.insert(id.clone(), object.clone());
            }
            self.objects.insert(id, component.to_owned());
        }
    }

    /// Whether it has any object of an installation.
    pub fn has_objects(&self) -> bool {
        !self.objects.is_empty()
    }

    /// Its profile and values. The first releases did not record them.
    ///
    /// # Errors
    /// See [`RecipeError`].
    pub fn recipe(&self) -> Result<Option<&Recipe>, RecipeError> {
        if self.has_damaged_recipe {
            Err(RecipeError::Damaged)
        } else if self.recipes.len() > 1 {
            Err(RecipeError::Several)
        } else {
            Ok(self.recipes.first())
        }
    }

    /// The defaults that its installation keeps.
    pub fn kept_defaults(&self, bundle: &Bundle) -> BTreeMap<String, Value> {
        let recorded = self.recipes.iter().flat_map(|recipe| recipe.settings.defaults.clone()).collect();
        profile::kept_defaults(bundle, &recorded, |component| self.objects.values().any(|name| name == component))
    }

    /// A line for each object of a new export that changes an immutable field of this one.
    pub fn immutable_changes<'a>(&self, wanted: impl IntoIterator<Item = &'a Object>) -> Vec<String> {
        let bodies: BTreeMap<_, _> = self.bodies.iter().map(|(id, body)| (id.to_ref(), body)).collect();
        wanted.into_iter().filter_map(|object| immutable::change(bodies.get(&object.id.to_ref())?, object)).collect()
    }

    /// Compares it with the objects of a new export. The guards are those of the installer, but with no cluster to
    /// look at, every namespace and definition is assumed to have content.
    pub fn dropped_by(&self, wanted: &[Object]) -> Dropped {
        let kept: BTreeSet<_> = wanted.iter().map(|object| object.id.to_ref()).collect();
        let used_namespaces: BTreeSet<_> = wanted.iter().filter_map(|object| object.id.namespace.as_ref()).collect();
        let mut dropped = Dropped::default();
        for (id, component) in self.objects.iter().filter(|(id, _)| !kept.contains(&id.to_ref())) {
            *dropped.components.entry(component.clone()).or_default() += 1;
            let may_hold_data = match id.kind.as_str() {
                "Namespace" => !used_namespaces.contains(&id.name),
                "CustomResourceDefinition" | "PersistentVolumeClaim" => true,
                _ => false,
            };
            if may_hold_data {
                dropped.guards.push(format!("{id} may contain data"));
            }
        }
        let share = PruneGuard::of_share(dropped.components.values().sum(), self.objects.len());
        dropped.guards.extend(share.map(|guard| guard.to_string()));
        dropped
    }
}
