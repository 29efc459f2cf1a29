//! What the demo types and says. IO: that of the commands.

use std::path::Path;

use anyhow::{Result, ensure};
use bko_testkit::process::output;
use bko_testkit::{Node, eventually};

use crate::ports::{APP_HOST, Addresses};
use crate::shell::{self, HOME, type_in, type_in_and_read};

const FIRST_GREETING: &str = "Hello from a release.";
const SECOND_GREETING: &str = "Hello again.";

/// Gives the node its images, and the user the values and a checkout of each example.
pub(crate) async fn prepare(node: &Node, addresses: &Addresses) -> Result<()> {
    let (registry, traefik) = (node.archive("registry.tar")?, node.archive("traefik.tar")?);
    let (busybox, postgres) = (node.archive("busybox.tar")?, node.archive("postgres.tar")?);
    tokio::try_join!(
        node.own_image(),
        node.import(registry.path()),
        node.import(traefik.path()),
        node.import(postgres.path()),
        node.push(&busybox, "library/busybox:1.37"),
    )?;
    // An older curl does not resolve names below `localhost` by itself.
    node.add_host([127, 0, 0, 1].into(), &[APP_HOST])?;

    shell::make_home()?;
    let values = include_str!("values.yaml")
        .replace("{HUB}", node.registry_address())
        .replace("{REGISTRY_IMAGE}", registry.reference())
        .replace("{DASHBOARD_URL}", &addresses.dashboard())
        .replace("{HTTPS_PORT}", &addresses.https_port.to_string());
    std::fs::write(Path::new(HOME).join("values.yaml"), values)?;
    check_out("examples/hello", "shop").await?;
    check_out("examples/hello-web", "hello").await
}

async fn check_out(example: &str, name: &str) -> Result<()> {
    let script = format!(
        r#"cp -r "$EXAMPLE" {name}; cd {name}
        git init; git remote add origin https://github.com/acme/{name}.git; git add .; git commit --message Begin"#
    );
    let mut command = shell::command("", &script)?;
    command.env("EXAMPLE", std::path::absolute(example)?);
    output(command).await.map(drop)
}

pub(crate) async fn install() -> Result<()> {
    shell::explain(
        "Install the platform. values.yaml adapts it to a small node without internet.\n\
         To save time, a release goes live as soon as it is ready, and is not first watched for crashes.",
    );
    type_in("", "bko-install cluster init --profile local --values values.yaml --set apps.watchSeconds=0").await
}

pub(crate) async fn first_build(node: &Node) -> Result<()> {
    shell::explain("Build as a CI job would. The farm starts a BuildKit daemon with a cache for this repository.");
    type_in("", "bko-install credentials --quiet --no-client-cert --format env > farm.env").await?;
    let is_cached = build(node, 1).await?;
    ensure!(!is_cached, "the first build came from a cache");
    Ok(())
}

pub(crate) async fn second_build(node: &Node) -> Result<()> {
    shell::explain("The next job is routed to the same daemon, and finds its steps in the cache.");
    let is_cached = build(node, 2).await?;
    ensure!(is_cached, "the second build did not come from the cache");
    Ok(())
}

/// Returns whether the example's `RUN` step came from the cache.
async fn build(node: &Node, tag: u8) -> Result<bool> {
    let image = format!("{}/shop:{tag}", node.registry_address());
    let printed = type_in_and_read("shop", &format!(". ../farm.env; bko-install build --push --tag {image} .")).await?;
    Ok(printed.contains("CACHED") && !printed.contains("Built in step"))
}

pub(crate) async fn deploy(addresses: &Addresses) -> Result<()> {
    shell::explain(
        "Deploy an app from its checkout. It has a web server, a worker with a volume, and a release command.",
    );
    type_in("hello", "bko-install app create hello").await?;
    type_in("hello", "bko-install app volumes create data --size 1Gi").await?;
    type_in("hello", "bko-install app deploy").await?;
    type_in("hello", "bko-install cluster ca --quiet > ../ca.crt").await?;
    show_page(addresses, FIRST_GREETING).await
}

pub(crate) async fn change(addresses: &Addresses) -> Result<()> {
    shell::explain("Change a line, and deploy again.");
    type_in("hello", &format!("echo '{SECOND_GREETING}' > message.txt")).await?;
    type_in("hello", "git commit --quiet --all --message 'Greet again'").await?;
    type_in("hello", "bko-install app deploy").await?;
    show_page(addresses, SECOND_GREETING).await
}

pub(crate) async fn roll_back(addresses: &Addresses) -> Result<()> {
    shell::explain("Return to the previous release.");
    type_in("hello", "bko-install app rollback").await?;
    show_page(addresses, FIRST_GREETING).await
}

/// Asks until the page has the greeting, since the old instance may answer for a moment after the command.
async fn show_page(addresses: &Addresses, greeting: &str) -> Result<()> {
    let curl = format!("curl --fail --silent --show-error --cacert ../ca.crt {}", addresses.app());
    shell::show("hello", &curl);
    let page = eventually(&format!("the app answers {greeting:?}"), async || {
        let page = output(shell::command("hello", &curl)?).await?;
        ensure!(page.contains(greeting), "it answers {page:?}");
        Ok(page)
    })
    .await?;
    print!("{page}");
    Ok(())
}
