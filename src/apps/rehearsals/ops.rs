//! The operations of rehearsals, which the endpoints call.

pub(crate) mod rehearsals;
pub(crate) mod rehearse;
