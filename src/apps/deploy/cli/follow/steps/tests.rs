use super::*;

/// A deploy up to its running build step. `==> KIND|TITLE|NOTE` is a stage, and all else is a detail.
const BUILDS: &str = "==> build|Build 1|about to start
==> build|Build 1|
fetch | fetching the archive cc2a
fetch | warning: line 2 of the Procfile is ignored
build | waiting for a daemon
build | #1 [internal] load build definition from Dockerfile
build | #2 [1/3] FROM python
build | #3 [2/3] COPY . .
build | #3 CACHED
build | #2 DONE 33.5s
build | #4 [3/3] RUN pip install
build | #4 FAILED
build | #4 Collecting django";

const ENDS: &str = "build | #4 DONE 2.5s
push  | #5 exporting to image
push  | pushed the image; 1 of 3 steps came from the cache
==> other|Waiting for Postgres db|its server starts
==> other|Release command of v1|
Applying auth.0001_initial
==> rollout|Starting v1|
web: waiting for it to listen on port 8080";

/// Each line takes a second.
fn after(texts: &[&str]) -> (Steps, Duration) {
    let (mut steps, mut at) = (Steps::new(false), Duration::ZERO);
    for line in texts.iter().flat_map(|text| text.lines()) {
        let step = line.strip_prefix("==> ").map(|stage| {
            let parts = Vec::from_iter(stage.split('|'));
            Event::stage(String::new(), bko_base::json::from_value(&parts[0].into()).unwrap(), parts[1], parts[2])
        });
        steps.take(step.unwrap_or_else(|| Event::Detail(line.into())), at);
        at += Duration::from_secs(1);
    }
    (steps, at)
}

fn frame(steps: &mut Steps, at: Duration, rows: u16) -> [Vec<String>; 2] {
    let (past, block) = steps.frame(Size { columns: 80, rows }, at);
    let squeezed = |line: &String| Vec::from_iter(line.split_whitespace()).join(" ");
    [past, block].map(|lines| lines.iter().map(squeezed).collect())
}

#[test]
fn calm_deploys_leave_each_step_once_with_its_time() {
    let (mut steps, at) = after(&[BUILDS, ENDS]);
    steps.take(Event::Ready { process: "web".into(), ready: 1, desired: 1, only_new: true }, at);
    steps.take(Event::Notice("Anybody can open it".into()), at);
    steps.end(Mark::Ready, at);
    let want = [
        "warning: line 2 of the Procfile is ignored",
        "✓ Build 1: 1 of 3 steps came from the cache 16 s",
        "✓ Fetching the source 2.0 s",
        "✓ [1/3] FROM python 33 s",
        "✓ [2/3] COPY . .: cached 0.0 s",
        "✓ [3/3] RUN pip install 2.5 s",
        "✓ Pushing the image 1.0 s",
        "✓ Waiting for Postgres db 1.0 s",
        "✓ Release command of v1 2.0 s",
        "✓ Starting v1 2.0 s",
        "✓ web: 1 of 1 new instances ready 2.0 s",
        "Anybody can open it",
    ];
    let [past, block] = frame(&mut steps, at, 24);
    assert_eq!(past, want);
    assert!(block.is_empty());
}

#[test]
fn calm_deploys_show_what_runs_in_a_window_of_any_size() {
    let (mut steps, at) = after(&[BUILDS]);
    assert_eq!(frame(&mut steps, at, 4)[1], ["▸ Build 1 13 s", "▸ [3/3] RUN pip install 3.0 s", "Collecting django"]);
    steps.take(Event::Detail("build | #4 \x1b[2Jlong\tand so on".into()), at);
    for (columns, rows) in (1..90).flat_map(|columns| (2..12).map(move |rows| (columns, rows))) {
        let block = steps.frame(Size { columns, rows }, at).1;
        let fits = |line: &String| line.chars().count() <= columns.into() && !line.contains(['\x1b', '\t']);
        assert!(block.len() < rows.into() && block.iter().all(fits), "{columns}x{rows}: {block:?}");
    }
}

#[test]
fn calm_deploys_leave_the_lines_of_what_fails_and_of_nothing_else() {
    let left = |texts: &[&str]| {
        let (mut steps, at) = after(texts);
        steps.end(Mark::Failed, at);
        frame(&mut steps, at, 5)[0].join("\n")
    };
    let build = left(&[BUILDS, &"build | #4 no such module\n".repeat(101), "build | #4 FAILED\nbuild | Dockerfile:5"]);
    assert!(build.contains("✗ Build 1") && build.contains("✗ [3/3] RUN pip install"), "{build}");
    assert!(build.contains("(2 earlier lines") && build.ends_with("no such module\nDockerfile:5"), "{build}");
    assert!(!build.contains("daemon") && !build.contains("archive"), "{build}");

    let command = left(&["==> other|Release command of v2|\nbuild | no table"]);
    assert_eq!(command, "✗ Release command of v2 2.0 s\nbuild | no table");
    let rollout = left(&["==> rollout|Starting v2|\nweb: pulling the image\n==> return|Going back to v1|"]);
    assert_eq!(rollout, "✗ Starting v2 2.0 s\n✓ Going back to v1 1.0 s");
    let refused = left(&[BUILDS, "push  | pushed the image; 0 of 3 steps came from the cache"]);
    assert!(!refused.contains('✗'), "{refused}");
}

#[test]
fn calm_deploys_show_a_step_once_that_a_second_run_repeats() {
    let again = "build | #4 DONE 2.5s
build | #5 [export 1/1] COPY /facts /
build | #5 CANCELED
build | #1 [internal] load build definition from Dockerfile
build | #2 [3/3] RUN pip install
build | #2 CACHED
build | #3 [1/3] FROM python
build | #3 DONE 0.1s
build | #4 [export 1/1] COPY /facts /
build | #4 DONE 1.5s";
    let (mut steps, at) = after(&[BUILDS, again]);
    steps.end(Mark::Ready, at);
    let want = [
        "✓ [1/3] FROM python 33 s",
        "✓ [2/3] COPY . .: cached 0.0 s",
        "✓ [3/3] RUN pip install 2.5 s",
        "✓ [export 1/1] COPY /facts / 1.5 s",
    ];
    assert_eq!(frame(&mut steps, at, 24)[0][3..], want);
}

#[test]
fn calm_deploys_give_a_long_step_from_the_cache_one_line() {
    let (mut steps, at) = after(&[&format!("build | #2 [2/2] RUN {}\nbuild | #2 CACHED", "x".repeat(100))]);
    let want = format!("✓ [2/2] RUN {}…: cached 0.0 s", "x".repeat(49));
    assert_eq!(frame(&mut steps, at, 24)[1][1..], [want]);
}

#[test]
fn a_report_stands_below_its_rehearsal_which_has_its_verdict() {
    for (headline, has_passed) in [("Rehearsal r1 of v2 has passed.", true), ("Rehearsal r1 of v2 is held.", false)] {
        let (mut steps, at) =
            after(&["==> rehearsal|Rehearsal r1 of v2|\n==> rehearsal|Rehearsal r1 of v2|it restores db"]);
        assert!(frame(&mut steps, at, 24)[1][0].contains("Rehearsal r1 of v2: it restores db"));
        steps.take(Event::Rehearsed { passed: has_passed, notice: headline.into() }, at);
        let [past, block] = frame(&mut steps, at, 24);
        assert!(past[0].ends_with(" Rehearsal r1 of v2 2.0 s") && past[1] == headline && block.is_empty(), "{past:?}");
        assert_eq!(past[0].starts_with('✓'), has_passed);
    }
}

#[test]
fn an_obstacle_is_shown_until_its_own_process_gains_an_instance() {
    let (mut steps, at) = after(&["==> rollout|Starting v2|"]);
    steps.take(Event::Obstacle { process: "web".into(), detail: "web: pulling the image".into() }, at);
    for (process, is_shown) in [("worker", true), ("web", false)] {
        steps.take(Event::Ready { process: process.into(), ready: 1, desired: 2, only_new: true }, at);
        assert_eq!(frame(&mut steps, at, 24)[1][0].contains("pulling"), is_shown, "{process}");
    }
}
