//! Questions and transfers over HTTP.

use bko_farm_history_core::usage::UsageQuery;
use bko_runtime::internal;

use super::*;
use crate::questions::{self, Asker, Unanswered};

#[tokio::test]
async fn only_the_holder_of_the_token_is_answered_and_hears_why_a_store_does_not_open() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("history"), "no folder").unwrap();
    let farm = Farm::start(folder.path(), None);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let asker = Asker::new(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
    let routes = internal::guarded("secret".parse().ok(), questions::router(farm.collector.clone()));
    let bounds = bko_runtime::http::Bounds::admin();
    tokio::spawn(bko_runtime::http::run(listener, routes, bounds, None, CancellationToken::new()));
    assert_eq!(asker.ask(&Question::State, "guess").await, Err(Unanswered::Token));
    while farm.collector.metrics.store_failures.get() == 0 {
        sleep(Duration::from_millis(20)).await;
    }
    let problem = asker.ask(&Question::State, "secret").await.unwrap().unwrap_err();
    assert!(problem.reason == Reason::Unavailable && problem.error.contains("cannot open"), "{problem:?}");
}

#[tokio::test]
async fn a_history_moves_to_another_collector_and_a_spoiled_one_replaces_nothing() {
    use tokio::io::AsyncReadExt as _;

    use crate::transfer::{self, Insight, Tunnel};

    let serve = async |farm: &Farm| {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let routes = transfer::router(farm.collector.clone()).merge(questions::router(farm.collector.clone()));
        let routes = internal::guarded("secret".parse().ok(), routes);
        let bounds = bko_runtime::http::Bounds::control();
        tokio::spawn(bko_runtime::http::run(listener, routes, bounds, None, CancellationToken::new()));
        farm.until(Question::State, |_: &Value| true).await;
        let connect =
            move || async move { Ok(Box::new(tokio::net::TcpStream::connect(address).await?) as Box<dyn Tunnel>) };
        Insight { connect: Arc::new(move || connect().boxed()), token: "secret".to_owned() }
    };
    let (folders, feed) = ([(); 2].map(|()| tempfile::tempdir().unwrap()), Arc::<Played>::default());
    feed.tell("one", "succeeded", 3);
    let (old, new) = (Farm::start(folders[0].path(), Some(&feed)), Farm::start(folders[1].path(), None));
    old.build(id::of_build(KEY, "one"), Status::Succeeded).await;
    let (from, to, mut file) = (serve(&old).await, serve(&new).await, Vec::new());
    Box::pin(from.fetch().await.unwrap()).read_to_end(&mut file).await.unwrap();
    assert_eq!(to.builds().await.unwrap(), Some(0));
    to.replace(file.as_slice()).await.unwrap();
    assert_eq!(new.log("one", 3).await, old.log("one", 3).await);
    let refused = to.replace(&file[..file.len() / 2]).await.unwrap_err();
    assert!(refused.to_string().contains("corrupt"), "{refused}");
    assert_eq!(to.builds().await.unwrap(), Some(1));

    // `usage` asks over the same kind of connection.
    let all_months = UsageQuery { since: "1970-01".parse().ok(), ..UsageQuery::default() };
    let usage = to.usage(all_months).await.unwrap().unwrap();
    assert_eq!(usage.rows.iter().map(|row| row.builds).sum::<i64>(), 1);
    let future = UsageQuery { since: "9999-01".parse().ok(), ..UsageQuery::default() };
    assert_eq!(to.usage(future).await.unwrap().unwrap_err().reason, Reason::Invalid);
}
