//! Identities of CI jobs at a farm on one host.

use std::path::Path;
use std::process::Output;
use std::sync::Arc;

use anyhow::{Context, ensure};
use bko_farm::host::layout::Layout;
use bko_farm::host::store::Store;
use bko_testkit::host::{Farm, Who, printed};
use bko_testkit::issuer::{Issuer, KEYS, Key};
use bko_testkit::process;
use serde_json::{Value, json};

use crate::farm::Machine;

/// Forks run, and routes that a test never releases do not hold up the farm's end.
const FORKS: [&str; 2] = ["--allow-unisolated-forks", "--unused-entry-seconds=1"];

struct Jobs {
    issuer: Issuer,
    key: Key,
    farm: Farm,
}

impl Jobs {
    async fn start(machine: &Machine, flags: &[&str]) -> anyhow::Result<Self> {
        let key = Key::curve("k1", "ES256");
        let issuer = Issuer::start(&[&key]).await;
        let farm = Farm::new(&machine.tools, Who::Root, &[])?;
        let config = json!({"providers": [issuer.provider("github")], "repoAllowlist": ["github.com/acme/*"]});
        std::fs::write(farm.state.with_extension("oidc.yaml"), config.to_string())?;
        let mut jobs = Self { issuer, key, farm };
        jobs.begin(flags).await?;
        Ok(jobs)
    }

    /// Starts the farm, for the first time or again.
    async fn begin(&mut self, flags: &[&str]) -> anyhow::Result<()> {
        let file = self.farm.state.with_extension("oidc.yaml").display().to_string();
        self.farm.set_flags(&[&["--oidc-config", file.as_str()], flags].concat());
        self.farm.start().await?;
        self.issuer.until_asked(KEYS, 1).await;
        let probe = json!({"key": "p0000000000000000", "buildId": "0123456789abcdef"}).to_string();
        let token = self.token(&json!({}));
        self.farm
            .until("it knows the keys", |farm| Ok(farm.request_as(&token, "POST", "/complete", &probe)?.0 != 503))
            .await
    }

    /// One call of a job; status and answer.
    fn ask(&self, claims: &Value, path: &str, target: &str) -> anyhow::Result<(u16, Value)> {
        let arch = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
        let body = json!({"arch": arch, "target": target}).to_string();
        let (status, text) = self.farm.request_as(&self.token(claims), "POST", path, &body)?;
        Ok((status, serde_json::from_str(&text).unwrap_or(Value::String(text))))
    }

    fn token(&self, claims: &Value) -> String {
        self.key.token(&self.issuer.claims(claims))
    }

    /// A job that knows the address, has the clients' certificate, and can prove who it is.
    fn build(&self, claims: &Value, context: &Path) -> anyhow::Result<Output> {
        let mut command = self.farm.elsewhere("build");
        command
            .env("BUILDKIT_OPERATOR_BUILDD_URL", format!("http://127.0.0.1:{}", self.farm.ports.api))
            .env("BUILDKIT_OPERATOR_CLIENT_CERTS", self.farm.state.join("certs/client"))
            .env("BUILDKIT_OPERATOR_ID_TOKEN", self.token(claims));
        // What the body says of the repository counts for nothing.
        Ok(command.args(["--builder=buildctl", "--repo=github.com/acme/other"]).arg(context).output()?)
    }
}

pub(crate) async fn a_job_builds_with_its_identity_and_nothing_else(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut jobs = Jobs::start(&machine, &[]).await?;
    let context = jobs.farm.state.with_extension("context");
    std::fs::create_dir_all(&context)?;
    std::fs::write(context.join("Dockerfile"), "FROM scratch\nCOPY Dockerfile /\n")?;
    printed(jobs.build(&json!({}), &context)?)?;
    let page = jobs.farm.projects()?;
    let repos: Vec<_> = page.projects.iter().map(|project| (project.repo.as_str(), project.in_flight.count)).collect();
    ensure!(repos == [("github.com/acme/shop", 0)], "{repos:?}");
    let key = &page.projects[0].key;
    jobs.farm.until("the build is told", |farm| Ok(!farm.project(key)?.builds.is_empty())).await?;
    let by = json!(jobs.farm.project(key)?.builds[0].by);
    ensure!(by == json!({"provider": "github", "subject": jobs.issuer.claims(&json!({}))["sub"]}), "{by}");

    for (claims, words, hint) in [
        (json!({"aud": "another"}), "audience", "--oidc-audience"),
        (json!({"iss": "https://localhost:1"}), "issuer", "oidc.providers"),
        (json!({"exp": 1_000_000_000}), "expired", "expires within minutes"),
        (json!({"repository": "evil/shop"}), "Forbidden", "docs/farm/identity.md"),
        (json!({"ref": "refs/pull/7/merge", "event_name": "pull_request"}), "--allow-unisolated-forks", ""),
    ] {
        let refused = jobs.build(&claims, &context)?;
        let said = String::from_utf8_lossy(&refused.stderr);
        ensure!(!refused.status.success() && said.contains(words) && said.contains(hint), "{claims}: {said}");
    }
    // Whoever says who it is means that, also where a token of the host could be found.
    let context = context.display().to_string();
    let build = ["--builder=buildctl", "--repo=github.com/acme/other", context.as_str()];
    let wrong = format!("--id-token={}", jobs.token(&json!({"aud": "another"})));
    let refused = jobs.farm.run("build", &[&[wrong.as_str()], &build[..]].concat())?;
    let said = String::from_utf8_lossy(&refused.stderr);
    ensure!(!refused.status.success() && said.contains("audience"), "{said}");
    let right = format!("--id-token={}", jobs.token(&json!({})));
    printed(jobs.farm.run("build", &[&[right.as_str()], &build[..]].concat())?)?;
    ensure!(jobs.farm.projects()?.projects.len() == 1, "the repository is the identity's");
    // With neither, the host's token is found, and may build what it says.
    printed(jobs.farm.run("build", &build)?)?;
    ensure!(jobs.farm.projects()?.projects.len() == 2);
    jobs.farm.stop().await
}

/// The claims of a pull request's job.
fn pull(number: u32) -> Value {
    json!({"ref": format!("refs/pull/{number}/merge"), "event_name": "pull_request"})
}

/// A build by somebody who has a route's certificate and address, whose
/// step has the cache that a compiler would have.
fn step(farm: &Farm, endpoint: &str, name: &str, script: &str) -> anyhow::Result<String> {
    let mut command = farm.buildctl(endpoint, name, 0.1)?;
    let run = json!(["/bin/busybox", "sh", "-c", script]);
    // Unless it may wait, BuildKit gives a step an empty mount while anything holds the real one, if only to measure it.
    let mount = "--mount=type=cache,id=gobuild,target=/c,sharing=locked";
    let file = format!("FROM scratch\nCOPY busybox /bin/busybox\nRUN {mount} {run}\n");
    std::fs::write(format!("/tmp/hostpath_pv/contexts/{name}/Dockerfile"), file)?;
    printed(command.output()?)
}

fn text<'a>(answer: &'a Value, name: &str) -> anyhow::Result<&'a str> {
    answer[name].as_str().with_context(|| format!("no {name}: {answer}"))
}

pub(crate) async fn a_pull_request_finds_no_way_into_the_cache_of_main(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut jobs = Jobs::start(&machine, &[]).await?;
    // Where forks are not isolated there is no daemon for it, and none is woken.
    for path in ["/route", "/prewarm"] {
        let (status, answer) = jobs.ask(&pull(7), path, "")?;
        ensure!(status == 403 && !answer.to_string().contains("tcp://"), "{path}: {status} {answer}");
    }
    ensure!(jobs.farm.projects()?.projects.is_empty() && jobs.farm.daemons().is_empty(), "{:?}", jobs.farm.daemons());
    jobs.farm.stop().await?;

    // Where they run, what it is told is its own.
    jobs.begin(&FORKS).await?;
    let (status, prewarmed) = jobs.ask(&pull(7), "/prewarm", "")?;
    ensure!(status == 202 && text(&prewarmed, "key")? == "fork7-p41bd34a2227aca39", "{status} {prewarmed}");
    // Only a route brings a certificate.
    let (status, fork) = jobs.ask(&pull(7), "/route", "")?;
    ensure!(status == 200 && fork["endpoint"] == prewarmed["endpoint"], "{status} {}", fork["endpoint"]);
    step(&jobs.farm, text(&fork, "endpoint")?, "evil", "echo evil > /c/lib.a")?;
    let found = "if [ -e /c/lib.a ]; then echo found-$((40+2)); else echo none-$((40+2)); fi";
    let (status, routed) = jobs.ask(&json!({}), "/route", "")?;
    ensure!(status == 200, "{status} {routed}");
    let main = step(&jobs.farm, text(&routed, "endpoint")?, "victim", found)?;
    ensure!(main.contains("none-42") && !main.contains("found-42"), "main builds with what a stranger left:\n{main}");
    // The attack itself works: whoever writes there finds it there.
    step(&jobs.farm, text(&routed, "endpoint")?, "own", "echo own > /c/lib.a")?;
    let main = step(&jobs.farm, text(&routed, "endpoint")?, "again", &format!(": again; {found}"))?;
    ensure!(main.contains("found-42"), "{main}");
    jobs.farm.stop().await
}

pub(crate) async fn many_targets_make_no_more_projects_than_a_repository_may_have(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let jobs = &mut Jobs::start(&machine, &["--max-projects-per-repository=3", "--allow-unisolated-forks"]).await?;
    // A pull request that makes up targets gets one fork of what nobody has built, and no more.
    let mut statuses = Vec::new();
    for n in 0..12 {
        let (status, answer) = jobs.ask(&pull(7), "/prewarm", &format!("made-up-{n}"))?;
        statuses.push(status);
        ensure!(
            status == 202 || answer.to_string().contains("forks of projects that were never built"),
            "{status} {answer}"
        );
    }
    ensure!(statuses[0] == 202 && statuses[1..].iter().all(|status| *status == 429), "{statuses:?}");
    jobs.farm.until("its one daemon runs", |farm| Ok(farm.daemons().len() == 1)).await?;
    // What it makes up takes nothing from the others.
    for (target, want) in [("a", 202), ("b", 202), ("c", 202), ("d", 403), ("a", 202)] {
        let (status, answer) = jobs.ask(&json!({}), "/prewarm", target)?;
        let told = status == 202 || answer.to_string().contains("--max-projects-per-repository");
        ensure!(status == want && told, "{target}: {status} {answer}");
    }
    let (status, answer) = jobs.ask(&json!({"repository": "acme/other"}), "/prewarm", "")?;
    ensure!(status == 202, "{status} {answer}");
    ensure!(jobs.ask(&pull(8), "/prewarm", "a")?.0 == 202, "a fork of a project that is there");
    ensure!(jobs.farm.projects()?.projects.len() == 6);
    jobs.farm.stop().await
}

pub(crate) async fn a_repository_that_took_anothers_name_gets_its_cache_only_when_that_is_accepted(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    const KEY: &str = "p41bd34a2227aca39";
    let mut jobs = Jobs::start(&machine, &FORKS).await?;
    let ids = |repository: u32, owner: &str| {
        let mut claims = json!({"repository_id": repository.to_string(), "repository_owner_id": owner});
        claims.as_object_mut().unwrap().retain(|_, id| id != "");
        claims
    };
    let fork = |claims: Value| {
        let mut all = pull(7);
        all.as_object_mut().unwrap().extend(claims.as_object().unwrap().clone());
        all
    };
    let asks = |jobs: &Jobs, claims: &Value, want: u16| -> anyhow::Result<()> {
        for path in ["/route", "/prewarm"] {
            let (status, answer) = jobs.ask(claims, path, "")?;
            let want = if want == 200 && path == "/prewarm" { 202 } else { want };
            let told = status != 403 || answer.to_string().contains(&format!("bko-install accept {KEY}"));
            ensure!(status == want && told, "{path} {claims}: {status} {answer}");
        }
        Ok(())
    };
    // Whether it sees the project, and may end its builds.
    let knows = |jobs: &Jobs, claims: &Value, want: bool| -> anyhow::Result<()> {
        let seen = jobs.farm.request_as(&jobs.token(claims), "GET", "/projects", "")?;
        ensure!(seen.1.contains(KEY) == want, "{claims} sees {seen:?}");
        let completion = json!({"key": KEY, "buildId": "0123456789abcdef"}).to_string();
        let ended = jobs.farm.request_as(&jobs.token(claims), "POST", "/complete", &completion)?;
        ensure!(ended.0 == if want { 204 } else { 403 }, "{claims} ends: {ended:?}");
        Ok(())
    };
    asks(&jobs, &json!({}), 200)?;
    // The first that has ids is the one that it belongs to from now on.
    asks(&jobs, &ids(74, "65"), 200)?;
    asks(&jobs, &ids(74, ""), 200)?;
    asks(&jobs, &json!({}), 200)?;
    for other in [ids(99, "65"), ids(74, "12"), fork(ids(99, "12"))] {
        asks(&jobs, &other, 403)?;
        knows(&jobs, &other, false)?;
    }
    knows(&jobs, &ids(74, "65"), true)?;
    asks(&jobs, &fork(ids(74, "65")), 200)?;
    jobs.farm.stop().await?;
    jobs.begin(&FORKS).await?;
    asks(&jobs, &ids(99, "65"), 403)?;
    let said = printed(jobs.farm.run("accept", &[KEY])?)?;
    ensure!(said.contains("will be assigned to the next verified repository of that name"), "{said}");
    asks(&jobs, &ids(99, "65"), 200)?;
    asks(&jobs, &ids(74, "65"), 403)?;
    let unknown = jobs.farm.run("accept", &["p0000000000000000"])?;
    ensure!(!unknown.status.success(), "{unknown:?}");
    jobs.farm.stop().await
}

pub(crate) async fn a_key_that_is_anothers_opens_no_other_cache(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut jobs = Jobs::start(&machine, &["--allow-unisolated-forks"]).await?;
    let (status, routed) = jobs.ask(&json!({}), "/prewarm", "")?;
    ensure!(status == 202, "{status} {routed}");
    let key = text(&routed, "key")?.to_owned();
    jobs.farm.stop().await?;
    // As if two projects had one key.
    {
        let (mut store, records) = Store::open(&Layout::new(jobs.farm.state.clone())?)?;
        let mut record = (*records[&key]).clone();
        record.project.spec.repo = "github.com/acme/payments".to_owned();
        record.project.spec.target = "release".to_owned();
        // Nothing wants it.
        record.project.status = None;
        store.write(&[(key.clone(), Some(Arc::new(record)))])?;
        store.fold()?;
    }
    jobs.begin(&["--allow-unisolated-forks"]).await?;
    for (claims, path) in [(json!({}), "/route"), (json!({}), "/prewarm"), (pull(7), "/route"), (pull(7), "/prewarm")] {
        let (status, answer) = jobs.ask(&claims, path, "")?;
        let told = answer.to_string().contains(&format!("the key {key} belongs to another project"));
        ensure!(status == 409 && told && !answer.to_string().contains("tcp://"), "{path} {claims}: {status} {answer}");
    }
    ensure!(jobs.farm.project(&key)?.summary.in_flight.count == 0 && jobs.farm.daemons().is_empty());
    let metrics = process::get(&format!("http://127.0.0.1:{}/metrics", jobs.farm.ports.admin)).await?;
    ensure!(metrics.contains("buildkit_operator_denied_total{reason=\"contested\"} 4"), "{metrics}");
    jobs.farm.stop().await
}
