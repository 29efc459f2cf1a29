//! `app run`: one command in a pod of the live release. Shell.

use bko_apps_core::render;
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::report::complain;
use bko_engine::os::Stops;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::{DeleteParams, PostParams};
use serde_json::{Value, json};

use super::session::{PATIENCE, POLL, Session, ask, failed, instant, unless};
use super::{Outcome, logs};

const CONTAINER: &str = "run";

pub(super) async fn run(session: &Session, command: Vec<String>) -> Outcome<u8> {
    let live = session.app().await?.status.and_then(|status| status.live_release);
    let release = session.release(live).await?;
    let release = release.ok_or_else(|| failed("no release is live").hint("run `bko-install app deploy`"))?;
    let (pods, mut stops) = (session.api::<Pod>(), Stops::listen()?);
    let pod = render::one_off(&release, command);
    let name = ask("create the pod", pods.create(&PostParams::default(), &pod)).await?.name_any();
    session.cli.say(&format!("Running in pod {name}, release v{}", release.spec.number));
    let result = tokio::select! {
        result = attend(session, &name) => result,
        _ = stops.next() => Err(Failure::silent(Code::Interrupted)),
    };
    if ask("delete the pod", unless(404, pods.delete(&name, &DeleteParams::default()))).await.is_err() {
        complain(&format!("warning: delete the pod with `kubectl -n {} delete pod {name}`", session.namespace));
    }
    let code = result?;
    if session.cli.json {
        session.cli.show(&json!({"app": session.name, "release": live, "pod": name, "exitCode": code}), "")?;
    }
    Ok(u8::try_from(code).unwrap_or(1))
}

async fn attend(session: &Session, name: &str) -> Outcome<i32> {
    started(session, name).await?;
    let print = |line: &str| {
        if session.cli.json {
            complain(line);
            return Ok(());
        }
        session.cli.show(&Value::Null, line)
    };
    let code = logs::to_end(session, name, CONTAINER, None, &print).await?;
    code.ok_or_else(|| failed(format!("pod {name} was stopped before the command ended")))
}

/// Waits until the pod is no longer pending, and gives up when it cannot start.
async fn started(session: &Session, name: &str) -> Outcome {
    let (start, mut why) = (instant(), String::from("it is still pending"));
    while start.elapsed() < 5 * PATIENCE {
        if let Ok(pod) = session.get::<Pod>(name).await {
            let Some(pod) = pod else { return Ok(()) };
            let status = pod.status.clone().unwrap_or_default();
            if status.phase.is_some_and(|phase| phase != "Pending") {
                return Ok(());
            }
            why = status.conditions.into_iter().flatten().find_map(|condition| condition.message).unwrap_or(why);
            if let Some(waiting) = logs::state(&pod, CONTAINER).and_then(|state| state.waiting.clone()) {
                let (reason, message) = (waiting.reason.unwrap_or_default(), waiting.message.unwrap_or_default());
                why = format!("{reason}: {message}");
                let is_fault = reason.ends_with("Error") && !bko_core::readiness::is_slow_node(&message);
                if is_fault || reason.ends_with("BackOff") || reason == "InvalidImageName" {
                    break;
                }
            }
        }
        tokio::time::sleep(POLL).await;
    }
    Err(failed(format!("pod {name} does not start: {why}")))
}
