//! `bko-install bake`: bake and Compose files, with the real `docker buildx`.

use super::builders::two_daemons;
use super::farm::{Farm, KEY, RESULT, Running, ends, ends_with, stderr};
use super::refusals::has;

const HCL: &str = r#"
variable "WHO" { default = "nobody" }
group "default" { targets = ["web", "api"] }
target "web" {
  args = { WHO = WHO }
  output = ["type=local,dest=web"]
}
target "api" {
  inherits = ["web"]
  output = ["type=local,dest=api"]
}
"#;

const COMPOSE: &str = "services: {web: {image: shop, build: {context: ., args: {WHO: compose}}}}\n";

async fn furnished() -> Farm {
    let farm = Farm::start().await;
    farm.dockerfile("ARG WHO\nRUN --mount=type=secret,id=npm echo $WHO $(cat /run/secrets/npm) > /result");
    std::fs::write(farm.path("context/docker-bake.hcl"), HCL).unwrap();
    farm
}

fn result(farm: &Farm, target: &str) -> String {
    std::fs::read_to_string(farm.path("context").join(target).join("result")).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_bake_file_is_built_on_the_daemon_of_its_project() {
    let farm = furnished().await;
    let mut command = farm.verb("bake", &["--var", "WHO=a farm", "--metadata-file", "m.json", "--no-cache"]);
    command.env("BUILDKIT_OPERATOR_SECRETS", "npm=s3cr3t,x");
    let printed = ends_with(0, command).await;
    assert_eq!([result(&farm, "web"), result(&farm, "api")], ["a farm s3cr3t,x\n", "a farm s3cr3t,x\n"]);
    assert!(!printed.contains("s3cr3t"), "{printed}");
    let metadata = std::fs::read_to_string(farm.path("context/m.json")).unwrap();
    has(&metadata, &["\"web\"", "\"api\""]);
    let seen = farm.memory.seen();
    assert_eq!((seen.persisted, seen.projects.keys().collect::<Vec<_>>()), (1, vec![&KEY.to_owned()]));
    farm.is_clean();
    assert!(farm.builders().is_empty(), "{:?}", farm.builders());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_a_compose_file_is_too_with_other_values_where_they_are_wanted() {
    let farm = furnished().await;
    std::fs::write(farm.path("context/compose.yaml"), COMPOSE).unwrap();
    let args = ["--file", "compose.yaml", "--set", "*.output=type=local,dest=composed", "web"];
    ends_with(0, farm.verb("bake", &args)).await;
    assert_eq!(result(&farm, "composed"), "compose\n");
    // Further arguments are those of the builder's own command.
    let args = ["web", "--", "--set", "*.output=type=local,dest=other", "--set", "*.args.WHO=arguments"];
    ends_with(0, farm.verb("bake", &[&["-f", "docker-bake.hcl"], &args[..]].concat())).await;
    assert_eq!(result(&farm, "other"), "arguments\n");
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn what_cannot_be_baked_wakes_nobody() {
    let farm = furnished().await;
    for (args, parts) in [
        (&["wbe"][..], &["cannot resolve the bake definition", "wbe", "hint: `docker buildx bake --print`"][..]),
        (&["--file", "none.hcl"], &["the bake or Compose file \"none.hcl\" does not exist"]),
        (&["--set", "web"], &["cannot resolve the bake definition", "web"]),
        (&["--arch", "amd64,arm64", "--load"], &["one archive, which --load requires", "--arch amd64, then arm64"]),
        (&["--metadata-file", "."], &["--metadata-file cannot be written"]),
        (&["--context", "x"], &["bake does not support --context"]),
        (&["--secret", "hunter2"], &["--secret 1 is not NAME=VALUE"]),
    ] {
        for dry_run in crate::sample([&[][..], &["--dry-run"]]) {
            let printed = ends_with(2, farm.verb("bake", &[dry_run, args].concat())).await;
            has(&printed, parts);
            assert!(!printed.contains("hunter2"), "{printed}");
        }
    }
    std::fs::remove_file(farm.path("context/docker-bake.hcl")).unwrap();
    has(&ends_with(2, farm.verb("bake", &[])).await, &["couldn't find a bake definition"]);
    farm.remove_tool("docker");
    let printed = ends_with(1, farm.verb("bake", &[RESULT])).await;
    farm.has_result("NoBuilder", 1);
    has(&printed, &["bake needs docker buildx, and does not work with buildctl", "hint: install Docker with buildx"]);
    assert!(farm.memory.seen().calls.is_empty());
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_build_of_such_a_file_is_told_the_way() {
    let farm = furnished().await;
    for file in ["docker-bake.hcl", "compose.yaml"] {
        let printed = ends_with(2, farm.build(&["-f", file])).await;
        has(&printed, &["is a bake or Compose file, not a Dockerfile", &format!("`bko-install bake --file {file}`")]);
    }
    assert!(farm.memory.seen().calls.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_however_a_bake_ends_it_is_released() {
    let farm = furnished().await;
    farm.dockerfile("RUN exit 7");
    ends_with(1, farm.verb("bake", &[RESULT])).await;
    farm.has_result("BuilderFailed", 1);
    farm.is_clean();
    farm.dockerfile("RUN echo \"be\"gun && sleep 60 && echo x > /result");
    for (signal, code) in crate::sample([("INT", 130), ("TERM", 143)]) {
        let mut build = Running::start(farm.verb("bake", &["--no-cache", "--progress", "plain"]));
        build.until("begun").await;
        assert_eq!(farm.inflight(), 1);
        build.signal(signal);
        let (ended, printed) = build.ends().await;
        assert_eq!(ended, Some(code), "{printed}");
        farm.is_clean();
        assert!(farm.builders().is_empty(), "{:?}", farm.builders());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_several_architectures_are_baked_on_a_daemon_each() {
    let farm = Farm::behind(two_daemons("buildkitd-p2611681bb1b2345e").await).await;
    std::fs::write(farm.path("context/Dockerfile"), "FROM scratch\nCOPY Dockerfile /\n").unwrap();
    std::fs::write(farm.path("context/docker-bake.hcl"), "target \"default\" {}\n").unwrap();
    let printed = ends_with(0, farm.verb("bake", &["--arch", "amd64,arm64", "--progress", "plain"])).await;
    has(&printed, &["[linux/amd64 1/1] COPY Dockerfile /", "[linux/arm64 1/1] COPY Dockerfile /"]);
    assert_eq!(farm.memory.seen().projects.len(), 2);
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_dry_run_prints_the_lines() {
    let farm = furnished().await;
    let mut command = farm.verb("bake", &["--dry-run", "--push", "--arch", "amd64,arm64", "api"]);
    farm.certificates_in_variables(&mut command);
    command
        .env("BUILDKIT_OPERATOR_BUILDD_URL", "https://api.builds.example.test:1234")
        .env("BUILDKIT_OPERATOR_GATEWAY_HOST", "builds.example.test")
        .env("BUILDKIT_OPERATOR_GATEWAY_IP", "")
        .env("BUILDKIT_OPERATOR_SECRETS", "npm=hunter2");
    let output = ends(command).await;
    assert_eq!(output.status.code(), Some(0), "{}", stderr(&output));
    insta::assert_snapshot!(String::from_utf8_lossy(&output.stdout));
    assert!(farm.memory.seen().calls.is_empty());
}

const MIXED_PLATFORMS: &str = r#"
group "default" { targets = ["three", "one", "none", "heir"] }
target "three" { platforms = ["linux/amd64", "linux/arm64", "linux/arm/v7"] }
target "one" { platforms = ["linux/amd64"] }
target "none" {}
target "heir" { inherits = ["one", "none"] }
target "linked" {
  platforms = ["linux/arm/v7"]
  contexts = { base = "target:none" }
}
"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn print_shows_the_platforms_that_several_daemons_would_build() {
    let farm = Farm::without_daemon().await;
    let file = farm.path("context/docker-bake.hcl");
    std::fs::write(&file, MIXED_PLATFORMS).unwrap();
    let usual = "heir: amd64; none: amd64 arm64; one: amd64; three: amd64 arm64 arm/v7";
    for (args, want) in crate::sample([
        ("default", usual),
        ("--file -", usual),
        ("none", "none: amd64 arm64"),
        ("none --set one.platform=linux/386", "none: amd64 arm64"),
        ("none one --set one.platform=linux/386", "none: amd64 arm64; one: 386"),
        ("none one --set one.platform+=linux/386", "none: amd64 arm64; one: 386 amd64"),
        ("linked", "linked: arm/v7; none: amd64 arm64 arm/v7"),
        ("one --platform linux/386", "one: 386 amd64 arm64"),
    ]) {
        let mut command = farm.verb("bake", &["--print", "--arch", "amd64,arm64"]);
        command.args(args.split(' ')).stdin(std::fs::File::open(&file).unwrap());
        let output = ends(command).await;
        assert!(output.status.success(), "{args}: {}", stderr(&output));
        let printed: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        let targets = printed["target"].as_object().unwrap().iter().map(|(name, target)| {
            let platforms: Vec<String> = serde_json::from_value(target["platforms"].clone()).unwrap_or_default();
            format!("{name}: {}", platforms.join(" ").replace("linux/", ""))
        });
        assert_eq!(Vec::from_iter(targets).join("; "), want, "{args}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn each_target_is_baked_for_its_own_platforms_from_a_local_or_remote_file() {
    let farm = Farm::behind(two_daemons("buildkitd-p2611681bb1b2345e").await).await;
    let targets = ["three", "one", "none"];
    let mut definition = MIXED_PLATFORMS.to_owned();
    for name in targets {
        let dockerfile = format!("FROM scratch\nARG TARGETARCH\nWORKDIR /{name}-$TARGETARCH-end\n");
        definition += &format!("target {name:?} {{ dockerfile-inline = {dockerfile:?} }}\n");
    }
    std::fs::write(farm.path("context/docker-bake.hcl"), &definition).unwrap();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/docker-bake.hcl", listener.local_addr().unwrap());
    let router = axum::Router::new().fallback(move || std::future::ready(definition.clone()));
    tokio::spawn(axum::serve(listener, router).into_future());
    for source in crate::sample(["--file=docker-bake.hcl", &url]) {
        let args = [&["--arch=amd64,arm64", "--progress=plain", source][..], &targets].concat();
        let printed = ends_with(0, farm.verb("bake", &args)).await;
        let possible = targets.iter().flat_map(|name| ["amd64", "arm64", "arm"].map(|arch| format!("{name}-{arch}")));
        let built: Vec<String> = possible.filter(|step| printed.contains(&format!("/{step}-end"))).collect();
        let want = ["three-amd64", "three-arm64", "three-arm", "one-amd64", "none-amd64", "none-arm64"];
        assert_eq!(built, want, "{source}: {printed}");
    }
    farm.is_clean();
}
