//! The kubelets' samples and an app's releases → CPU and memory of its processes. Pure.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bko_apps_core::api::Release;
use bko_apps_core::{project, quantity};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use crate::series::{Labels, Series, Window, label};
use crate::wire::{CpuAndMemory, MetricsBy, MetricsMode, MetricsQuery, ProcessUsage, ReleaseMark, UsagePoint};

/// A process that is scheduled each minute has ten thousand instances in a week.
const MOST_INSTANCES: usize = 200;

/// What the containers of a project use, by `pod` and `container`, at the end of each step.
#[derive(Debug, Default)]
pub(crate) struct Containers {
    /// Millicores.
    pub(crate) cpu: Series,
    /// The same in the last two minutes, however long a step is.
    pub(crate) cpu_now: Series,
    /// Bytes.
    pub(crate) memory: Series,
    /// The most bytes within the step.
    pub(crate) peak: Series,
}

/// Whether a container is an instance of the process type whose name it has.
///
/// Its pod is named after the workload, with a hash or a time and five more letters. Those of builds, release commands
/// and add-ons begin otherwise, and that of `app run` has only the five.
fn is_instance(app: &str, labels: &Labels) -> bool {
    let workload = format!("{}-", project::workload(app, label(labels, "container")));
    label(labels, "pod").strip_prefix(&workload).is_some_and(|rest| rest.len() > 5)
}

fn live_at(release: &Release) -> Option<Timestamp> {
    Some(release.status.as_ref()?.live_at.as_ref()?.0)
}

/// The limits of a process in the release that was live at a time, or else in the oldest that has it.
fn limit(releases: &[Release], process: &str, time: Timestamp) -> CpuAndMemory {
    let with_it = releases.iter().filter(|release| release.spec.processes.contains_key(process));
    let live = with_it.clone().filter(|it| live_at(it).is_some_and(|at| at <= time)).max_by_key(|it| live_at(it));
    let release = live.or_else(|| with_it.min_by_key(|release| release.spec.number));
    let millis = |name| match release?.spec.processes[process].resources.as_ref()?.limits.get(name)? {
        IntOrString::Int(number) => Some(f64::from(*number) * 1000.0),
        IntOrString::String(text) => quantity::millis(text).map(|millis| millis as f64),
    };
    CpuAndMemory { cpu_millis: millis("cpu"), memory_bytes: millis("memory").map(|millis| millis / 1000.0) }
}

fn tenths(value: f64) -> f64 {
    (value * 10.0).round() / 10.0
}

impl Containers {
    pub(crate) fn figures(
        &self,
        app: &str,
        releases: &[Release],
        query: MetricsQuery,
        window: &Window,
    ) -> Vec<ProcessUsage> {
        let mut groups = BTreeMap::<_, BTreeSet<&Labels>>::new();
        for (labels, samples) in self.cpu.iter().chain(&self.peak) {
            if is_instance(app, labels) && samples.keys().any(|time| window.index_of(*time).is_some()) {
                let instance = (query.by == MetricsBy::Instance).then(|| label(labels, "pod"));
                groups.entry((label(labels, "container"), instance)).or_default().insert(labels);
            }
        }
        let mut groups = Vec::from_iter(groups);
        if query.by == MetricsBy::Instance {
            // Those that run come first, and no limit hides them behind those that have ended.
            groups.sort_by_cached_key(|(_, pods)| Reverse(pods.iter().map(|pod| self.last_measured(pod)).max()));
            groups.truncate(MOST_INSTANCES);
        }
        let usage = |((process, instance), pods): ((&str, Option<&str>), BTreeSet<&Labels>)| {
            let values = |series: &Series, time| {
                let measured = pods.iter().filter(|_| time >= window.since);
                Vec::from_iter(measured.filter_map(|pod| series.get(*pod)?.get(&time).copied()))
            };
            let total = |series, time| values(series, time).into_iter().reduce(|sum, one| sum + one).map(tenths);
            let percent = |series, time, limit: Option<f64>| {
                Some(tenths(100.0 * values(series, time).into_iter().reduce(f64::max)? / limit.filter(|it| *it > 0.0)?))
            };
            let point = |index| {
                let (time, end) = (window.time_of(index), window.end_of(index));
                let most = limit(releases, process, time);
                let (cpu, memory) = match query.mode {
                    MetricsMode::Total => (total(&self.cpu, end), total(&self.memory, end)),
                    MetricsMode::Percent => {
                        (percent(&self.cpu, end, most.cpu_millis), percent(&self.peak, end, most.memory_bytes))
                    }
                };
                UsagePoint { time, cpu, memory }
            };
            let now = window.end();
            ProcessUsage {
                process: process.into(),
                instance: instance.map(Into::into),
                instances: values(&self.memory, now).len(),
                used: CpuAndMemory { cpu_millis: total(&self.cpu_now, now), memory_bytes: total(&self.memory, now) },
                limit: limit(releases, process, window.time_of(window.steps - 1)),
                points: (0..window.steps).map(point).collect(),
            }
        };
        groups.into_iter().map(usage).collect()
    }

    /// The end of the last step with a sample, and whether the instance still ran then.
    fn last_measured(&self, pod: &Labels) -> [Option<i64>; 2] {
        [&self.peak, &self.memory].map(|series| series.get(pod)?.keys().next_back().copied())
    }
}

pub(crate) fn marks(releases: &[Release], window: &Window) -> Vec<ReleaseMark> {
    let mark = |release: &Release| {
        let time = live_at(release)?;
        Some(ReleaseMark { number: release.spec.number, time, point: window.index_of(time.as_millisecond())? })
    };
    let mut marks = Vec::from_iter(releases.iter().filter_map(mark));
    marks.sort_by_key(|mark| (mark.time, mark.number));
    marks
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::series::tests::{QUARTER, series};

    fn release(number: u32, live_at: Option<&str>, memory: &str) -> Release {
        let mut release = Release::default();
        let processes = json!({"web": {"resources": {"limits": {"cpu": 1, "memory": memory}}}});
        (release.spec.number, release.spec.processes) = (number, bko_base::json::from_value(&processes).unwrap());
        release.status =
            bko_base::json::from_value(&json!({"liveAt": live_at.map(|it| format!("1970-01-01T00:{it}Z"))})).unwrap();
        release
    }

    #[test]
    fn only_instances_count_and_each_for_its_own_process() {
        let pods = [
            "pod=shop-web-5d9c7b6f4d-abcde,container=web",
            "pod=shop-web-2-7f8b9c-abcde,container=web-2",
            "pod=shop-nightly-29000000-abcde,container=nightly",
            "pod=shop-v3-release-abcde,container=release",
            "pod=shop-b3-abcde,container=build",
            "pod=shop-run-abcde,container=run",
            "pod=shop-postgres-0,container=postgres",
            "pod=shop-web-5d9c7b6f4d-abcde,container=POD",
        ];
        let memory = series(&pods.map(|pod| (pod, &[(900, 7.0)][..])));
        let containers = Containers { peak: memory.clone(), memory, ..Containers::default() };
        let usage = containers.figures("shop", &[], MetricsQuery::default(), &QUARTER);
        let found =
            Vec::from_iter(usage.iter().map(|it| (it.process.as_str(), it.used.memory_bytes, it.used.cpu_millis)));
        assert_eq!(found, [("nightly", Some(7.0), None), ("web", Some(7.0), None), ("web-2", Some(7.0), None)]);
    }

    #[test]
    fn of_many_instances_those_measured_last_are_shown_and_all_count_for_their_process() {
        let ended = Vec::from_iter((0..300).map(|run| format!("pod=shop-job-{run:03}-abcde,container=job")));
        let mut all = Vec::from_iter(ended.iter().map(|pod| (pod.as_str(), &[(60, 1.0)][..])));
        all.push(("pod=shop-web-1-abcde,container=web", &[(900, 7.0)]));
        let containers = Containers { peak: series(&all), memory: series(&all), ..Containers::default() };
        let query = |by| MetricsQuery { by, mode: MetricsMode::Total, ..MetricsQuery::default() };
        let usage = |by| containers.figures("shop", &[], query(by), &QUARTER);
        let instances = usage(MetricsBy::Instance);
        assert_eq!((instances.len(), instances[0].process.as_str()), (MOST_INSTANCES, "web"));
        assert_eq!(usage(MetricsBy::Process)[0].points[0].memory, Some(300.0));
    }

    #[test]
    fn a_percentage_is_of_the_busiest_instance_and_of_the_limit_at_that_time() {
        let (a, b) = ("pod=shop-web-1-aaaaa,container=web", "pod=shop-web-1-bbbbb,container=web");
        let memory = series(&[(a, &[(60, 500.0), (180, 500.0)]), (b, &[(60, 100.0)])]);
        let containers =
            Containers { cpu: series(&[(a, &[(60, 250.0)])]), peak: memory.clone(), memory, ..Containers::default() };
        let releases = [release(3, None, "9k"), release(2, Some("02:30"), "2k"), release(1, Some("00:10"), "1k")];
        let points = |by, mode| {
            let usage =
                containers.figures("shop", &releases, MetricsQuery { by, mode, ..MetricsQuery::default() }, &QUARTER);
            (usage.len(), Vec::from_iter(usage[0].points[..3].iter().map(|point| (point.cpu, point.memory))))
        };
        let percent = vec![(Some(25.0), Some(50.0)), (None, None), (None, Some(25.0))];
        assert_eq!(points(MetricsBy::Process, MetricsMode::Percent), (1, percent));
        assert_eq!(points(MetricsBy::Process, MetricsMode::Total).1[0], (Some(250.0), Some(600.0)));
        assert_eq!(points(MetricsBy::Instance, MetricsMode::Total).0, 2);
        assert_eq!(Vec::from_iter(marks(&releases, &QUARTER).iter().map(|it| (it.number, it.point))), [(1, 0), (2, 2)]);
    }
}
