//! The verbs of rehearsals.

pub(crate) mod rehearsals;
pub(crate) mod rehearse;
