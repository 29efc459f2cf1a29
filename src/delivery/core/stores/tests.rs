//! Stores as a user writes them, and what becomes of them.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::ByteString;
use serde::de::DeserializeOwned;

use super::status::Verdict;
use super::*;
use crate::api::{Cell, DataSet, Store, StoreProbe};
use crate::package::Package;

pub(crate) fn parse<T: DeserializeOwned>(text: &str) -> T {
    bko_base::json::from_value(&bko_base::yaml::from_str(text).unwrap()).unwrap()
}

fn store(spec: &str) -> Store {
    parse(&format!("{{metadata: {{name: db, generation: 2}}, spec: {{connector: {spec}}}}}"))
}

fn connect(spec: &str) -> Result<Connection, Problem> {
    let large = "x".repeat(30_000);
    let data = [("P", "@/:%${U}"), ("U", "canary/"), ("DSN", "pg://a:b@c"), ("NUL", "canary\0"), ("LARGE", &large)];
    Connection::new(&store(spec), Some(&data.map(|(key, value)| (key.to_owned(), ByteString(value.into()))).into()))
}

#[test]
fn the_table_of_the_guide_is_true() {
    let page = include_str!("../../../../docs/delivery/stores.md");
    let table = page.split("| Connector | Settings | DSN |").nth(1).unwrap().split("\n\n").next().unwrap();
    let rows: Vec<Vec<_>> = table.lines().skip(2).map(|row| row.split('`').collect()).collect();
    assert!(rows.len() > 8);
    for row in rows {
        assert_eq!(connect(&format!("{}, connection: {{{}}}", row[1], row[3])).unwrap().dsn, row[5]);
    }
}

#[test]
fn values_are_filled_once_and_encoded() {
    for (settings, dsn) in [
        (
            "host: '::1', user: u, password: '${P}'",
            "postgresql://u:%40%2F%3A%25%24%7BU%7D@[::1]:5432/?sslmode=verify-full",
        ),
        ("connection_string: 'pg://u:${P}@h', host: other", "pg://u:%40%2F%3A%25%24%7BU%7D@h"),
        ("connection_string: '${DSN}?a=$${P}&b=$1'", "pg://a:b@c?a=${P}&b=$1"),
    ] {
        assert_eq!(connect(&format!("postgres, secrets: {{{settings}}}")).unwrap().dsn, dsn);
    }
    let connection =
        connect("postgres, secrets: {host: h, username: '${U}', password: '${P}', database: 'a?b'}").unwrap();
    let login = connection.target(StoreProbe::Login).unwrap().unwrap().login.unwrap();
    assert_eq!([login.user, login.password, login.database.unwrap()], ["canary/", "@/:%${U}", "a?b"]);
}

#[test]
fn a_problem_names_the_setting_and_not_its_value() {
    for (settings, words) in [
        ("port: '1'", "\"host\" is missing"),
        ("host: '${U}'", "\"host\" needs a host name"),
        ("host: h, port: '${U}'", "\"port\" needs a port"),
        ("host: h, sslmode: '${U}'", "\"sslmode\" must be"),
        ("host: h, secure: 'false'", "\"secure\" is derived from"),
        ("password: '${X}'", "needs ${X}, but Secret \"db\" has no such key"),
        ("password: 'a${canary'", "without a key"),
        ("password: '${NUL}'", "NUL"),
        ("a: '${LARGE}', b: '${LARGE}'", "exceed 40 KiB"),
    ] {
        let message = connect(&format!("postgres, secrets: {{{settings}}}")).unwrap_err().message;
        assert!(message.contains(words) && !message.contains("canary"), "{message}");
    }
    let problem = Connection::new(&store("x, secrets: {a: '${A}'}, secretRef: {name: other}"), None).unwrap_err();
    assert!(problem.reason == "SecretNotFound" && problem.message.contains("\"other\""), "{problem}");
}

#[test]
fn every_connector_has_an_address_to_probe() {
    use StoreProbe::{Login, Tcp};
    for (connector, settings, probe, want) in [
        ("mysql", "host: h", Tcp, "h:3306"),
        ("kafka", "brokers: 'a, [::1]:1'", Tcp, "a:9092 [::1]:1"),
        ("s3", "bucket: b, region: eu-west-1", Tcp, "s3.eu-west-1.amazonaws.com:443"),
        ("s3", "bucket: b, endpoint: 'http://minio/'", Tcp, "minio:80"),
        ("redis", "host: h, port: '6379'", Tcp, "h:6379"),
        ("clickhouse", "host: h", Tcp, "h:9440"),
        ("clickhouse", "host: h", Login, "h:8443"),
        ("clickhouse", "connection_string: 'clickhouse://h:9000/d'", Login, "h:8123"),
        ("clickhouse", "connection_string: 'https://h:1'", Login, "h:1"),
        ("redis", "host: h", Tcp, INVALID),
        ("mysql", "host: h, user: u", Login, INVALID),
        ("postgres", "connection_string: 'postgres://u@/d?host=/run/socket'", Login, INVALID),
    ] {
        let found = match connect(&format!("{connector}, connection: {{{settings}}}")).unwrap().target(probe) {
            Ok(target) => target.unwrap().addresses.iter().map(|(host, port)| format!("{host}:{port}")).collect(),
            Err(problem) => vec![problem.reason.to_owned()],
        };
        assert_eq!(found.join(" "), want, "{settings}");
    }
}

#[test]
fn the_name_of_the_secret_follows_data_key_and_owner() {
    let secret = |value: &str, uid, key: &str| {
        let mut variables = Variables::default();
        variables.add("ledger-db.eu", connect(&format!("x, secrets: {{password: {value}, ca: pem}}")).unwrap());
        let secret = variables.secret("totals", uid, key.as_bytes()).unwrap();
        assert!(!format!("{variables:?} {secret:?} {:?}", secret.env).contains(value));
        secret
    };
    let first = secret("canary", "1", "k");
    assert_eq!(first, secret("canary", "1", "k"));
    for other in [secret("rotated", "1", "k"), secret("canary", "2", "k"), secret("canary", "1", "l")] {
        assert_ne!(first.name, other.name);
    }
    let names: Vec<_> = first.env.iter().map(|variable| variable.name.as_str()).collect();
    assert_eq!(names, ["DK_STORE_TYPE_LEDGER_DB_EU", "DK_STORE_CA_LEDGER_DB_EU", "DK_STORE_DSN_LEDGER_DB_EU"]);
    assert_eq!(first.secret.data.unwrap()[names[2]].0, b"x://?password=canary");
    assert_eq!(Variables::default().secret("totals", "1", b"k"), None);
}

/// Cell `prod` is open to `gitops` and `int`. Every namespace has the same data sets and stores.
pub(crate) struct Cells;

impl Catalog for Cells {
    fn cell(&self, name: &str) -> Option<Arc<Cell>> {
        (name == "prod").then(|| parse("{metadata: {}, spec: {namespace: prod, deployFrom: [gitops, int]}}"))
    }

    fn data_sets(&self, _: &str) -> Vec<Arc<DataSet>> {
        parse(
            "- {metadata: {name: own}, spec: {store: gone}}\n\
             - {metadata: {name: orphan}, spec: {store: gone}}\n\
             - {metadata: {name: dotted}, spec: {store: a.b}}\n\
             - {metadata: {name: raw, labels: {team: x, app.kubernetes.io/version: 1.0.0}}, spec: {store: db, table: raw}}",
        )
    }

    fn store(&self, namespace: &str, name: &str) -> Option<Arc<Store>> {
        let spec = "{connector: postgresql, connection: {host: canary, database: canary}, secrets: {password: canary}}";
        (name != "gone")
            .then(|| parse(&format!("{{metadata: {{name: {name}, namespace: {namespace}}}, spec: {spec}}}")))
    }
}

/// A package that writes its data set `own`.
pub(crate) fn package(input: &str) -> Package {
    let mut package = Package::default();
    package.transform.spec.inputs = vec![parse(input)];
    package.transform.spec.outputs = vec![parse("dataset: own")];
    package.datasets = vec![parse(
        "{apiVersion: v, kind: DataSet, metadata: {name: own}, spec: {store: a-b, table: sales.totals,
          schema: [{name: day, type: date, from: raw.at}, {name: total, type: integer, from: unknown.x}]}}",
    )];
    package
}

#[test]
fn a_chain_ends_at_a_store_or_names_its_gap() {
    for (input, origin, namespace, want) in [
        ("dataset: raw", "dev", "dev", "dev/db"),
        ("dataset: own", "dev", "dev", "dev/a-b"),
        ("{tags: {team: x}, version: ^1}", "dev", "dev", "dev/db"),
        (
            "{tags: {team: x}, version: ^2}",
            "dev",
            "dev",
            "in version \"^2\": not found in the package or in namespace \"dev\"",
        ),
        ("dataset: orphan", "dev", "dev", "inputs[0] → data set \"orphan\" → store \"gone\": namespace \"dev\" has no"),
        ("dataset: dotted", "dev", "dev", "both set DK_STORE_DSN_A_B"),
        ("{dataset: raw, cell: c9}", "dev", "dev", "cell \"c9\" does not exist"),
        ("{dataset: raw, cell: prod}", "gitops", "int", "prod/db"),
        ("{dataset: raw, cell: prod}", "gitops", "dev", "does not allow access from namespace \"dev\""),
        ("{dataset: raw, cell: prod}", "team", "int", "does not allow access from namespace \"team\""),
        ("{dataset: own, cell: prod}", "int", "int", "\"prod/a-b\" and \"int/a-b\" would both set"),
    ] {
        let found = match lookup(&package(input), origin, namespace, &Cells) {
            Ok(links) => format!("{}/{}", links[0].store.metadata.namespace.as_ref().unwrap(), links[0].data_set.store),
            Err(problem) => problem.message,
        };
        assert!(found.contains(want), "{input}: {found}");
    }
}

#[test]
fn a_large_data_set_cannot_be_multiplied() {
    let mut package = package("dataset: own");
    package.datasets[0].spec.table = Some("x".repeat(1 << 20));
    assert!(lookup(&package, "dev", "dev", &Cells).is_ok());
    package.transform.spec.inputs = vec![parse("dataset: own"); 900];
    assert_eq!(lookup(&package, "dev", "dev", &Cells).err().unwrap().reason, "TooManyDataSets");
}

#[test]
fn a_status_changes_only_with_its_verdict() {
    let mut store = store("x");
    for (verdict, types) in [
        (Verdict::from(Problem::invalid("a")), "Ready=False Stalled=True"),
        (Problem::new("Unreachable", "b").into(), "Ready=False Reconciling=True"),
        (Verdict::passed(StoreProbe::Tcp), "Ready=True"),
    ] {
        let first = status::store(&store, &verdict, Timestamp::UNIX_EPOCH);
        let found: Vec<_> = first.conditions.iter().map(|found| format!("{}={}", found.type_, found.status)).collect();
        assert_eq!((found.join(" ").as_str(), first.observed_generation), (types, Some(2)));
        store.status = Some(first.clone());
        assert_eq!(status::store(&store, &verdict, Timestamp::MAX), first);
    }
}
