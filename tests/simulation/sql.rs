//! What the simulation of migrations shares with the tests on real databases and with the fuzzer.

pub mod fuzz;
pub mod model;
pub mod texts;
