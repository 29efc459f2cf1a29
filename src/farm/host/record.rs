//! What is kept of a project. Pure.

use std::net::Ipv4Addr;
use std::time::Duration;

use bko_farm_core::api::{BuildProject, BuildProjectSpec};
use bko_farm_core::future_times;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

/// A project, and what it has on this host.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StoredProject {
    /// The same value as in a cluster.
    pub project: BuildProject,
    /// Where it is reached, and its daemon listens. Never changes.
    pub address: Ipv4Addr,
    /// The process of its daemon.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<ProcessId>,
}

/// Identifies a process. The start time distinguishes it from a later one with the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ProcessId {
    /// Its number.
    pub pid: u32,
    /// Its start time, in clock ticks since boot.
    pub started: u64,
}

impl StoredProject {
    /// A project that begins now.
    pub fn new(key: &str, spec: BuildProjectSpec, address: Ipv4Addr, now: Timestamp) -> Self {
        let mut project = BuildProject::new(key, spec);
        project.metadata.creation_timestamp = Some(Time(now));
        project.metadata.generation = Some(1);
        Self { project, address, process: None }
    }

    /// The record with every future timestamp reset to now; `None` if it has none.
    pub fn until(&self, now: Timestamp) -> Option<Self> {
        let mut record = self.clone();
        let past = |time: &mut Time| time.0 = time.0.min(now);
        record.project.metadata.creation_timestamp.iter_mut().for_each(past);
        if let Some(status) = &mut record.project.status {
            future_times::reset(status, Duration::ZERO, now);
        }
        (record != *self).then_some(record)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::project;

    #[test]
    fn times_that_are_yet_to_come_are_taken_for_now() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let spec = project("p1", &[], None).spec;
        let mut record = StoredProject::new("p1", spec, [127, 1, 2, 3].into(), at(50));
        let status = record.project.status.get_or_insert_default();
        status.recent_build_times = vec![Time(at(40)), Time(at(99))];
        (status.last_build_time, status.wake_until) = (Some(Time(at(99))), Some(Time(at(110))));
        assert_eq!(record.until(at(100)), None);
        let earlier = record.until(at(45)).unwrap();
        let status = earlier.project.status_or_default();
        assert_eq!(
            (earlier.project.metadata.creation_timestamp, status.last_build_time),
            (Some(Time(at(45))), Some(Time(at(45))))
        );
        assert_eq!(status.recent_build_times, [Time(at(40)), Time(at(45))]);
        assert_eq!(status.wake_until, Some(Time(at(110))), "a dial of now would keep it for longer");
    }
}
