//! Reading the audit trail.

use axum::http::Method;
use bko_api::{Call, Endpoint, Need, Outcome, Problem, Reason, Right, Route};
use bko_api_core::audit::{AuditCheck, AuditEntry, AuditQuery};
use bko_api_core::page::Page;
use jiff::Timestamp;

use crate::console::Console;

pub(super) fn endpoints() -> Vec<Endpoint> {
    let get = |path, id, need, summary| Route::new(Method::GET, path, id, need, summary);
    let (manager, admin) = (Need::Platform(Right::ManagePlatform), Need::Project(Right::Manage));
    let of_project =
        "Lists a project's audit entries since its creation, newest first. A platform-admin gets earlier ones too.";
    vec![
        get("/api/audit", "listAudit", manager, "Lists the audit trail, the newest first.")
            .with_query::<AuditQuery>()
            .gives(list),
        get("/api/audit/verify", "verifyAudit", manager, "Checks the trail's chain of hashes.").gives(check),
        get("/api/projects/{project}/audit", "listProjectAudit", admin, of_project)
            .with_query::<AuditQuery>()
            .gives(list),
    ]
}

async fn list(call: Call) -> Outcome<Page<AuditEntry>> {
    let mut query: AuditQuery = call.query()?;
    if let Some(project) = call.parameters.get("project")
        && query.project.get_or_insert_with(|| project.clone()).as_str() != project.as_str()
    {
        return Err(Problem::new(Reason::Invalid, "project: must be the project in the path, or be left out"));
    }
    let console = call.state::<Console>()?;
    if let (Some(project), Some(projects)) = (call.parameters.get("project"), &console.projects)
        && !call.caller.may(Right::ManagePlatform, None)
    {
        // Earlier entries are of another project that had this name. While there is none, all of them are.
        let created = projects.created_at(project).await?.and_then(|time| Timestamp::try_from(time).ok());
        query.since = query.since.max(Some(created.unwrap_or(Timestamp::MAX)));
    }
    console.store.audit(&query).await
}

async fn check(call: Call) -> Outcome<AuditCheck> {
    call.state::<Console>()?.store.check_audit().await
}
