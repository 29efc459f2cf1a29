//! The flags of `docker build` and `docker buildx bake`, with the real builders.

use super::farm::{Farm, ends, ends_with, stderr};
use super::refusals::has;

/// The architectures that a dry run routes, and all that it prints. The machine's variable says amd64.
async fn routed(farm: &Farm, verb: &str, args: &str) -> (String, String) {
    let output = ends(farm.verb(verb, &["--dry-run"].into_iter().chain(args.split(' ')).collect::<Vec<_>>())).await;
    assert!(output.status.success(), "{args}: {}", stderr(&output));
    let printed = String::from_utf8_lossy(&output.stdout).into_owned() + &stderr(&output);
    let arches: Vec<_> = printed.split("\"arch\":\"").skip(1).map(|rest| &rest[..5]).collect();
    (arches.join(" "), printed)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_platform_chooses_its_daemon_wherever_it_is_named() {
    let farm = Farm::without_daemon().await;
    std::fs::write(farm.path("context/docker-bake.hcl"), "target \"default\" {}\n").unwrap();
    for (verb, args, arches, told) in crate::sample([
        ("build", "--platform linux/arm64 .", "arm64", " --platform linux/arm64 "),
        ("build", ". -- --platform linux/arm64", "arm64", " --platform linux/arm64 "),
        ("build", ". -- --platform=linux/arm64/v8 --pull", "arm64", " --platform linux/arm64/v8 --pull "),
        ("build", "--platform linux/amd64 -- --platform linux/arm64", "amd64 arm64", " linux/amd64,linux/arm64 ."),
        ("build", "--platform linux/arm/v7", "amd64", " --platform linux/arm/v7 "),
        ("build", "--arch amd64 -- --platform linux/arm64", "amd64", " --platform linux/arm64 "),
        ("build", "--platform linux/arm64,linux/amd64 --load", "amd64", "builds all platforms"),
        ("build", "-- --platform linux/arm64,linux/amd64 -o type=oci,dest=a", "amd64", "builds all platforms"),
        ("build", "--builder buildctl -- --platform linux/arm64", "arm64", " --opt platform=linux/arm64"),
        ("build", "--builder buildctl -- --opt platform=linux/amd64,linux/arm64", "amd64", "=linux/amd64,linux/arm64"),
        ("bake", "--platform linux/arm64", "arm64", "*.platform=linux/arm64"),
        ("bake", "--set *.platform=linux/arm64", "arm64", "*.platform=linux/arm64"),
        ("bake", "--pull -q -- --set *.platform=linux/arm64", "arm64", " --progress quiet --pull"),
    ]) {
        let (got, printed) = routed(&farm, verb, args).await;
        assert_eq!(got, arches, "{args}: {printed}");
        has(&printed, &[told]);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn both_builders_follow_the_flags_of_docker_build() {
    let farm = Farm::start().await;
    std::fs::create_dir(farm.path("other")).unwrap();
    std::fs::write(farm.path("other/word"), "named\n").unwrap();
    farm.dockerfile("COPY --from=other /word /word\nRUN (cat /word; grep db.test /etc/hosts; ulimit -n) > /result");
    for builder in ["buildx", "buildctl"] {
        let flags = format!(
            "--builder {builder} -q --pull --rm --force-rm=true --platform linux/amd64 --network none \
             --no-cache-filter build --build-context other=../other --add-host db.test:192.0.2.7 --ulimit nofile=777:777 \
             -o type=local,dest=../{builder}"
        );
        let printed = ends_with(0, farm.build(&flags.split(' ').collect::<Vec<_>>())).await;
        assert!(!printed.contains("RUN"), "{builder} is not quiet: {printed}");
        let read = |name: &str| std::fs::read_to_string(farm.path(name)).unwrap();
        has(&read(&format!("{builder}/result")), &["named\n", "192.0.2.7", "777\n"]);
        let flags = format!(
            "--builder {builder} -o type=image,name=shop --iidfile ../{builder}.id --metadata-file ../m.json \
             --build-context other=../other"
        );
        ends_with(0, farm.build(&flags.split(' ').collect::<Vec<_>>())).await;
        let id = read(&format!("{builder}.id"));
        assert!(id.starts_with("sha256:") && read("m.json").contains(&id), "{builder}: {id}");
    }
    let printed = ends_with(2, farm.build(&["--builder", "buildctl", "--annotation", "a=b"])).await;
    has(&printed, &["--annotation", "--builder buildx"]);
    farm.is_clean();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn bake_shows_its_definition_without_a_farm() {
    let farm = Farm::without_daemon().await;
    std::fs::write(farm.path("context/docker-bake.hcl"), "target \"web\" {}\n").unwrap();
    for (args, want) in [(&["--print", "web"][..], "\"dockerfile\""), (&["--list", "targets"], "web")] {
        let output = ends(farm.verb("bake", args)).await;
        assert!(output.status.success(), "{}", stderr(&output));
        has(&String::from_utf8_lossy(&output.stdout), &[want]);
    }
    assert!(farm.memory.seen().calls.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn the_default_platform_of_docker_counts_where_nothing_else_names_one() {
    let farm = Farm::without_daemon().await;
    for (args, arch) in [(&[][..], "arm64"), (&["--platform=linux/amd64"], "amd64"), (&["--arch=amd64"], "amd64")] {
        let mut build = farm.verb("build", &[&["--dry-run"], args].concat());
        build.env_remove("BUILDKIT_OPERATOR_ARCH").env("DOCKER_DEFAULT_PLATFORM", "linux/arm64");
        let output = ends(build).await;
        let printed = String::from_utf8_lossy(&output.stdout).into_owned() + &stderr(&output);
        assert!(printed.contains(&format!("\"arch\":\"{arch}\"")), "{args:?}: {printed}");
    }
}
