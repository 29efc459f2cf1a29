//! Certificates as people make them, and a pooler.

use std::process::Command;
use std::sync::Arc;

use anyhow::Result;
use bko_testkit::postgres::Postgres;
use bko_testkit::{ADDRESS, Cluster, process};
use serde_json::{Value, json};

use bko_testkit::delivery::{Delivery, resource};

/// `sign NAME ISSUER CN [EXTENSION]`. Without an extension, OpenSSL before 3.2 writes version 1.
const MAKE: &str = r#"
new='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
own() { openssl req -x509 $new -keyout $1.key -out $1.crt -subj /CN=$2; }
sign() {
    openssl req $new -keyout $1.key -subj /CN=$3 |
        openssl x509 -req -CA $2.crt -CAkey $2.key -out $1.crt ${4:+-extfile <(echo $4)}
}
own root root; own impostor root; own self $0
sign plain root $0; sign named root $0 basicConstraints=CA:false; sign other root $0 subjectAltName=IP:192.0.2.1
sign middle root middle basicConstraints=CA:true; sign deep middle $0; cat middle.crt >>deep.crt
sign leaf root leaf basicConstraints=CA:false; sign forged leaf $0; cat leaf.crt >>forged.crt
"#;

pub(super) async fn a_probe_agrees_with_psql(cluster: Arc<Cluster>) -> Result<()> {
    let (postgres, folder, cell) = (Postgres::start().await?, tempfile::tempdir()?, "s-certificates");
    let delivery = Delivery::shared(&cluster).await?;
    delivery.namespace(cell).await?;
    postgres.create("sales", "secret").await?;
    let mut make = Command::new("bash");
    make.args(["-ec", MAKE, ADDRESS]).current_dir(&folder);
    process::output(make).await?;
    let read = |name: &str, end: &str| std::fs::read_to_string(folder.path().join(format!("{name}.{end}"))).unwrap();
    let verdict = async |mut settings: Value| {
        (settings["host"], settings["username"], settings["password"]) =
            (ADDRESS.into(), "sales".into(), "secret".into());
        delivery.put(cell, &resource("Store", "it", json!({"connector": "postgres", "secrets": settings}))).await?;
        anyhow::Ok(delivery.bko(&["store", "check", "-n", cell, "-o", "json"]).await?.out)
    };
    let port = postgres.port.to_string();
    for (shown, mode, ca, is_trusted) in [
        ("plain", "require", None, true),
        ("plain", "verify-full", Some("root"), true),
        ("plain", "verify-ca", Some("impostor"), false),
        ("named", "verify-full", Some("root"), true),
        ("other", "verify-full", Some("root"), false),
        ("self", "verify-full", Some("self"), true),
        ("self", "verify-ca", Some("root"), false),
        ("deep", "verify-full", Some("root"), true),
        ("forged", "verify-ca", Some("root"), false),
    ] {
        postgres.show(&read(shown, "crt"), &read(shown, "key")).await?;
        let mut settings = json!({"port": port, "sslmode": mode});
        ca.iter().for_each(|ca| settings["ca"] = read(ca, "crt").into());
        let said = verdict(settings).await?;
        assert!(said.contains(if is_trusted { "Connected" } else { "TlsFailed" }), "{shown}, {mode}: {said}");
        let (mut psql, root) = (Command::new("psql"), folder.path().join(format!("{}.crt", ca.unwrap_or("none"))));
        psql.env("PGSSLROOTCERT", root).args([
            "-Xwc",
            "",
            &format!("postgres://sales:secret@{ADDRESS}:{port}?sslmode={mode}"),
        ]);
        assert_eq!(process::output(psql).await.is_ok(), is_trusted, "psql with {shown}, {mode}");
    }
    postgres.sql("postgres", "alter system set ssl_max_protocol_version = 'TLSv1.2'").await?;
    postgres.show(&read("plain", "crt"), &read("plain", "key")).await?;
    assert!(verdict(json!({"port": port, "ca": read("root", "crt")})).await?.contains("Connected"));

    let pooler = postgres.pooler("sales", "secret").await?.to_string();
    for (settings, words) in [
        (json!({"port": pooler}), "the server does not offer TLS"),
        (json!({"port": pooler, "sslmode": "disable"}), "Connected"),
        (json!({"port": pooler, "sslmode": "disable", "schema": "s"}), "ALTER ROLE <user> SET search_path"),
    ] {
        let said = verdict(settings).await?;
        assert!(said.contains(words), "{said}");
    }
    Ok(())
}
