//! The pods of an app's process types, by the names that people know them by. Shell.

use bko_apps_core::api::{App, AppPhase, InstanceExit, label};
use bko_apps_core::validate::WEB;
use bko_apps_core::{claims, disk, launcher};
use k8s_openapi::api::core::v1::{ContainerState, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ops::context::{Context, Outcome, failed};

/// What runs of an app.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct Instances {
    /// By process type, the oldest first.
    pub instances: Vec<Instance>,
    /// Why `web` has none, if it sleeps or the app is stopped for a full disk.
    pub asleep: Option<String>,
}

/// The pod of a process type.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Instance {
    /// Such as `web.1`.
    pub instance: String,
    /// Its process type.
    pub process: String,
    /// The release that it runs. An instance with its own image outlasts releases, and has none.
    pub release: Option<u32>,
    /// The image of an instance without a release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// Such as `Running`, `CrashLoopBackOff` or `Terminating`.
    pub state: String,
    /// Whether its container is ready.
    pub ready: bool,
    /// How often that was started again.
    pub restarts: i32,
    /// Why and when its container last exited, if it has.
    pub last_exit: Option<InstanceExit>,
    /// The pod's name.
    pub pod: String,
    /// When the pod was made.
    pub created_at: Option<Time>,
    /// Whether it has run to its end.
    pub has_ended: bool,
}

/// All instances, without what else their pods say.
pub(crate) async fn describe(ctx: &Context) -> Outcome<Instances> {
    let asleep = asleep(&ctx.app().await?);
    Ok(Instances { instances: all(ctx).await?, asleep })
}

pub(crate) async fn all(ctx: &Context) -> Outcome<Vec<Instance>> {
    let one = |(instance, pod): (String, Pod)| {
        let status = pod.status.clone().unwrap_or_default();
        let first = status.container_statuses.into_iter().flatten().next().unwrap_or_default();
        let leaving = pod.metadata.deletion_timestamp.as_ref().map(|_| "Terminating".to_owned());
        let state = leaving.or(first.state.and_then(|state| state.waiting?.reason)).or(status.phase);
        let release = pod.labels().get(label::RELEASE).and_then(|number| number.parse::<u32>().ok());
        let image = pod.spec.as_ref().and_then(|spec| spec.containers.first()?.image.clone());
        Instance {
            instance,
            process: process(&pod).into(),
            release,
            image: image.filter(|_| release.is_none()),
            state: state.unwrap_or_else(|| "-".into()),
            ready: first.ready,
            restarts: first.restart_count,
            last_exit: InstanceExit::last_of(&pod),
            pod: pod.name_any(),
            created_at: pod.creation_timestamp(),
            has_ended: has_ended(&pod),
        }
    };
    Ok(list(ctx, None).await?.into_iter().map(one).collect())
}

/// The pods of process types, with names such as `web.1`, the oldest first.
pub(crate) async fn list(ctx: &Context, only: Option<&str>) -> Outcome<Vec<(String, Pod)>> {
    let mut pods = ctx.list::<Pod>(&format!("{}={},{}", label::APP, ctx.name, label::PROCESS)).await?;
    pods.retain(|pod| only.is_none_or(|only| only == process(pod)));
    pods.sort_by_cached_key(|pod| {
        (pod.metadata.deletion_timestamp.is_some(), pod.creation_timestamp(), pod.name_any())
    });
    pods.sort_by(|a, b| process(a).cmp(process(b)));
    let of_one_type = pods.chunk_by(|a, b| process(a) == process(b));
    let named = of_one_type.flat_map(|pods| pods.iter().zip(1..));
    Ok(named.map(|(pod, at)| (format!("{}.{at}", process(pod)), pod.clone())).collect())
}

/// The instance of this name or process type that runs. Without a name, one of `web` comes first.
pub(crate) async fn running(ctx: &Context, wanted: Option<&str>) -> Outcome<(String, Pod)> {
    let asleep = asleep(&ctx.app().await?).filter(|_| wanted.is_none_or(|it| it.split('.').next() == Some(WEB)));
    choose(&list(ctx, None).await?, wanted).cloned().map_err(|failure| match asleep {
        Some(why) => failure.hint(format!("{why}; `bko-install app run -- sh` starts a one-off instance")),
        None => failure,
    })
}

/// A command for this pod that finds what buildpacks have installed in its image.
pub(crate) async fn launched(ctx: &Context, pod: &Pod, command: Vec<String>) -> Outcome<Vec<String>> {
    let number = pod.labels().get(label::RELEASE).and_then(|number| number.parse().ok());
    Ok(match ctx.release(number).await? {
        Some(release) => launcher::launched(release.spec.image_of(process(pod)), command),
        None => command,
    })
}

/// Why the app is stopped and how to bring it back, if its data has filled the disk.
pub(crate) fn stopped(app: &App) -> Option<String> {
    let stop = disk::Stop::of(&app.metadata)?;
    let text = format!("{}; {}", claims::stop_message(&stop), claims::stop_hint(&app.name_any(), &stop));
    Some(bko_base::printable::line(&text, 1000))
}

/// Why `web` has no instance, if it sleeps or the app is stopped for a full disk.
pub(crate) fn asleep(app: &App) -> Option<String> {
    if let Some(why) = stopped(app) {
        return Some(why);
    }
    let status = app.status.as_ref().filter(|status| status.phase == Some(AppPhase::Sleeping))?;
    Some(format!("`web` is sleeping; a request to {} wakes it", status.url.as_deref().unwrap_or("its address")))
}

/// A pod of `web` that is ready, and its port.
pub(crate) async fn web(ctx: &Context) -> Outcome<(String, u16)> {
    let port = |pod: &Pod| pod.spec.as_ref()?.containers.first()?.ports.as_ref()?.first().map(|it| it.container_port);
    let pods = list(ctx, Some(WEB)).await?;
    let mut ready = pods.iter().map(|(_, pod)| pod).filter(|pod| is_ready(pod));
    if let Some(found) = ready.find_map(|pod| Some((pod.name_any(), port(pod)?.try_into().ok()?))) {
        return Ok(found);
    }
    let hint = asleep(&ctx.app().await?).unwrap_or_else(|| "see `bko-install app ps`".into());
    Err(failed("no instance of `web` is ready").hint(hint))
}

fn choose<'a>(instances: &'a [(String, Pod)], wanted: Option<&str>) -> Outcome<&'a (String, Pod)> {
    let runs = |pod: &Pod| container(pod).and_then(|name| state(pod, &name)?.running.as_ref()).is_some();
    let running = Vec::from_iter(instances.iter().filter(|(_, pod)| runs(pod)));
    let fits = |(name, pod): &&(String, Pod)| wanted.is_none_or(|it| it == name || it == process(pod));
    let best = running.iter().copied().filter(fits);
    best.min_by_key(|(_, pod)| (process(pod) != WEB, !is_ready(pod))).ok_or_else(|| {
        let names = Vec::from_iter(running.iter().map(|(name, _)| name.as_str())).join(", ");
        match wanted.filter(|_| !names.is_empty()) {
            Some(wanted) => failed(format!("instance \"{wanted}\" is not running"))
                .hint(format!("running instances: {names}; put a command after `--`")),
            None => {
                failed("no instance is running").hint("once a release is live, `bko-install app run -- sh` starts one")
            }
        }
    })
}

pub(crate) fn process(pod: &Pod) -> &str {
    pod.labels().get(label::PROCESS).map_or("", String::as_str)
}

pub(crate) fn container(pod: &Pod) -> Option<String> {
    Some(pod.spec.as_ref()?.containers.first()?.name.clone())
}

/// Whether it serves, and is not on its way out.
fn is_ready(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_none() && bko_workload::fields::is_pod_ready(pod)
}

pub(crate) fn state<'a>(pod: &'a Pod, container: &str) -> Option<&'a ContainerState> {
    pod.status.as_ref()?.container_statuses.as_ref()?.iter().find(|one| one.name == container)?.state.as_ref()
}

pub(crate) fn has_ended(pod: &Pod) -> bool {
    matches!(bko_workload::pod::phase(pod), "Succeeded" | "Failed")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_instance_is_the_named_one_or_one_of_web_that_runs() {
        let instances = [("clock.1", "running"), ("web.1", "waiting"), ("web.2", "running")].map(|(name, state)| {
            let status = json!({"name": "c", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": {state: {}}});
            let pod = json!({
                "metadata": {"labels": {label::PROCESS: name.split('.').next()}},
                "spec": {"containers": [{"name": "c"}]}, "status": {"containerStatuses": [status]},
            });
            (name.to_owned(), bko_base::json::from_value(&pod).unwrap())
        });
        let chosen = |wanted| choose(&instances, wanted).map(|(name, _)| name.as_str()).map_err(|it| it.hint.unwrap());
        assert_eq!([None, Some("clock"), Some("web.2")].map(chosen), [Ok("web.2"), Ok("clock.1"), Ok("web.2")]);
        assert!(chosen(Some("web.1")).unwrap_err().contains("clock.1, web.2"));
    }
}
