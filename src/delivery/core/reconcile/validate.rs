//! What keeps a PackageDeployment from running.
//!
//! The CRD refuses most faults of a spec. An object that is older than its rules gets here all the same.

use std::time::Duration;

use bko_base::value::syntax::is_quantity;

use super::observed::{Observed, annotated, name, namespace};
use super::shape;
use super::verdict::Verdict;
use crate::api::{Cell, PackageDeployment, annotation, reason};

/// The name is the value of a label.
const LONGEST_NAME: usize = 63;
/// The status repeats the request for every run.
const LONGEST_REQUEST: usize = 128;

/// The namespace that a valid object may run in. `cell` is the Cell that it names, if that exists.
pub fn target(object: &PackageDeployment, cell: Option<&Cell>) -> Result<String, Verdict> {
    refuse(&faults(object))?;
    let own = namespace(&object.metadata);
    match (given(&object.spec.cell), cell) {
        (None, _) => Ok(own.to_owned()),
        (Some(_), Some(cell)) if cell.spec.is_open_to(own) => Ok(cell.spec.namespace.clone()),
        (Some(cell), Some(_)) => Err(Verdict::stalled(
            "CellNotOpen",
            format!(
                "Cell {cell:?} does not accept deployments from namespace {own:?}: add the namespace to the Cell's \
                 spec.deployFrom"
            ),
        )),
        (Some(cell), None) => Err(Verdict::waiting(
            "CellNotFound",
            format!("waiting for Cell {cell:?}, which does not exist: `bko-install cell list` shows the cells"),
        )),
    }
}

/// A text that is there and not empty. Charts write an empty text for an absent value.
pub fn given(text: &Option<String>) -> Option<&str> {
    text.as_deref().filter(|text| !text.is_empty())
}

/// One verdict for all faults, if there are any.
pub fn refuse(faults: &[String]) -> Result<(), Verdict> {
    if faults.is_empty() { Ok(()) } else { Err(Verdict::stalled(reason::VALIDATION_FAILED, faults.join("; "))) }
}

/// A fault of a PackageDeployment.
pub(crate) struct SpecFault {
    /// The path below `spec`, such as `env[0].name`. It is empty for a fault elsewhere.
    pub(crate) field: String,
    /// The message, which names the field without `spec.`.
    pub(crate) message: String,
}

impl SpecFault {
    pub(crate) fn new(field: &str, message: String) -> Self {
        Self { field: field.into(), message }
    }

    /// A fault whose message is `field: what`.
    pub(crate) fn at(field: &str, what: &str) -> Self {
        Self::new(field, format!("{field}: {what}"))
    }

    /// The message with the field's path from the top of the object.
    pub(crate) fn in_object(self) -> String {
        if self.field.is_empty() { self.message } else { format!("spec.{}", self.message) }
    }
}

/// What is wrong with a spec, whatever its package says.
pub fn faults(object: &PackageDeployment) -> Vec<String> {
    spec_faults(object).into_iter().map(SpecFault::in_object).collect()
}

pub(crate) fn spec_faults(object: &PackageDeployment) -> Vec<SpecFault> {
    let (spec, mut faults) = (&object.spec, Vec::new());
    if name(&object.metadata).len() > LONGEST_NAME {
        let message = format!("metadata.name may have {LONGEST_NAME} characters at most");
        faults.push(SpecFault::new("", message));
    }
    if annotated(&object.metadata, annotation::RUN).is_some_and(|request| request.len() > LONGEST_REQUEST) {
        let message = format!("annotation {} may have {LONGEST_REQUEST} bytes at most", annotation::RUN);
        faults.push(SpecFault::new("", message));
    }
    let timeout = given(&spec.timeout).and_then(|text| seconds("timeout", text).err());
    faults.extend(timeout.map(|message| SpecFault::new("timeout", message)));
    for (field, probe) in [("livenessProbe", &spec.liveness_probe), ("readinessProbe", &spec.readiness_probe)] {
        let Some(probe) = probe else { continue };
        let handlers = [probe.http_get.is_some(), probe.exec.is_some(), probe.tcp_socket.is_some()];
        if handlers.into_iter().filter(|given| *given).count() != 1 {
            faults.push(SpecFault::new(field, format!("{field} needs exactly one of httpGet, exec and tcpSocket")));
        }
    }
    for (side, list) in spec.resources.iter().flat_map(|all| [("requests", &all.requests), ("limits", &all.limits)]) {
        for (resource, text) in list.iter().flat_map(|list| [("cpu", &list.cpu), ("memory", &list.memory)]) {
            let field = format!("resources.{side}.{resource}");
            let fault = given(text).and_then(|text| quantity(&field, text).err());
            faults.extend(fault.map(|message| SpecFault::new(&field, message)));
        }
    }
    faults.extend(shape::rules::spec_faults(spec));
    faults
}

/// A duration in seconds, rounded up.
pub fn seconds(field: &str, text: &str) -> Result<i32, String> {
    let whole = |duration: Duration| i32::try_from(duration.as_millis().div_ceil(1000)).ok();
    let seconds = humantime::parse_duration(text).ok().and_then(whole).filter(|seconds| *seconds > 0);
    seconds.ok_or_else(|| format!("{field} {text:?} is not a positive duration such as \"1h30m\""))
}

/// Checks a quantity.
pub fn quantity(field: &str, text: &str) -> Result<(), String> {
    if is_quantity(text) {
        Ok(())
    } else {
        Err(format!("{field} {text:?} is not a quantity such as \"250m\" or \"512Mi\""))
    }
}

/// Whether every store was found. A missing one may be part of the same commit, so nothing stalls.
pub fn stores(observed: &Observed) -> Verdict {
    match &observed.stores {
        Ok(Some(_)) => Verdict::ready("StoresResolved", "every store was found"),
        Ok(None) => Verdict::ready("NoStores", "no store is needed"),
        Err(problem) => Verdict::waiting(problem.reason, problem.message.clone()),
    }
}
