//! The verbs of processes.

pub(crate) mod exits;
pub(crate) mod one_off;
pub(crate) mod remote;
pub(crate) mod schedules;
pub(crate) mod shell;
pub(crate) mod terminal;
