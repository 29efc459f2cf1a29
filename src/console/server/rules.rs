//! Whom an endpoint lets in, and what the audit trail says of a request. Pure.

use std::collections::BTreeMap;

use axum::http::Method;
use axum::http::request::Parts;
use bko_api::{Caller, Need, Outcome, Reason, Route};
use bko_api_core::audit::AuditEvent;
use bko_api_core::valid;
use serde_json::Value;

use crate::credential::Source;

/// The fields of an answer that say what was made, set or removed, and why.
const NAMES: [&str; 10] = ["id", "name", "email", "team", "role", "project", "access", "exposure", "act", "because"];
/// The operations whose answer has a role that they never change. Their entry would read as if they had.
const KEEP_THE_ROLE: [&str; 3] = ["changePerson", "resetTwoFactor", "changeTeam"];
/// The fields of a request that hold only names, numbers and switches.
const ASKED: [&str; 21] = [
    "image",
    "from",
    "release",
    "processes",
    "hosts",
    "unset",
    "size",
    "enabled",
    "allowed",
    "disabled",
    "rebuild",
    "rehearse",
    "dataFrom",
    "database",
    "members",
    "groups",
    "add",
    "remove",
    "number",
    "commit",
    "required",
];

/// The project of a path that has one.
pub(crate) fn project(parameters: &BTreeMap<String, String>) -> Outcome<Option<&str>> {
    parameters.get("project").map(|project| valid::label("project", project).map(|()| project.as_str())).transpose()
}

/// Whose places a request takes. Anybody may have accounts at the provider, so all without a grant share theirs.
pub(crate) fn occupant(caller: &Caller) -> &str {
    if caller.grants.is_empty() { "" } else { caller.actor() }
}

/// What needs no credential changes nothing until a person confirms it, and that is audited. A GET with a label is a
/// socket.
pub(crate) fn is_change(route: &Route) -> bool {
    (route.method != Method::GET || route.label.is_some()) && route.need != Need::Nothing
}

/// Every change, whatever becomes of it, and every refusal. A path that ends in `/check` only previews a change.
pub(crate) fn is_audited(route: &Route, failure: Option<Reason>) -> bool {
    (is_change(route) && !route.is_check())
        || matches!(failure, Some(Reason::Unauthenticated | Reason::Forbidden | Reason::TooMany))
}

/// What is known of a request before its caller and its outcome are.
pub(crate) fn event(route: &Route, parameters: &BTreeMap<String, String>, head: &Parts) -> AuditEvent {
    AuditEvent {
        action: route.id.into(),
        object: object(route.path, parameters),
        project: project(parameters).ok().flatten().unwrap_or_default().into(),
        source: head.extensions.get::<Source>().map(|source| source.0.clone()).unwrap_or_default(),
        ..AuditEvent::default()
    }
}

/// The path, without a token that somebody has put in the place of its id.
fn object(path: &str, parameters: &BTreeMap<String, String>) -> String {
    let segments = path.split('/').map(|segment| match parameters.get(segment.trim_matches(['{', '}'])) {
        Some(value) if segment.starts_with('{') => {
            if value.contains("shp") && value.contains('_') {
                "…"
            } else {
                value.as_str()
            }
        }
        _ => segment,
    });
    Vec::from_iter(segments).join("/")
}

/// Adds what a successful change has answered about its object, as ` name=value`: first the details of a change
/// of access, since a long entry is cut off, and then each of [`NAMES`].
pub(crate) fn add_names(event: &mut AuditEvent, answer: &[u8]) {
    let answer: Value = bko_base::json::from_slice(answer).unwrap_or_default();
    let details = access_details(&event.action, &answer);
    add_fields(event, details.iter().map(|(name, value)| (*name, value)));
    // A Kubernetes object has its name in `metadata`.
    let text = |name: &str| answer[name].as_str().or(answer["metadata"][name].as_str()).filter(|text| !text.is_empty());
    let keeps_role = KEEP_THE_ROLE.contains(&event.action.as_str());
    let names = NAMES.into_iter().filter(|name| !keeps_role || *name != "role");
    event.object.extend(names.filter_map(|name| Some(format!(" {name}={}", text(name)?))));
    // The answer for a volume has only `deletesData`.
    if answer["deleteData"] == true || answer["deletesData"] == true {
        event.object.push_str(" deleteData=true");
    }
    if let Some(count) = answer["revokedTokens"].as_u64().filter(|count| *count > 0) {
        event.object.push_str(&format!(" revokedTokens={count}"));
    }
    if event.project.is_empty() {
        event.project = text("project").or(answer["ceiling"]["project"].as_str()).unwrap_or_default().into();
    }
}

/// What the answer of one of the console's own operations says about passwords, roles and a token's reach.
fn access_details(action: &str, answer: &Value) -> Vec<(&'static str, Value)> {
    let field = |name: &'static str| (name, answer[name].clone());
    match action {
        "addPerson" => vec![field("hasPassword")],
        "changePerson" if answer["changed"][0].is_null() => vec![("changed", "nothing".into())],
        "changePerson" => vec![field("changed")],
        "addGrant" | "addMember" => vec![field("previousRole"), field("isNewPerson")],
        "createToken" | "revokeToken" => vec![
            ("limit", answer["ceiling"]["role"].as_str().unwrap_or("none").into()),
            ("project", answer["ceiling"]["project"].clone()),
            ("expires", answer["expiresAt"].as_str().and_then(|time| time.split('T').next()).into()),
        ],
        _ => Vec::new(),
    }
}

/// Adds ` name=value` for each field that has a value.
fn add_fields<'a>(event: &mut AuditEvent, fields: impl Iterator<Item = (&'static str, &'a Value)>) {
    for (name, value) in fields {
        let words = words(value);
        if !words.is_empty() {
            event.object.push_str(&format!(" {name}={words}"));
        }
    }
}

/// Adds what a successful change was asked for: the protections in its `settings`, the fields of [`ASKED`], and of
/// `set` only the keys.
pub(crate) fn add_request(event: &mut AuditEvent, request: &[u8]) {
    let request: Value = bko_base::json::from_slice(request).unwrap_or_default();
    let keys: Value = request["set"].as_object().into_iter().flat_map(|set| set.keys().cloned()).collect();
    let settings = &request["settings"];
    let protections = [
        ("access", &settings["access"]),
        ("exposure", &settings["exposure"]),
        ("rehearsal", &settings["rehearsal"]["enabled"]),
    ];
    // They come first, since a long entry is cut off.
    let fields = protections.into_iter().chain([("set", &keys)]);
    add_fields(event, fields.chain(ASKED.map(|name| (name, &request[name]))));
}

/// Adds what a socket was opened for. Of a command that is only the program, since its arguments may hold a secret.
pub(crate) fn add_start(event: &mut AuditEvent, start: &Value) {
    let program = Some(&start["command"][0]).filter(|word| word.as_str().is_some_and(|word| !word.starts_with('-')));
    let asked = ["instance", "input", "replace"].map(|name| (name, &start[name]));
    for (name, value) in program.map(|word| ("program", word)).into_iter().chain(asked) {
        let words = bko_base::printable::line(&words(value), 100);
        if !words.is_empty() {
            event.object.push_str(&format!(" {name}={words}"));
        }
    }
}

/// Such as `web:3,worker:1`. A text that is no name may hold a value, and is left out.
fn words(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) if text.contains(['=', ' ', '\n']) => "…".into(),
        Value::String(text) => text.clone(),
        Value::Array(all) => Vec::from_iter(all.iter().map(words)).join(","),
        Value::Object(all) => Vec::from_iter(all.iter().map(|(key, it)| format!("{key}:{}", words(it)))).join(","),
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use bko_api::Right;
    use bko_api_core::rights::Grant;

    use bko_api::authorise;
    use bko_api_core::rights::Role;

    use super::*;

    #[test]
    fn all_without_a_grant_count_as_one_caller() {
        let of = |email: &str, grants| Caller { email: Some(email.into()), grants, ..Caller::admin() };
        assert_eq!(occupant(&of("ana@x.org", Vec::new())), occupant(&of("ben@x.org", Vec::new())));
        assert_eq!(occupant(&of("ana@x.org", Caller::admin().grants)), "ana@x.org");
    }

    #[test]
    fn a_refusal_names_the_least_role_and_a_role_in_a_project_gives_nothing_on_the_platform() {
        let caller =
            Caller { grants: vec![Grant { role: Role::Admin, project: Some("shop".into()) }], ..Caller::admin() };
        let refusal =
            |need, project| authorise(need, &caller, Some(project)).err().map(|it| it.error).unwrap_or_default();
        assert_eq!(refusal(Need::Project(Right::Change), "shop"), "");
        assert!(refusal(Need::Project(Right::Change), "blog").ends_with("role developer in the project \"blog\""));
        assert!(refusal(Need::Platform(Right::View), "shop").ends_with("role platform-viewer on the platform"));
    }

    #[test]
    fn the_entry_for_a_volume_has_its_name_and_whether_its_data_was_deleted() {
        for (answer, want) in [
            (r#"{"metadata": {"name": "files"}}"#, " name=files"),
            (r#"{"claimKept": false, "deletesData": true}"#, " deleteData=true"),
            (r#"{"claimKept": true, "deletesData": false}"#, ""),
        ] {
            let mut event = AuditEvent::default();
            add_names(&mut event, answer.as_bytes());
            assert_eq!(event.object, want);
        }
    }

    #[test]
    fn the_access_that_was_set_is_named() {
        let mut event = AuditEvent::default();
        add_names(&mut event, br#"{"access": "public"}"#);
        assert_eq!(event.object, " access=public");
    }

    #[test]
    fn a_change_of_access_is_named_by_what_it_has_changed() {
        let token = r#"{"token": "shp_1_secret", "expiresAt": "2027-04-01T08:00:00Z",
            "ceiling": {"role": "developer", "project": "shop"}}"#;
        for (action, answer, want, project) in [
            (
                "changePerson",
                r#"{"email": "a@x", "role": "owner", "changed": ["password"]}"#,
                " changed=password email=a@x",
                "",
            ),
            ("changePerson", r#"{"changed": []}"#, " changed=nothing", ""),
            ("addPerson", r#"{"role": "owner", "hasPassword": true}"#, " hasPassword=true role=owner", ""),
            ("addMember", r#"{"role": "viewer", "previousRole": "admin"}"#, " previousRole=admin role=viewer", ""),
            ("createToken", token, " limit=developer project=shop expires=2027-04-01", "shop"),
            ("revokeToken", r#"{"name": "ci"}"#, " limit=none name=ci", ""),
        ] {
            let mut event = AuditEvent { action: action.into(), ..AuditEvent::default() };
            add_names(&mut event, answer.as_bytes());
            assert_eq!([event.object, event.project], [want, project]);
        }
    }

    #[test]
    fn a_request_is_told_by_names_and_numbers_and_never_by_a_value() {
        for (request, want) in [
            (r#"{"set": {"A": "hunter2", "B": ""}, "unset": ["C", "D=hunter2"]}"#, " set=A,B unset=C,…"),
            (r#"{"processes": {"web": 3, "worker": 0}, "note": "hunter2"}"#, " processes=web:3,worker:0"),
            (r#"{"image": "shop:2", "settings": {"env": [{"value": "hunter2"}]}}"#, " image=shop:2"),
            (r#"{"members": ["a@x.org", "b@x.org"], "groups": ["sre"]}"#, " members=a@x.org,b@x.org groups=sre"),
            (r#"{"hosts": ["a.test"], "key": "hunter2"}"#, " hosts=a.test"),
            (r#"{"password": "hunter2", "disabled": true, "release": null, "add": []}"#, " disabled=true"),
            (
                r#"{"settings": {"exposure": "external", "rehearsal": {"enabled": false}}}"#,
                " exposure=external rehearsal=false",
            ),
            ("", ""),
        ] {
            let mut event = AuditEvent::default();
            add_request(&mut event, request.as_bytes());
            assert_eq!(event.object, want);
        }
    }

    #[test]
    fn a_preview_is_audited_only_if_it_is_refused() {
        let route = |path| Route::new(Method::POST, path, "", Need::SignIn);
        assert!(is_audited(&route("/api/a"), None) && !is_audited(&route("/api/a/check"), None));
        assert!(is_audited(&route("/api/a/check"), Some(Reason::Forbidden)));
    }

    #[test]
    fn an_act_is_named_with_its_reason() {
        let mut event = AuditEvent::default();
        add_names(&mut event, br#"{"act": "stop", "because": "the node is drained", "message": "done"}"#);
        assert_eq!(event.object, " act=stop because=the node is drained");
    }

    #[test]
    fn an_object_is_named_without_its_secret() {
        let of = |value: &str| object("/api/token/{token}", &[("token".into(), value.into())].into());
        assert_eq!([of("12"), of("shp_12_secret")], ["/api/token/12", "/api/token/…"]);
        let mut event = AuditEvent::default();
        add_names(&mut event, br#"{"token": "shp_12_secret", "project": "shop", "id": "12"}"#);
        assert_eq!([event.object, event.project], [" id=12 project=shop", "shop"]);
    }
}
