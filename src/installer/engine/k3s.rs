//! The settings that k3s and its host need. `cluster prepare` writes them, and `cluster check` reports missing ones.
//!
//! | | |
//! |---|---|
//! | `files` | reads and replaces the host's files |
//! | `service` | how the installed k3s is started |
//! | `config` | the configuration of k3s and its kubelet, merged as k3s merges it |
//! | `sysctls` | the kernel's settings |
//! | `programs` | runs `systemctl` and `k3s` |
//! | `plan` | what `cluster prepare` changes |
//! | `check` | the findings |

pub(crate) mod check;
pub(crate) mod config;
pub(crate) mod files;
pub(crate) mod plan;
pub(crate) mod programs;
mod service;
pub(crate) mod sysctls;
