//! The orders of pods that stand by for a build.

use bko_apps_core::api::BuildPhase;
use bko_apps_core::job::Order;
use bko_apps_core::project::{User, farm_repo, order_path};
use reqwest::Method;
use serde_json::json;

use crate::registry::support::{BLOG, SHOP, Server, status};

#[tokio::test]
async fn a_standby_gets_the_order_of_its_own_project_alone() {
    let server = Server::start(None).await;
    let (owner, path) = (User::Push(SHOP.into()), order_path("shop", 1));
    assert_eq!(status(server.call(&owner, Method::GET, &path)).await, 204);
    server.cluster.lock().unwrap().add_build("app-shop", BuildPhase::Fetching, None);
    assert_eq!(status(server.call(&owner, Method::GET, &path)).await, 204);

    let order = json!(Order { repo: farm_repo("shop", SHOP), ..Order::default() }).to_string();
    server.cluster.lock().unwrap().builds[0].status.get_or_insert_default().order = Some(order.clone());
    let answer = server.call(&owner, Method::GET, &format!("{path}?wait")).send().await.unwrap();
    assert_eq!(answer.text().await.unwrap(), order);
    assert_eq!(status(server.call(&owner, Method::GET, &order_path("shop", 2))).await, 204);
    for (user, code) in [(User::Push(BLOG.into()), 204), (User::Pull(SHOP.into()), 401), (User::Admin, 401)] {
        assert_eq!(status(server.call(&user, Method::GET, &path)).await, code, "{user:?}");
    }
    assert_eq!(status(server.call(&owner, Method::GET, &order_path("a%2Fb", 1))).await, 400);

    server.cluster.lock().unwrap().pages_left = Some(0);
    assert_eq!(status(server.call(&owner, Method::GET, &path)).await, 503);
}
