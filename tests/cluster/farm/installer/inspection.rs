//! What a real console, with nothing but its own account, says of an installation that `cluster init` has made.

use bko_testkit::process::{self, Process};
use bko_testkit::{DEADLINE, https};
use k8s_openapi::api::core::v1::ServiceAccount;

use super::*;

const CONSOLE: &str = "bko-console";
const ADDRESS: &str = "127.0.2.1";

pub(super) async fn the_console_sees_what_was_installed(farm: &Farm) -> anyhow::Result<()> {
    let it = inspection(farm).await?;
    let all = |name: &str| it[name].as_array().cloned().unwrap_or_default();
    anyhow::ensure!(it["exported"] == false && it["state"] == "installed", "{it}");
    anyhow::ensure!(it["drift"] == json!([]) && it["compared"].as_u64() > Some(50), "{}", it["drift"]);
    let refused = ["this account may not read that", "this account may not list them"];
    anyhow::ensure!(
        all("unchecked").iter().all(|one| refused.iter().all(|why| one["why"] != *why)),
        "{}",
        it["unchecked"]
    );
    let console = all("components").into_iter().find(|one| one["name"] == "console").context("no console")?;
    anyhow::ensure!(console["unread"] == 2 && console["workloads"][0]["images"] == json!([IMAGE]), "{console}");
    let is_valid_authority = |one: &Value| one["authority"] == true && one["state"] == "valid";
    anyhow::ensure!(all("certificates").iter().any(is_valid_authority), "{}", it["certificates"]);
    let record = record(&farm.client(), &farm.names.operator).await?.context("no record")?;
    let last = record["history"].as_array().and_then(|history| history.last()).context("no revision")?;
    anyhow::ensure!(it["revisions"][0]["revision"] == last["revision"], "{}", it["revisions"]);
    anyhow::ensure!(record["format"] == 2 && record.to_string().contains("registry.example/team"), "{record}");
    anyhow::ensure!(!it.to_string().contains("registry.example/team"), "a value is shown: {it}");
    Ok(())
}

async fn inspection(farm: &Farm) -> anyhow::Result<Value> {
    let (accounts, request) = (Api::<ServiceAccount>::namespaced(farm.client(), CONSOLE), json!({"spec": {}}));
    let token: Value = accounts.create_subresource("token", "console", &PostParams::default(), &request).await?;
    let mut kubeconfig: Value = bko_base::yaml::from_str(&std::fs::read_to_string(farm.cluster.kubeconfig())?)?;
    kubeconfig["users"][0]["user"] = json!({"token": token["status"]["token"]});
    let settings = json!({"parts": {"installation": {"namespace": farm.names.operator}}});

    let (folder, mut command) =
        (tempfile::tempdir()?, std::process::Command::new(bko_testkit::executable::executable()?));
    command.args(["server", "--roles=console"]);
    let key = "the key of a console in this test".to_owned();
    for (flag, content) in [("kubeconfig", kubeconfig.to_string()), ("config", settings.to_string()), ("key-file", key)]
    {
        std::fs::write(folder.path().join(flag), content)?;
        command.arg(format!("--{flag}")).arg(folder.path().join(flag));
    }
    for (flag, port) in [("--listen", 8080), ("--metrics-addr", 8081), ("--api-listen", 8082)] {
        command.arg(format!("{flag}={ADDRESS}:{port}"));
    }
    let secret = Api::<Secret>::namespaced(farm.client(), CONSOLE).get("shpyrd-admin-token").await?;
    let admin = String::from_utf8(secret.data.and_then(|mut data| data.remove("token")).context("no token")?.0)?;
    let (console, probe) = (Process::spawn("inspecting-console", command)?, format!("http://{ADDRESS}:8081/readyz"));
    let answer = async {
        console.wait_until(DEADLINE, async || process::answers(&probe).await).await?;
        let client = https::client("", ([127, 0, 0, 1], 0).into())?.timeout(DEADLINE).build()?;
        let answer = client.get(format!("http://{ADDRESS}:8082/api/installation")).bearer_auth(admin).send().await?;
        anyhow::Ok(answer.json().await?)
    };
    let answer = answer.await;
    let _ = console.kill();
    answer
}
