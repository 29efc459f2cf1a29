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
/// At least a deployer of the path's project.
pub const DEPLOYER: Need = Need::Project(Right::Deploy);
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
    let has_role = |grant: &Grant| grant.role == Role::Deployer;
    let is_deployer = caller.ceiling.iter().any(has_role)
        || project.map_or_else(|| caller.grants.iter().any(has_role), |project| caller.is_limited(project));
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
    // A deployer is often an agent, which must not be sent to look for a stronger token.
    let hint = if is_deployer {
        format!("a deployer may not do this; ask a person who has the role {role} {place} to run it")
    } else if is_granted {
        "this token is limited to a lower role or another project; use another token".into()
    } else {
        "ask an admin to grant you that role".into()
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

/// The caller in a preview that has no production data, after [`inheriting`]. A deployer is a developer there.
pub fn without_deployer_limits(mut caller: Caller, preview: &str) -> Caller {
    for grant in caller.grants.iter_mut().chain(&mut caller.ceiling) {
        if grant.role == Role::Deployer && grant.gives(Right::Deploy, Some(preview)) {
            *grant = Grant { role: Role::Developer, project: Some(preview.into()) };
        }
    }
    caller
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(role: Role, project: &str) -> Grant {
        Grant { role, project: Some(project.into()) }
    }

    fn caller(grant: Grant, ceiling: Option<Grant>) -> Caller {
        Caller { grants: vec![grant], ceiling, ..Caller::admin() }
    }

    #[test]
    fn a_deployer_is_told_whom_to_ask_and_never_to_use_another_token() {
        let deployer = of(Role::Deployer, "shop");
        for caller in [caller(deployer.clone(), None), caller(of(Role::Admin, "shop"), Some(deployer))] {
            assert_eq!(authorise(DEPLOYER, &caller, Some("shop")), Ok(()));
            for (need, project, whom) in [
                (DEVELOPER, Some("shop"), "developer in the project \"shop\""),
                (ADMIN, Some("shop"), "admin in the project \"shop\""),
                (PLATFORM_ADMIN, None, "platform-admin on the platform"),
            ] {
                let hint = authorise(need, &caller, project).unwrap_err().hint.unwrap();
                assert!(hint.ends_with(&format!("ask a person who has the role {whom} to run it")), "{hint}");
            }
        }
    }

    #[test]
    fn a_deployer_is_a_developer_only_in_the_preview_and_only_as_far_as_a_tokens_owner_is() {
        let may_change = |grant, ceiling| {
            let caller = without_deployer_limits(inheriting(caller(grant, ceiling), "shop-pr-7", "shop"), "shop-pr-7");
            ["shop-pr-7", "shop"].map(|project| caller.may(Right::Change, Some(project)))
        };
        let anywhere = Grant { role: Role::Deployer, project: None };
        assert_eq!(may_change(of(Role::Deployer, "shop"), None), [true, false]);
        assert_eq!(may_change(of(Role::Admin, "shop"), Some(of(Role::Deployer, "shop"))), [true, false]);
        assert_eq!(may_change(of(Role::Admin, "shop"), Some(anywhere.clone())), [true, false]);
        assert_eq!(may_change(of(Role::Admin, "shop"), Some(of(Role::Deployer, "blog"))), [false; 2]);
        assert_eq!(may_change(of(Role::Viewer, "shop"), Some(anywhere)), [false; 2]);
    }

    #[test]
    fn a_project_with_a_parent_has_that_ones_roles_and_none_of_its_own() {
        let may = |grant, ceiling| {
            let caller = inheriting(caller(grant, ceiling), "shop-pr-7", "shop");
            [Right::View, Right::Change].map(|right| caller.may(right, Some("shop-pr-7")))
        };
        assert_eq!(may(of(Role::Viewer, "shop"), None), [true, false]);
        assert_eq!(may(of(Role::Admin, "shop"), Some(of(Role::Viewer, "shop"))), [true, false]);
        assert_eq!(may(of(Role::Admin, "shop"), Some(of(Role::Admin, "blog"))), [false; 2]);
        assert_eq!(["shop-pr-7", "blog"].map(|project| may(of(Role::Admin, project), None)), [[false; 2]; 2]);
    }
}
