//! `git push` with the real Git, to two consoles and the real source store. The test is the build's Job.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::BuildFailure;
use bko_apps_core::job::Report;
use bko_apps_core::project as names;
use bko_apps_core::settings_file::parse;
use bko_apps_core::settings_file::source::SourceFile;
use bko_testkit::service::program;
use bko_testkit::{Cluster, Test, eventually, in_time, played_logs, test};
use futures::{StreamExt as _, stream};
use serde_json::{Value, json};
use tempfile::TempDir;

use bko_testkit::api::actors::keep;
use bko_testkit::api::actors::{column, mentions};
use bko_testkit::api::client::{Answer, note};
use bko_testkit::api::console::{Console, Setup};
use bko_testkit::api::installation::SOURCES;
use bko_testkit::apps::project::{Project, text};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(debians_git_deploys_by_a_push).variant(),
        test!(the_newest_git_deploys_by_a_push).variant(),
        test!(only_an_admins_push_opens_an_internal_app).variant(),
        test!(a_push_that_is_too_large_or_overtaken_is_told_so).variant(),
    ]
}

/// A developer's folder, in which `git` is the one that is tried.
struct Developer {
    folder: TempDir,
    git: &'static str,
    project: Project,
}

impl Developer {
    /// Runs a script. Returns whether it has succeeded, and what it has printed.
    async fn run(&self, script: &str) -> Result<(bool, String)> {
        let mut command = tokio::process::Command::new("/bin/sh");
        command.args(["-ec", &format!("exec 2>&1; git() {{ \"$TRIED\" \"$@\"; }}; {script}")]).env_clear();
        command.env("TRIED", program(self.git).get_program()).env("PATH", "/usr/bin:/bin");
        command.env("HOME", self.folder.path()).env("GIT_TERMINAL_PROMPT", "0").current_dir(&self.folder);
        let output = command.stdin(Stdio::null()).kill_on_drop(true).output().await?;
        let printed = String::from_utf8_lossy(&output.stdout).trim().to_owned();
        note("commands", &printed)?;
        Ok((output.status.success(), printed))
    }

    async fn does(&self, script: &str) -> Result<String> {
        let (has_succeeded, printed) = in_time(script, self.run(script)).await??;
        ensure!(has_succeeded, "`{script}` has failed:\n{printed}");
        Ok(printed)
    }

    async fn is_refused(&self, words: &str, parts: &[&str]) -> Result<()> {
        let (has_succeeded, printed) = in_time(words, self.run(&format!("git -C app {words}"))).await??;
        ensure!(!has_succeeded, "`git {words}` has succeeded:\n{printed}");
        mentions(&printed, parts)
    }

    async fn commit(&self, change: &str) -> Result<String> {
        self.does(&format!("cd app; {change}; git add .; git commit -qm change; git rev-parse HEAD")).await
    }

    /// Pushes, and ends the build of this number well or not. Returns what Git has printed.
    async fn pushes(&self, script: &str, number: u32, is_built: bool) -> Result<String> {
        let (has_succeeded, printed) = self.push_and_build(script, number, is_built).await?;
        ensure!(has_succeeded == is_built, "`{script}` has ended otherwise than its build:\n{printed}");
        Ok(printed)
    }

    /// Pushes, ends the build, and returns whether the push succeeded and what it printed.
    /// The build reports the folder's `shpyrd.yaml`.
    async fn push_and_build(&self, script: &str, number: u32, is_built: bool) -> Result<(bool, String)> {
        let text = std::fs::read_to_string(self.folder.path().join("app/shpyrd.yaml")).ok();
        let file = text.map(|text| SourceFile::new("", parse("shpyrd.yaml", &text).unwrap()).unwrap());
        let (project, job) = (&self.project, names::build(&self.project.name, number));
        let build = async {
            if is_built {
                let id = names::id(&serde_json::from_value(project.get("App", &project.name).await?)?);
                let (repository, tag) = (names::repository(&project.platform.config, &id), format!("b{number}"));
                let image =
                    bko_testkit::apps::platform::push(&project.platform.own, &repository, &tag, "amd64", "1000")
                        .await?;
                let report = Report { digest: Some(image.digest.to_string()), file, ..Report::default() };
                return project.end(&job, 0, &json!(report).to_string()).await;
            }
            let (reason, cause) = ("BuildFailed".into(), "no such module".into());
            let failure = Some(BuildFailure { reason, cause, step: Some("RUN make".into()), line: Some(5) });
            project.end(&job, 1, &json!(Report { failure, ..Report::default() }).to_string()).await
        };
        let (pushed, built) = tokio::join!(in_time(script, self.run(script)), build);
        let (has_succeeded, printed) = project.explained(pushed?)?;
        built.with_context(|| printed.clone())?;
        Ok((has_succeeded, printed))
    }

    /// Fails unless the source of a build has all files of its commit. Returns the bytes of each of its packs.
    async fn stored(&self, number: u32, commit: &str) -> Result<Vec<usize>> {
        let project = &self.project;
        let id = names::id(&serde_json::from_value(project.get("App", &project.name).await?)?);
        let build = project.get("Build", &names::build(&project.name, number)).await?;
        ensure!(build["spec"]["revision"] == commit, "want {commit}: {build}");
        let sha256 = text(&build["spec"]["source"]["blob"]["sha256"]);
        let source = std::fs::read(Path::new(SOURCES).join("sources").join(id).join(sha256))?;
        let (line, mut rest) = source.split_at(source.iter().position(|byte| *byte == b'\n').context("no line")? + 1);
        let mut lengths =
            Vec::from_iter(str::from_utf8(line)?.split_whitespace().filter_map(|it| it.parse::<usize>().ok()));
        lengths.push(rest.len() - lengths.iter().sum::<usize>());
        self.does("rm -rf stored; git init -q --bare stored").await?;
        for length in &lengths {
            std::fs::write(self.folder.path().join("pack"), rest.split_off(..*length).context("a pack is cut")?)?;
            self.does("git -C stored index-pack --stdin --fix-thin <pack").await?;
        }
        self.does(&format!("git -C stored archive {commit} >/dev/null")).await?;
        Ok(lengths)
    }
}

async fn debians_git_deploys_by_a_push(cluster: Arc<Cluster>) -> Result<()> {
    story(&cluster, "pushes", "git").await
}

async fn the_newest_git_deploys_by_a_push(cluster: Arc<Cluster>) -> Result<()> {
    story(&cluster, "newpushes", "git-newest").await
}

async fn story(cluster: &Cluster, name: &str, git: &'static str) -> Result<()> {
    let (setup, mut second) =
        (Setup::with_database(cluster, name).await?, Setup::new(cluster, &format!("{name}2")).await?);
    second.database.clone_from(&setup.database);
    let (console, replica) = (setup.start().await?, second.start().await?);
    let developer = Developer { folder: tempfile::tempdir()?, git, project: Project::named(cluster, name).await? };
    console.admin.send("POST /api/projects?wait=true", json!({"name": name})).await?;
    let (own, viewers) = (token(&console, "developer", name).await?, token(&console, "viewer", name).await?);
    let remotes = [
        ("shpyrd", &console, own.as_str(), name),
        ("replica", &replica, own.as_str(), name),
        ("viewer", &console, viewers.as_str(), name),
        ("wrong", &console, "wrong", name),
        ("absent", &console, bko_testkit::api::installation::ADMIN_TOKEN, "absent"),
    ];
    developer.does("git config --global user.name a; git config --global user.email a@example.org").await?;
    developer.does("git init -q -b main app").await?;
    for (remote, console, token, app) in remotes {
        developer
            .does(&format!("git -C app remote add {remote} http://any:{token}@{}:8082/git/{app}.git", console.ip))
            .await?;
    }
    // More than Git sends in one piece, so it probes first and announces no length.
    let first = developer.commit("head -c 3000000 /dev/urandom >large; echo 1 >version").await?;
    let told = [refusals(&developer).await, deploys(&developer, &first).await, is_audited(&console, name).await];
    console.all(told)
}

async fn only_an_admins_push_opens_an_internal_app(cluster: Arc<Cluster>) -> Result<()> {
    let (console, name) = (Console::start(&cluster, "opening").await?, "opening");
    let project = Project::named(&cluster, name).await?;
    let developer = Developer { folder: tempfile::tempdir()?, git: "git", project };
    console.admin.send("POST /api/projects?wait=true", json!({"name": name})).await?;
    developer.does("git config --global user.name a; git config --global user.email a@example.org").await?;
    developer.does("git init -q -b main app").await?;
    for role in ["deployer", "developer", "admin"] {
        let url = format!("http://any:{}@{}:8082/git/{name}.git", token(&console, role, name).await?, console.ip);
        developer.does(&format!("git -C app remote add {role} {url}")).await?;
    }
    let pushes = [
        (
            "developer",
            "echo 'exposure: internal' >shpyrd.yaml",
            "cannot be reached from outside the cluster",
            "internal",
        ),
        ("developer", "echo 'name: opening' >shpyrd.yaml", "Release v2 is live", "internal"),
        ("admin", "rm shpyrd.yaml", "Release v3 is live", "internal"),
        ("developer", "echo 'exposure: external' >shpyrd.yaml", "only an admin may make it external", "internal"),
        ("admin", "echo 1 >version", "warning: opening is no longer internal", "external"),
        ("deployer", "echo 'allow: [blog]' >shpyrd.yaml", "deployer may not change allow", "external"),
        ("deployer", "echo 'name: opening' >shpyrd.yaml", "Release v5 is live", "external"),
    ];
    for (number, (role, change, said, exposure)) in (1..).zip(pushes) {
        developer.commit(change).await?;
        let (_, printed) = developer.push_and_build(&format!("git -C app push {role} main"), number, true).await?;
        mentions(&printed, &[said])?;
        ensure!(developer.project.get("App", name).await?["spec"]["exposure"] == exposure, "{change}:\n{printed}");
    }
    eventually("the opening is in the audit trail", async || {
        let trail = console.admin.get("/api/projects/opening/audit?action=openProject").await?;
        ensure!(
            matches!(column(&trail, "object")[..], [one] if one.starts_with("exposure=external build=5")),
            "{trail}"
        );
        Ok(())
    })
    .await
}

/// That of a new person who has this role.
async fn token(console: &Console, role: &str, project: &str) -> Result<String> {
    let person = console.person(role).await?;
    console.grant(role, role, project).await?;
    Ok(keep(text(&person.send("POST /api/tokens", json!({"name": "git"})).await?["token"])).to_owned())
}

async fn refusals(developer: &Developer) -> Result<()> {
    developer.is_refused("push wrong main", &["remote: hint: use a token as the password"]).await?;
    developer.is_refused("push viewer main", &["needs at least the role deployer"]).await?;
    developer.is_refused("push absent main", &["app \"absent\" does not exist", "app create absent"]).await?;
    developer.is_refused("fetch shpyrd", &["only accepts pushes"]).await?;
    let other = ["[remote rejected] main -> $(id)<b> (only main and master are deployed)", "BRANCH:main"];
    developer.is_refused("push shpyrd 'main:$(id)<b>'", &other).await?;
    developer.is_refused("push -o foldr=a shpyrd main", &["\"foldr=a\" is unknown", "-o folder=DIR"]).await?;
    ensure!(developer.project.list("Build", "").await?.is_empty(), "a refused push has made a build");
    Ok(())
}

async fn deploys(developer: &Developer, first: &str) -> Result<()> {
    let project = &developer.project;
    let printed = developer.pushes("git -C app push shpyrd main", 1, true).await?;
    mentions(&printed, &["remote: Deploying", played_logs::FIRST, "remote: Release v1 is live", "[new branch]"])?;
    let release = project.live(1).await?["spec"].take();
    ensure!(release["revision"] == first && release["actor"] == "developer@example.org", "{release}");
    ensure!(developer.stored(1, first).await?.len() == 1);
    mentions(&developer.does("git -C app push replica main:master").await?, &["Everything up-to-date"])?;
    developer.is_refused("push shpyrd :main", &["the branch cannot be deleted"]).await?;

    developer.commit("echo 2 >version").await?;
    let printed = developer.pushes("git -C app push shpyrd main", 2, false).await?;
    let error = "remote: error: BuildFailed: build 2: line 5: RUN make: no such module";
    mentions(&printed, &[error, "v1 is still the live release", "[remote rejected] main -> main"])?;

    // The branch is still at the first commit, and any replica knows that.
    let mended = developer.commit("echo 3 >version").await?;
    let printed = developer.pushes("cd app; git tag -am a v3; git push --follow-tags replica main", 3, true).await?;
    mentions(&printed, &[&format!("{first:.7}..{mended:.7}"), "tags are not stored", "Release v2 is live"])?;
    let lengths = developer.stored(3, &mended).await?;
    ensure!(lengths.len() == 2 && lengths[1] < 10_000, "it has sent all again: {lengths:?}");

    let other = developer.commit("git checkout -qb other HEAD~2; echo 4 >version").await?;
    developer.is_refused("push shpyrd other:main", &["[rejected]", "non-fast-forward"]).await?;
    let printed = developer.pushes("git -C app push --force -o folder=web shpyrd other:main", 4, true).await?;
    mentions(&printed, &["forced update", "Release v3 is live"])?;
    ensure!(developer.stored(4, &other).await?.len() == 3);

    let shallow = developer.commit("echo 5 >version").await?;
    let clone = "git clone -q --depth 1 \"file://$PWD/app\" ci";
    let script = format!("{clone}; git -C ci push -f \"$(git -C app remote get-url shpyrd)\" HEAD:refs/heads/main");
    mentions(&developer.pushes(&script, 5, true).await?, &["Release v4 is live"])?;
    developer.stored(5, &shallow).await?;
    ensure!(project.get("App", &project.name).await?["spec"]["source"]["subPath"] == "web", "the folder is lost");

    // Git would leave out history that a shallow clone may not have brought.
    let whole = developer.commit("echo 6 >version").await?;
    developer.pushes("git -C app push shpyrd other:main", 6, true).await?;
    ensure!(developer.stored(6, &whole).await?.len() == 1);
    Ok(())
}

/// Neither the request that asks for a password nor a probe is there.
async fn is_audited(console: &Console, project: &str) -> Result<()> {
    eventually("the pushes are in the audit trail", async || {
        let pushes = console.admin.get(&format!("/api/audit?action=gitPush&project={project}")).await?;
        let mut outcomes = column(&pushes, "outcome");
        outcomes.sort_unstable();
        ensure!(outcomes == [vec!["Invalid"; 3], vec!["ok"; 6]].concat(), "{pushes}");
        let looks = console.admin.get("/api/audit?action=showBranch&outcome=Unauthenticated").await?;
        ensure!(matches!(column(&looks, "outcome").len(), 1 | 2), "{looks}");
        Ok(())
    })
    .await
}

async fn a_push_that_is_too_large_or_overtaken_is_told_so(cluster: Arc<Cluster>) -> Result<()> {
    let console = Setup::new(&cluster, "largepushes").await?.start().await?;
    let (project, _) = console.project(&cluster, "largepushes").await?;
    let push = async |old: &str, mebibytes: usize| {
        let command = format!("{} {} refs/heads/main\0 report-status side-band-64k", old.repeat(40), "1".repeat(40));
        let start = format!("{:04x}{command}0000", command.len() + 4).into_bytes();
        let chunks = stream::iter([start]).chain(stream::repeat(vec![7; 1 << 20]).take(mebibytes));
        let request = console.admin.request("POST /git/largepushes.git/git-receive-pack");
        let request = request.header("Content-Type", "application/x-git-receive-pack-request");
        Answer::to(request.body(reqwest::Body::wrap_stream(chunks.map(Ok::<_, std::io::Error>)))).await
    };
    let large = ["ng refs/heads/main the source is larger than 512 MiB", "push from a shallow clone"];
    let told = [
        mentions(&push("2", 8).await?.body, &["ng refs/heads/main another release has gone live", "push again"]),
        mentions(&push("0", 530).await?.body, &large),
        // A page of another origin can send no other type.
        console.admin.call("POST /git/largepushes/git-receive-pack", Value::Null).await.and_then(|answer| {
            ensure!(answer.status == 400, "{answer}");
            mentions(&answer.body, &["application/x-git-receive-pack-request"])
        }),
    ];
    ensure!(project.list("Build", "").await?.is_empty(), "a refused push has made a build");
    console.all(told)
}
