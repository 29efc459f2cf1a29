//! Whom an endpoint lets in. Pure.

use bko_api_core::rights::{Grant, Role};

use crate::{Caller, Outcome, Problem, Reason, Right};

/// What a caller must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Anybody.
    Nothing,
    /// Known. The handler shows only what the caller may see.
    SignIn,
    /// It has this right in the path's `{project}`.
    Project(Right),
    /// It has this right on the whole platform.
    Platform(Right),
}

/// No sign-in is needed.
pub const ANYBODY: Need = Need::Nothing;
/// Every caller who is signed in.
pub const SIGNED_IN: Need = Need::SignIn;
/// At least a viewer of the path's project.
pub const VIEWER: Need = Need::Project(Right::View);
/// At least a developer of the path's project.
pub const DEVELOPER: Need = Need::Project(Right::Change);
/// At least an admin of the path's project.
pub const ADMIN: Need = Need::Project(Right::Manage);
/// At least a viewer of the whole platform.
pub const PLATFORM_VIEWER: Need = Need::Platform(Right::ViewPlatform);
/// At least an admin of the whole platform.
pub const PLATFORM_ADMIN: Need = Need::Platform(Right::ManagePlatform);
/// An owner of the platform.
pub const OWNER: Need = Need::Platform(Right::ManageOwners);

/// Checks that the caller has the right. It does not ask whether the project exists, so a refusal does not reveal that.
///
/// # Errors
/// When the caller lacks the right.
pub fn authorise(need: Need, caller: &Caller, project: Option<&str>) -> Outcome<()> {
    let (right, project) = match need {
        Need::Nothing | Need::SignIn => return Ok(()),
        Need::Project(right) => (right, project),
        Need::Platform(right) => (right, None),
    };
    if caller.may(right, project) {
        return Ok(());
    }
    let fits = |role: &Role| role.rights().contains(&right) && (project.is_some() || role.is_of_platform());
    let role = Role::ALL.into_iter().find(fits).unwrap_or(Role::Owner).as_str();
    let place = project.map_or("on the platform".into(), |project| format!("in the project \"{project}\""));
    let is_granted = caller.grants.iter().any(|grant| grant.gives(right, project));
    let hint = if is_granted {
        "this token is limited to a lower role or another project; use another token"
    } else {
        "ask an admin to grant you that role"
    };
    Err(Problem::new(Reason::Forbidden, format!("{} needs at least the role {role} {place}", caller.actor()))
        .hint(hint))
}

/// The caller in a project that has the roles of a parent. Those that were granted for its own name do not hold.
pub fn inheriting(mut caller: Caller, project: &str, parent: &str) -> Caller {
    let inherited = |grant: &Grant| {
        (grant.project.as_deref() == Some(parent)).then(|| Grant { role: grant.role, project: Some(project.into()) })
    };
    let further = Vec::from_iter(caller.grants.iter().filter_map(inherited));
    caller.grants.retain(|grant| grant.project.as_deref() != Some(project));
    caller.grants.extend(further);
    caller.ceiling = caller.ceiling.map(|most| inherited(&most).unwrap_or(most));
    caller
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_project_with_a_parent_has_that_ones_roles_and_none_of_its_own() {
        let of = |role, project: &str| Grant { role, project: Some(project.into()) };
        let may = |grant, ceiling| {
            let caller = inheriting(Caller { grants: vec![grant], ceiling, ..Caller::admin() }, "shop-pr-7", "shop");
            [Right::View, Right::Change].map(|right| caller.may(right, Some("shop-pr-7")))
        };
        assert_eq!(may(of(Role::Viewer, "shop"), None), [true, false]);
        assert_eq!(may(of(Role::Admin, "shop"), Some(of(Role::Viewer, "shop"))), [true, false]);
        assert_eq!(may(of(Role::Admin, "shop"), Some(of(Role::Admin, "blog"))), [false; 2]);
        assert_eq!(["shop-pr-7", "blog"].map(|project| may(of(Role::Admin, project), None)), [[false; 2]; 2]);
    }
}
