//! A person's account: the provider's groups, and the sessions as their own person sees them.

use bko_api_core::account::{Account, EndedSessions, OpenSession};
use bko_api_core::page::{Page, PageQuery};
use bko_api_core::problem::{Problem, Reason};
use bko_api_core::valid;
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::list::Columns;
use crate::transaction::Transaction;
use crate::{Hash, Outcome, Store};

/// Those of person `$1`, who asks with session `$2`. The edge's sessions are parts of a browser's.
const OPEN: &str = r#"
  SELECT id::text AS key, id, kind, device, source, id = $2::uuid AS "isCurrent",
    created_at AS "createdAt", expires_at AS "expiresAt",
    ARRAY(SELECT DISTINCT split_part(edge.host, '/', 1) FROM sessions edge WHERE edge.parent = s.id ORDER BY 1) AS hosts
  FROM sessions s WHERE person = $1::uuid AND parent IS NULL AND expires_at > now()"#;

const COLUMNS: Columns =
    Columns { searched: "kind, device, source, hosts", sorted: &["kind", "createdAt", "expiresAt"] };

const END_OTHERS: &str = "
  DELETE FROM sessions WHERE person = $1::uuid AND id <> $2::uuid AND parent IS NULL AND expires_at > now() RETURNING id";

/// The session that asks.
#[derive(Deserialize)]
pub(crate) struct Current {
    id: String,
    pub(crate) person: String,
}

impl Store {
    /// The account of a person, by uuid or email address.
    pub async fn account(&self, who: &str) -> Outcome<Account> {
        #[derive(Default, Deserialize)]
        struct Sent {
            groups: Vec<String>,
        }
        let db = self.begin().await?;
        let person = db.person(who).await?;
        let sent: Option<Sent> = db.first("SELECT p.groups FROM people p WHERE id = $1::uuid", &[&person.id]).await?;
        db.commit(Account { person, groups: sent.unwrap_or_default().groups }).await
    }

    /// The sessions of the person who has this one, by default the newest first.
    pub async fn sessions(&self, own: &Hash, query: &PageQuery) -> Outcome<Page<OpenSession>> {
        let query = PageQuery { sort: query.sort.clone().or_else(|| Some("-createdAt".into())), ..query.clone() };
        let db = self.begin().await?;
        let current = db.current(own).await?;
        let page = db.page(OPEN, &[&current.person, &current.id], &COLUMNS, &query).await?;
        db.commit(page).await
    }

    /// Ends a session of the person who has this one. Anybody else's is not found.
    pub async fn end_own_session(&self, own: &Hash, id: &str) -> Outcome<OpenSession> {
        let (db, id) = (self.begin_alone().await?, Some(id).filter(|id| valid::is_uuid(id)));
        let (current, one) = (db.current(own).await?, format!("{OPEN} AND id = $3::uuid"));
        let found: Option<OpenSession> = db.first(&one, &[&current.person, &current.id, &id]).await?;
        let absent = || {
            Problem::new(Reason::NotFound, "you have no session with this id")
                .hint("it may have expired or been signed out already")
        };
        let session = found.ok_or_else(absent)?;
        db.run("DELETE FROM sessions WHERE id = $1::uuid", &[&session.id]).await?;
        db.commit(session).await
    }

    /// Ends all sessions of a person but this one, also those that are confirmed and not yet fetched.
    pub async fn end_other_sessions(&self, own: &Hash) -> Outcome<EndedSessions> {
        let db = self.begin_alone().await?;
        let current = db.current(own).await?;
        let ended_sessions = db.end_other_sessions(&current).await?;
        db.commit(EndedSessions { ended_sessions }).await
    }
}

impl Transaction {
    /// Returns how many sessions it has closed.
    pub(crate) async fn end_other_sessions(&self, current: &Current) -> Outcome<usize> {
        let ended: Vec<IgnoredAny> = self.all(END_OTHERS, &[&current.person, &current.id]).await?;
        self.run("DELETE FROM device_codes WHERE person = $1::uuid", &[&current.person]).await?;
        Ok(ended.len())
    }

    /// A session is believed for a moment after its end, and must not strike back at the one that has ended it.
    pub(crate) async fn current(&self, own: &Hash) -> Outcome<Current> {
        let found =
            self.first("SELECT id, person FROM sessions WHERE hash = $1 AND expires_at > now()", &[&own.0]).await?;
        found.ok_or_else(|| {
            Problem::new(Reason::Unauthenticated, "your session has expired or was signed out").hint("sign in again")
        })
    }
}
