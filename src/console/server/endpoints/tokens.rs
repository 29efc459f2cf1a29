//! A person's tokens.

use bko_api::console::{CREATE_TOKEN, LIST_ALL_TOKENS, LIST_TOKENS, REVOKE_TOKEN};
use bko_api::{Call, Caller, Endpoint, Outcome, Problem, Reason};
use bko_api_core::page::{Page, PageQuery};
use bko_api_core::tokens::{IssuedToken, NewToken, Token};

use crate::console::Console;
use crate::lifetimes;

pub(super) fn endpoints() -> Vec<Endpoint> {
    vec![
        LIST_TOKENS.serve(list),
        CREATE_TOKEN.serve(create),
        REVOKE_TOKEN.serve(revoke),
        LIST_ALL_TOKENS.serve(list_all),
    ]
}

/// Whose tokens are the caller's own. A token that is limited must not reach its owner's others.
fn person(caller: &Caller) -> Outcome<Option<&str>> {
    if caller.ceiling.is_some() {
        let problem = Problem::new(Reason::Forbidden, "a token that is limited to a role cannot manage tokens");
        return Err(problem.hint("run `bko-install login`"));
    }
    Ok(caller.id.as_deref())
}

async fn list(call: Call, query: PageQuery) -> Outcome<Page<Token>> {
    call.state::<Console>()?.store.tokens(person(&call.caller)?, &query).await
}

async fn list_all(call: Call, query: PageQuery) -> Outcome<Page<Token>> {
    call.state::<Console>()?.store.tokens(None, &query).await
}

async fn create(call: Call, token: NewToken) -> Outcome<IssuedToken> {
    let console = call.state::<Console>()?;
    let issued = console.store.add_token(&call.caller, &token).await?;
    if token.ceiling.is_some_and(|limit| limit.project.is_some()) {
        lifetimes::record_new(&console).await;
    }
    Ok(issued)
}

async fn revoke(call: Call) -> Outcome<Token> {
    person(&call.caller)?;
    call.state::<Console>()?.store.revoke_token(&call.caller, call.parameter("token")).await
}
