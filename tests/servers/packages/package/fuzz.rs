//! The fuzz target over its corpus, and over mutations of it with fixed seeds.

#[path = "../../../fuzz/package.rs"]
mod target;

fn corpus() -> Vec<(String, Vec<u8>)> {
    let files =
        std::fs::read_dir(bko_testkit::repository().join("tests/fuzz/corpus/package")).unwrap().map(Result::unwrap);
    let all: Vec<_> =
        files.map(|file| (file.file_name().into_string().unwrap(), std::fs::read(file.path()).unwrap())).collect();
    assert!(all.len() >= 15);
    all
}

/// A file's name begins with the reader that accepts it.
#[test]
fn the_corpus_is_accepted_or_refused_as_named() {
    for (name, data) in corpus() {
        let first = target::check(&data).first().copied().unwrap_or("refused");
        assert!(name.starts_with(first), "{name}: {first}");
    }
}

#[test]
fn mutations_break_no_promise() {
    let words = ["../", "/", "\n", "\n---\n", "- ", ": ", "&a ", "*a", "[", "{", "~", "${", "é", "\0", "-1", "\"", "#"];
    for (name, original) in corpus() {
        for seed in 0..bko_testkit::repetitions(300) {
            let (mut random, mut data) = (fastrand::Rng::with_seed(seed as u64), original.clone());
            for _ in 0..random.usize(1..3) {
                let (at, word) = (random.usize(..=data.len()), random.choice(words).unwrap());
                let replaced = if random.bool() { word.len() } else { random.usize(..20) };
                data.splice(at..data.len().min(at + replaced), word.bytes());
            }
            assert!(std::panic::catch_unwind(|| target::check(&data)).is_ok(), "{name}, seed {seed}");
        }
    }
}
