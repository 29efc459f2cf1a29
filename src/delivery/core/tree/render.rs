//! `values.yaml` → the `PackageDeployment` beside it.
//!
//! A key of the values is a field of the spec. Other keys may belong to a chart, so they only cause a warning. IO: none.

use bko_base::document::Document;
use bko_base::fault::{Fault, Faults};
use bko_base::value::{did_you_mean, strict};
use bko_base::{dns, emit, yaml};
use serde_json::{Map, Value};

use super::{Change, Files, Pin, Place, chart, check, values};
use crate::api::{API_VERSION, PackageDeploymentSpec, PackageRef, label};
use crate::package::Package;
use crate::policy::Environment;
use crate::reconcile::settings::{Settings, conflicting_field};
use crate::reconcile::validate::SpecFault;

const HEADER: &str = "# Rendered from values.yaml by `bko-install pkg`. Edit that file, not this one.\n";
const KUSTOMIZATION: &str =
    "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\nresources:\n  - packagedeployment.yaml\n";

/// What a place should hold.
#[derive(Clone, Debug, PartialEq)]
pub struct Rendered {
    /// The `PackageDeployment`.
    pub object: Value,
    /// The files that differ from it.
    pub changes: Vec<Change>,
    /// Keys that the object does not reflect.
    pub warnings: Vec<Fault>,
}

/// The package's namespace, as the files of a place tell it.
pub fn namespace(files: &Files) -> Option<String> {
    let at = |text: &Option<String>, pointer| {
        Some(yaml::from_str::<Value>(text.as_deref()?).ok()?.pointer(pointer)?.as_str()?.to_owned())
    };
    at(&files.values, "/namespace").or_else(|| at(&files.rendered, "/spec/package/namespace"))
}

/// Renders a place with the pin that it has, if it has one.
pub fn again(environment: &Environment, place: &Place, files: &Files) -> Result<Option<Rendered>, Faults> {
    let path = place.values();
    let refuse = |message| Err(Faults(vec![Fault::of(&path, message)]));
    match values::pin(&path, files.values.as_deref().unwrap_or_default()).map_err(|fault| Faults(vec![fault]))? {
        _ if !dns::is_label(&place.package) => refuse("the folder's name is not a valid package name"),
        None if files.rendered.is_some() => refuse("has no appVersion; to remove the package, delete its folder"),
        None => Ok(None),
        Some(Pin { digest: None, .. }) if environment.require_digest => {
            refuse("has no digest, and requireDigest is set")
        }
        Some(pin) => render(environment, place, files, namespace(files).as_deref(), &pin).map(Some),
    }
}

/// Pins a place and renders it. `namespace` is the package's.
pub fn render(
    environment: &Environment,
    place: &Place,
    files: &Files,
    namespace: Option<&str>,
    pin: &Pin,
) -> Result<Rendered, Faults> {
    let one = |fault| Faults(vec![fault]);
    let path = place.values();
    let text = values::with_pin(&path, files.values.as_deref().unwrap_or_default(), pin).map_err(one)?;
    let package = PackageRef {
        name: place.package.clone(),
        namespace: namespace.map(str::to_owned),
        version: pin.version.clone(),
        registry: environment.registry.clone(),
        digest: pin.digest.clone(),
    };
    let fixed = PackageDeploymentSpec { package, cell: Some(place.cell.clone()), ..Default::default() };
    let fixed = serde_json::to_value(fixed).unwrap_or_default();
    // Lines are those of the file as its author sees it.
    let (_, document) = values::parse(&path, files.values.as_deref().unwrap_or_default()).map_err(one)?;
    let mut given = values::parse(&path, &text).map_err(one)?.0;
    if given.keys().any(|key| chart::holds_text(key)) {
        given.extend(values::spelt(&path, &text).map_err(one)?.into_iter().filter(|(key, _)| chart::holds_text(key)));
    }
    let (spec, mut warnings) = spec(&fixed, given, &path, &document)?;
    let object = object(place, environment.cell(Some(&place.cell)).map_err(one)?.namespace(), spec);
    let located = |fault: &SpecFault| located(&path, &document, fault);
    let faults: Vec<Fault> = check::faults(&object).iter().map(located).collect();
    warnings.extend(check::warnings(&object).iter().map(located));
    if !faults.is_empty() {
        return Err(Faults(faults));
    }
    Ok(Rendered { changes: changes(place, files, text, &object), object, warnings })
}

/// Holds a rendered object against the package that it pins, as the controller will.
pub fn fits(place: &Place, files: &Files, object: &Value, package: &Package) -> Result<(), Faults> {
    let (path, one) = (place.values(), |fault| Faults(vec![fault]));
    let object = bko_base::json::from_value(object).map_err(|error| one(Fault::of(&path, error.to_string())))?;
    let Err(verdict) = Settings::merge(&object, package) else { return Ok(()) };
    let Some(field) = conflicting_field(&object.spec, &package.transform.spec) else {
        return Err(one(Fault::of(format!("{} {}", package.name(), package.version()), verdict.message)));
    };
    let (_, document) = values::parse(&path, files.values.as_deref().unwrap_or_default()).map_err(one)?;
    // The keys of the values have no `spec.` before them.
    let fault = SpecFault::new(field, verdict.message.trim_start_matches("spec.").into());
    Err(one(located(&path, &document, &fault)))
}

/// A fault with the line of its field in the values.
fn located(path: &str, document: &Document, SpecFault { field, message }: &SpecFault) -> Fault {
    let steps: Vec<_> = field.split(['.', '[', ']']).filter(|step| !step.is_empty()).collect();
    Fault::at(path, document.line(&steps), message)
}

fn changes(place: &Place, files: &Files, values: String, object: &Value) -> Vec<Change> {
    // A formatter may have rewritten the file. That is no reason for a commit.
    let current = files.rendered.clone().filter(|text| yaml::from_str::<Value>(text).is_ok_and(|old| old == *object));
    let wanted = [
        (place.values(), &files.values, values),
        (place.rendered(), &files.rendered, current.unwrap_or_else(|| HEADER.to_owned() + &emit::to_yaml(object))),
        (place.kustomization(), &files.kustomization, files.kustomization.clone().unwrap_or(KUSTOMIZATION.into())),
    ];
    let differing = wanted.into_iter().filter(|(_, before, after)| before.as_ref() != Some(after));
    differing.map(|(path, before, after)| Change { path, before: before.clone(), after }).collect()
}

fn object(place: &Place, namespace: String, spec: Value) -> Value {
    let labels = Value::from_iter([(label::PACKAGE, place.package.as_str()), (label::CELL, place.cell.as_str())]);
    let metadata = Value::from_iter([
        ("name", place.package.as_str().into()),
        ("namespace", namespace.into()),
        ("labels", labels),
    ]);
    Value::from_iter([
        ("apiVersion", API_VERSION.into()),
        ("kind", "PackageDeployment".into()),
        ("metadata", metadata),
        ("spec", spec),
    ])
}

fn spec(
    fixed: &Value,
    given: Map<String, Value>,
    path: &str,
    document: &Document,
) -> Result<(Value, Vec<Fault>), Faults> {
    let at = |key: &str, message: String| Fault::at(path, document.line(&[key]), message);
    let (mut spec, mut faults, mut warnings) = (fixed.clone(), Vec::new(), Vec::new());
    for (key, value) in given.into_iter().filter(|(_, value)| !chart::is_empty(value)) {
        match (key.as_str(), fixed.get(&key).or(fixed["package"].get(&key))) {
            (values::VERSION | values::DIGEST, _) => {}
            (_, Some(decided)) if *decided == value => {}
            (_, Some(decided)) => faults.push(at(&key, format!("{key}: the promotion sets {decided}; remove the key"))),
            _ if chart::is_foreign(&key, &value) => {
                warnings.push(at(&key, format!("{key:?} is not a list or mapping, and is not rendered")));
            }
            _ if check::fields().any(|field| field == key) => {
                let mut alone = fixed.clone();
                let read = chart::in_full(&key, value).and_then(|value| {
                    alone[&key] = value;
                    strict::read_fields::<PackageDeploymentSpec>(&alone)
                        .map_err(|fault| SpecFault::new(&fault.path, fault.to_string()))
                });
                match read {
                    Ok(_) => spec[&key] = alone[&key].take(),
                    Err(fault) => faults.push(located(path, document, &fault)),
                }
            }
            _ => {
                let near = did_you_mean(&key, check::fields());
                warnings.push(at(
                    &key,
                    format!("{key:?} is not a field of a PackageDeployment, and is not rendered{near}"),
                ));
            }
        }
    }
    if faults.is_empty() { Ok((spec, warnings)) } else { Err(Faults(faults)) }
}
