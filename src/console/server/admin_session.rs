//! The admin token in a browser: a one-time link, and the session that it gives. Neither needs the database.
//!
//! Both are sealed values that name the token which they stand for, so they end with it. IO: that of [`Spent`].

use bko_api::{Outcome, Problem, Reason};
use bko_base::clock::Clock;
use serde::{Deserialize, Serialize};

use crate::admin_token::AdminToken;
use crate::sign_in::keys::{Keys, Sealed, secret};
use crate::spent::Spent;

/// Tells the cookie from that of a person.
pub(crate) const PREFIX: &str = "admin.";
pub(crate) const LINK_SECONDS: i64 = 60;
pub(crate) const SESSION_SECONDS: i64 = 8 * 3600;

#[derive(Deserialize, Serialize)]
struct Link {
    id: String,
    token: String,
}

impl Sealed for Link {
    const PURPOSE: &str = "admin link";
    const SECONDS: i64 = LINK_SECONDS;
}

#[derive(Deserialize, Serialize)]
struct Session {
    id: String,
    token: String,
    /// A browser sends the cookie of a port forward to every port of 127.0.0.1. It must not hold at the public address.
    host: String,
}

impl Sealed for Session {
    const PURPOSE: &str = "admin session";
    const SECONDS: i64 = SESSION_SECONDS;
}

pub(crate) struct AdminSessions {
    keys: Keys,
    clock: Clock,
    pub(crate) spent: Spent,
}

impl AdminSessions {
    pub(crate) fn new(key: &[u8], client: kube::Client, clock: Clock) -> anyhow::Result<Self> {
        Ok(Self { keys: Keys::derive(key)?, spent: Spent::new(client, clock.clone()), clock })
    }

    /// The code of a new link.
    pub(crate) fn link(&self, token: &AdminToken) -> Outcome<String> {
        let token = token.mark().ok_or_else(|| Problem::new(Reason::Refused, "the admin token is disabled"))?;
        self.keys.seal(&Link { id: secret()?, token }, self.now())
    }

    /// Uses a link up, and returns the value of the cookie for this host.
    pub(crate) async fn redeem(&self, code: &str, token: &AdminToken, host: &str) -> Outcome<String> {
        let refusal =
            |why| Problem::new(Reason::Unauthenticated, why).hint("run `bko-install cluster dashboard` for a new one");
        let link = self.keys.open::<Link>(code, self.now()).filter(|link| token.mark().as_ref() == Some(&link.token));
        let link = link.ok_or_else(|| refusal("this link has expired or is incomplete"))?;
        if !self.spent.spend(&link.id, LINK_SECONDS).await? {
            return Err(refusal("this link has been used already"));
        }
        let session = Session { id: secret()?, token: link.token, host: host.into() };
        Ok(format!("{PREFIX}{}", self.keys.seal(&session, self.now())?))
    }

    /// The id of the session that a cookie holds, unless that has ended.
    pub(crate) fn find(&self, cookie: &str, token: &AdminToken, host: &str) -> Outcome<Option<String>> {
        let session = cookie.strip_prefix(PREFIX).and_then(|sealed| self.keys.open::<Session>(sealed, self.now()));
        match session.filter(|session| session.host == host && token.mark().as_ref() == Some(&session.token)) {
            Some(session) if !self.spent.has(&session.id)? => Ok(Some(session.id)),
            _ => Ok(None),
        }
    }

    /// The other replicas notice it by their watch.
    pub(crate) async fn end(&self, id: &str) -> Outcome<()> {
        self.spent.spend(id, SESSION_SECONDS).await.map(drop)
    }

    fn now(&self) -> i64 {
        self.clock.now().as_second()
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::http::{Request, Response};
    use k8s_openapi::ByteString;
    use k8s_openapi::api::core::v1::Secret;

    use super::*;

    fn token(text: &str) -> AdminToken {
        let (token, data) = (AdminToken::default(), [("token".to_owned(), ByteString(text.repeat(16).into()))]);
        token.observe(Some(Secret { data: Some(data.into()), ..Secret::default() }));
        token
    }

    /// Its API server is away, so what passes all other checks is `Unavailable`.
    fn sessions() -> AdminSessions {
        let away = |_: Request<kube::client::Body>| async { Err::<Response<Body>, _>(std::io::Error::other("away")) };
        let server = bko_runtime::server::Server::new(kube::Client::new(tower::service_fn(away), "default"), None);
        AdminSessions::new(&[7; 32], server.client.clone(), server.clock.clone()).unwrap()
    }

    #[tokio::test]
    async fn a_link_holds_for_a_minute_and_for_its_token_and_never_without_the_api_server() {
        let (sessions, own) = (sessions(), token("a"));
        for (age, token, wanted) in [
            (0, token("a"), Reason::Unavailable),
            (LINK_SECONDS, token("a"), Reason::Unauthenticated),
            (0, token("b"), Reason::Unauthenticated),
            (0, AdminToken::default(), Reason::Unauthenticated),
        ] {
            let link = Link { id: "id".into(), token: own.mark().unwrap() };
            let code = sessions.keys.seal(&link, sessions.now() - age).unwrap();
            assert_eq!(sessions.redeem(&code, &token, "here").await.unwrap_err().reason, wanted, "{age}");
        }
    }

    #[tokio::test]
    async fn a_session_holds_for_eight_hours_at_its_host_and_a_link_is_none() {
        let (sessions, own) = (sessions(), token("a"));
        let passes = |age: i64, token: &AdminToken, host| {
            let session = Session { id: "id".into(), token: own.mark().unwrap(), host: "here".into() };
            let cookie = format!("{PREFIX}{}", sessions.keys.seal(&session, sessions.now() - age).unwrap());
            sessions.find(&cookie, token, host) != Ok(None)
        };
        assert!(passes(SESSION_SECONDS - 3600, &own, "here"));
        assert!(!passes(SESSION_SECONDS, &own, "here") && !passes(0, &token("b"), "here") && !passes(0, &own, "there"));
        assert_eq!(sessions.find(&format!("{PREFIX}{}", sessions.link(&own).unwrap()), &own, ""), Ok(None));
    }
}
