//! Kubeconfigs and proxy variables mean to us what they mean to kubectl. The table is `kubeconfigs.txt`.

use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bko_testkit::{ADDRESS, Cluster, ROOT, eventually, executable, in_time, process};
use serde_json::{Map, Value, json};
use tokio::process::Command;

use crate::farm::proxies::Proxy;

const PLAIN_PORT: u16 = 18_001;

fn kubectl(cluster: &Cluster, args: &str) -> std::process::Command {
    let mut command = cluster.tools().command("kubectl");
    command.arg("--kubeconfig").arg(cluster.kubeconfig()).args(args.split(' '));
    command
}

/// The token of an account that may do anything in the namespace `default`.
async fn token(cluster: &Cluster) -> Result<String> {
    for args in ["serviceaccount table", "rolebinding table --clusterrole=cluster-admin --serviceaccount=default:table"]
    {
        let object =
            process::output(kubectl(cluster, &format!("create {args} --dry-run=client --output=json"))).await?;
        let file = tempfile::NamedTempFile::new()?;
        std::fs::write(&file, object)?;
        process::output(kubectl(cluster, &format!("apply --filename={}", file.path().display()))).await?;
    }
    Ok(process::output(kubectl(cluster, "create token table")).await?.trim().to_owned())
}

/// A kubeconfig of these fields. Later ones win, and `null` takes a field out.
fn kubeconfig(cluster: [&str; 2], user: [&str; 2]) -> Result<String> {
    let entry = |layers: [&str; 2]| {
        let mut fields = Map::new();
        for layer in layers {
            fields.extend(serde_yaml::from_str::<Map<String, Value>>(&format!("{{{layer}}}"))?);
        }
        fields.retain(|_, value| !value.is_null());
        anyhow::Ok(fields)
    };
    let config = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "x",
        "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u", "namespace": ""}}],
        "clusters": [{"name": "c", "cluster": entry(cluster)?}],
        "users": [{"name": "u", "user": entry(user)?}],
    });
    Ok(serde_yaml::to_string(&config)?)
}

/// The files that rows name.
fn furnish(folder: &Path, token: &str) -> Result<()> {
    let credential = |token: &str| json!({"apiVersion": "client.authentication.k8s.io/v1", "kind": "ExecCredential", "status": {"token": token}});
    for (name, text) in [
        ("token", format!("{token}\r\n")),
        ("blank", String::new()),
        ("broken", "clusters: }".to_owned()),
        ("unset", "apiVersion: v1\nkind: Config\ncurrent-context: \"\"\nclusters: null\npreferences: {}\n".to_owned()),
        ("elsewhere", kubeconfig(["server: 'https://127.0.0.1:1'", ""], ["token: other", ""])?),
        ("ca.pem", std::fs::read_to_string(format!("{ROOT}/pki/ca.crt"))?),
        ("credential", credential(token).to_string()),
        ("two-lines", credential(&format!("{token}\n")).to_string()),
    ] {
        std::fs::write(folder.join(name), text)?;
    }
    Ok(())
}

/// What the words in angle brackets stand for.
fn words(cluster: &Cluster, token: &str, proxies: &[(&str, Proxy)]) -> Result<Vec<(String, String)>> {
    let admin: Value = serde_yaml::from_str(&std::fs::read_to_string(cluster.kubeconfig())?)?;
    let fixed = [("ip", ADDRESS.to_owned()), ("plain", format!("{ADDRESS}:{PLAIN_PORT}")), ("token", token.to_owned())];
    let addresses = proxies.iter().map(|(name, proxy)| (*name, proxy.address.to_string()));
    let mut words: Vec<_> =
        fixed.into_iter().chain(addresses).map(|(name, text)| (format!("<{name}>"), text)).collect();
    for (name, pointer) in [
        ("ca", "/clusters/0/cluster/certificate-authority-data"),
        ("certificate", "/users/0/user/client-certificate-data"),
        ("key", "/users/0/user/client-key-data"),
    ] {
        let data = admin.pointer(pointer).and_then(Value::as_str).context(pointer)?;
        let lines = format!("{}\\n{}\\r\\n", &data[..76], &data[76..]);
        words.extend([(format!("<{name}>"), data.to_owned()), (format!("<{name}-lines>"), lines)]);
    }
    Ok(words)
}

/// The exit code and the messages of a command that has no other variables than these.
async fn run(program: &Path, args: &str, folder: &Path, variables: &str) -> Result<(Option<i32>, String)> {
    let mut command = Command::new(program);
    command.args(args.split(' ')).current_dir(folder).stdin(Stdio::null()).kill_on_drop(true);
    command.env_clear().env("PATH", "/usr/bin:/bin").env("HOME", folder).env("KUBECONFIG", "config");
    command.envs(variables.split(' ').filter_map(|variable| variable.split_once('=')));
    let output = in_time("the command ends", command.output()).await??;
    Ok((output.status.code(), String::from_utf8(output.stderr)?))
}

pub(crate) async fn every_row_ends_as_it_does_for_kubectl(cluster: Arc<Cluster>) -> Result<()> {
    let (token, scratch) = (token(&cluster).await?, tempfile::tempdir()?);
    let (folder, ours) = (scratch.path(), executable::executable()?);
    let theirs = Path::new(cluster.tools().command("kubectl").get_program()).to_owned();
    furnish(folder, &token)?;
    let plain = kubectl(&cluster, &format!("proxy --address={ADDRESS} --port={PLAIN_PORT} --accept-hosts=^{ADDRESS}$"));
    let _plain = Command::from(plain).stdout(Stdio::null()).kill_on_drop(true).spawn()?;
    let dial = async || Ok(tokio::net::TcpStream::connect((ADDRESS, PLAIN_PORT)).await?);
    eventually("kubectl proxy listens", dial).await?;
    let proxies = [
        ("open", Proxy::start(None, false).await?),
        ("secure", Proxy::start(None, true).await?),
        ("locked", Proxy::start(Some("alice:hunter@2"), false).await?),
    ];
    let words = words(&cluster, &token, &proxies)?;
    let filled =
        |text: &str| words.iter().fold(text.trim().to_owned(), |text, (word, value)| text.replace(word, value));
    let way = || {
        let dialled: Vec<&str> =
            proxies.iter().filter(|(_, proxy)| proxy.was_dialled()).map(|(name, _)| *name).collect();
        if dialled.is_empty() { "direct".to_owned() } else { dialled.join(" and ") }
    };
    let working = ["server: 'https://<ip>:6443', certificate-authority-data: <ca>", "token: <token>"].map(filled);
    let mut faults = Vec::new();
    for row in include_str!("kubeconfigs.txt").lines().filter(|row| !row.is_empty() && !row.starts_with('#')) {
        let [outcome, variables, of_cluster, of_user] = &row.split('|').map(filled).collect::<Vec<_>>()[..] else {
            panic!("not four columns: {row}");
        };
        let (wanted, failure) = outcome.split_once(" ! ").map_or((&**outcome, None), |(way, why)| (way, Some(why)));
        std::fs::write(folder.join("config"), kubeconfig([&working[0], of_cluster], [&working[1], of_user])?)?;
        let (code, said) = run(&theirs, "get --raw /api/v1/namespaces/default/configmaps", folder, variables).await?;
        let went = way();
        if went != wanted || code != Some(i32::from(failure.is_some())) {
            faults.push(format!("{row}\n  kubectl, {went}, {code:?}: {said}"));
        }
        // Only who may read the ConfigMaps there learns that there is no history.
        let (code, said) = run(&ours, "cluster history --namespace=default", folder, variables).await?;
        let went = way();
        let is_told = said.contains(failure.unwrap_or("nothing is installed")) && said.contains("hint: ");
        let is_clean = ["panicked", "hunter", &token].iter().all(|word| !said.contains(word));
        let wanted_code = failure.map_or(7, |why| if why.contains("Connection refused") { 4 } else { 1 });
        if went != wanted || code != Some(wanted_code) || !is_told || !is_clean {
            faults.push(format!("{row}\n  we, {went}, {code:?}: {said}"));
        }
    }
    ensure!(faults.is_empty(), "{}", faults.join("\n"));

    // The other families connect in the same way.
    std::fs::write(folder.join("config"), kubeconfig([&working[0], ""], [&working[1], ""])?)?;
    for verb in ["credentials", "cell list", "app list"] {
        let (_, said) = run(&ours, verb, folder, "KUBECONFIG=gone:config HTTPS_PROXY=127.0.0.1:1").await?;
        ensure!(said.contains("through the proxy http://127.0.0.1:1 of HTTPS_PROXY"), "{verb}: {said}");
    }
    Ok(())
}
