//! The packages and objects that are measured.

use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use bko_registry::{Blob, Descriptor, IMAGE_MANIFEST, Manifest};
use bko_testkit::Cluster;
use bko_testkit::registries::{Kind, Registry};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use serde_json::{Value, json};
use tokio::time::sleep;

use bko_testkit::delivery::{Delivery, resource};

pub(crate) const CELLS: usize = 10;
pub(crate) const LIMIT: Duration = Duration::from_secs(300);

pub(crate) struct Fleet {
    pub(crate) delivery: Delivery,
    registry: Registry,
}

impl Fleet {
    pub(crate) async fn start(cluster: &Cluster) -> Result<Self> {
        let registry = Registry::start(Kind::Referrers)?;
        let (client, image) = (registry.client(), format!("{}/image", registry.prefix()).parse()?);
        let config: &[u8] = br#"{"architecture":"amd64","os":"linux","config":{"User":"65532"}}"#;
        let described = Descriptor::of("application/vnd.oci.image.config.v1+json", config);
        client.put_blob(&image, &described, Blob::Bytes(config.into())).await?;
        let manifest =
            Manifest { media_type: Some(IMAGE_MANIFEST.into()), config: Some(described), ..Manifest::default() };
        client.put_manifest(&image, Some("1"), IMAGE_MANIFEST, manifest.to_bytes().into()).await?;
        let delivery = Delivery::alone(cluster, json!({"registries": {"http": [registry.host()]}})).await?;
        for cell in 0..CELLS {
            delivery.cell(&format!("c{cell}")).await?;
        }
        Ok(Self { delivery, registry })
    }

    /// Deploys so many packages to every cell, and waits until all are ready.
    pub(crate) async fn fill(&self, packages: usize) -> Result<()> {
        self.push(0..packages, 0).await?;
        let (begun, objects) = (Instant::now(), packages * CELLS);
        stream::iter(0..objects)
            .map(|at| self.deploy(at % CELLS, at / CELLS, 0))
            .buffer_unordered(16)
            .try_collect::<()>()
            .await?;
        while self.metric("phase=\"Ready\"").await? + self.metric("phase=\"Running\"").await? < objects as f64 {
            ensure!(begun.elapsed() < LIMIT, "not every object is ready");
            sleep(Duration::from_secs(1)).await;
        }
        self.settle().await
    }

    /// Pushes version `1.0.PATCH` of these packages.
    pub(crate) async fn push(&self, numbers: Range<usize>, patch: usize) -> Result<()> {
        let push = |number| async move {
            let (folder, spec) =
                (tempfile::tempdir()?, json!({"runtime": "generic-go", "image": "${REGISTRY}/image:1"}));
            let mut manifest = resource("Transform", &format!("p{number}"), spec);
            manifest["metadata"]["version"] = json!(format!("1.0.{patch}"));
            std::fs::write(folder.path().join("dk.yaml"), manifest.to_string())?;
            let (path, prefix, host) =
                (folder.path().display().to_string(), self.registry.prefix(), self.registry.host());
            let pushed =
                self.delivery.bko(&["pkg", "push", &path, "--registry", &prefix, "--plain-http", &host]).await?;
            ensure!(pushed.code == 0, "{pushed:?}");
            Ok(())
        };
        stream::iter(numbers).map(push).buffer_unordered(32).try_collect().await
    }

    fn spec(&self, number: usize, patch: usize) -> Value {
        let package = json!({"name": format!("p{number}"), "version": format!("1.0.{patch}"), "registry": self.registry.prefix()});
        // No Job ever ends here.
        json!({"package": package, "concurrencyPolicy": "Allow"})
    }

    pub(crate) async fn deploy(&self, cell: usize, number: usize, patch: usize) -> Result<()> {
        let mut spec = self.spec(number, patch);
        if cell > 0 {
            spec["schedule"] = json!({"cron": "0 0 29 2 *"});
        }
        self.delivery
            .put(&format!("c{cell}"), &resource("PackageDeployment", &format!("p{number}"), spec))
            .await
            .map(drop)
    }

    /// The sum of the series that hold this text.
    pub(crate) async fn metric(&self, part: &str) -> Result<f64> {
        let text = self.delivery.metrics().await?;
        Ok(text
            .lines()
            .filter(|line| line.contains(part))
            .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
            .sum())
    }

    /// Waits for a second without a reconcile.
    pub(crate) async fn settle(&self) -> Result<()> {
        let (begun, mut before) = (Instant::now(), -1.0);
        while std::mem::replace(&mut before, self.metric("dp_reconciliations_total").await?) != before {
            ensure!(begun.elapsed() < LIMIT, "the server does not come to rest");
            sleep(Duration::from_secs(1)).await;
        }
        Ok(())
    }
}
