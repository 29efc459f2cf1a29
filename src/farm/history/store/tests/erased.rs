use super::*;
use crate::store::chunk;

async fn erase(it: &Fixture, reference: &str) -> Option<String> {
    it.ask(Question::Erase(id::of_build("p", reference))).await
}

/// Whether any piece of a log, as it is stored, is in these bytes.
fn holds(bytes: &[u8], log: &[Line]) -> bool {
    let packed = chunk::pack(log).unwrap().data;
    let pieces = std::collections::HashSet::<&[u8]>::from_iter(packed[100..].chunks(32));
    bytes.windows(32).any(|window| pieces.contains(window))
}

fn backup(it: &Fixture) -> PathBuf {
    let file = it.path("copy");
    copy(&it.path(""), &file).unwrap();
    file
}

#[tokio::test]
async fn an_erased_log_is_in_no_file_and_no_later_copy() {
    let it = Fixture::new().await;
    let (short, long, kept) = (noisy(1, 1), noisy(2, 40), noisy(3, 40));
    for (reference, log) in [("short", &short), ("long", &long), ("kept", &kept)] {
        it.logged(reference, log.clone()).await;
    }
    for (reference, log) in [("short", &short), ("long", &long)] {
        assert!(holds(&it.disk().concat(), log));
        assert_eq!(erase(&it, reference).await.as_deref(), Some("p"));
        assert!(!holds(&it.disk().concat(), log), "{reference}");
        let window = it.window(reference, Log::default()).await;
        assert!(window.lines.is_empty() && window.is_dropped && window.is_erased);
    }
    let later = std::fs::read(backup(&it)).unwrap();
    assert_eq!([&short, &long, &kept].map(|log| holds(&later, log)), [false, false, true]);
    assert_eq!(it.window("kept", Log::default()).await.lines, kept);
    assert_eq!(it.build("long").await.unwrap().row.status, Status::Succeeded);
}

#[tokio::test]
async fn a_log_that_has_aged_out_is_erased_from_the_free_pages() {
    let (it, log) = (Fixture::new().await, noisy(1, 40));
    it.logged("a", log.clone()).await;
    it.pass(20 * DAY).await;
    assert!(it.window("a", Log::default()).await.is_dropped && holds(&it.disk().concat(), &log));
    erase(&it, "a").await;
    assert!(!holds(&it.disk().concat(), &log));
}

#[tokio::test]
async fn an_erased_log_comes_back_neither_from_its_daemon_nor_from_an_earlier_backup() {
    let (it, log) = (Fixture::new().await, noisy(1, 8));
    it.record([with_status(Status::Running, built("p", "a", NOW - HOUR))]).await;
    it.store.append("p", "a", log[..4].to_vec()).await.unwrap();
    assert!(it.refusal(Question::Erase(id::of_build("p", "a"))).await.contains("is still running"));
    it.store.lose("p", "a").await.unwrap();
    let earlier = backup(&it);
    erase(&it, "a").await;
    it.logged("a", log.clone()).await;
    assert!(!holds(&it.disk().concat(), &log[4..]));
    it.store.replace(earlier).await.unwrap();
    assert!(it.window("a", Log::default()).await.is_erased && !holds(&it.disk().concat(), &log[..4]));
    assert_eq!((it.store.erased("p").await.unwrap(), erase(&it, "unknown").await), (vec!["a".to_owned()], None));
}

#[tokio::test]
async fn a_file_of_a_release_that_cannot_erase_gets_the_table() {
    let it = Fixture::new().await;
    it.logged("a", lines(1..=3)).await;
    let earlier = |file: &Path| rusqlite::Connection::open(file).unwrap().execute_batch("DROP TABLE erased").unwrap();
    let it = it.restart(small(), earlier).await;
    assert_eq!(erase(&it, "a").await.as_deref(), Some("p"));
}
