//! Apps that cannot run, and the cause that their deploy prints.

use anyhow::{Context as _, Result, ensure};

use super::project::{DOCKERFILE, Project, SERVER};
use bko_testkit::apps::world::mentions;

/// For what only the deadline can tell from a slow start.
const SHORT_DEADLINE: &str = "rollout: {deadline: 45s}\n";

/// What differs between runs, and with the stories that are chosen.
const VARYING: [(&str, &str); 5] = [
    (r"\bv\d+\b", "vN"),
    (r"\b(build|builds|releases) \d+\b", "$1 N"),
    (r"\b10\.244\.\d+\.\d+\b", "[address]"),
    (r"\[\d+/\w+/\d+ [\d:]+\]", "[time]"),
    // Health checks are logged for as long as they go on.
    (r"(?m)(^.*\[time\].*\n)+", "  | [requests]\n"),
];

/// Deploys a site with these files. Its last words must have the cause once, and are compared with a snapshot.
async fn fails(project: &Project<'_>, story: &str, files: &[(&str, &str)], cause: &str) -> Result<()> {
    // Without a file, the settings of the story before would stay.
    let settings = format!("name: {}\n", project.name);
    project.commit_site("broken", &[&[("shpyrd.yaml", &*settings)], files].concat()).await?;
    let printed = project.app(1, "deploy").await?;
    let last_words = &printed[printed.find("\nerror: ").context("no line begins with \"error\"")? + 1..];
    ensure!(!printed.contains("release crashed once"), "a release command is told of as if it ran again");
    ensure!(last_words.matches(cause).count() == 1, "want {cause:?} once in:\n{last_words}");
    mentions(&project.app(0, "info").await?, &[cause])?;
    // In the sandbox insta cannot ask cargo where the workspace is.
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/node/apps/ordinary/snapshots");
    let filters = VARYING.to_vec();
    insta::with_settings!(
        {snapshot_path => folder, prepend_module_to_snapshot => false, omit_expression => true, filters => filters},
        { insta::assert_snapshot!(story, last_words) }
    );
    Ok(())
}

/// The same for an app that was built. Its release keeps the cause.
async fn release_fails(project: &Project<'_>, story: &str, files: &[(&str, &str)], cause: &str) -> Result<()> {
    fails(project, story, files, cause).await?;
    mentions(&project.app(0, &format!("releases {}", project.number("latestRelease").await?)).await?, &[cause])
}

pub(super) async fn failing_build_step(project: &Project<'_>) -> Result<()> {
    let files = [
        ("Dockerfile", &*DOCKERFILE.replace("CMD", "RUN python assets.py\nCMD")),
        ("assets.py", "raise SystemExit('cannot compile styles/main.scss')\n"),
    ];
    fails(project, "failing_build_step", &files, "cannot compile styles/main.scss").await
}

pub(super) async fn crash(project: &Project<'_>) -> Result<()> {
    let server = "raise SystemExit('fatal: DATABASE_URL is not set')\n";
    release_fails(project, "crash", &[("server.py", server)], "fatal: DATABASE_URL is not set").await
}

pub(super) async fn exit_0(project: &Project<'_>) -> Result<()> {
    let server = "print('went into the background')\n";
    release_fails(project, "exit_0", &[("server.py", server)], "went into the background").await
}

pub(super) async fn command_not_found(project: &Project<'_>) -> Result<()> {
    let dockerfile = DOCKERFILE.replace(r#""python", "server.py""#, r#""gunicorn", "server:app""#);
    release_fails(project, "command_not_found", &[("Dockerfile", &dockerfile)], "gunicorn").await
}

pub(super) async fn out_of_memory(project: &Project<'_>) -> Result<()> {
    let server = format!("print('loading the model', flush=True)\nmodel = b'x' * 2**30\n{SERVER}");
    release_fails(project, "out_of_memory", &[("server.py", &server)], "loading the model").await
}

pub(super) async fn failing_release_command(project: &Project<'_>) -> Result<()> {
    let files = [
        ("Procfile", "release: python migrate.py\nweb: python server.py\n"),
        ("migrate.py", "raise SystemExit('relation \"users\" already exists')\n"),
    ];
    release_fails(project, "failing_release_command", &files, "relation \"users\" already exists").await
}

pub(super) async fn death_after_four_seconds(project: &Project<'_>) -> Result<()> {
    project.deploy_site("good", &[]).await?;
    let live = project.number("liveRelease").await?;
    let dies = "signal.signal(signal.SIGALRM, lambda *_: sys.exit('fatal: cannot reach the database'))\n\
        signal.alarm(4)\nserver.serve_forever()";
    let server = SERVER.replace("server.serve_forever()", dies);
    release_fails(project, "death_after_four_seconds", &[("server.py", &server)], "cannot reach the database").await?;
    ensure!(project.number("liveRelease").await? == live, "it has replaced v{live}");
    project.serves("/", &["good"]).await
}

pub(super) async fn wrong_port(project: &Project<'_>) -> Result<()> {
    let server = SERVER.replace(r#"int(os.environ["PORT"])"#, "3000");
    let files = [("server.py", &*server), ("shpyrd.yaml", SHORT_DEADLINE)];
    release_fails(project, "wrong_port", &files, "listening on 0.0.0.0:3000").await
}

pub(super) async fn only_loopback(project: &Project<'_>) -> Result<()> {
    let files = [("server.py", &*SERVER.replace("0.0.0.0", "127.0.0.1")), ("shpyrd.yaml", SHORT_DEADLINE)];
    release_fails(project, "only_loopback", &files, "listening on 127.0.0.1:8080").await
}

pub(super) async fn health_check_404(project: &Project<'_>) -> Result<()> {
    let settings = format!("{SHORT_DEADLINE}processes:\n  web:\n    healthCheck: {{path: /up}}\n");
    // Whether its first line is among the last depends on how often it was asked.
    let files = [("shpyrd.yaml", &*settings), ("server.py", &SERVER.replace("print(", "# print("))];
    release_fails(project, "health_check_404", &files, "GET /up answered 404").await
}

pub(super) async fn healthy_only_on_loopback(project: &Project<'_>) -> Result<()> {
    let dockerfile = format!("{DOCKERFILE}HEALTHCHECK CMD cat /app/server.py\n");
    let server = SERVER.replace("0.0.0.0", "127.0.0.1");
    let files = [("Dockerfile", &*dockerfile), ("server.py", &server), ("shpyrd.yaml", SHORT_DEADLINE)];
    release_fails(project, "healthy_only_on_loopback", &files, "nothing listens on port 8080").await
}

pub(super) async fn failing_healthcheck(project: &Project<'_>) -> Result<()> {
    let dockerfile = format!("{DOCKERFILE}HEALTHCHECK --interval=5s CMD cat /app/ready || exit 1\n");
    // Its start period and retries are its limit, so it needs no short deadline.
    release_fails(
        project,
        "failing_healthcheck",
        &[("Dockerfile", &dockerfile)],
        "/app/ready: No such file or directory",
    )
    .await
}
