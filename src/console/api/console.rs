//! The console's own operations. `bko_api_server` has their handlers, and `bko_api_client` the verbs that call them.
#![expect(missing_docs, reason = "each operation has a summary")]

use bko_api_core::about::{Cluster, Config, Health};
use bko_api_core::account::{Account, AdminLink, Done, EndedSessions, OpenSession, OwnerLink};
use bko_api_core::audit::{AuditCheck, AuditEntry, AuditQuery};
use bko_api_core::device::{DeviceCode, DevicePoll, DeviceStart, DeviceStatus};
use bko_api_core::page::{Page, PageQuery};
use bko_api_core::people::{
    ChangedPerson, GrantedMember, Member, NewMember, NewPerson, NewTeam, PasswordChange, Person, PersonChange, Team,
    TeamChange, Workspace,
};
use bko_api_core::tokens::{IssuedToken, NewToken, Token, TokenCounts};
use bko_api_core::two_factor::{
    Reauthentication, RecoveryCodes, RecoveryFile, TwoFactor, TwoFactorConfirmation, TwoFactorPolicy, TwoFactorProof,
    TwoFactorSetup, TwoFactorStart,
};
use serde_json::Value;

use crate::need::{ADMIN, ANYBODY, OWNER, PLATFORM_ADMIN, PLATFORM_VIEWER, SIGNED_IN, VIEWER};
use crate::{Caller, Operation};

pub const GET_HEALTH: Operation<(), (), Health> =
    Operation::get("/api/healthz", "getHealth", ANYBODY).summary("Reports that the console is running.");
pub const GET_CONFIG: Operation<(), (), Config> =
    Operation::get("/api/config", "getConfig", ANYBODY).summary("Lists the available ways to sign in.");
pub const GET_OPEN_API: Operation<(), (), Value> =
    Operation::get("/api/openapi.json", "getOpenApi", ANYBODY).summary("Returns this document.");
pub const GET_ME: Operation<(), (), Caller> =
    Operation::get("/api/me", "getMe", SIGNED_IN).summary("Shows the caller, with its teams and roles.");
pub const GET_CLUSTER: Operation<(), (), Cluster> = Operation::get("/api/cluster", "getCluster", PLATFORM_VIEWER)
    .summary("Shows the version, the installed families and the state of the database.");

pub const START_DEVICE_SIGN_IN: Operation<(), DeviceStart, DeviceCode> =
    Operation::post("/api/cli/device", "startDeviceSignIn", ANYBODY)
        .summary("Starts a command-line sign-in, which a person confirms in a browser.");

pub const POLL_DEVICE_SIGN_IN: Operation<(), DevicePoll, DeviceStatus> =
    Operation::post("/api/cli/device/token", "pollDeviceSignIn", ANYBODY)
        .summary("Reports whether a command-line sign-in was confirmed, and then returns its session once.");

pub const LOGOUT: Operation<(), (), Done> = Operation::post("/api/logout", "logout", SIGNED_IN)
    .summary("Signs out the caller's session.")
    .audited_as("Sign out the current session");

pub const CHANGE_PASSWORD: Operation<(), PasswordChange, TokenCounts> =
    Operation::put("/api/me/password", "changePassword", SIGNED_IN)
        .summary("Changes the caller's password, signs out all of their sessions, and optionally revokes their tokens.")
        .audited_as("Change own password");

pub const CREATE_ADMIN_LINK: Operation<(), (), AdminLink> =
    Operation::post("/api/admin-link", "createAdminLink", OWNER)
        .summary("Creates a one-time link that signs a browser in with the admin token.")
        .audited_as("Create a sign-in link");

pub const CREATE_OWNER_LINK: Operation<(), (), OwnerLink> =
    Operation::post("/api/owner-link", "createOwnerLink", OWNER)
        .summary("Creates a one-time link on which the first owner signs up, if there is no owner yet.")
        .audited_as("Create a link for the first owner");

pub const GET_TWO_FACTOR: Operation<(), (), TwoFactor> =
    Operation::get("/api/me/two-factor", "getTwoFactor", SIGNED_IN)
        .summary("Shows whether the caller uses two-factor authentication.");
pub const START_TWO_FACTOR_SETUP: Operation<(), TwoFactorStart, TwoFactorSetup> =
    Operation::post("/api/me/two-factor/setup", "startTwoFactorSetup", SIGNED_IN)
        .summary("Creates a key for an authenticator app, valid for 30 minutes.")
        .audited_as("Start setting up two-factor authentication");
pub const GET_TWO_FACTOR_SETUP: Operation<(), (), TwoFactorSetup> =
    Operation::get("/api/me/two-factor/setup", "getTwoFactorSetup", SIGNED_IN)
        .summary("Shows the key that this session is setting up.");
pub const ENABLE_TWO_FACTOR: Operation<(), TwoFactorConfirmation, RecoveryCodes> =
    Operation::post("/api/me/two-factor", "enableTwoFactor", SIGNED_IN)
        .summary("Turns two-factor authentication on, closes the caller's other sessions, and returns recovery codes.")
        .audited_as("Turn on two-factor authentication");
pub const DISABLE_TWO_FACTOR: Operation<(), TwoFactorProof, TwoFactor> =
    Operation::post("/api/me/two-factor/disable", "disableTwoFactor", SIGNED_IN)
        .summary("Turns the caller's two-factor authentication off.")
        .audited_as("Turn off two-factor authentication");
pub const RENEW_RECOVERY_CODES: Operation<(), TwoFactorProof, RecoveryCodes> =
    Operation::post("/api/me/two-factor/recovery-codes", "renewRecoveryCodes", SIGNED_IN)
        .summary("Replaces all of the caller's recovery codes.")
        .audited_as("Generate new recovery codes");
pub const SHOW_RECOVERY_FILE: Operation<(), Reauthentication, RecoveryFile> =
    Operation::post("/api/cluster/backups/recovery-file", "showRecoveryFile", OWNER)
        .summary("Shows the recovery file to a session that presents its password and its second factor again.")
        .audited_as("Download the recovery file");
pub const SET_TWO_FACTOR_POLICY: Operation<(), TwoFactorPolicy, TwoFactorPolicy> =
    Operation::put("/api/workspace/two-factor", "setTwoFactorPolicy", OWNER)
        .summary("Sets whether people with a password need a second factor.")
        .audited_as("Change whether two-factor authentication is required");
pub const RESET_TWO_FACTOR: Operation<(), (), Person> =
    Operation::delete("/api/workspace/people/{person}/two-factor", "resetTwoFactor", OWNER)
        .summary("Removes another person's second factor and recovery codes, and closes that person's sessions.")
        .audited_as("Reset a person's two-factor authentication");

pub const GET_ACCOUNT: Operation<(), (), Account> = Operation::get("/api/me/account", "getAccount", SIGNED_IN)
    .summary("Shows the caller's account. Needs a session, not a token.");
pub const LIST_SESSIONS: Operation<PageQuery, (), Page<OpenSession>> =
    Operation::get("/api/me/sessions", "listSessions", SIGNED_IN)
        .summary("Lists the caller's sessions, newest first. Needs a session, not a token.");
pub const END_OTHER_SESSIONS: Operation<(), (), EndedSessions> =
    Operation::delete("/api/me/sessions", "endOtherSessions", SIGNED_IN)
        .summary("Signs out all of the caller's sessions except the current one.")
        .audited_as("Sign out other sessions");
pub const END_SESSION: Operation<(), (), OpenSession> =
    Operation::delete("/api/me/sessions/{session}", "endSession", SIGNED_IN)
        .summary("Signs out one of the caller's sessions. Needs a session, not a token.")
        .audited_as("Sign out a session");

pub const LIST_TOKENS: Operation<PageQuery, (), Page<Token>> = Operation::get("/api/tokens", "listTokens", SIGNED_IN)
    .summary("Lists the caller's tokens. The admin token gets everybody's.");
pub const CREATE_TOKEN: Operation<(), NewToken, IssuedToken> = Operation::post("/api/tokens", "createToken", SIGNED_IN)
    .summary("Creates a token. Needs a session, not a token.")
    .audited_as("Create a token");
pub const REVOKE_TOKEN: Operation<(), (), Token> = Operation::delete("/api/tokens/{token}", "revokeToken", SIGNED_IN)
    .summary("Revokes a token. A platform-admin may revoke other people's, and only an owner an owner's.")
    .audited_as("Revoke a token");
pub const LIST_ALL_TOKENS: Operation<PageQuery, (), Page<Token>> =
    Operation::get("/api/workspace/tokens", "listAllTokens", PLATFORM_ADMIN).summary("Lists everybody's tokens.");

pub const GET_WORKSPACE: Operation<(), (), Workspace> =
    Operation::get("/api/workspace", "getWorkspace", PLATFORM_VIEWER).summary("Shows the workspace.");
pub const LIST_PEOPLE: Operation<PageQuery, (), Page<Person>> =
    Operation::get("/api/workspace/people", "listPeople", PLATFORM_VIEWER).summary("Lists people.");
pub const ADD_PERSON: Operation<(), NewPerson, Person> =
    Operation::post("/api/workspace/people", "addPerson", PLATFORM_ADMIN)
        .summary("Adds a person. Only an owner adds an owner.")
        .audited_as("Add a person");
pub const GET_PERSON: Operation<(), (), Account> =
    Operation::get("/api/workspace/people/{person}", "getPerson", PLATFORM_VIEWER)
        .summary("Shows a person, by uuid or email address.");
pub const CHANGE_PERSON: Operation<(), PersonChange, ChangedPerson> =
    Operation::patch("/api/workspace/people/{person}", "changePerson", PLATFORM_ADMIN)
        .summary("Changes a person. Only an owner changes an owner.")
        .audited_as("Change a person");
pub const REMOVE_PERSON: Operation<(), (), Person> =
    Operation::delete("/api/workspace/people/{person}", "removePerson", PLATFORM_ADMIN)
        .summary("Removes a person with all grants and credentials.")
        .audited_as("Remove a person");

pub const LIST_TEAMS: Operation<PageQuery, (), Page<Team>> =
    Operation::get("/api/teams", "listTeams", PLATFORM_VIEWER).summary("Lists teams.");
pub const ADD_TEAM: Operation<(), NewTeam, Team> =
    Operation::post("/api/teams", "addTeam", PLATFORM_ADMIN).summary("Adds a team.").audited_as("Add a team");
pub const GET_TEAM: Operation<(), (), Team> =
    Operation::get("/api/teams/{team}", "getTeam", PLATFORM_VIEWER).summary("Shows a team, by its name.");
pub const CHANGE_TEAM: Operation<(), TeamChange, Team> =
    Operation::patch("/api/teams/{team}", "changeTeam", PLATFORM_ADMIN)
        .summary("Changes a team or its members.")
        .audited_as("Change a team");
pub const REMOVE_TEAM: Operation<(), (), Team> = Operation::delete("/api/teams/{team}", "removeTeam", PLATFORM_ADMIN)
    .summary("Removes a team with its grants.")
    .audited_as("Remove a team");

pub const LIST_GRANTS: Operation<PageQuery, (), Page<Member>> =
    Operation::get("/api/workspace/grants", "listGrants", PLATFORM_VIEWER)
        .summary("Lists the grants of the platform and of all projects.");
pub const ADD_GRANT: Operation<(), NewMember, GrantedMember> =
    Operation::post("/api/workspace/grants", "addGrant", PLATFORM_ADMIN)
        .summary("Grants a role on the platform.")
        .audited_as("Grant a platform role");
pub const REMOVE_GRANT: Operation<(), (), Member> =
    Operation::delete("/api/workspace/grants/{grant}", "removeGrant", PLATFORM_ADMIN)
        .summary("Revokes any role.")
        .audited_as("Revoke a role");
pub const LIST_PERSON_GRANTS: Operation<PageQuery, (), Page<Member>> =
    Operation::get("/api/workspace/people/{person}/grants", "listPersonGrants", PLATFORM_VIEWER)
        .summary("Lists a person's grants, including those through teams.");
pub const LIST_TEAM_GRANTS: Operation<PageQuery, (), Page<Member>> =
    Operation::get("/api/teams/{team}/grants", "listTeamGrants", PLATFORM_VIEWER).summary("Lists a team's grants.");
pub const LIST_MEMBERS: Operation<PageQuery, (), Page<Member>> =
    Operation::get("/api/projects/{project}/members", "listMembers", VIEWER).summary("Lists a project's grants.");
pub const ADD_MEMBER: Operation<(), NewMember, GrantedMember> =
    Operation::post("/api/projects/{project}/members", "addMember", ADMIN)
        .summary("Grants a role in a project.")
        .audited_as("Grant a project role");
pub const REMOVE_MEMBER: Operation<(), (), Member> =
    Operation::delete("/api/projects/{project}/members/{grant}", "removeMember", ADMIN)
        .summary("Revokes a role in a project.")
        .audited_as("Revoke a project role");

pub const LIST_AUDIT: Operation<AuditQuery, (), Page<AuditEntry>> =
    Operation::get("/api/audit", "listAudit", PLATFORM_ADMIN).summary("Lists the audit trail, the newest first.");
pub const VERIFY_AUDIT: Operation<(), (), AuditCheck> =
    Operation::get("/api/audit/verify", "verifyAudit", PLATFORM_ADMIN).summary("Checks the trail's chain of hashes.");
pub const LIST_PROJECT_AUDIT: Operation<AuditQuery, (), Page<AuditEntry>> =
    Operation::get("/api/projects/{project}/audit", "listProjectAudit", ADMIN).summary(
        "Lists a project's audit entries since its creation, newest first. A platform-admin gets earlier ones \
             too.",
    );

/// The family that owns projects serves this operation, and chooses its answer. The console's verbs call it to learn
/// whether a project exists.
pub const fn get_project<A>() -> Operation<(), (), A> {
    Operation::get("/api/projects/{project}", "getProject", VIEWER).summary("Returns a project's status.")
}
