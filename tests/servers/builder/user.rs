//! The user that an image gets if it names none.

use serde_json::{Value, json};

use crate::builder::world::{SHELL, World};

const STEPS: &str = r#"RUN mkdir -p /etc && echo root:x:0:0::/root:/bin/sh > /etc/passwd && mkdir -m 700 /root && touch /root/tool
WORKDIR "/srv/my app"
COPY node_modules node_modules
COPY code .
VOLUME /data
RUN mkdir -p /data
LABEL made=here
EXPOSE 3000
HEALTHCHECK --interval=7s CMD ["true"]
ENTRYPOINT ["env"]
CMD ["serve"]
"#;

#[tokio::test(flavor = "multi_thread")]
async fn the_user_owns_workdir_and_home_and_new_code_leaves_the_dependencies_alone() {
    let world = World::start().await;
    let dockerfile = format!("{SHELL}{STEPS}");
    let build = async |code, library, settings| {
        let source = world.archive(&[("Dockerfile", &dockerfile), ("code", code), ("node_modules/a", library)]);
        world.build(source, settings).await.succeeded()
    };
    let cold = build("1", "old", json!({})).await;
    assert!(cold.report.total_steps == 7 && !cold.log.contains("--chown"), "{}", cold.log);
    let look = "touch new code node_modules/a node_modules/b ~/tool ~/new /data/new && ! touch /bin/new \
                && id -un && id -gn && echo $HOME && cut -d: -f1 /etc/passwd";
    assert_eq!(world.run_in(&cold, look).await, "app\napp\n/root\nroot\napp\n");

    let plain = build("1", "old", json!({"root": true})).await;
    let mut want = world.inspect(&plain, "--config")["config"].take();
    assert_eq!((&want["User"], &want["Cmd"]), (&Value::Null, &json!(["serve"])));
    assert_eq!(want["Healthcheck"]["Test"], json!(["CMD", "true"]));
    want["User"] = "1000:1000".into();
    want["Env"].as_array_mut().unwrap().push("HOME=/root".into());
    assert_eq!(world.inspect(&cold, "--config")["config"], want);

    // The last layers: dependencies, volume, home, working directory.
    let warm = build("2", "old", json!({})).await;
    let [before, after] = [&cold, &warm].map(|built| world.inspect(built, "--raw")["layers"].take());
    let layers = before.as_array().unwrap().iter().zip(after.as_array().unwrap());
    let kept: Vec<_> = layers.map(|(before, after)| before == after).collect();
    assert!(kept.ends_with(&[true, true, true, false]), "{kept:?}");
    assert_eq!(world.run_in(&build("2", "new", json!({})).await, "cat code node_modules/a").await, "2new");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-full PART=variants"]
async fn in_variants_an_image_without_a_shell_gets_the_user_unless_it_needs_root() {
    let world = World::start().await;
    let source = world.archive(&[("Dockerfile", "FROM scratch\nCOPY busybox /box/\nEXPOSE 80\n")]);
    let built = world.build(source.clone(), json!({})).await.succeeded();
    assert_eq!(world.inspect(&built, "--config")["config"]["User"], Value::Null);

    let built = world.build(source, json!({"root": false})).await.succeeded();
    let look = r#"RUN ["/box/busybox", "sh", "-c", ": > /box/new && : > ~/new && /box/busybox id -un > /box/said"]"#;
    assert_eq!(world.file_after(&built, look, "/box/said").await, "app\n");
}
