use super::*;
use crate::store::chunk;

/// The first and the last line, and where to go on.
async fn span(it: &Fixture, asked: serde_json::Value) -> (u32, u32, Option<u32>, Option<u32>) {
    let window = it.window("a", bko_base::json::from_value(&asked).unwrap()).await;
    let number = |line: Option<&Line>| line.map_or(0, |line| line.number);
    (number(window.lines.first()), number(window.lines.last()), window.earlier, window.later)
}

#[tokio::test]
async fn a_window_is_the_same_in_memory_and_on_the_disk() {
    let it = Fixture::new().await;
    it.record([with_status(Status::Running, built("p", "a", NOW - HOUR))]).await;
    for first in (1..5000).step_by(500) {
        assert_eq!(it.store.append("p", "a", lines(first..=first + 499)).await.unwrap(), first + 500);
    }
    for is_final in [false, true] {
        let last = it.window("a", Log::default()).await;
        assert!(last.lines == lines(3001..=5000) && last.total == 5000 && last.is_final == is_final);
        for (asked, wanted) in [
            (json!({"from": 1, "limit": 9999}), (1, 2000, None, Some(2001))),
            (json!({"from": 4990}), (4990, 5000, Some(4990), None)),
            (json!({"from": 5001}), (0, 0, Some(5001), None)),
            (json!({"before": 3001, "limit": 10}), (2991, 3000, Some(2991), Some(3001))),
            (json!({"step": 2, "from": 1}), (2000, 2999, None, None)),
            (json!({"step": 4, "limit": 600}), (4400, 4999, Some(4400), None)),
            (json!({"q": "LINE 49", "from": 100, "limit": 10}), (490, 499, Some(50), Some(4900))),
            (json!({"q": "nowhere"}), (0, 0, None, None)),
            (json!({"from": u32::MAX, "before": 0}), (0, 0, Some(5001), Some(1))),
        ] {
            assert_eq!(span(&it, asked.clone()).await, wanted, "{asked}");
        }
        it.record([built("p", "a", NOW - HOUR)]).await;
    }
    assert_eq!(it.ask::<Option<Window>>(Question::Log(Log::default())).await, None);
}

#[tokio::test]
async fn lines_are_taken_once_without_a_gap_and_not_after_the_end() {
    let it = Fixture::new().await;
    for (numbers, next) in [(2..=3, 1), (1..=3, 4), (2..=5, 6), (7..=9, 6)] {
        assert_eq!(it.store.append("p", "a", lines(numbers)).await.unwrap(), next);
    }
    assert_eq!(it.held("a").await, Held::Open { next_line: 6 });
    it.record([built("p", "a", NOW - HOUR)]).await;
    assert_eq!(it.store.append("p", "a", lines(6..=7)).await.unwrap(), 6);
    assert_eq!(it.window("a", Log::default()).await.lines, lines(1..=5));
}

#[tokio::test]
async fn a_window_decompresses_only_the_chunks_that_can_match() {
    let it = Fixture::new().await;
    let mut log = lines(1..=6000);
    log[5499].text = "\x1b[1;31mÜbel\x1b[0m: no such file".into();
    it.logged("a", log).await;
    let spoil = |db: &rusqlite::Connection| sql::run(db, "UPDATE chunks SET data = x'00' WHERE last < 4000", []);
    assert_eq!(it.store.database.write(spoil).unwrap(), 3);
    assert_eq!(span(&it, json!({"from": 5000})).await, (5000, 6000, Some(5000), None));
    assert_eq!(span(&it, json!({"from": 1, "step": 5})).await, (5000, 5999, None, None));
    assert_eq!(span(&it, json!({"from": 1, "q": "übel: no"})).await, (5500, 5500, None, None));
    let start = Log { build: id::of_build("p", "a"), from: Some(1), ..Log::default() };
    assert!(it.store.ask(Question::Log(start)).await.is_err());
}

#[tokio::test]
async fn long_lines_are_cut_and_shorten_their_window() {
    let it = Fixture::new().await;
    let mut log = lines(1..=4);
    (log[0].text, log[1].text, log[2].text) = ("x".repeat(100_000), "y".repeat(5_000_000), "\0\r\x1b[2J".into());
    it.logged("a", log.clone()).await;
    assert_eq!(span(&it, json!({"from": 1})).await, (1, 1, None, Some(2)));
    let long = it.window("a", Log { from: Some(2), ..Log::default() }).await;
    assert_eq!((long.lines[0].text.len(), long.later), (chunk::LONGEST_LINE, Some(3)));
    assert_eq!(it.window("a", Log::default()).await.lines, log[2..]);
}

#[test]
fn trigrams_never_hide_a_match() {
    let log = noisy(1, 16);
    let trigrams = chunk::pack(&log).unwrap().trigrams;
    for text in log.iter().flat_map(|line| [&line.text[..1], &line.text[7..10], &line.text[900..]]) {
        assert!(chunk::may_have(&trigrams, text), "{text}");
    }
    assert!(!chunk::may_have(&trigrams, "permission was not granted to anybody who asks so kindly"));
}
