//! The workspace and its people. The store sees to it that only an owner touches owners.

use axum::http::Method;
use bko_api::{Call, Caller, Endpoint, Need, Outcome, Problem, Reason, Right, Route};
use bko_api_core::account::Account;
use bko_api_core::page::{Page, PageQuery};
use bko_api_core::people::{ChangedPerson, NewPerson, Person, PersonChange, Workspace};
use bko_api_core::rights::Credential;
use bko_api_core::valid::Secret;

use crate::console::Console;

pub(super) fn endpoints() -> Vec<Endpoint> {
    let (all, one) = ("/api/workspace/people", "/api/workspace/people/{person}");
    let (viewer, manager) = (Need::Platform(Right::ViewPlatform), Need::Platform(Right::ManagePlatform));
    vec![
        Route::new(Method::GET, "/api/workspace", "getWorkspace", viewer, "Shows the workspace.").gives(workspace),
        Route::new(Method::GET, all, "listPeople", viewer, "Lists people.").with_query::<PageQuery>().gives(list),
        Route::new(Method::POST, all, "addPerson", manager, "Adds a person. Only an owner adds an owner.")
            .audited_as("Add a person")
            .takes(add),
        Route::new(Method::GET, one, "getPerson", viewer, "Shows a person, by uuid or email address.").gives(show),
        Route::new(Method::PATCH, one, "changePerson", manager, "Changes a person. Only an owner changes an owner.")
            .audited_as("Change a person")
            .takes(change),
        Route::new(Method::DELETE, one, "removePerson", manager, "Removes a person with all grants and credentials.")
            .audited_as("Remove a person")
            .gives(remove),
    ]
}

async fn workspace(call: Call) -> Outcome<Workspace> {
    call.state::<Console>()?.store.workspace().await
}

async fn list(call: Call) -> Outcome<Page<Person>> {
    call.state::<Console>()?.store.people(&call.query()?).await
}

async fn show(call: Call) -> Outcome<Account> {
    call.state::<Console>()?.store.account(call.parameter("person")).await
}

async fn add(call: Call, person: NewPerson) -> Outcome<Person> {
    let console = call.state::<Console>()?;
    let hash = hash(&console, &call.caller, person.password.as_ref()).await?;
    console.store.add_person(&call.caller, &person, hash.as_deref()).await
}

async fn change(call: Call, change: PersonChange) -> Outcome<ChangedPerson> {
    let (console, who) = (call.state::<Console>()?, call.parameter("person"));
    let hash = hash(&console, &call.caller, change.password.as_ref()).await?;
    console.store.change_person(&call.caller, who, &change, hash.as_deref()).await
}

async fn remove(call: Call) -> Outcome<Person> {
    call.state::<Console>()?.store.remove_person(&call.caller, call.parameter("person")).await
}

async fn hash(console: &Console, by: &Caller, password: Option<&Secret>) -> Outcome<Option<String>> {
    let Some(password) = password else { return Ok(None) };
    may_set_passwords(by)?;
    if !console.settings.passwords {
        let problem = Problem::new(Reason::Refused, "local passwords are disabled");
        return Err(problem.hint("leave the password out, or set the value console.passwords"));
    }
    console.sign_in.hasher.hash(password).await.map(Some)
}

/// With a password, a token would have a session, which outlasts it and makes tokens.
fn may_set_passwords(by: &Caller) -> Outcome<()> {
    if by.credential == Credential::Token {
        return Err(Problem::new(Reason::Forbidden, "a token cannot set a password").hint("run `bko-install login`"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_persons_token_sets_no_password_whatever_its_role() {
        let may = |credential| may_set_passwords(&Caller { credential, ..Caller::admin() }).is_ok();
        assert_eq!([Credential::AdminToken, Credential::Session, Credential::Token].map(may), [true, true, false]);
    }
}
