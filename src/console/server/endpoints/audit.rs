//! Reading the audit trail.

use bko_api::console::{LIST_AUDIT, LIST_PROJECT_AUDIT, VERIFY_AUDIT};
use bko_api::{Call, Endpoint, Outcome, Problem, Reason, Right};
use bko_api_core::audit::{AuditCheck, AuditEntry, AuditQuery};
use bko_api_core::page::Page;
use jiff::Timestamp;

use crate::console::Console;

pub(super) fn endpoints() -> Vec<Endpoint> {
    vec![LIST_AUDIT.serve(list), VERIFY_AUDIT.serve(check), LIST_PROJECT_AUDIT.serve(list)]
}

async fn list(call: Call, mut query: AuditQuery) -> Outcome<Page<AuditEntry>> {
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
