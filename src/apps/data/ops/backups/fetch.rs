//! Sends one file of a backup. The controller opens the backup to a pod of the project, in which it is read. Shell.

use std::path::Path;
use std::time::Duration;

use bko_api::socket::Socket;
use bko_apps_core::api::{App, FETCH, annotation, label};
use bko_apps_core::data_kind::DataKind;
use bko_base::condition;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt as _;
use kube::api::DynamicObject;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::restore::{check_backup_name, require_snapshot};
use crate::data::ops::objects::{annotate, annotation_patch, existing, patch_if_unchanged, status};
use crate::ops::context::{Context, Outcome, POLL_INTERVAL, Reason, because, failed, instant, usage, uuid};
use crate::ops::event::Event;
use crate::ops::update::retry_on_conflict;
use crate::processes::ops::exec::{self, End, while_open};
use crate::processes::ops::one_off::Input;

const CONTAINER: &str = "fetch";
const COMMAND: [&str; 4] = ["/work/bin/bko-install", "app-agent", "restic", "cat"];
const LONGEST_PATH: usize = 4096;
/// Its two Jobs may wait for others, and for their image.
const OPEN_TIMEOUT: Duration = Duration::from_secs(600);

/// One file of a backup.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "FetchStart")]
pub(crate) struct Fetch {
    /// Its path from the top of the volume, or the key of an object. A folder comes as a tar file.
    pub(crate) path: String,
    /// The name of a backup. Default: the newest proved one.
    pub(crate) backup: Option<String>,
}

pub(crate) async fn send(ctx: &Context, (kind, name): (DataKind, &str), fetch: Fetch, socket: &mut Socket) -> Outcome {
    if !(1..=LONGEST_PATH).contains(&fetch.path.len()) || fetch.path.contains('\0') {
        return Err(usage(format!("path: expected 1 to {LONGEST_PATH} bytes, without a zero byte")));
    }
    check_backup_name(kind, name, fetch.backup.as_deref())?;
    let object = existing(ctx, kind, name).await?;
    if kind == DataKind::Volume {
        let processes = ctx.get::<App>(&ctx.name).await?.map(|app| app.spec.processes).unwrap_or_default();
        let mounts = processes.values().flat_map(|process| &process.volumes).filter(|mount| mount.name == name);
        check_path(&fetch.path, mounts.map(|mount| mount.path.as_str()))?;
    }
    // Each request ends the one before, so none is made in vain.
    require_snapshot(ctx, (kind, name), Some(&object), (fetch.backup.as_deref(), None)).await?;
    ctx.may_stream("exec").await?;
    let token = uuid()?.replace('-', "");
    let request = fetch.backup.map_or_else(|| token.clone(), |backup| format!("{token}@{backup}"));
    annotate(ctx, kind, name, annotation::FETCH, Some(&request)).await?;
    ctx.emit(Event::Step(format!("Opening the backup of {kind} {name}")));
    let end = async {
        let pod = while_open(socket.closed.clone(), opened(ctx, (kind, name), &token)).await?;
        let command = COMMAND.map(String::from).into_iter().chain([format!("--path={}", fetch.path)]).collect();
        exec::exec(ctx, (&pod, Some(CONTAINER.into())), command, Input::None, socket).await
    };
    let end = end.await;
    ctx.warn_of_rest(close(ctx, (kind, name), &request).await, "the backup stays open for up to an hour");
    match end? {
        End::Code(0) => Ok(()),
        End::Code(_) if kind == DataKind::Volume => Err(failed("the file could not be fetched").hint(
            "a path is relative to the root of the volume, and links are not followed: fetch the link's target \
                 or its folder",
        )),
        End::Code(_) => Err(failed("the object could not be fetched").hint("specify the full key of one object")),
        End::NotStarted(_, why) => Err(failed(why)),
    }
}

/// Refuses a path that leaves the volume, or that is the one which the app sees at one of these mounts.
fn check_path<'a>(path: &str, mut mounts: impl Iterator<Item = &'a str>) -> Outcome {
    let wrong = || usage("path: expected a path relative to the root of the volume");
    if path.split('/').any(|part| part == "..") {
        return Err(wrong().hint("remove `..` from the path"));
    }
    let mounted = mounts.find_map(|mount| Some((mount, Path::new(path).strip_prefix(mount).ok()?)));
    let Some((mount, rest)) = mounted else { return Ok(()) };
    Err(wrong().hint(format!(
        "the app mounts the volume at {mount}, so use the path \"{}\"",
        Path::new(".").join(rest).display()
    )))
}

/// Waits for the pod, and returns its name.
async fn opened(ctx: &Context, (kind, name): (DataKind, &str), token: &str) -> Outcome<String> {
    let start = instant();
    loop {
        let why = match progress(&existing(ctx, kind, name).await?, token)? {
            Some(why) => why,
            None => match ctx.list::<Pod>(&format!("{}={token}", label::FETCH)).await?.pop() {
                Some(pod) => return Ok(pod.name_any()),
                None => "its pod no longer exists".into(),
            },
        };
        if start.elapsed() > OPEN_TIMEOUT {
            let why = format!("the backup could not be opened within {} s: {why}", OPEN_TIMEOUT.as_secs());
            return Err(because(Reason::Unavailable, why));
        }
        tokio::time::sleep(2 * POLL_INTERVAL).await;
    }
}

/// What the backup still waits for, unless it is open.
fn progress(object: &DynamicObject, token: &str) -> Outcome<Option<String>> {
    let request = object.annotations().get(annotation::FETCH);
    if !request.is_some_and(|request| request.starts_with(token)) {
        let failure = because(Reason::Refused, "another fetch has replaced this one");
        return Err(failure.hint("try again when the other fetch has finished"));
    }
    let conditions = status(object).conditions;
    let answer = condition::find(&conditions, FETCH);
    match answer.and_then(|it| Some((it.reason.as_str(), it.message.strip_prefix(token)?.strip_prefix(": ")?))) {
        Some(("Open", _)) => Ok(None),
        Some(("Failed", why)) => Err(failed(format!("the backup cannot be opened: {why}"))),
        Some((_, why)) => Ok(Some(why.into())),
        None => Ok(Some("the controller has not responded".into())),
    }
}

/// Takes the request back, unless somebody has made another.
async fn close(ctx: &Context, (kind, name): (DataKind, &str), request: &str) -> Outcome {
    let attempt = || async {
        let object = existing(ctx, kind, name).await?;
        if object.annotations().get(annotation::FETCH).is_none_or(|now| now != request) {
            return Ok(Some(()));
        }
        patch_if_unchanged(ctx, kind, &object, annotation_patch(annotation::FETCH, None)).await
    };
    retry_on_conflict("close the backup", attempt).await
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_path_that_the_app_sees_is_refused_with_the_right_one() {
        let hint = |path: &str| check_path(path, ["/data"].into_iter()).err().and_then(|failure| failure.hint);
        assert_eq!(hint("/data/a/b").unwrap(), "the app mounts the volume at /data, so use the path \"./a/b\"");
        assert_eq!(hint("a/../../etc").unwrap(), "remove `..` from the path");
        assert_eq!(["data/a", "/database", "a..b"].map(hint), [None, None, None]);
    }

    #[test]
    fn only_the_answer_to_this_request_counts() {
        let seen = |request: &str, reason: &str, message: &str| {
            let conditions = [condition::new(FETCH, false, reason, message, None, jiff::Timestamp::UNIX_EPOCH)];
            let metadata = json!({"annotations": {annotation::FETCH: request}});
            let volume = json!({"metadata": metadata, "spec": {"size": "1Gi"}, "status": {"conditions": conditions}});
            progress(&bko_base::json::from_value(&volume).unwrap(), "own")
                .map_err(|failure| failure.error.unwrap().to_string())
        };
        assert_eq!(seen("own@20260301-020000", "Open", "own: it is open"), Ok(None));
        assert_eq!(seen("own", "Open", "earlier: it is open"), Ok(Some("the controller has not responded".into())));
        assert_eq!(seen("own", "Starting", "own: it waits"), Ok(Some("it waits".into())));
        assert!(seen("own", "Failed", "own: no backup").unwrap_err().ends_with("opened: no backup"));
        assert!(seen("later", "Open", "own: it is open").unwrap_err().starts_with("another fetch"));
    }
}
