//! One file per component, named so that their order is the order of applying.

use bko_base::object::{BOOTSTRAP, Object};
use serde_json::Value;

use super::{File, Group, documents};

/// How long an ended first step stays, in seconds: a day.
const SHOWN: u32 = 86_400;

/// Gives the bootstrap Job a time to live, because nothing prunes objects applied by hand. GitOps
/// exports get none: the tool prunes the Job, and would recreate one that expired.
fn mortal(object: &Object) -> Value {
    let mut body = (*object.body).clone();
    if object.component == BOOTSTRAP.1 && object.id.kind == "Job" {
        body["spec"]["ttlSecondsAfterFinished"] = SHOWN.into();
    }
    body
}

/// All `count` numbers have the same width, so that the names sort as the numbers do.
pub(super) fn name(number: usize, count: usize, group: &Group<'_>) -> String {
    let width = count.saturating_sub(1).to_string().len().max(2);
    format!("{number:0width$}-{}-{}.yaml", group.runlevel, group.component)
}

pub(super) fn files(groups: &[Group<'_>]) -> Vec<File> {
    let file = |(number, group): (usize, &Group<'_>)| {
        let bodies: Vec<Value> = group.objects.iter().map(|object| mortal(object)).collect();
        (name(number, groups.len(), group), documents(&bodies))
    };
    groups.iter().enumerate().map(file).collect()
}
