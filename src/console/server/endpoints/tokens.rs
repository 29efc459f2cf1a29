//! A person's tokens.

use axum::http::Method;
use bko_api::{Call, Caller, Endpoint, Need, Outcome, Problem, Reason, Right, Route};
use bko_api_core::page::{Page, PageQuery};
use bko_api_core::tokens::{IssuedToken, NewToken, Token};

use crate::console::Console;
use crate::lifetimes;

pub(super) fn endpoints() -> Vec<Endpoint> {
    let own = |method, path, id, summary| Route::new(method, path, id, Need::SignIn, summary);
    let manager = Need::Platform(Right::ManagePlatform);
    let revokes = "Revokes a token. A platform-admin may revoke other people's, and only an owner an owner's.";
    vec![
        own(Method::GET, "/api/tokens", "listTokens", "Lists the caller's tokens. The admin token gets everybody's.")
            .with_query::<PageQuery>()
            .gives(list),
        own(Method::POST, "/api/tokens", "createToken", "Creates a token. Needs a session, not a token.")
            .audited_as("Create a token")
            .takes(create),
        own(Method::DELETE, "/api/tokens/{token}", "revokeToken", revokes).audited_as("Revoke a token").gives(revoke),
        Route::new(Method::GET, "/api/workspace/tokens", "listAllTokens", manager, "Lists everybody's tokens.")
            .with_query::<PageQuery>()
            .gives(list_all),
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

async fn list(call: Call) -> Outcome<Page<Token>> {
    call.state::<Console>()?.store.tokens(person(&call.caller)?, &call.query()?).await
}

async fn list_all(call: Call) -> Outcome<Page<Token>> {
    call.state::<Console>()?.store.tokens(None, &call.query()?).await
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
