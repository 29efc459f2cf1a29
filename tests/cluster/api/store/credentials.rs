//! Sessions, tokens, codes and failed sign-ins.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use bko_api_core::device::{DeviceStart, DeviceStatus};
use bko_api_core::people::{NewTeam, PersonChange};
use bko_api_core::problem::Reason;
use bko_api_core::rights::{Caller, Grant, Right, Role};
use bko_api_core::tokens::NewToken;
use bko_api_core::valid::Secret;
use bko_api_store::{Hash, Identity, Origin, Store, Via};
use bko_testkit::{Cluster, Test, test};

use super::{Database, add, member, reason};

const ADA: &str = "ada@x.org";

pub(super) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_stored_session_is_taken_in_one_way_and_ends_with_its_cause),
        test!(a_load_revives_no_session_and_no_revoked_token).guard(),
        test!(a_stored_token_follows_its_owner_and_expires),
        test!(a_stored_password_that_a_lesser_role_has_set_makes_no_owner),
        test!(a_stored_person_follows_the_account_and_groups_of_the_provider),
        test!(a_stored_device_code_gives_one_session),
        test!(two_stores_count_failed_sign_ins_together),
    ]
}

async fn caller(store: &Store, secret: &Secret, via: Via) -> Result<Option<Caller>> {
    Ok(store.caller(&Hash::of(&secret.0), &via).await?)
}

async fn sign_in(store: &Store) -> Result<Secret> {
    Ok(store.start_session(&store.password_of(ADA).await?.unwrap(), &Origin::default()).await?.secret)
}

async fn disable(store: &Store, disabled: bool) -> Result<()> {
    let change = PersonChange { disabled: Some(disabled), ..PersonChange::default() };
    Ok(store.change_person(&Caller::admin(), ADA, &change, None).await.map(drop)?)
}

async fn a_stored_session_is_taken_in_one_way_and_ends_with_its_cause(_: Arc<Cluster>) -> Result<()> {
    let (_database, store) = Database::migrated("store_sessions").await?;
    add(&store, ADA, None).await?;
    let (browser, at) = (sign_in(&store).await?, |host: &str| Via::Edge(host.into()));
    let code = store.edge_code(&Hash::of(&browser.0), "shop", "state").await?.unwrap().0;
    assert!(store.redeem_edge_code(&code, "blog", "state").await?.is_none());
    assert!(store.redeem_edge_code(&code, "shop", "other").await?.is_none());
    let edge = store.redeem_edge_code(&code, "shop", "state").await?.unwrap().secret;
    assert!(store.redeem_edge_code(&code, "shop", "state").await?.is_none());
    assert!(store.edge_code(&Hash::of(&edge.0), "blog", "state").await?.is_none());
    for via in [Via::Cookie, Via::Bearer, at("shop"), at("blog")] {
        assert_eq!(caller(&store, &browser, via.clone()).await?.is_some(), via == Via::Cookie, "{via:?}");
        assert_eq!(caller(&store, &edge, via.clone()).await?.is_some(), via == at("shop"), "{via:?}");
    }
    store.end_session(&Hash::of(&browser.0)).await?;
    assert_eq!(caller(&store, &edge, at("shop")).await?, None);

    let (session, old) = (sign_in(&store).await?, store.password_of(ADA).await?.unwrap());
    store.change_password(&old, "new", false).await?;
    assert_eq!(caller(&store, &session, Via::Cookie).await?, None);
    assert_eq!(reason(store.start_session(&old, &Origin::default()).await), Some(Reason::Unauthenticated));

    let session = sign_in(&store).await?;
    disable(&store, true).await?;
    assert!(store.password_of(ADA).await?.is_none());
    disable(&store, false).await?;
    assert_eq!(caller(&store, &session, Via::Cookie).await?, None);
    Ok(())
}

async fn a_load_revives_no_session_and_no_revoked_token(_: Arc<Cluster>) -> Result<()> {
    let (database, store) = Database::migrated("store_revived").await?;
    add(&store, ADA, None).await?;
    let session = sign_in(&store).await?;
    let ada = caller(&store, &session, Via::Cookie).await?.unwrap();
    let new = NewToken { name: "ci".into(), days: None, ceiling: None };
    let (kept, revoked) = (store.add_token(&ada, &new).await?, store.add_token(&ada, &new).await?);
    let whole = |of: &Database| bko_api_store::Database::of(|key| (key == "url").then(|| of.url()));
    let mut dump = Vec::new();
    whole(&database)?.dump(&mut dump).await?;
    let admitted = async |store: &Store| {
        let mut found = Vec::new();
        for (secret, via) in [(&session, Via::Cookie), (&kept.token, Via::Bearer), (&revoked.token, Via::Bearer)] {
            found.push(caller(store, secret, via).await?.is_some());
        }
        anyhow::Ok(found)
    };

    store.revoke_token(&Caller::admin(), &revoked.about.id).await?;
    store.end_session(&Hash::of(&session.0)).await?;
    whole(&database)?.load(&dump[..], true).await?;
    assert_eq!(admitted(&store).await?, [false, true, false]);
    disable(&store, true).await?;
    whole(&database)?.load(&dump[..], true).await?;
    assert_eq!(admitted(&store).await?, [false; 3]);

    // A new database knows of no revocation, and must not take every token for revoked.
    let (new_database, store) = Database::migrated("store_revived_anew").await?;
    whole(&new_database)?.load(&dump[..], false).await?;
    assert_eq!(admitted(&store).await?[..2], [false, true]);
    Ok(())
}

async fn a_stored_token_follows_its_owner_and_expires(_: Arc<Cluster>) -> Result<()> {
    let (database, store) = Database::migrated("store_tokens").await?;
    add(&store, ADA, Some(Role::PlatformAdmin)).await?;
    let (bob, session) = (add(&store, "bob@x.org", None).await?, sign_in(&store).await?);
    let ceiling = Some(Grant { role: Role::Developer, project: Some("shop".into()) });
    let new = NewToken { name: "ci".into(), days: None, ceiling };
    let issued = store.add_token(&caller(&store, &session, Via::Cookie).await?.unwrap(), &new).await?;
    let secret = issued.token.0.strip_prefix(&format!("shp_{}_", issued.about.id)).unwrap();
    let stored = database.sql("select t::text from tokens t union select s::text from sessions s").await?;
    assert!(!stored.contains(secret) && !stored.contains(&session.0));

    let robot = caller(&store, &issued.token, Via::Bearer).await?.unwrap();
    assert!(robot.may(Right::Change, Some("shop")) && !robot.may(Right::View, Some("blog")));
    assert_eq!(reason(store.add_token(&robot, &new).await), Some(Reason::Forbidden));
    let as_bob = Caller { id: Some(bob.clone()), ..robot.clone() };
    assert_eq!(reason(store.revoke_token(&as_bob, &issued.about.id).await), Some(Reason::Forbidden));
    let used = database.sql("update tokens set used_at = used_at + interval '1 hour' returning used_at").await?;
    store.grant(&Caller::admin(), None, &member(Role::PlatformViewer, ADA)).await?;
    assert!(!caller(&store, &issued.token, Via::Bearer).await?.unwrap().may(Right::Change, Some("shop")));
    let after = database.sql("select used_at from tokens").await?;
    assert!(!after.is_empty() && used.starts_with(&after), "a recent use is not written again");
    disable(&store, true).await?;
    assert_eq!(caller(&store, &issued.token, Via::Bearer).await?, None);
    disable(&store, false).await?;

    let (session, rows) = (sign_in(&store).await?, "select (select count(*) from tokens), count(*) from sessions");
    store.sweep().await?;
    assert_eq!(database.sql(rows).await?, "1|1");
    database.sql("update tokens set expires_at = '2000-01-01'; update sessions set expires_at = now()").await?;
    assert_eq!(caller(&store, &issued.token, Via::Bearer).await?, None);
    assert_eq!(caller(&store, &session, Via::Cookie).await?, None);
    store.sweep().await?;
    assert_eq!(database.sql(rows).await?, "0|0");

    let ada = caller(&store, &sign_in(&store).await?, Via::Cookie).await?.unwrap();
    database.sql("update failed_sign_ins set count = 1000").await?;
    assert_eq!(reason(store.add_token(&ada, &new).await), Some(Reason::TooMany));
    assert_eq!(
        reason(store.start_session(&store.password_of(ADA).await?.unwrap(), &Origin::default()).await),
        Some(Reason::TooMany)
    );
    Ok(())
}

async fn a_stored_password_that_a_lesser_role_has_set_makes_no_owner(_: Arc<Cluster>) -> Result<()> {
    let ((_database, store), admin) = (Database::migrated("store_lent").await?, Caller::admin());
    let less = Caller { grants: vec![Grant { role: Role::PlatformAdmin, project: None }], ..Caller::admin() };
    let (same, owner) = (PersonChange::default(), member(Role::Owner, ADA));
    add(&store, ADA, None).await?;
    store.change_person(&less, ADA, &same, Some("lent")).await?;
    store.change_password(&store.password_of(ADA).await?.unwrap(), "changed", false).await?;
    let ada = caller(&store, &sign_in(&store).await?, Via::Cookie).await?.unwrap();
    let new = NewToken { name: "kept".into(), ..NewToken::default() };
    let token = store.add_token(&ada, &new).await?.token;
    assert_eq!(reason(store.grant(&admin, None, &owner).await), Some(Reason::Refused));

    store.change_person(&admin, ADA, &same, Some("new")).await?;
    store.grant(&admin, None, &owner).await?;
    assert_eq!(caller(&store, &token, Via::Bearer).await?, None);
    assert_eq!(reason(store.add_token(&ada, &new).await), Some(Reason::Unauthenticated));
    Ok(())
}

async fn a_stored_person_follows_the_account_and_groups_of_the_provider(_: Arc<Cluster>) -> Result<()> {
    let ((_database, store), admin) = (Database::migrated("store_provider").await?, Caller::admin());
    let identity = |subject: &str, email: &str, group: &str| Identity {
        issuer: "https://id.example".into(),
        subject: subject.into(),
        email: email.into(),
        name: "Ada".into(),
        groups: vec![group.into(), "\0".into()],
    };
    store.add_team(&NewTeam { name: "ops".into(), groups: vec!["org:ops".into()], ..NewTeam::default() }).await?;
    store.grant(&admin, Some("shop"), &member(Role::Admin, "ops")).await?;
    store.grant(&admin, Some("blog"), &member(Role::User, ADA)).await?;
    let session =
        store.start_provider_session(&identity("1", "Ada@X.org", "org:ops"), &Origin::default()).await?.secret;
    let ada = caller(&store, &session, Via::Cookie).await?.unwrap();
    assert!(ada.teams == ["ops"] && ada.may(Right::Manage, Some("shop")) && ada.may(Right::Open, Some("blog")));

    store.start_provider_session(&identity("1", "new@x.org", "org"), &Origin::default()).await?;
    let moved = caller(&store, &session, Via::Cookie).await?.unwrap();
    assert_eq!((moved.actor(), &moved.id, moved.grants.len()), ("new@x.org", &ada.id, 1));

    let successor = identity("2", "new@x.org", "org");
    assert_eq!(reason(store.start_provider_session(&successor, &Origin::default()).await), Some(Reason::Forbidden));
    store.change_person(&admin, "new@x.org", &PersonChange { unlink: true, ..PersonChange::default() }, None).await?;
    assert_eq!(store.start_provider_session(&successor, &Origin::default()).await?.email, "new@x.org");
    let stranger = store.start_provider_session(&identity("3", "eve@x.org", "org"), &Origin::default()).await?.secret;
    assert!(caller(&store, &stranger, Via::Cookie).await?.unwrap().grants.is_empty());
    Ok(())
}

async fn a_stored_device_code_gives_one_session(_: Arc<Cluster>) -> Result<()> {
    let (database, store) = Database::migrated("store_devices").await?;
    let (ada, start) = (add(&store, ADA, None).await?, DeviceStart { name: "laptop".into() });
    let code = store.start_device(&start, "here", "/device").await?;
    assert_eq!(store.poll_device(&code.device_code.0).await?, DeviceStatus::Pending);
    assert_eq!(store.device(&code.user_code.to_lowercase()).await?.unwrap().name, "laptop");
    assert_eq!(reason(store.decide_device(&code.user_code, Some(&ada)).await), Some(Reason::Unauthenticated));
    sign_in(&store).await?;
    assert!(store.decide_device(&code.user_code, Some(&ada)).await?);
    assert!(!store.decide_device(&code.user_code, None).await?);
    let token = match tokio::try_join!(store.poll_device(&code.device_code.0), store.poll_device(&code.device_code.0))?
    {
        (DeviceStatus::Approved { token, .. }, DeviceStatus::Expired)
        | (DeviceStatus::Expired, DeviceStatus::Approved { token, .. }) => token,
        both => bail!("want one session: {both:?}"),
    };
    assert_eq!(caller(&store, &token, Via::Bearer).await?.unwrap().actor(), ADA);

    let denied = store.start_device(&start, "here", "/device").await?;
    store.decide_device(&denied.user_code, None).await?;
    assert_eq!(store.poll_device(&denied.device_code.0).await?, DeviceStatus::Denied);
    for _ in 1..50 {
        store.start_device(&start, "here", "/device").await?;
    }
    assert_eq!(reason(store.start_device(&start, "here", "/device").await), Some(Reason::TooMany));
    let late = store.start_device(&start, "there", "/device").await?;
    database.sql("update device_codes set expires_at = now()").await?;
    assert!(!store.decide_device(&late.user_code, Some(&ada)).await?);
    assert_eq!(store.poll_device(&late.device_code.0).await?, DeviceStatus::Expired);
    Ok(())
}

async fn two_stores_count_failed_sign_ins_together(_: Arc<Cluster>) -> Result<()> {
    let (database, one) = Database::migrated("store_attempts").await?;
    let (other, window) = (database.connected().await?, Duration::from_secs(3600));
    let attempts = [&one, &other].repeat(4).into_iter().map(|store| store.count_attempt(ADA, 3, window));
    let waits = futures::future::try_join_all(attempts).await?;
    assert_eq!(waits.iter().filter(|wait| wait.is_none()).count(), 3);
    assert_eq!(one.count_attempt("bob@x.org", 3, window).await?, None);
    other.forgive_attempt(ADA).await?;
    assert_eq!(one.count_attempt(ADA, 3, window).await?, None);
    assert!(one.count_attempt(ADA, 3, window).await?.is_some_and(|wait| wait > window / 2 && wait <= window));
    database.sql("update failed_sign_ins set expires_at = now()").await?;
    assert_eq!(one.count_attempt(ADA, 3, window).await?, None);
    Ok(())
}
