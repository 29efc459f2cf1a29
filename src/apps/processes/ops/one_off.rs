//! A pod of the live release that runs one command. Shell.

pub(crate) mod attend;
mod volumes;
mod waiting;

use bko_apps_core::api::{App, Release, ReleaseSpec, annotation};
use bko_apps_core::priority::Rank;
use bko_apps_core::render::{self, OneOff};
use bko_apps_core::validate::WEB;
use bko_base::printable;
use k8s_openapi::api::core::v1::{Container, Pod};
use kube::ResourceExt as _;
use kube::api::{DeleteParams, PostParams};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::instances::state;
use crate::ops::context::{
    Context, Outcome, POLL_INTERVAL, SILENCE_TIMEOUT, ask, failed, instant, refused, unless, usage,
};

/// The pod's one container.
pub(crate) const CONTAINER: &str = "run";
/// The shell that an image has, if it has one.
pub(crate) const SHELL: &str = "/bin/sh";

/// The command that runs a script in that shell, with these arguments.
pub(crate) fn in_shell(script: &str, arguments: Vec<String>) -> Vec<String> {
    [SHELL, "-c", script, "sh"].map(String::from).into_iter().chain(arguments).collect()
}

/// What a command in the cluster gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "CommandInput")]
pub(crate) enum Input {
    /// No input.
    #[default]
    None,
    /// The bytes of a pipe or a file, or lines as they are typed.
    Stream,
    /// Each key, and a terminal of its own.
    Terminal,
}

/// The release that a command runs in. It is refused while a restore of the cluster keeps that release from running.
pub(crate) async fn live_release(ctx: &Context) -> Outcome<Release> {
    let live = runnable_release(&ctx.app().await?)?;
    ctx.release(live).await?.ok_or_else(|| failed("no release is live").hint("run `bko-install app deploy`"))
}

/// The number of the live release. After a restore, the status names the archive's release as live even while the
/// controller keeps it down, and its variables may lead to a database that the app has left.
fn runnable_release(app: &App) -> Outcome<Option<u32>> {
    let (name, annotations) = (app.name_any(), app.annotations());
    if annotations.get(annotation::UNKNOWN_DATA).is_some_and(|data| !data.is_empty()) {
        let failure = refused(format!("app {name} is on hold after a restore, so a command may use outdated data"));
        return Err(failure.hint(format!("see how to start the app with `bko-install app info --app {name}`")));
    }
    let live = app.status.as_ref().and_then(|status| status.live_release);
    let last_archived = annotations.get(annotation::HELD_RELEASE).and_then(|number| number.parse::<u32>().ok());
    if let Some(number) = live.filter(|number| Some(*number) <= last_archived) {
        let failure = refused(format!("the restored release v{number} was not started, and may use outdated data"));
        return Err(failure.hint(format!("try again once `bko-install app info --app {name}` shows that the app runs")));
    }
    Ok(live)
}

/// The process type whose image and variables a command gets. None stands for those of the app.
pub(crate) fn process_type<'a>(release: &'a ReleaseSpec, wanted: Option<&str>) -> Outcome<Option<&'a str>> {
    if wanted.is_none() && !release.has_only_process_images() {
        return Ok(None);
    }
    let all = Vec::from_iter(release.processes.keys().map(String::as_str));
    let name = wanted.unwrap_or(if all.len() == 1 { all[0] } else { WEB });
    if let Some(found) = all.iter().copied().find(|known| *known == name) {
        return Ok(Some(found));
    }
    let why = match wanted {
        Some(name) => format!("the live release has no process type \"{}\"", printable::line(name, 64)),
        None => "every process has its own image, so the command needs a process type".to_owned(),
    };
    Err(usage(why).hint(format!("pass --process with one of: {}", all.join(", "))))
}

/// Makes the pod, with the image and the variables of the type that [`process_type`] has chosen, and returns its name.
/// For a terminal the pod only waits, and the command to execute in it is returned too.
async fn create(
    ctx: &Context,
    release: &Release,
    process: Option<&str>,
    command: &[String],
    input: Input,
) -> Outcome<(String, Vec<String>)> {
    let one_off = OneOff::new(release, process);
    let mut pod = one_off.pod(command.to_vec());
    // Whoever may not read the settings may still run a command.
    let config = ctx.config().await.ok();
    if let Some(spec) = &mut pod.spec {
        volumes::join(ctx, &one_off, spec, config.as_ref()).await?;
    }
    if let (Some(spec), Some(config)) = (&mut pod.spec, &config) {
        render::await_addons(spec, release, config);
        let is_preview = bko_apps_core::preview::parent(&ctx.app().await?.metadata).is_some();
        spec.priority_class_name = Rank::Process.or_preview(is_preview).class(config);
    }
    let words = container(&mut pod).map(|container| prepare(container, input)).unwrap_or_default();
    Ok((ask("create the pod", ctx.api().create(&PostParams::default(), &pod)).await?.name_any(), words))
}

/// Deletes the pod, if it is still there.
pub(crate) async fn delete(ctx: &Context, name: &str) -> Outcome {
    ask("delete the pod", unless(404, ctx.api::<Pod>().delete(name, &DeleteParams::default()))).await.map(drop)
}

fn container(pod: &mut Pod) -> Option<&mut Container> {
    pod.spec.as_mut()?.containers.first_mut()
}

/// Opens the container for this input. For a terminal, takes its command out of it.
fn prepare(container: &mut Container, input: Input) -> Vec<String> {
    (container.stdin, container.stdin_once) = (Some(input != Input::None), Some(input == Input::Stream));
    if input != Input::Terminal {
        return Vec::new();
    }
    let waits = [SHELL, "-c", waiting::SCRIPT].map(String::from).into();
    let words = container.command.replace(waits).into_iter().chain(container.args.take()).flatten();
    // They were written for the kubelet, which halves `$$`.
    words.map(|word| word.replace("$$", "$")).collect()
}

/// The runtime's words, if it could not start the container.
pub(crate) async fn start_error(ctx: &Context, name: &str) -> Option<String> {
    bko_workload::pod::failed_start(&ctx.get::<Pod>(name).await.ok()??).map(str::to_owned)
}

/// Waits until the pod is no longer pending, and gives up when it cannot start.
pub(crate) async fn started(ctx: &Context, name: &str) -> Outcome {
    let (start, mut why) = (instant(), String::from("it is still pending"));
    while start.elapsed() < 5 * SILENCE_TIMEOUT {
        if let Ok(pod) = ctx.get::<Pod>(name).await {
            let Some(pod) = pod else { return Ok(()) };
            let status = pod.status.clone().unwrap_or_default();
            if status.reason.as_deref() == Some("Evicted") {
                why = status.message.unwrap_or_else(|| "its node has evicted it".into());
                break;
            }
            if status.phase.is_some_and(|phase| phase != "Pending") {
                return Ok(());
            }
            why = status.conditions.into_iter().flatten().find_map(|condition| condition.message).unwrap_or(why);
            let first = status.init_container_statuses.into_iter().flatten().find_map(|one| one.state?.waiting);
            if let Some(waiting) = first.or_else(|| state(&pod, CONTAINER)?.waiting.clone()) {
                let (reason, message) = (waiting.reason.unwrap_or_default(), waiting.message.unwrap_or_default());
                why = format!("{reason}: {message}");
                let is_fault = reason.ends_with("Error") && !bko_base::readiness::is_slow_node(&message);
                if is_fault || reason.ends_with("BackOff") || reason == "InvalidImageName" {
                    break;
                }
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(failed(format!("pod {name} failed to start: {why}")))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn no_command_runs_in_a_release_that_a_restore_keeps_down() {
        let runnable = |annotations: Value, live: u32| {
            let metadata = json!({"name": "shop", "annotations": annotations});
            let app = json!({"metadata": metadata, "spec": {}, "status": {"liveRelease": live}});
            let app: App = bko_base::json::from_value(&app).unwrap();
            runnable_release(&app).map_err(|failure| failure.into_problem().error)
        };
        assert_eq!(runnable(json!({}), 3), Ok(Some(3)));
        assert!(runnable(json!({annotation::UNKNOWN_DATA: "database db2"}), 3).unwrap_err().contains("is on hold"));
        let started = || json!({annotation::HELD_RELEASE: "3"});
        assert!(runnable(started(), 2).unwrap_err().contains("v2 was not started"));
        assert!(runnable(started(), 3).unwrap_err().contains("v3 was not started"));
        assert_eq!(runnable(started(), 4), Ok(Some(4)));
    }

    #[test]
    #[expect(clippy::disallowed_fields, reason = "a fixture sets the image")]
    fn a_terminal_gets_the_words_as_they_were_typed() {
        let mut release = Release::default();
        release.spec.image.reference = format!("example.org/shop@sha256:{}", "0".repeat(64));
        let typed = ["echo", "$(HOME) $$"].map(String::from);
        let mut pod = render::one_off(&release, typed.to_vec());
        let container = container(&mut pod).unwrap();
        assert_eq!(prepare(container, Input::Terminal), typed);
        assert_eq!((container.command.as_ref().unwrap()[0].as_str(), &container.args), (SHELL, &None));
    }

    #[test]
    fn without_an_image_of_the_app_a_command_runs_as_web_or_as_the_only_process() {
        let chosen = |processes: Value, wanted: Option<&str>| {
            let mut release = Release::default();
            release.spec.processes = bko_base::json::from_value(&processes).unwrap();
            process_type(&release.spec, wanted).map(|name| name.map(str::to_owned)).map_err(|why| why.hint.unwrap())
        };
        let own = json!({"image": "a"});
        assert_eq!(chosen(json!({"db": own, "web": {}}), None), Ok(None));
        assert_eq!(chosen(json!({"db": own, "web": {}}), Some("db")), Ok(Some("db".into())));
        assert_eq!(chosen(json!({"db": own, "web": own}), None), Ok(Some("web".into())));
        assert_eq!(chosen(json!({"db": own}), None), Ok(Some("db".into())));
        for wanted in [None, Some("other")] {
            assert!(chosen(json!({"cache": own, "db": own}), wanted).unwrap_err().ends_with("one of: cache, db"));
        }
    }
}
