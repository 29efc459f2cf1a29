//! The Job of a build, outside of a pod: `app-agent build` against a real buildkitd and a real registry.

mod architectures;
mod buildpacks;
mod chosen;
mod images;
mod launcher;
mod servers;
mod static_site;
mod stores;
mod user;
mod world;

use std::process::{Command, Stdio};

use bko_apps_core::api::{BuildPhase, Strategy};
use bko_apps_core::job;
use bko_testkit::daemon;
use bko_testkit::in_time;
use bko_testkit::service::{finish, program};
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use world::{SHELL, World};

#[test]
fn the_executable_installs_itself() {
    let work = tempfile::tempdir().unwrap();
    let mut install = Command::new(bko_testkit::executable::executable().unwrap());
    finish(install.args(["app-agent", "install"]).arg(work.path().join("bin"))).unwrap();
    finish(Command::new(work.path().join("bin/bko-install")).arg("--version")).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_is_built_cold_and_warm_and_no_change_is_missed() {
    let world = World::start().await;
    let dockerfile = format!("{SHELL}COPY version /\nARG WORDS\nRUN echo \"$WORDS\" > /words\nUSER 7\n");
    let build = async |version| {
        let procfile = "web: a && b $PORT\nmail_worker: c\n";
        let files = [("Dockerfile", dockerfile.as_str()), ("Procfile", procfile), ("version", version)];
        let mut source = world.archive(&files);
        // A commit that the Dockerfile does not ask for repeats no step.
        source["blob"]["ref"] = world.servers.state().routed.to_string().into();
        world.build(source, json!({"env": [{"name": "WORDS", "value": "a,b=\"c\" --d"}]})).await
    };
    world.servers.state().busy = 1;
    // More than the client tries by itself.
    world.servers.state().starting = 4;
    let cold = build("1").await.succeeded();
    assert_eq!(cold.log.matches("the daemon is starting").count(), 1, "{}", cold.log);
    for noise in ["error", "refused", "hint", "/apps/p"] {
        assert!(!cold.log.contains(noise), "{noise}:\n{}", cold.log);
    }
    assert!(cold.log.contains("warning: line 2 of the Procfile") && cold.report.procfile["mail-worker"] == "c");
    assert_eq!((cold.report.strategy, cold.report.total_steps), (Some(Strategy::Dockerfile), 4));
    assert_eq!(cold.report.procfile["web"], "a && b $PORT");
    assert_eq!(job::phase(&cold.log), Some(BuildPhase::Pushing));
    assert_eq!(world.run_in(&cold, "cat /version /words").await, "1a,b=\"c\" --d\n");

    // The same size, and in the archive the same time.
    let warm = build("2").await.succeeded();
    assert_eq!(warm.report.steps.iter().map(|step| step.cached).collect::<Vec<_>>(), [true, true, false, false]);
    assert!(warm.log.contains(" CACHED\n"), "{}", warm.log);
    assert_eq!(world.run_in(&warm, "cat /version").await, "2");

    let back = build("1").await.succeeded();
    assert_eq!((back.report.cached_steps, &back.report.digest), (4, &cold.report.digest), "{}", back.log);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_inline_dockerfile_is_built_as_it_is_written() {
    let world = World::start().await;
    let files = [
        ("Dockerfile", "not a Dockerfile"),
        (".dockerignore", "site/ignored"),
        ("site/ignored", ""),
        ("site/.env", "A=1"),
        ("site/page", ""),
    ];
    let steps = "COPY --chown=7 --exclude=**/.env* site /site\nRUN echo '$(HOME) $$' > /words\nUSER 7\n";
    let settings = json!({"dockerfileInline": format!("{SHELL}{steps}")});
    let built = world.build(world.archive(&files), settings).await.succeeded();
    assert_eq!(built.report.strategy, Some(Strategy::Dockerfile));
    let command = "test -w /site && test ! -e /site/.env && echo /site/* && cat /words";
    assert_eq!(world.run_in(&built, command).await, "/site/page\n$(HOME) $$\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_step_is_told_with_its_line_and_without_the_secret_that_it_printed() {
    let world = World::start().await;
    world.write("secrets/NPM_TOKEN", "canary-npm-token");
    let step =
        "RUN --mount=type=secret,id=NPM_TOKEN \\\n  wc -c < /run/secrets/NPM_TOKEN; cat /run/secrets/NPM_TOKEN; exit 3";
    let source = world.archive(&[("Dockerfile", &format!("{SHELL}{step}\nRUN true\n"))]);
    let built = world.build(source, json!({"secrets": ["NPM_TOKEN"]})).await;
    let failure = built.failed("BuildFailed");
    assert_eq!((failure.line, failure.cause.as_str()), (Some(5), "the command failed with exit code: 3\n16\n***"));
    assert!(failure.step.unwrap().starts_with("[stage-0 3/4] RUN --mount"), "{}", built.log);
    assert_eq!(job::phase(&built.log), Some(BuildPhase::Building));
    assert_eq!([" 16\n", "exit code: 3"].map(|said| built.log.matches(said).count()), [1, 1], "{}", built.log);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_is_wrong_with_a_source_wakes_no_daemon() {
    let world = World::start().await;
    let source = world.archive(&[("Procfile", "web: a")]);
    assert!(world.build(source.clone(), json!({})).await.failed("NothingToBuild").cause.contains("build.builder"));
    world.build(source.clone(), json!({"secrets": ["UNSET"]})).await.failed("SecretMissing");
    let mut other = source.clone();
    other["blob"]["sha256"] = "0".repeat(64).into();
    assert!(world.build(other, json!({})).await.failed("InvalidSource").cause.contains("SHA-256"));
    let unusable = world.archive(&[("Dockerfile", "FROM scratch"), ("Procfile", "web")]);
    world.build(unusable, json!({})).await.failed("InvalidProcfile");
    let misspelt = world.archive(&[("Dockerfile", "FROM scratch"), ("shpyrd.yaml", "acess: authenticated")]);
    assert!(world.build(misspelt, json!({})).await.failed("InvalidSource").cause.starts_with("shpyrd.yaml:1: acess"));
    world.servers.state().archive.clear();
    world.build(source, json!({})).await.failed("SourceUnavailable");
    assert_eq!(world.servers.state().routed, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_app_of_a_monorepo_gets_the_shared_files_its_commit_and_links_that_nobody_followed() {
    let world = World::start().await;
    let steps = "COPY . /src\nARG REVISION SOURCE_VERSION SOURCE_COMMIT\n\
                 RUN echo $REVISION $SOURCE_VERSION $SOURCE_COMMIT > /commit\nUSER 7\n";
    let token = format!("-> {}", world.path("push/token").display());
    let mut source = world.archive(&[
        ("apps/web/Dockerfile", &format!("{SHELL}{steps}")),
        ("apps/web/Dockerfile.dockerignore", "lib/ignored"),
        ("apps/web/Procfile", "web: own"),
        ("Dockerfile", "not this one"),
        ("Procfile", "worker: other"),
        ("lib/ignored", ""),
        ("lib/shared", ""),
        ("lib/token", &token),
        ("lib/up", "-> ../../../push"),
        (".dockerignore", &token),
    ]);
    (source["appPath"], source["blob"]["ref"]) = ("apps/web".into(), "0a1b".into());
    let built = world.build(source, json!({"env": [{"name": "SOURCE_COMMIT", "value": "mine"}]})).await.succeeded();
    assert_eq!(json!(built.report.procfile), json!({"web": "own"}));
    let seen = world.run_in(&built, "cat /commit; cd /src/lib; echo *; readlink up; [ -L token -a ! -e token ]").await;
    assert_eq!(seen, "0a1b 0a1b mine\nshared token up\n../../../push\n");

    // The daemon asks for what a link leads to, and gets nothing from outside.
    let source = world.archive(&[("Dockerfile", "FROM scratch\nCOPY up/token /\n"), ("up", "-> ../../push")]);
    assert!(world.build(source, json!({})).await.failed("BuildFailed").cause.contains("not found"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_is_fetched_with_a_token_and_its_links_reach_no_credential() {
    let world = World::start().await;
    world.write("repository/app/Dockerfile", "FROM scratch\nCOPY Procfile /\nUSER 7\n");
    world.write("repository/app/Procfile", "worker: first\n");
    world.write("repository/app/shpyrd.yaml", "access: authenticated\nexposure: internal\nenv: {A: b}\n");
    world.write("repository/evil/Dockerfile", "FROM scratch\n");
    std::os::unix::fs::symlink(world.path("push/token"), world.path("repository/evil/Procfile")).unwrap();
    let git = |words: &str| {
        let mut git = Command::new("git");
        git.env("GIT_CONFIG_GLOBAL", "/dev/null").args(["-c", "user.name=a", "-c", "user.email=a@example.org"]);
        finish(git.current_dir(world.path("repository")).args(words.split(' '))).unwrap()
    };
    world.write("repository/Dockerfile", "FROM scratch\nCOPY theme/style.css /\nUSER 7\n");
    world.write("repository/model.bin", "version https://git-lfs.github.com/spec/v1\noid sha256:0\nsize 5\n");
    world.write("repository/.gitmodules", "[submodule \"theme\"]\npath = theme\nurl = ../theme.git\n");
    world.write("repository/theme/style.css", "body {}");
    for words in ["-C theme init", "-C theme add .", "-C theme commit -m style"] {
        git(words);
    }
    let commit = ["init", "add .", "commit -m first", "rev-parse HEAD"].map(git)[3].trim().to_owned();
    world.write("repository/app/Procfile", "worker: later\n");
    git("commit -am later");
    let url = format!("http://{}/shop", world.servers.plain);
    let source =
        |folder| json!({"git": {"url": url, "revision": commit, "credentialsSecret": "git"}, "subPath": folder});

    world.write("git/token", "canary-wrong");
    world.build(source("app"), json!({})).await.failed("SourceUnavailable");
    world.write("git/token", &format!("{}\n", servers::GIT_TOKEN));
    let built = world.build(source("app"), json!({})).await.succeeded();
    assert_eq!((built.report.procfile["worker"].as_str(), built.report.total_steps), ("first", 1));
    assert_eq!(built.report.commit, None, "this Job has no git, and must build all the same");
    let declared = json!({"file": "app/shpyrd.yaml", "access": "authenticated", "exposure": "internal"});
    assert_eq!(json!(built.report.declared), declared);
    assert!(built.log.contains("warning: this deploy ignores these settings in app/shpyrd.yaml: env;"));
    assert!(world.build(source("evil"), json!({})).await.failed("InvalidSource").cause.contains("points outside"));

    // The image of a real Job has git.
    let mut job = world.job(&world.order(source("app"), json!({})));
    job.env("PATH", format!("{}:/usr/bin", daemon::tools().display()));
    let built = world.finish(&mut job).await.succeeded();
    assert_eq!(json!(built.report.commit), json!({"id": commit, "subject": "first", "author": "a"}), "{}", built.log);
    assert!(world.path("work/source/app").exists() && !world.path("work/source/.git").exists());

    world.servers.state().git_user = Some("x-token-auth");
    world.write("git/username", "x-token-auth\n");
    let mut whole = source("");
    // The daemon knows the commit, but must ask what a branch is.
    whole["git"]["revision"] = git("branch --show-current").trim().into();
    let built = world.build(whole, json!({})).await.succeeded();
    assert!(built.log.contains("warning: \"model.bin\" is a Git LFS pointer"), "{}", built.log);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frontend_is_handed_the_build() {
    let world = World::start().await;
    let toy = format!("{SHELL}ENTRYPOINT env | grep -o 'filename=.*' >&2; exit 7\n");
    let image = world.publish("frontend", &toy).await;
    let source = world.archive(&[("railpack-plan.json", "{}")]);
    let built = world.build(source, json!({"builder": image})).await;
    assert!(built.failed("BuildFailed").cause.contains("exit code: 7"), "{}", built.log);
    assert_eq!(built.report.strategy, Some(Strategy::Frontend));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_real_frontend_builds_an_image() {
    let world = World::start().await;
    std::fs::copy(program("dockerfile-frontend").get_program(), world.path("own/frontend")).unwrap();
    let image = world.publish("real-frontend", "FROM scratch\nCOPY frontend /\nENTRYPOINT [\"/frontend\"]\n").await;
    let source = world.archive(&[("recipe", &format!("{SHELL}ARG WORD\nRUN echo $WORD > /word\n"))]);
    let env = [json!({"name": "WORD", "value": "hej"})];
    let settings = json!({"strategy": "frontend", "builder": image, "dockerfile": "recipe", "env": env});
    let built = world.build(source, settings).await.succeeded();
    assert_eq!(built.report.strategy, Some(Strategy::Frontend));
    assert!(built.log.contains(&format!("docker-image://{image}")), "the daemon's own has built it:\n{}", built.log);
    assert_eq!(world.run_in(&built, "cat /word").await, "hej\n");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_a_push_outlasts_a_collection_and_an_expired_token_but_not_a_full_registry() {
    let world = World::start().await;
    let source = world.archive(&[("Dockerfile", "FROM scratch\nCOPY a /pushed-again\nUSER 7\n"), ("a", "a")]);
    // One answer for each build that is routed.
    world.servers.state().outages = [405, 401].into();
    let built = world.build(source.clone(), json!({})).await.succeeded();
    assert_eq!(built.log.matches("trying again").count(), 2, "{}", built.log);
    assert_eq!((built.report.total_steps, built.report.cached_steps), (1, 0));

    world.servers.state().outages = [401, 401, 401].into();
    world.build(source.clone(), json!({})).await.failed("PushRefused");
    world.servers.state().outages = [507].into();
    world.build(source.clone(), json!({})).await.failed("RegistryFull");

    let mut order = world.order(source, json!({}));
    order["image"] = "127.0.0.1:1/apps/shop:1".into();
    world.finish(world.job(&order).arg("--patience=1s")).await.failed("RegistryUnavailable");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_that_is_ended_releases_its_daemon_and_reports() {
    let world = World::start().await;
    let source = world.archive(&[("Dockerfile", &format!("{SHELL}RUN echo asleep; sleep 600\n"))]);
    let mut child = world.job(&world.order(source, json!({}))).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let asleep = async { while !lines.next_line().await.unwrap().unwrap().ends_with(" asleep") {} };
    in_time("the step runs", asleep).await.unwrap();
    let pid = rustix::process::Pid::from_raw(child.id().unwrap().try_into().unwrap()).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
    in_time("the Job ends", async { while lines.next_line().await.unwrap().is_some() {} }).await.unwrap();
    world.judge(child.wait_with_output().await.unwrap()).failed("Interrupted");
}
