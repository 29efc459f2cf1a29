//! Imports shpyrd's `Team` and `ProjectMember` objects, once for each database. IO: lists them, and writes the store.

use std::time::Duration;

use anyhow::Context as _;
use bko_api_core::audit::{AuditEvent, OK};
use bko_api_core::people::{NewMember, NewTeam};
use bko_api_core::rights::Role;
use bko_runtime::reason::Told;
use bko_runtime::requests::Requests;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;
use tokio::time::sleep;

use crate::console::Console;

const RETRY_PAUSE: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
struct Object {
    metadata: ObjectMeta,
    #[serde(default)]
    spec: Spec,
}

/// The fields of both kinds.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    description: String,
    members: Vec<String>,
    groups: Vec<String>,
    platform_role: String,
    project: String,
    role: String,
    user: String,
    team: String,
}

#[derive(Default)]
struct Import {
    teams: Vec<NewTeam>,
    /// Each with its project.
    grants: Vec<(Option<String>, NewMember)>,
    skipped: Vec<String>,
}

/// Ends when it is done, or when there is nothing to import. The objects stay as they are.
pub(crate) async fn run(console: &Console, requests: &Requests) {
    if !console.has_database {
        return;
    }
    let mut told = Told::default();
    loop {
        if console.store.state().is_err() {
            sleep(Duration::from_millis(250)).await;
            continue;
        }
        let Err(error) = attempt(console, requests).await else { return };
        let error = format!("{error:#}");
        if told.is_news(&error) {
            tracing::warn!(error, "cannot import teams and members, trying again");
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn attempt(console: &Console, requests: &Requests) -> anyhow::Result<()> {
    if console.store.workspace().await?.imported_at.is_some() {
        return Ok(());
    }
    let (teams, members) = (list(requests, "teams").await?, list(requests, "projectmembers").await?);
    if teams.is_empty() && members.is_empty() {
        return Ok(());
    }
    let Import { teams, grants, mut skipped } = Import::of(teams, members);
    let Some(refused) = console.store.import(&teams, &grants).await? else { return Ok(()) };
    skipped.extend(refused);
    for what in &skipped {
        tracing::warn!(what, "not imported");
    }
    let object = format!("{} teams and {} grants, {} skipped", teams.len(), grants.len(), skipped.len());
    let (actor, action, outcome) = ("console".into(), "import".into(), OK.into());
    console.callers.forget();
    console.trail.add(AuditEvent { actor, action, object, outcome, ..AuditEvent::default() }).await;
    Ok(())
}

/// None where the kind is not served.
async fn list(requests: &Requests, plural: &str) -> anyhow::Result<Vec<Object>> {
    match requests.get(&format!("/apis/shpyrd.io/v1alpha1/{plural}")).await {
        Err(error) if error.code() == Some(404) => Ok(Vec::new()),
        answer => answer?.items().with_context(|| format!("read {plural}")),
    }
}

impl Import {
    fn of(teams: Vec<Object>, members: Vec<Object>) -> Self {
        let mut import = Self::default();
        for Object { metadata, spec } in teams {
            let (name, Spec { description, members, groups, platform_role, .. }) =
                (metadata.name.unwrap_or_default(), spec);
            if !platform_role.is_empty() {
                import.grant(&format!("Team {name}"), None, &platform_role, "", &name);
            }
            import.teams.push(NewTeam { name, description, members, groups });
        }
        for Object { metadata, spec } in members {
            let object = format!("ProjectMember {}", metadata.name.unwrap_or_default());
            import.grant(&object, Some(spec.project), &spec.role, &spec.user, &spec.team);
        }
        import
    }

    fn grant(&mut self, object: &str, project: Option<String>, role: &str, email: &str, team: &str) {
        let [email, team] = [email, team].map(|text| Some(text.to_owned()).filter(|text| !text.is_empty()));
        match role.parse::<Role>() {
            Ok(role) => self.grants.push((project, NewMember { role, email, team })),
            Err(error) => self.skipped.push(format!("{object}: role: {error}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn object(name: &str, spec: Value) -> Object {
        bko_base::json::from_value(&json!({"metadata": {"name": name}, "spec": spec})).unwrap()
    }

    #[test]
    fn objects_become_teams_and_grants_and_an_unknown_role_is_named() {
        let team =
            object("ops", json!({"members": ["ana@x.org"], "groups": ["sre"], "platformRole": "platform-admin"}));
        let member = |name, role: &str| object(name, json!({"project": "shop", "role": role, "user": "ben@x.org"}));
        let import = Import::of(vec![team], vec![member("a", "admin"), member("b", "chief")]);
        let (members, groups) = (vec!["ana@x.org".into()], vec!["sre".into()]);
        assert_eq!(import.teams, [NewTeam { name: "ops".into(), members, groups, ..NewTeam::default() }]);
        let ben = NewMember { role: Role::Admin, email: Some("ben@x.org".into()), team: None };
        let ops = NewMember { role: Role::PlatformAdmin, email: None, team: Some("ops".into()) };
        assert_eq!(import.grants, [(None, ops), (Some("shop".to_owned()), ben)]);
        assert!(matches!(&import.skipped[..], [only] if only.starts_with("ProjectMember b: role: expected one of")));
    }
}
