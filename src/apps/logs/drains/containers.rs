//! Which container of a pod is read next. Pure.
//!
//! The kubelet serves two at most: the present one, and the one that ended before it.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod};

use crate::position::Position;

/// One run of a pod's process.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Container {
    pub(crate) id: String,
    /// How many came before it.
    pub(crate) restarts: i32,
    /// Whether it is asked for as `previous`.
    pub(crate) is_previous: bool,
    pub(crate) started: Option<Timestamp>,
    pub(crate) has_ended: bool,
}

pub(crate) fn name(pod: &Pod) -> Option<&String> {
    Some(&pod.spec.as_ref()?.containers.first()?.name)
}

/// Those that the kubelet serves, the older first, without any that ended before `since`.
pub(crate) fn served(pod: &Pod, since: Timestamp) -> Vec<Container> {
    let mut statuses = pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten());
    let Some(status) = statuses.find(|status| Some(&status.name) == name(pod)) else { return Vec::new() };
    // After the loss of a node, a pod may have ended while its container is said to run.
    let is_over = matches!(pod.status.as_ref().and_then(|it| it.phase.as_deref()), Some("Succeeded" | "Failed"));
    let running = status.state.as_ref().and_then(|state| state.running.as_ref());
    let one = |id: &Option<String>, is_previous, end: Option<&ContainerStateTerminated>| {
        let is_old = end.and_then(|end| end.finished_at.as_ref()).is_some_and(|end| end.0 < since);
        // While a container waits for its restart, the status still counts for the one that has ended.
        let restarts = status.restart_count - i32::from(*id != status.container_id);
        let id = id.clone().filter(|id| !id.is_empty() && !is_old)?;
        let started = end.map_or(running.and_then(|it| it.started_at.as_ref()), |end| end.started_at.as_ref());
        let has_ended = is_over || end.is_some();
        Some(Container { id, restarts, is_previous, started: started.map(|time| time.0), has_ended })
    };
    let last = status.last_state.as_ref().and_then(|state| state.terminated.as_ref());
    let state = status.state.as_ref().filter(|state| state.running.is_some() || state.terminated.is_some());
    let present = state.and_then(|state| one(&status.container_id, false, state.terminated.as_ref()));
    let previous = last.and_then(|last| one(&last.container_id, true, Some(last)));
    let previous = previous.filter(|previous| present.as_ref().is_none_or(|it| it.id != previous.id));
    previous.into_iter().chain(present).collect()
}

/// The first that is not done with.
pub(crate) fn next(pod: &Pod, since: Timestamp, position: &Position) -> Option<Container> {
    let all = served(pod, since);
    let Some((id, restarts)) = &position.container else { return all.into_iter().next() };
    match all.iter().position(|container| container.id == **id) {
        Some(at) => all.into_iter().nth(at + usize::from(position.is_done)),
        // A node that starts again may count from zero.
        None => all.into_iter().find(|container| !container.has_ended || container.restarts > *restarts),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn pod(restarts: i32, id: &str, state: Value, last: &str) -> Pod {
        let status = json!({
            "name": "c", "image": "", "imageID": "", "ready": false, "restartCount": restarts, "containerID": id,
            "state": state,
            "lastState": {"terminated": {"exitCode": 1, "containerID": last, "finishedAt": "2026-01-01T00:00:00Z"}},
        });
        let pod = json!({"spec": {"containers": [{"name": "c"}]}, "status": {"containerStatuses": [status]}});
        bko_base::json::from_value(&pod).unwrap()
    }

    fn after(pod: &Pod, container: Option<(&str, i32)>, is_done: bool) -> Option<(String, i32, bool)> {
        let container = container.map(|(id, restarts)| (id.into(), restarts));
        let position = Position { container, is_done, ..Position::default() };
        next(pod, Timestamp::UNIX_EPOCH, &position).map(|it| (it.id, it.restarts, it.is_previous))
    }

    #[test]
    fn the_container_that_crashed_is_finished_before_the_one_that_runs() {
        let pod = pod(3, "d", json!({"running": {}}), "c");
        for position in [None, Some(("a", 0)), Some(("c", 2))] {
            assert_eq!(after(&pod, position, false), Some(("c".into(), 2, true)));
        }
        assert_eq!(after(&pod, Some(("c", 2)), true), Some(("d".into(), 3, false)));
        assert_eq!(served(&pod, "2026-01-01T00:00:01Z".parse().unwrap()).len(), 1);
    }

    #[test]
    fn one_that_waits_has_no_log_of_its_own() {
        let (backs_off, is_made) = (pod(2, "c", json!({"waiting": {}}), "c"), pod(3, "d", json!({"waiting": {}}), "c"));
        for pod in [backs_off, is_made] {
            assert_eq!(after(&pod, Some(("b", 1)), true), Some(("c".into(), 2, true)));
            assert_eq!(after(&pod, Some(("c", 2)), true), None);
        }
    }
}
