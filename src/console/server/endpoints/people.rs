//! The workspace and its people. The store sees to it that only an owner touches owners.

use bko_api::console::{ADD_PERSON, CHANGE_PERSON, GET_PERSON, GET_WORKSPACE, LIST_PEOPLE, REMOVE_PERSON};
use bko_api::{Call, Caller, Endpoint, Outcome, Problem, Reason};
use bko_api_core::account::Account;
use bko_api_core::page::{Page, PageQuery};
use bko_api_core::people::{ChangedPerson, NewPerson, Person, PersonChange, Workspace};
use bko_api_core::rights::Credential;
use bko_api_core::valid::Secret;

use crate::console::Console;

pub(super) fn endpoints() -> Vec<Endpoint> {
    vec![
        GET_WORKSPACE.serve(workspace),
        LIST_PEOPLE.serve(list),
        ADD_PERSON.serve(add),
        GET_PERSON.serve(show),
        CHANGE_PERSON.serve(change),
        REMOVE_PERSON.serve(remove),
    ]
}

async fn workspace(call: Call) -> Outcome<Workspace> {
    call.state::<Console>()?.store.workspace().await
}

async fn list(call: Call, query: PageQuery) -> Outcome<Page<Person>> {
    call.state::<Console>()?.store.people(&query).await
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
    if change.password.is_some() && call.caller.credential == Credential::Session {
        // Otherwise a stolen session could take over its account, and a typo could lock the owner out.
        let person = console.store.person(who).await?;
        if person.has_password && call.caller.id.as_ref() == Some(&person.id) {
            let problem = Problem::new(Reason::Refused, "changing your own password needs your current password");
            return Err(problem.hint("run `bko-install people password` without an email address"));
        }
    }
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
