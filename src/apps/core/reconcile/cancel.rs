//! The annotation that ends a build, a release or a rehearsal. It may stay for ever, since no number is used twice.

use super::context::Pass;
use crate::api::annotation;

/// The reason of what a person has ended.
pub(super) const CANCELLED: &str = "Cancelled";

fn names(pass: &Pass<'_>, name: &str) -> bool {
    pass.annotation(annotation::CANCEL).split(',').any(|named| named.trim() == name)
}

pub(super) fn names_build(pass: &Pass<'_>, number: u32) -> bool {
    names(pass, &format!("b{number}"))
}

pub(super) fn names_release(pass: &Pass<'_>, number: u32) -> bool {
    names(pass, &format!("v{number}"))
}

pub(super) fn names_rehearsal(pass: &Pass<'_>, number: u32) -> bool {
    names(pass, &format!("r{number}"))
}
