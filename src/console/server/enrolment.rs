//! What is left to a session whose person must set up two-factor authentication first. Pure.

use bko_api::{Caller, Outcome, Problem, Reason, Route};

/// The dashboard's page that starts the setup.
pub(crate) const PAGE: &str = "/ui/account/two-factor";

/// The operations that the setup needs, and signing out.
const ALLOWED: [&str; 7] =
    ["getMe", "getAccount", "getTwoFactor", "startTwoFactorSetup", "getTwoFactorSetup", "enableTwoFactor", "logout"];

/// Removes the roles of such a session, so that code which only looks at roles refuses it too.
pub(crate) fn restrict(caller: Caller, passwords_enabled: bool) -> Caller {
    if !passwords_enabled {
        Caller { must_set_up_two_factor: false, has_assigned_password: false, has_two_factor: None, ..caller }
    } else if caller.must_set_up_two_factor {
        Caller { grants: Vec::new(), teams: Vec::new(), ..caller }
    } else {
        caller
    }
}

/// Refuses such a session.
pub(crate) fn check(caller: &Caller) -> Outcome<()> {
    if !caller.must_set_up_two_factor {
        return Ok(());
    }
    let error = format!("this console requires two-factor authentication, and {} has not set it up", caller.actor());
    Err(Problem::new(Reason::Forbidden, error).hint(format!("set it up in the dashboard, at {PAGE}")))
}

/// Refuses such a session every operation that the setup does not need.
pub(crate) fn check_route(route: &Route, caller: &Caller) -> Outcome<()> {
    if route.need == bko_api::Need::Nothing || ALLOWED.contains(&route.id) { Ok(()) } else { check(caller) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_requirement_takes_away_all_roles_unless_passwords_are_disabled() {
        let caller = Caller { must_set_up_two_factor: true, teams: vec!["ops".into()], ..Caller::admin() };
        let restricted = restrict(caller.clone(), true);
        assert!(restricted.grants.is_empty() && restricted.teams.is_empty() && check(&restricted).is_err());
        let free = restrict(caller.clone(), false);
        assert!(free.grants == caller.grants && check(&free).is_ok());
    }

    #[test]
    fn every_allowed_operation_exists() {
        let routes = crate::endpoints::routes(&[]);
        assert!(ALLOWED.iter().all(|id| routes.iter().any(|(_, route)| route.id == *id)));
    }
}
