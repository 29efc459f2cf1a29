//! The images of own components: lists them, and moves them to `images.registry`. Pure.
//!
//! They move before the patches apply, so an image that a patch names stays, unless the component declares it.

mod find;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bko_base::fault::Fault;
use bko_base::object::Object;
use bko_base::value::Type;
use bko_base::value::syntax::split_image;
use serde_json::Value;

use super::conflicts;
use crate::bundle::GLOBAL;
use crate::manifest::Rendered;
use crate::plan::is_secret;
use crate::profile::Values;
use crate::profile::own::{MIRROR_ALL, OwnComponent};
use find::{Kind, Reference};

/// Where a pod's spec is in a Pod, a workload and a CronJob.
const POD_SPECS: [&str; 3] = ["/spec", "/spec/template/spec", "/spec/jobTemplate/spec/template/spec"];

/// Custom resources whose operator has a default image in its code: the group, the kind, and the fields that replace it.
const WITH_HIDDEN_DEFAULT: [(&str, &str, &[&str]); 5] = [
    ("monitoring.coreos.com", "Alertmanager", &["image"]),
    ("monitoring.coreos.com", "Prometheus", &["image"]),
    ("monitoring.coreos.com", "ThanosRuler", &["image"]),
    ("postgresql.cnpg.io", "Cluster", &["imageName", "imageCatalogRef"]),
    ("postgresql.cnpg.io", "Pooler", &["template"]),
];

/// What is known of the images of a profile's own components.
#[derive(Clone, Debug, Default)]
pub struct OwnImages {
    /// Each image as pods will name it, and what uses it.
    pub used: Vec<(String, String)>,
    /// Images that a mirror or a bundle may lack.
    pub warnings: Vec<Fault>,
}

impl OwnImages {
    /// The warnings for an installation with these values. Without a mirror, pods find every image.
    pub fn warnings_with(&self, values: &Values) -> &[Fault] {
        if values.mirror().is_some() { &self.warnings } else { &[] }
    }
}

/// Moves images, and remembers them.
pub(in crate::manifest) struct Mover<'a> {
    values: &'a Values,
    /// The new name of each text that has moved, and the first place that had the text.
    moved: BTreeMap<String, (String, Fault)>,
}

impl<'a> Mover<'a> {
    pub(in crate::manifest) fn new(values: &'a Values) -> Self {
        Self { values, moved: BTreeMap::new() }
    }

    /// Moves all that is certainly an image. As with our own images, one that the user has named with a value stays.
    pub(super) fn move_found(&mut self, component: &OwnComponent, object: &mut Object) {
        let values = self.values;
        if values.mirror().is_some() {
            let stays = |text: &str| {
                values.overrides().values().any(|value| value == text)
                    || component.declared.not_images.iter().any(|other| other == text)
            };
            self.rewrite(object, &BTreeSet::new(), |found| {
                !stays(&found.text) && (values.mirrors_all_images() || is_container_of_workload(&found.pointer))
            });
        }
    }

    fn rewrite(&mut self, object: &mut Object, known: &BTreeSet<String>, moves: impl Fn(&Reference) -> bool) {
        // From the end, so that the ranges within one string stay right.
        for found in references(object, known).into_iter().rev() {
            let copy = self.values.in_mirror(&found.text);
            if found.kind == Kind::Doubtful || copy == found.text || !moves(&found) {
                continue;
            }
            if let Some(Value::String(text)) = Arc::make_mut(&mut object.body).pointer_mut(&found.pointer) {
                text.replace_range(found.range, &copy);
            }
            if found.kind == Kind::Image {
                self.moved.entry(found.text).or_insert_with(|| (copy, conflicts::fault(object, "")));
            }
        }
    }

    /// Moves the declared images in the patched objects, and lists all images.
    pub(in crate::manifest) fn finish(
        mut self,
        rendered: &mut Rendered,
        components: &[OwnComponent],
        faults: &mut Vec<Fault>,
    ) {
        let mut images = OwnImages::default();
        for component in components {
            let is_its = |object: &&mut Object| object.component == component.declared.name;
            let mut objects: Vec<&mut Object> = rendered.objects.iter_mut().filter(is_its).collect();
            // A drill or a template may leave a component out.
            if !objects.is_empty() {
                self.move_declared(component, &mut objects);
                self.list(component, &objects, &mut images);
            }
        }
        let collisions = self.collisions(rendered);
        // An installation that was made without this check must still render.
        if self.values.mirrors_all_images() {
            faults.extend(collisions)
        } else {
            images.warnings.extend(collisions)
        }
        rendered.own_images = images;
    }

    fn move_declared(&mut self, component: &OwnComponent, objects: &mut [&mut Object]) {
        if self.values.mirror().is_none() || component.declared.images.is_empty() {
            return;
        }
        let declared: BTreeSet<String> = component.declared.images.iter().cloned().collect();
        for object in objects {
            self.rewrite(object, &declared, |found| found.kind == Kind::Repository || declared.contains(&found.text));
        }
        for image in declared {
            let copy = self.values.in_mirror(&image);
            if copy != image {
                self.moved.entry(image).or_insert_with(|| (copy, component.fault("")));
            }
        }
    }

    fn list(&self, component: &OwnComponent, objects: &[&mut Object], images: &mut OwnImages) {
        let (values, name) = (self.values, &component.declared.name);
        let declared: Vec<String> = component.declared.images.iter().map(|it| values.in_mirror(it)).collect();
        let image_values = values.iter().filter(|(_, it)| it.owner == *name && it.spec.kind == Type::Image);
        let of_values = image_values.filter_map(|(_, it)| it.value.as_str()).filter(|image| !image.is_empty());
        let mut known: BTreeSet<String> = of_values.map(str::to_owned).chain(declared.iter().cloned()).collect();
        let has_declarations = !known.is_empty();
        images.used.extend(known.iter().map(|image| (image.clone(), format!("component {name}"))));
        known.extend(self.moved.values().map(|(copy, _)| copy.clone()));

        let (mut named, mut doubtful, mut unmoved) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
        for object in objects {
            for Reference { text, kind, .. } in references(object, &known) {
                if component.declared.not_images.contains(&text) {
                    continue;
                }
                if kind == Kind::Doubtful {
                    doubtful.insert(format!("\"{text}\" in {}", object.id));
                    continue;
                }
                if kind == Kind::Image {
                    images.used.push((text.clone(), object.id.to_string()));
                }
                if !values.mirrors_all_images() && values.in_mirror(&text) != text {
                    unmoved.insert(text.clone());
                }
                named.insert(text);
            }
            if let Some(field) = missing_image_field(object).filter(|_| !has_declarations) {
                let message = format!("has no spec.{field}, so its operator chooses an image that cannot be listed");
                images.warnings.push(conflicts::fault(object, &message));
            }
        }
        let is_unnamed = |image: &String| !named.contains(image) && !named.contains(split_image(image).0);
        let unnamed = declared.into_iter().filter(|image| values.mirror().is_some() && is_unnamed(image)).collect();
        let earlier = format!(
            "these images are not pulled from images.registry; copy them there, and then use --set {MIRROR_ALL}=true"
        );
        for (texts, message) in [
            (
                doubtful,
                "these may be images, and are neither listed nor moved; add each to the component's `images` or \
                 `notImages`",
            ),
            (unnamed, "no manifest names these declared images, so give their operator the new names"),
            (unmoved, earlier.as_str()),
        ] {
            if !texts.is_empty() {
                images.warnings.push(component.fault(format!("{message}: {}", Vec::from_iter(texts).join(", "))));
            }
        }
    }

    /// A mirror's names leave the registries out, so two images with one path and tag would overwrite each other.
    fn collisions(&self, rendered: &Rendered) -> Vec<Fault> {
        let is_installed = |owner: &str| owner == GLOBAL || rendered.policies.contains_key(owner);
        let of_values = self.values.moved_images().filter(|(_, owner, _)| is_installed(owner));
        let of_values = of_values.map(|(name, _, image)| (image, Fault::of(format!("value \"{name}\""), "")));
        let of_objects = self.moved.iter().map(|(image, (_, place))| (image.as_str(), place.clone()));
        let (mut first_sources, mut faults) = (BTreeMap::<String, &str>::new(), Vec::new());
        // An image with a digest is pulled by that digest.
        for (image, place) in of_values.chain(of_objects).filter(|(image, _)| !image.contains('@')) {
            let copy = self.values.in_mirror(image);
            let copy = if split_image(&copy).1.is_some() { copy } else { format!("{copy}:latest") };
            let first = *first_sources.entry(copy.clone()).or_insert(image);
            if registry_of(first) != registry_of(image) {
                let message = format!(
                    "{}images \"{first}\" and \"{image}\" would both become \"{copy}\": use the same one in both \
                     places, or add a digest to one",
                    place.message
                );
                faults.push(Fault { message, ..place });
            }
        }
        faults
    }
}

/// The data of a Secret is never read, since a warning would quote it.
fn references(object: &Object, known: &BTreeSet<String>) -> Vec<Reference> {
    if is_secret(&object.body) { Vec::new() } else { find::references(&object.body, known) }
}

/// Whether a pointer leads to an image of the only kind that earlier releases moved.
fn is_container_of_workload(pointer: &str) -> bool {
    let mut within_pod = POD_SPECS.into_iter().filter_map(|spec| pointer.strip_prefix(spec));
    within_pod.any(|rest| {
        matches!(Vec::from_iter(rest.split('/')).as_slice(), ["", "containers" | "initContainers", _, "image"])
    })
}

fn missing_image_field(object: &Object) -> Option<&'static str> {
    let (_, _, fields) = WITH_HIDDEN_DEFAULT.iter().find(|it| it.0 == object.id.group && it.1 == object.id.kind)?;
    fields.first().copied().filter(|_| fields.iter().all(|field| object.body["spec"][*field].is_null()))
}

fn registry_of(image: &str) -> &str {
    match image.split_once('/') {
        Some((host, _)) if host != "index.docker.io" && (host.contains(['.', ':']) || host == "localhost") => host,
        _ => "docker.io",
    }
}
