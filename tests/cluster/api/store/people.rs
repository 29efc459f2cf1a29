//! People, teams, grants and the audit trail.

use std::sync::Arc;

use anyhow::Result;
use bko_api_core::audit::{AuditEvent, AuditQuery};
use bko_api_core::page::PageQuery;
use bko_api_core::people::{NewTeam, PersonChange, TeamChange};
use bko_api_core::problem::Reason;
use bko_api_core::rights::{Caller, Grant, Role};
use bko_api_store::Store;
use bko_testkit::{Cluster, Test, test};
use jiff::{SignedDuration, Timestamp};

use super::{Database, add, member, reason};

pub(super) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_store_keeps_one_role_for_each_subject_and_place),
        test!(a_store_searches_and_sorts_across_pages),
        test!(two_stores_keep_the_last_owner),
        test!(a_store_imports_once_and_tells_what_it_left_out),
        test!(two_stores_write_one_chain_of_audit_entries),
        test!(a_store_expires_audit_entries_and_lists_expiring_tokens),
    ]
}

/// All grants, read in pages of two.
async fn grants(store: &Store) -> Result<Vec<String>> {
    let (mut query, mut all) = (PageQuery { limit: Some(2), ..PageQuery::default() }, Vec::new());
    loop {
        let page = store.members(None, &query).await?;
        for member in page.items {
            let (project, who) = (member.project.unwrap_or_default(), member.email.or(member.team).unwrap());
            all.push(format!("{project}:{who}:{}", member.role.as_str()));
        }
        let Some(next) = page.next else { return Ok(all) };
        query.after = Some(next);
    }
}

fn team(name: &str, members: &[&str]) -> NewTeam {
    NewTeam { name: name.into(), members: members.iter().map(|&email| email.into()).collect(), ..NewTeam::default() }
}

async fn a_store_keeps_one_role_for_each_subject_and_place(_: Arc<Cluster>) -> Result<()> {
    let ((_database, store), admin) = (Database::migrated("store_grants").await?, Caller::admin());
    assert_eq!(store.add_team(&team("ops", &["Bob@x.org"])).await?.members, ["bob@x.org"]);
    assert_eq!(reason(store.add_team(&team("ops", &[])).await), Some(Reason::Refused));
    store.grant(&admin, Some("shop"), &member(Role::Admin, "Ada@x.org")).await?;
    let ada = store.grant(&admin, Some("shop"), &member(Role::Viewer, "ada@x.org")).await?;
    store.grant(&admin, Some("blog"), &member(Role::User, "ops")).await?;
    store.grant(&admin, None, &member(Role::PlatformViewer, "ops")).await?;
    assert_eq!(grants(&store).await?, [":ops:platform-viewer", "blog:ops:user", "shop:ada@x.org:viewer"]);
    assert_eq!(store.person("BOB@x.org").await?.teams, ["ops"]);

    let stranger =
        TeamChange { add: vec!["eve@x.org".into()], remove: vec!["ada@x.org".into()], ..TeamChange::default() };
    for missing in [
        reason(store.revoke(&admin, Some("blog"), &ada.id).await),
        reason(store.revoke(&admin, None, "'; --\0").await),
        reason(store.grant(&admin, Some("shop"), &member(Role::User, "nobody")).await),
        reason(store.change_team("ops", &stranger).await),
        reason(store.person("eve@x.org").await),
        reason(store.team("a\0").await),
    ] {
        assert_eq!(missing, Some(Reason::NotFound));
    }
    store.end_project("shop").await?;
    assert_eq!(grants(&store).await?, [":ops:platform-viewer", "blog:ops:user"]);
    store.remove_team("ops").await?;
    assert_eq!((grants(&store).await?.len(), store.people(&PageQuery::default()).await?.items.len()), (0, 2));
    Ok(())
}

async fn a_store_searches_and_sorts_across_pages(_: Arc<Cluster>) -> Result<()> {
    let ((_database, store), admin) = (Database::migrated("store_search").await?, Caller::admin());
    store.add_team(&team("ops", &["ann@x.org", "bob@y.org"])).await?;
    store.grant(&admin, None, &member(Role::PlatformViewer, "ann@x.org")).await?;
    store.grant(&admin, None, &member(Role::PlatformAdmin, "joann@x.org")).await?;
    store.grant(&admin, Some("shop"), &member(Role::Developer, "ops")).await?;
    let bob = store.person("bob@y.org").await?.id;
    for (q, sort, want) in [
        ("", "-email", "joann@x.org bob@y.org ann@x.org"),
        ("", "role", "bob@y.org joann@x.org ann@x.org"),
        ("OPS  x.org", "signedInAt", "ann@x.org"),
        ("%", "email", ""),
        (bob.as_str(), "email", "bob@y.org"),
    ] {
        let mut query = PageQuery { q: Some(q.into()), sort: Some(sort.into()), after: None, limit: Some(1) };
        let mut found = Vec::new();
        loop {
            let page = store.people(&query).await?;
            found.extend(page.items.into_iter().map(|person| person.email));
            let Some(next) = page.next else { break };
            query.after = Some(next);
        }
        assert_eq!(found.join(" "), want, "{q:?} by {sort}");
    }

    let all = PageQuery::default();
    let of_ann = store.grants_of_person("ann@x.org", &all).await?.items;
    assert_eq!(Vec::from_iter(of_ann.iter().map(|it| it.role)), [Role::PlatformViewer, Role::Developer]);
    assert_eq!(store.grants_of_team("ops", &all).await?.items, of_ann[1..]);
    Ok(())
}

async fn two_stores_keep_the_last_owner(_: Arc<Cluster>) -> Result<()> {
    let ((database, one), admin) = (Database::migrated("store_owners").await?, Caller::admin());
    let (other, disable) = (database.connected().await?, PersonChange { disabled: Some(true), ..Default::default() });
    add(&one, "first@x.org", Some(Role::Owner)).await?;
    for round in 0..10 {
        let (old, new) = (one.workspace().await?.owners.remove(0), format!("owner-{round}@x.org"));
        add(&one, &new, Some(Role::Owner)).await?;
        let (removed, disabled) =
            tokio::join!(one.remove_person(&admin, &old), other.change_person(&admin, &new, &disable, None));
        assert_eq!(Vec::from_iter(reason(removed).into_iter().chain(reason(disabled))), [Reason::Refused]);
    }
    let last = one.workspace().await?.owners.remove(0);
    let (same, lower) = (member(Role::Owner, &last), member(Role::PlatformAdmin, &last));
    let grant = one.grant(&admin, None, &same).await?;
    assert_eq!(reason(one.grant(&admin, None, &lower).await), Some(Reason::Refused));
    assert_eq!(reason(one.revoke(&admin, None, &grant.id).await), Some(Reason::Refused));

    add(&one, "second@x.org", Some(Role::Owner)).await?;
    let less = Caller { grants: vec![Grant { role: Role::PlatformAdmin, project: None }], ..Caller::admin() };
    for refused in [
        reason(one.grant(&less, None, &member(Role::Owner, "eve@x.org")).await),
        reason(one.grant(&less, None, &lower).await),
        reason(one.revoke(&less, None, &grant.id).await),
        reason(one.change_person(&less, &last, &PersonChange::default(), Some("other")).await),
        reason(one.remove_person(&less, &last).await),
    ] {
        assert_eq!(refused, Some(Reason::Forbidden));
    }
    assert_eq!(one.workspace().await?.owners, [last.as_str(), "second@x.org"]);
    Ok(())
}

async fn a_store_imports_once_and_tells_what_it_left_out(_: Arc<Cluster>) -> Result<()> {
    let (database, one) = Database::migrated("store_import").await?;
    let other = database.connected().await?;
    one.grant(&Caller::admin(), Some("shop"), &member(Role::Reader, "bob@x.org")).await?;
    let teams = [team("ops", &["ada@x.org", "carl"]), team("No Label", &[])];
    let shop = |role, who| (Some("shop".to_owned()), member(role, who));
    let given =
        [shop(Role::Viewer, "ops"), shop(Role::Admin, "ops"), shop(Role::Admin, "bob@x.org"), shop(Role::User, "gone")];
    let (first, second) = tokio::try_join!(one.import(&teams, &given), other.import(&teams, &given))?;
    assert_ne!(first.is_some(), second.is_some());
    let left_out = first.or(second).unwrap();
    let named =
        ["\"carl\"", "\"No Label\"", "admin of \"bob@x.org\"", "viewer of \"ops\"", "team \"gone\" does not exist"];
    assert!(left_out.len() == 5 && left_out.iter().zip(named).all(|(said, it)| said.contains(it)), "{left_out:?}");
    assert_eq!(grants(&one).await?, ["shop:bob@x.org:reader", "shop:ops:admin"]);
    assert_eq!(one.team("ops").await?.members, ["ada@x.org"]);
    Ok(())
}

async fn a_store_expires_audit_entries_and_lists_expiring_tokens(_: Arc<Cluster>) -> Result<()> {
    let (database, store) = Database::migrated("store_expiry").await?;
    let day = |number: i64| Timestamp::UNIX_EPOCH + SignedDuration::from_hours(24 * number);
    // The fourth entry is from a wrong clock, and must not take the third with it.
    let events = [1, 2, 50, 3, 60].map(|number| AuditEvent { time: day(number), ..AuditEvent::default() });
    store.append_audit(&events).await?;
    for (today, kept) in [(60, vec![6, 5, 4, 3]), (85, vec![7, 6, 5])] {
        assert!(store.expire_audit(30, day(today)).await?);
        assert!(!store.expire_audit(30, day(today)).await?);
        let (entries, check) = (store.audit(&AuditQuery::default()).await?.items, store.check_audit().await?);
        assert_eq!(Vec::from_iter(entries.iter().map(|entry| entry.sequence)), kept);
        assert_eq!((check.entries, check.broken_at), (kept[0], None));
    }
    database.sql("delete from audit where sequence = 5").await?;
    assert_eq!(store.check_audit().await?.broken_at, Some(5));

    let tokens = "with ana as (insert into people (email) values ('ana@x.org') returning id)
        insert into tokens (id, hash, person, name, created_at, used_at, expires_at)
        select gen_random_uuid(), name, id, name, current_date + made, current_date + used, current_date + ends
        from ana, (values ('expired', -90, -3, -2), ('expiring', -80, -1, 10), ('idle', -80, -40, 10),
          ('short', -2, -1, 5), ('fresh', -2, -1, 88)) days (name, made, used, ends)";
    database.sql(tokens).await?;
    let listed = store.expiring_tokens().await?;
    assert_eq!(Vec::from_iter(listed.iter().map(|token| token.name.as_str())), ["expired", "expiring"]);
    Ok(())
}

async fn two_stores_write_one_chain_of_audit_entries(_: Arc<Cluster>) -> Result<()> {
    let (database, one) = Database::migrated("store_audit").await?;
    let other = database.connected().await?;
    let write = async |store: &Store, project: &str| {
        let (time, object) = (Timestamp::now(), "'\"\\\0\né".to_owned());
        let events = vec![AuditEvent { time, object, project: project.into(), ..AuditEvent::default() }; 60];
        for _ in 0..10 {
            store.append_audit(&events).await?;
        }
        anyhow::Ok(())
    };
    tokio::try_join!(write(&one, "shop"), write(&other, "blog"))?;
    let (check, newest) = (one.check_audit().await?, one.audit(&AuditQuery::default()).await?.items.remove(0));
    assert_eq!((check.entries, check.broken_at, check.hash), (1200, None, newest.hash));

    let query = AuditQuery { project: Some("shop".into()), limit: Some(500), ..AuditQuery::default() };
    let first = one.audit(&query).await?;
    let second = one.audit(&AuditQuery { after: first.next, ..query }).await?;
    assert_eq!((first.items.len(), second.items.len(), second.next), (500, 100, None));
    assert!(second.items.iter().all(|it| it.event.project == "shop" && it.sequence < first.items[499].sequence));
    assert!(one.audit(&AuditQuery { since: Some(Timestamp::MAX), ..AuditQuery::default() }).await?.items.is_empty());

    for (damage, at) in [
        ("delete from audit where sequence > 1150", 1151),
        ("delete from audit where sequence = 1001", 1001),
        ("update audit set actor = 'eve' where sequence = 7", 7),
    ] {
        database.sql(damage).await?;
        assert_eq!(one.check_audit().await?.broken_at, Some(at), "{damage}");
    }
    Ok(())
}
