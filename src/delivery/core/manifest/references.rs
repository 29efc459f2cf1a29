//! The rules between manifests: input or output → data set → store → connector. Pure.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::dns;
use bko_base::fault::Fault;
use bko_base::value::did_you_mean;
use bko_sql_core::folder::AFTER_RENAMING;

use super::document::Document;
use super::lint::Parsed;
use super::{Capability, ConnectorSpec, DataSetRef, Files, Migration, Runtime, rules, store_variable, transform};
use crate::api::Mode;

/// Annotations of the Transform that list what only the cell defines. Without them, lint warns of a typo.
const CELL_DATASETS: &str = "datakit.infoblox.dev/cell-datasets";
const CELL_STORES: &str = "datakit.infoblox.dev/cell-stores";

pub(super) fn check(parsed: &Parsed) {
    for (dataset, document) in parsed.contents.datasets.iter().zip(parsed.documents("DataSet")) {
        document.require(!dataset.spec.store.is_empty(), "spec.store", "expected the name of a Store");
        document.doubt("spec.store", defined_store(parsed, &dataset.spec.store));
    }
    let Some(root) = parsed.root() else { return };
    let (spec, mut variables) = (&parsed.contents.transform.spec, BTreeMap::new());
    for (list, references, needed) in
        [("inputs", &spec.inputs, Capability::Source), ("outputs", &spec.outputs, Capability::Destination)]
    {
        for (index, reference) in references.iter().enumerate() {
            let at = format!("spec.{list}[{index}]");
            check_reference(parsed, reference, &at, root);
            for store in reference.select(&parsed.contents.datasets).map(|dataset| &dataset.spec.store) {
                let capable = connector(parsed, store)
                    .is_none_or(|it| it.capabilities.is_empty() || it.capabilities.contains(&needed));
                root.require(
                    capable,
                    &at,
                    &format!("the connector of store {store:?} does not have the capability for {list}"),
                );
                let variable = store_variable(store);
                let first = *variables.entry(variable.clone()).or_insert(store);
                let clash = format!("stores {first:?} and {store:?} would both be DK_STORE_DSN_{variable}; rename one");
                root.require(first == store, &at, &clash);
            }
        }
    }
}

/// The data sets that inputs and outputs name, and that neither `dataset/` nor the annotation has.
///
/// Each is a DNS name, and so is safe in a path.
pub fn lacking_datasets(files: &Files) -> BTreeSet<String> {
    let parsed = Parsed::of(files, &mut Vec::new());
    let spec = &parsed.contents.transform.spec;
    let packaged = parsed.contents.datasets.iter().map(|dataset| dataset.metadata.name.as_str());
    let known: BTreeSet<&str> = packaged.chain(listed(&parsed, CELL_DATASETS)).collect();
    let named = spec.inputs.iter().chain(&spec.outputs).filter_map(|reference| reference.dataset.clone());
    let is_complete = !parsed.incomplete.contains(&"DataSet");
    named.filter(|name| is_complete && dns::is_name(name) && !known.contains(name.as_str())).collect()
}

fn listed<'a>(parsed: &'a Parsed, annotation: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let names = parsed.contents.transform.metadata.annotations.get(annotation);
    names.into_iter().flat_map(|names| names.split(',')).map(str::trim)
}

fn check_reference(parsed: &Parsed, reference: &DataSetRef, at: &str, root: &Document) {
    let (name, version) = (format!("{at}.dataset"), format!("{at}.version"));
    root.require(reference.dataset.is_some() == reference.tags.is_empty(), &name, "expected either dataset or tags");
    root.require(reference.cell.as_deref().is_none_or(dns::is_label), &format!("{at}.cell"), rules::LABEL);
    let is_range = reference.version.as_deref().is_none_or(|range| transform::range(range).is_some());
    root.require(is_range, &version, "expected a version or a range such as ^1.2.0");
    if reference.schema.is_some() {
        root.warn(&format!("{at}.schema"), rules::UNCHECKED);
    }
    if reference.select(&parsed.contents.datasets).next().is_some() || parsed.incomplete.contains(&"DataSet") {
        return;
    }
    let packaged: Vec<_> = parsed.contents.datasets.iter().map(|dataset| dataset.metadata.name.as_str()).collect();
    match reference.dataset.as_deref() {
        Some(wanted) if packaged.contains(&wanted) => root.fault(&version, "the data set has a different version"),
        Some("") => root.fault(&name, "expected the name of a data set"),
        Some(wanted) => root.doubt(&name, defined(parsed, wanted, packaged, "dataset/", CELL_DATASETS)),
        None if reference.tags.is_empty() => {}
        None => root.warn(&format!("{at}.tags"), "no data set in dataset/ matches, so the cell must have one"),
    }
}

fn defined_store(parsed: &Parsed, name: &str) -> Result<(), String> {
    if parsed.incomplete.contains(&"Store") || parsed.root().is_none() {
        return Ok(());
    }
    defined(
        parsed,
        name,
        parsed.stores.iter().map(|store| store.metadata.name.as_str()).collect(),
        "store/",
        CELL_STORES,
    )
}

fn defined<'a>(
    parsed: &'a Parsed,
    name: &str,
    mut known: Vec<&'a str>,
    folder: &str,
    annotation: &str,
) -> Result<(), String> {
    known.extend(listed(parsed, annotation));
    if known.contains(&name) {
        return Ok(());
    }
    let mut advice = did_you_mean(name, known.into_iter());
    if advice.is_empty() {
        advice = format!("; add it there, or list it in the annotation {annotation} of dk.yaml");
    }
    Err(format!("nothing in {folder} defines {name:?}{advice}"))
}

fn connector_name<'a>(parsed: &'a Parsed, store: &str) -> Option<&'a String> {
    Some(&parsed.stores.iter().find(|known| known.metadata.name == store)?.spec.connector)
}

fn connector<'a>(parsed: &'a Parsed, store: &str) -> Option<&'a ConnectorSpec> {
    let name = connector_name(parsed, store)?;
    let mut connectors = parsed.contents.connectors.iter();
    Some(&connectors.find(|known| known.metadata.name == *name || known.spec.provider.as_ref() == Some(name))?.spec)
}

/// Checks sorted migrations, and adds their engines.
pub(super) fn migrations(parsed: &Parsed, mut all: Vec<Migration>, faults: &mut Vec<Fault>) -> Vec<Migration> {
    for first in all.chunk_by(|a, b| a.store == b.store).map(|of_store| &of_store[0]) {
        faults.extend(defined_store(parsed, &first.store).err().map(|message| Fault::of(&first.path, message)));
    }
    for Migration { engine, store, .. } in &mut all {
        *engine =
            connector(parsed, store).map(|connector| &connector.r#type).or(connector_name(parsed, store)).cloned();
    }
    for pair in all.windows(2).filter(|pair| pair[0].position() == pair[1].position()) {
        let message = format!("{} has the same order number; renumber one; {AFTER_RENAMING}", pair[0].path);
        faults.push(Fault::of(&pair[1].path, message));
    }
    all
}

/// The image that runs. For `cloudquery` it defaults to the first plugin of the inputs, then of the outputs.
pub(super) fn image(parsed: &Parsed) -> Option<String> {
    let (root, spec) = (parsed.root()?, &parsed.contents.transform.spec);
    if spec.image.is_some() || spec.mode == Some(Mode::Semantic) || !root.is_sound("spec.mode") {
        return spec.image.clone();
    }
    if spec.runtime != Runtime::Cloudquery {
        root.fault("spec.image", "the field is required");
        return None;
    }
    let plugin = |reference: &DataSetRef| {
        reference.select(&parsed.contents.datasets).find_map(|set| connector(parsed, &set.spec.store)?.plugin.clone())
    };
    let source = spec.inputs.iter().find_map(|input| plugin(input)?.source);
    let image = source.or_else(|| spec.outputs.iter().find_map(|output| plugin(output)?.destination));
    if image.is_none() {
        root.warn(
            "spec.image",
            "no connector of an input or output has a plugin; add one or an image, or pass --image",
        );
    }
    image
}
