//! Which request `app wait` follows: that of a handle or an id, or the newest one of an App. Pure.

use bko_apps_core::api::{App, AppPhase, AppStatus, WAITING_FOR_ACCEPTANCE, annotation};
use bko_apps_core::data_kind::DataKind;
use bko_base::{dns, printable};
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Before, Goal, handle};
use crate::deploy::ops::order::Submitted;
use crate::ops::context::{Outcome, Reason, because, ready};
use crate::projects::ops::inspect::Info;

/// On an App: the handle of the last change that a client has requested.
pub(crate) const HANDLE: &str = "shpyrd.io/handle";
/// On an App: the id of the last request for a rehearsal, `@`, and the App's `shpyrd.io/request` at that time.
pub(crate) const REHEARSAL_REQUEST: &str = "shpyrd.io/rehearsal-request";

/// The last change that was requested of an app.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LatestRequest {
    /// The `request` in the response to the change.
    pub id: String,
    /// With this it is followed.
    pub handle: String,
    /// Whether the controller has seen it. Until then, the app's status describes the request before it.
    pub has_started: bool,
    /// Whether it has yet to succeed, to fail or to be held.
    pub under_way: bool,
}

impl LatestRequest {
    pub(crate) fn of(app: &App, status: &AppStatus) -> Option<Self> {
        let (id, reason) = (app.annotations().get(annotation::REQUEST)?.clone(), ready(&status.conditions).0);
        // A controller without access never sees a request, and says so.
        let has_started = status.observed_request.as_ref() == Some(&id) || reason == "NoAccess";
        let has_ended = matches!(status.phase, Some(AppPhase::Running | AppPhase::Sleeping | AppPhase::Failed))
            || [WAITING_FOR_ACCEPTANCE, "NoSource", "NoAccess"].contains(&reason)
            || status.requests.iter().any(|result| result.request == id && result.reason.is_none());
        // The controller and earlier clients write requests without a handle.
        let kept = app.annotations().get(HANDLE).filter(|kept| handle::token(kept).as_ref() == Some(&id));
        let handle = kept.cloned().unwrap_or_else(|| handle_of_id(&id, status));
        Some(Self { id, handle, has_started, under_way: !(has_started && has_ended) })
    }
}

/// A handle for a request of which only the id is known. The result before its own says where it began.
fn handle_of_id(id: &str, status: &AppStatus) -> String {
    let own = status.requests.iter().position(|result| result.request == id);
    let earlier = status.requests.get(own.map_or(0, |at| at + 1)).cloned().unwrap_or_default();
    let (latest_build, latest_release) = (earlier.latest_build, earlier.latest_release);
    let live_release = status.live_release.min(latest_release);
    handle::write(id, &Goal::default(), &Before { latest_build, latest_release, live_release, ..Before::of(status) })
}

/// Notes in an App that this request for a rehearsal is newer than its last change.
pub(crate) fn note_rehearsal(app: &mut App, id: &str) {
    let change = app.annotations().get(annotation::REQUEST).cloned().unwrap_or_default();
    app.annotations_mut().insert(REHEARSAL_REQUEST.into(), format!("{id}@{change}"));
}

/// The id of the App's last request for a rehearsal, unless a change was requested after it.
pub(crate) fn newer_rehearsal(app: &App) -> Option<String> {
    let (id, change) = app.annotations().get(REHEARSAL_REQUEST)?.split_once('@')?;
    (app.annotations().get(annotation::REQUEST).map_or("", String::as_str) == change).then(|| id.to_owned())
}

/// A request of any kind. The handle of a change has no colon, and the others begin with their kind and one.
#[derive(Debug)]
pub(crate) enum Awaited {
    Change(Submitted),
    /// By its id.
    Rehearsal(String),
    Backup {
        kind: DataKind,
        name: String,
        request: String,
    },
    /// Of a PostgreSQL database.
    Upgrade {
        name: String,
        request: String,
    },
}

impl Awaited {
    pub(crate) fn handle(&self) -> String {
        match self {
            Self::Change(submitted) => submitted.handle.clone(),
            Self::Rehearsal(request) => format!("rehearsal:{request}"),
            Self::Backup { kind, name, request } => format!("backup:{}:{name}:{request}", kind.verb()),
            Self::Upgrade { name, request } => format!("upgrade:{name}:{request}"),
        }
    }

    /// The request with this handle or id. Without a text, it is the app's newest change or rehearsal.
    pub(crate) fn find(text: Option<&str>, info: &Info) -> Outcome<Self> {
        let Some(text) = text else {
            let rehearsal = info.rehearsal_request.clone().map(Self::Rehearsal);
            let newest = rehearsal.or_else(|| Self::of_handle(&info.request.as_ref()?.handle));
            return newest.ok_or_else(|| because(Reason::NotFound, "the app has no request to wait for"));
        };
        Self::of_handle(text).or_else(|| Self::of_id(text, info)).ok_or_else(|| {
            because(Reason::NotFound, format!("the app has no request \"{}\"", printable::line(text, 60)))
                .hint("pass the whole handle that --no-wait has printed, or nothing to follow the newest request")
        })
    }

    fn of_handle(text: &str) -> Option<Self> {
        match text.split_once(':') {
            None => Some(Self::Change(Submitted { request: handle::token(text)?, handle: text.into(), version: None })),
            Some(("rehearsal", request)) => Some(Self::Rehearsal(request.into())),
            Some(("backup", rest)) => {
                let (kind, rest) = rest.split_once(':')?;
                let (name, request) = name_and_request(rest)?;
                Some(Self::Backup { kind: DataKind::named(kind)?, name, request })
            }
            Some(("upgrade", rest)) => name_and_request(rest).map(|(name, request)| Self::Upgrade { name, request }),
            Some(_) => None,
        }
    }

    fn of_id(id: &str, Info { status, request, rehearsal_request, .. }: &Info) -> Option<Self> {
        if let Some(latest) = request.as_ref().filter(|latest| latest.id == id) {
            return Self::of_handle(&latest.handle);
        }
        if status.requests.iter().any(|result| result.request == id) {
            return Self::of_handle(&handle_of_id(id, status));
        }
        let mut rehearsals = rehearsal_request.iter().chain(status.dry_run.iter().map(|answer| &answer.request));
        rehearsals.find(|request| *request == id).cloned().map(Self::Rehearsal)
    }
}

fn name_and_request(text: &str) -> Option<(String, String)> {
    let (name, request) = text.split_once(':')?;
    (dns::is_label(name) && !request.is_empty()).then(|| (name.to_owned(), request.to_owned()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn app(request: &str, status: Value) -> App {
        let mut app = App { status: bko_base::json::from_value(&status).unwrap(), ..App::default() };
        app.annotations_mut().insert(annotation::REQUEST.into(), request.into());
        app
    }

    fn info(app: &App) -> Info {
        let status = app.status.clone().unwrap_or_default();
        let (request, rehearsal_request) = (LatestRequest::of(app, &status), newer_rehearsal(app));
        Info { status, live: None, cause: None, maintenance: false, request, rehearsal_request }
    }

    fn found(text: Option<&str>, app: &App) -> String {
        match Awaited::find(text, &info(app)) {
            Ok(Awaited::Change(submitted)) => submitted.request,
            Ok(other) => other.handle(),
            Err(failure) => format!("{:?}", failure.into_problem().reason),
        }
    }

    #[test]
    fn a_request_is_under_way_before_the_controller_has_seen_it() {
        for (seen, phase, want) in [
            ("old", "Running", (false, true)),
            ("old", "Failed", (false, true)),
            ("new", "Building", (true, true)),
            ("new", "Running", (true, false)),
            ("new", "Failed", (true, false)),
        ] {
            let request = info(&app("new", json!({"observedRequest": seen, "phase": phase}))).request.unwrap();
            assert_eq!((request.has_started, request.under_way), want, "{seen} {phase}");
        }
    }

    #[test]
    fn without_an_argument_the_newest_change_or_rehearsal_is_found() {
        assert_eq!(found(None, &App::default()), "NotFound");
        let mut app = app("first", json!({}));
        let kept =
            handle::write("first", &Goal::stamped(annotation::DEPLOYED_AT, "first".into()), &Before::of_app(&app));
        app.annotations_mut().insert(HANDLE.into(), kept.clone());
        assert_eq!(Awaited::find(None, &info(&app)).unwrap().handle(), kept);
        note_rehearsal(&mut app, "trial");
        assert_eq!([found(None, &app), found(Some("trial"), &app)], ["rehearsal:trial"; 2]);
        app.annotations_mut().insert(annotation::REQUEST.into(), "scheduled".into());
        assert_eq!(found(None, &app), "scheduled");
    }

    #[test]
    fn a_handle_of_each_kind_and_a_known_id_are_read() {
        let app = app("new", json!({"requests": [{"request": "old"}]}));
        for text in ["new", "old", "rehearsal:1", "backup:pg:db:1", "upgrade:db:18@1"] {
            assert_eq!(found(Some(text), &app), text);
        }
        for text in ["", "other", "backup:disk:db:1", "backup:pg:../db:1", "upgrade:db:", "restore:db:1"] {
            assert_eq!(found(Some(text), &app), "NotFound", "{text}");
        }
    }
}
