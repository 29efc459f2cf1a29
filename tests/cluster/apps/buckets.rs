//! Buckets in a real Garage. The other tests' controller has none, so this is one story with settings of its own.

use std::net::Ipv4Addr;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bko_apps_core::config::{self, Config};
use bko_apps_core::data_loss;
use bko_testkit::garage::Garage;
use bko_testkit::pebble::Dns;
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use crate::apps::edge::Edge;
use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::{Project, text, token};

const KIND: &str = "ObjectBucket";
const REASON: &str = "/status/conditions/0/reason";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_bucket_has_its_own_key_and_keeps_its_data_unless_told).serial(),
        test!(the_edge_routes_only_to_buckets_that_serve_browsers).serial().variant(),
    ]
}

/// A bucket as its app knows it.
#[derive(Debug, PartialEq)]
struct Opened {
    name: String,
    /// `ID:SECRET`.
    key: String,
}

#[derive(Clone, Copy)]
struct Bucket<'a> {
    project: &'a Project,
    name: &'a str,
}

impl Bucket<'_> {
    async fn put(self, spec: Value) -> Result<Value> {
        self.project.put(KIND, self.name, json!({"spec": spec})).await
    }

    /// Writes the spec, and waits until it is served. Returns the status.
    async fn becomes(self, spec: Value) -> Result<Value> {
        let generation = self.put(spec).await?["metadata"]["generation"].take();
        self.project.until(KIND, self.name, "/status/observedGeneration", generation).await?;
        Ok(self.project.until(KIND, self.name, "/status/phase", json!("Ready")).await?["status"].take())
    }

    /// Asks for a pass.
    async fn touch(self) -> Result<()> {
        self.project.patch(KIND, self.name, json!({"metadata": {"annotations": {"touched": token()}}})).await.map(drop)
    }

    fn secret(self) -> String {
        format!("{}-object-storage", self.name)
    }

    /// Waits until the Secret leads to this Garage.
    async fn opened(self, garage: &Garage) -> Result<Opened> {
        let look = async || {
            let secret = self.project.get("Secret", &self.secret()).await?;
            let key = |name: &str| anyhow::Ok(String::from_utf8(STANDARD.decode(text(&secret["data"][name]))?)?);
            ensure!(key("AWS_ENDPOINT_URL")? == garage.endpoint() && key("AWS_REGION")? == "garage");
            let pair = format!("{}:{}", key("AWS_ACCESS_KEY_ID")?, key("AWS_SECRET_ACCESS_KEY")?);
            Ok(Opened { name: key("BUCKET")?, key: pair })
        };
        self.project.explained(eventually("the bucket has its Secret", look).await)
    }

    async fn delete(self) -> Result<()> {
        self.project.delete(KIND, self.name).await?;
        self.project.has_no(KIND).await
    }
}

impl Opened {
    async fn ask(&self, garage: &Garage, method: &str, object: &str, body: &str) -> Result<(u16, String)> {
        garage.s3(&self.key, method, &format!("{}/{object}", self.name), body).await
    }

    async fn answers(&self, garage: &Garage, method: &str, object: &str, body: &str, want: u16) -> Result<String> {
        let (status, body) = self.ask(garage, method, object, body).await?;
        ensure!(status == want, "{method} {object}: want {want}, found {status}: {body}");
        Ok(body)
    }
}

pub(crate) async fn serve_from(platform: &Platform, garage: Option<&Garage>) -> Result<()> {
    // The controller's token outlives the server, as a mounted Secret does.
    let token_file = format!("{}/garage-token", bko_testkit::ROOT);
    if let Some(garage) = garage {
        std::fs::copy(garage.token_file(), &token_file)?;
    }
    let public_host = Some("s3.example.net".to_owned());
    let garage = garage.map(|garage| config::Garage {
        endpoint: garage.endpoint(),
        admin: garage.admin(),
        token_file,
        public_host,
        starts_on_first_use: false,
    });
    Platform::write_config(&Config { garage, ..platform.config.clone() })?;
    platform.restart(&Platform::account()).await
}

async fn a_bucket_has_its_own_key_and_keeps_its_data_unless_told(cluster: Arc<Cluster>) -> Result<()> {
    let (one, two) = (Project::create(&cluster, "pail").await?, Project::create(&cluster, "pail-b").await?);
    // A hyphen alone would join both to `app-pail-b-c`.
    let outcome = Box::pin(story(Bucket { project: &one, name: "b-c" }, Bucket { project: &two, name: "c" })).await;
    serve_from(one.platform, None).await?;
    outcome
}

async fn the_edge_routes_only_to_buckets_that_serve_browsers(cluster: Arc<Cluster>) -> Result<()> {
    let (dns, garage, host) = (Dns::start(Ipv4Addr::LOCALHOST.into())?, Garage::start()?, "s3.example.net");
    let test = async |edge: &Edge| {
        let server = json!({"endpoint": garage.endpoint(), "admin": garage.admin(), "tokenFile": garage.token_file(), "publicHost": host});
        edge.restart(&Config { garage: serde_json::from_value(server)?, ..edge.config.clone() }).await?;
        let project = &Project::create(&cluster, "pail-open").await?;
        let [first, second] = ["first", "second"].map(|name| Bucket { project, name });
        first.becomes(json!({})).await?;
        has_routes(edge, Some(&second.becomes(json!({"browsers": true})).await?)).await?;
        let status = first.becomes(json!({"browsers": true})).await?;
        second.becomes(json!({})).await?;
        has_routes(edge, Some(&status)).await?;
        project.delete(KIND, first.name).await?;
        has_routes(edge, None).await?;
        second.delete().await
    };
    Edge::run(&cluster, &dns, json!({"apps": {"buckets": {"enabled": true, "host": host}}}), test).await
}

/// Waits until the public host leads to the bucket with this status, and to no other.
async fn has_routes(edge: &Edge, status: Option<&Value>) -> Result<()> {
    let name = status.map(|status| text(&status["bucket"]));
    let wanted = Vec::from_iter(name.into_iter().flat_map(|name| [format!("/{name}"), format!("/{name}/")]));
    let list = format!("{}?fieldSelector=metadata.name=buckets-open", path("Ingress", bko_apps_core::edge::NAMESPACE));
    let look = async || {
        let routes = edge.platform.get(&list).await?;
        let paths = routes["items"][0]["spec"]["rules"][0]["http"]["paths"].as_array().into_iter().flatten();
        let found = Vec::from_iter(paths.map(|path| text(&path["path"])));
        ensure!(found == wanted, "it has {found:?}");
        Ok(())
    };
    eventually(&format!("the public host has the paths {wanted:?}"), look).await
}

async fn story(ours: Bucket<'_>, theirs: Bucket<'_>) -> Result<()> {
    let platform = ours.project.platform;
    let refused = ours.put(json!({"versioning": true})).await.err().context("versioning is accepted")?;
    ensure!(format!("{refused:#}").contains("versioning"), "{refused:#}");
    tokio::try_join!(ours.put(json!({})), theirs.put(json!({})))?;
    let off = ours.project.until(KIND, ours.name, REASON, json!("BucketsOff")).await?;
    ensure!(off["status"].to_string().contains("apps.buckets.enabled=true"), "{off}");

    let garage = Garage::start()?;
    serve_from(platform, Some(&garage)).await?;
    let (own, other) = tokio::try_join!(ours.opened(&garage), theirs.opened(&garage))?;
    own.answers(&garage, "PUT", "first", "hello", 200).await?;
    let stolen = Opened { name: own.name.clone(), key: other.key.clone() };
    stolen.answers(&garage, "GET", "first", "", 403).await?;
    stolen.answers(&garage, "PUT", "first", "overwritten", 403).await?;

    limits_follow_the_spec(&garage, ours, &own).await?;
    browsers_are_let_in_while_the_spec_says_so(&garage, ours, &own).await?;
    a_secret_gets_its_key_back(&garage, ours, &own, &other).await?;
    retained_data_is_found_again(&garage, ours, &own).await?;
    a_deletion_takes_objects_and_key(&garage, ours, &own, &other).await?;

    drop(garage);
    theirs.touch().await?;
    theirs.project.until(KIND, theirs.name, REASON, json!("GarageUnavailable")).await?;
    an_empty_garage_gets_the_key_again(theirs, &other).await?;
    for secret in [&own.key, &other.key].map(|key| key.rsplit(':').next().unwrap_or_default()) {
        ensure!(platform.log(secret)?.is_empty(), "a key is in the log");
    }
    ensure!(platform.log("canary-garage")?.is_empty() && platform.log("X-Amz-Signature")?.is_empty());
    Ok(())
}

async fn limits_follow_the_spec(garage: &Garage, bucket: Bucket<'_>, own: &Opened) -> Result<()> {
    bucket.becomes(json!({"maxBytes": 100, "retentionDays": 30})).await?;
    own.answers(garage, "PUT", "large", &"x".repeat(101), 403).await?;
    let rules = own.answers(garage, "GET", "?lifecycle=", "", 200).await?;
    ensure!(rules.contains("<Expiration><Days>30</Days>"), "{rules}");

    let counted = async || {
        let info = garage.ask(&format!("GetBucketInfo?globalAlias={}", own.name)).await?;
        (info["objects"] == 1).then_some(()).context("it has not")
    };
    eventually("Garage has counted the object", counted).await?;
    let status = bucket.becomes(json!({})).await?;
    ensure!(status["bytes"] == 5 && status["objects"] == 1 && status["bucket"] == own.name, "{status}");
    own.answers(garage, "PUT", "large", &"x".repeat(101), 200).await?;
    let rules = own.answers(garage, "GET", "?lifecycle=", "", 200).await?;
    ensure!(!rules.contains("<Expiration>"), "{rules}");
    Ok(())
}

async fn browsers_are_let_in_while_the_spec_says_so(garage: &Garage, bucket: Bucket<'_>, own: &Opened) -> Result<()> {
    let origins = ["https://a.example", "https://b.example"];
    let client = bko_testkit::https::client("", garage.endpoint().trim_start_matches("http://").parse()?)?.build()?;
    let allowed = async |origin: &str| {
        let url = format!("{}/{}/first", garage.endpoint(), own.name);
        let preflight = client.request(reqwest::Method::OPTIONS, url).header("origin", origin);
        let answer = preflight.header("access-control-request-method", "PUT").send().await?;
        anyhow::Ok(answer.status() == 200 && answer.headers()["access-control-allow-origin"] == origin)
    };
    let status = bucket.becomes(json!({"browsers": true, "origins": origins})).await?;
    ensure!(status["publicEndpoint"] == "https://s3.example.net" && status["origins"] == json!(origins), "{status}");
    ensure!(allowed(origins[0]).await? && allowed(origins[1]).await? && !allowed("https://c.example").await?);
    own.answers(garage, "DELETE", "?cors=", "", 403).await?;

    bucket.put(json!({"browsers": true, "origins": ["<a>"]})).await?;
    bucket.project.until(KIND, bucket.name, REASON, json!("InvalidSpec")).await?;
    let status = bucket.becomes(json!({})).await?;
    ensure!(status["publicEndpoint"].is_null() && !allowed(origins[0]).await?, "{status}");
    Ok(())
}

/// Running apps have the old key, and the other project keeps its own.
async fn a_secret_gets_its_key_back(garage: &Garage, bucket: Bucket<'_>, own: &Opened, other: &Opened) -> Result<()> {
    let (id, secret) = other.key.split_once(':').context("no key")?;
    let forged = json!({"AWS_ACCESS_KEY_ID": id, "AWS_SECRET_ACCESS_KEY": secret, "BUCKET": other.name});
    bucket.project.patch("Secret", &bucket.secret(), json!({"stringData": forged})).await?;
    bucket.touch().await?;
    let is_mended = async || (bucket.opened(garage).await? == *own).then_some(()).context("it is not");
    eventually("the Secret is mended", is_mended).await?;
    bucket.project.delete("Secret", &bucket.secret()).await?;
    bucket.touch().await?;
    ensure!(bucket.opened(garage).await? == *own, "a lost Secret has changed the key");
    Opened { name: own.name.clone(), key: other.key.clone() }.answers(garage, "GET", "first", "", 403).await?;
    other.answers(garage, "PUT", "theirs", "kept", 200).await.map(drop)
}

async fn retained_data_is_found_again(garage: &Garage, bucket: Bucket<'_>, own: &Opened) -> Result<()> {
    bucket.delete().await?;
    own.answers(garage, "GET", "first", "", 403).await?;
    // A later project of the name has at most a key that it has made up.
    let (project, secret) = (bucket.project, bucket.secret());
    let kept = project.get("Secret", &secret).await?["data"].take();
    let invented = json!({"AWS_ACCESS_KEY_ID": format!("GK{}", "a".repeat(24))});
    project.patch("Secret", &secret, json!({"stringData": invented})).await?;
    bucket.put(json!({})).await?;
    project.until(KIND, bucket.name, REASON, json!("OtherData")).await?;
    project.patch("Secret", &secret, json!({"data": kept})).await?;
    bucket.touch().await?;
    bucket.becomes(json!({})).await?;
    ensure!(bucket.opened(garage).await? == *own, "the kept Secret was changed");
    ensure!(own.answers(garage, "GET", "first", "", 200).await? == "hello");
    Ok(())
}

async fn a_deletion_takes_objects_and_key(
    garage: &Garage,
    bucket: Bucket<'_>,
    own: &Opened,
    other: &Opened,
) -> Result<()> {
    // What XML must escape, what it cannot hold, and what a URL would shorten.
    for object in ["%3C%26%20%2B%C3%A9", "a%01/../b", "a/../b"] {
        own.answers(garage, "PUT", object, "odd", 200).await?;
    }
    own.answers(garage, "POST", "unfinished?uploads=", "", 200).await?;
    bucket.becomes(json!({"deletionPolicy": "Delete", "browsers": true, "origins": ["*"]})).await?;
    bucket.delete().await?;
    let (buckets, keys) = (garage.ask("ListBuckets").await?, garage.ask("ListKeys").await?);
    ensure!(buckets[0]["globalAliases"] == json!([other.name]) && buckets[1].is_null(), "{buckets}");
    ensure!(keys[0]["name"] == other.name && keys[1].is_null(), "{keys}");
    ensure!(bucket.project.get("Secret", &bucket.secret()).await.is_err(), "its Secret is still there");
    ensure!(other.answers(garage, "GET", "theirs", "", 200).await? == "kept");
    Ok(())
}

/// A bucket that Garage has lost is made again only after a person's answer.
async fn an_empty_garage_gets_the_key_again(bucket: Bucket<'_>, before: &Opened) -> Result<()> {
    let (garage, project) = (Garage::start()?, bucket.project);
    serve_from(project.platform, Some(&garage)).await?;
    let lost = project.until(KIND, bucket.name, REASON, json!("DataLost")).await?;
    ensure!(lost["status"].to_string().contains("app bucket restore"), "{lost}");
    ensure!(garage.ask("ListBuckets").await? == json!([]), "the bucket was made again unasked");
    let conditions: Vec<_> = serde_json::from_value(lost["status"]["conditions"].clone())?;
    let answer = json!({data_loss::ANSWER: data_loss::find(&conditions).map(data_loss::id)});
    project.patch(KIND, bucket.name, json!({"metadata": {"annotations": answer}})).await?;
    ensure!(bucket.opened(&garage).await? == *before, "the key has changed");
    before.answers(&garage, "PUT", "new", "again", 200).await?;
    let told = async || project.list("Event", "fieldSelector=reason=MadeAgain").await?.pop().context("there is none");
    eventually("an Event says that the bucket is empty", told).await?;
    bucket.delete().await
}
