//! WordPress with php-fpm, nginx and MariaDB.

use anyhow::{Result, ensure};
use bko_testkit::story::Story;
use bko_testkit::{eventually, load_balancer};
use serde_json::json;

use super::stack::Stack;
use crate::apps::edge::traefik;
use bko_testkit::apps::world::{all, items, text};

pub(super) async fn story(blog: Stack<'_>) -> Result<()> {
    blog.deploy("wordpress").await?;
    let published = async {
        let password = blog.exec("wordpress", "printenv ADMIN_PASSWORD").await?;
        ensure!(password.len() >= 16, "no password was generated for the administrator");
        browse(blog, Some(password)).await
    };
    all([
        blog.stage("every service is kept, and started in order", has_every_service(blog)).await,
        blog.stage("Chromium publishes a post with a picture", published).await,
        blog.stage("an import whose server is killed ends, and changes nothing", a_killed_import(blog)).await,
    ])
}

/// The input is endless, so some of it is unread when the container dies.
async fn a_killed_import(blog: Stack<'_>) -> Result<()> {
    let (node, namespace) = (&blog.world.node, blog.namespace());
    let dump = "echo 'CREATE TABLE part (n int); DO SLEEP(3600);'; yes 'DO 1;'";
    let words = format!("mariadb import db - --replace --no-backup < <({dump})");
    let kill = async {
        let look = ["sh", "-c", "ls $DATA.importing/data/app/part.frm"];
        eventually("a part is loaded", async || node.exec(&namespace, "db-mariadb-0", look).await).await?;
        node.kill(&namespace, "db-mariadb-0", "mariadb").await
    };
    tokio::try_join!(blog.app(1, &words), kill)?;
    eventually("the database answers", async || blog.app(0, "mariadb shell db -- -e 'DO 1'").await).await?;
    a_reader_finds_the_post(blog).await
}

pub(super) async fn a_reader_finds_the_post(blog: Stack<'_>) -> Result<()> {
    browse(blog, None).await
}

/// With the administrator's password, the browser publishes the post before it reads it.
async fn browse(blog: Stack<'_>, password: Option<String>) -> Result<()> {
    let host = blog.host();
    traefik::answers(blog.world, &blog.world.internet.pebble.root, &host, 200).await?;
    let hosts = json!({host.as_str(): load_balancer::ADDRESS});
    let given = json!({"url": format!("https://{host}"), "hosts": hosts, "password": password});
    Story::new("wordpress", &given)?.tell().await
}

/// nginx exits if it cannot resolve `wordpress`, so it would have restarted if it had not waited.
async fn has_every_service(blog: Stack<'_>) -> Result<()> {
    let app = blog.world.app(blog.name).await?;
    let spec = &app["spec"];
    ensure!(spec["processes"]["setup"]["once"] == true, "setup does not run once: {spec}");
    ensure!(items(&spec["bindings"]).iter().any(|it| it["kind"] == "MariaDB"), "db is no add-on: {spec}");
    for process in ["web", "wordpress"] {
        let status = blog.pod(process).await?["status"].take();
        ensure!(status["containerStatuses"][0]["restartCount"] == 0, "{process} has restarted: {status}");
    }
    Ok(())
}

pub(super) async fn copies_are_isolated(blog: Stack<'_>, twin: Stack<'_>) -> Result<()> {
    twin.deploy("wordpress").await?;
    let results = [
        blog.stage("it reaches only its own db", reaches_only_its_own_database(blog, twin)).await,
        twin.stage("it reaches only its own db", reaches_only_its_own_database(twin, blog)).await,
    ];
    twin.destroy().await?;
    all(results)
}

async fn reaches_only_its_own_database(own: Stack<'_>, other: Stack<'_>) -> Result<()> {
    for (stack, wanted) in [(own, "open"), (other, "closed")] {
        let namespace = stack.namespace();
        let pod = stack.world.get(&format!("/api/v1/namespaces/{namespace}/pods/db-mariadb-0")).await?;
        for host in [format!("db.{namespace}.svc"), text(&pod["status"]["podIP"]).to_owned()] {
            let found =
                php(own, &format!(r#"echo @fsockopen("{host}", 3306, timeout: 5) ? "open" : "closed";"#)).await?;
            ensure!(found == wanted, "{host} is {found} to {}, want {wanted}", own.name);
        }
    }
    let sign_in = r#"$db = new mysqli("db", getenv("WORDPRESS_DB_USER"), getenv("WORDPRESS_DB_PASSWORD")); echo "in";"#;
    ensure!(php(own, sign_in).await? == "in", "db does not take the password of {}", own.name);
    let short = php(own, r#"echo gethostbyname("db");"#).await?;
    let full = php(own, &format!(r#"echo gethostbyname("db.{}.svc");"#, own.namespace())).await?;
    ensure!(short == full, "db is {short}, but the project's own is {full}");
    Ok(())
}

/// The code must have no single quote.
async fn php(stack: Stack<'_>, code: &str) -> Result<String> {
    stack.exec("wordpress", &format!("php -r '{code}'")).await
}
