//! The settings that k3s and its host need. `cluster prepare` writes them, and `cluster check` reports missing ones.
//!
//! | | |
//! |---|---|
//! | `files` | reads and replaces the host's files |
//! | `service` | how the installed k3s is started |
//! | `config` | the configuration of k3s and its kubelet, merged as k3s merges it |
//! | `sysctls` | the kernel's settings |
//! | `memory` | the profile and the reservation that suit the server's memory |
//! | `programs` | runs `systemctl` and `k3s` |
//! | `upgrade_timer` | the units that run `cluster upgrade --unattended` |
//! | `plan` | what `cluster prepare` changes |
//! | `apply` | prints and makes those changes |
//! | `check` | the findings |
//! | [`machine`] | whether this machine can become a server |
//! | [`installer`] | runs k3s's own installer |
//! | [`server`] | from any state to a running k3s, for `cluster setup` |

pub(crate) mod apply;
pub(crate) mod check;
pub(crate) mod config;
pub(crate) mod files;
pub mod installer;
pub mod machine;
pub(crate) mod memory;
pub(crate) mod plan;
pub(crate) mod programs;
pub mod server;
mod service;
pub(crate) mod sysctls;
mod upgrade_timer;
