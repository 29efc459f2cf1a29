//! A bundle of 1 GB is created and pushed, beside `skopeo copy` to and from an OCI archive.
//!
//! The image has eight layers of random bytes. Each push goes to a new registry, so no blob is there before.

#![expect(clippy::disallowed_methods, reason = "a benchmark reads the clock and writes files")]

use std::io::Write as _;
use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context as _, Result};
use bko_registry::{Blob, Descriptor, Digest, IMAGE_MANIFEST, Manifest, Repository};
use bko_testkit::bench::report;
use bko_testkit::executable::executable;
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::{finish, program};
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;

use bko_testkit::bench::report::{Table, each};

const LAYERS: u64 = 8;
const LAYER_SIZE: u64 = 125_000_000;

/// Our arguments and those of skopeo. The image stands in for our own, so that both tools copy the same bytes.
const STEPS: [(&str, [&str; 2]); 2] = [
    (
        "write 1 GB from a registry into an archive",
        [
            "bundle create it.tar --image PREFIX/large:1 --skip-image docker.io/* --registry-ca AUTHORITY",
            "--insecure-policy --tmpdir FOLDER copy docker://PREFIX/large:1 oci-archive:it.tar",
        ],
    ),
    (
        "verify it and push it to another registry",
        [
            "bundle push it.tar --registry PREFIX --registry-ca AUTHORITY",
            "--insecure-policy --tmpdir FOLDER copy oci-archive:it.tar docker://PREFIX/large:1",
        ],
    ),
];

/// Both steps of one tool.
#[derive(Debug, Default)]
struct Turn {
    seconds: Vec<f64>,
    /// The peak of any step.
    mebibytes: f64,
}

#[tokio::main]
async fn main() -> ExitCode {
    report::exit(measure().await)
}

async fn measure() -> Result<()> {
    let (source, mut table) = (Registry::start(Kind::Distribution2)?, Table::new("air_gap"));
    publish(&source, LAYER_SIZE / report::divisor()).await?;
    let side = async |side: usize| turn(side, &source);
    table
        .compare(3, side, |table, [ours, theirs]| {
            let mut row = |work: &str, unit: &str, figure: &dyn Fn(&Turn) -> f64| {
                table.row(work, unit, &each(ours, figure), "skopeo", &each(theirs, figure))
            };
            for (step, (work, _)) in STEPS.iter().enumerate() {
                row(work, "s", &|turn| turn.seconds[step])?;
            }
            row("the peak of memory in these steps", "MiB", &|turn| turn.mebibytes)
        })
        .await?;
    table.print();
    Ok(())
}

fn turn(side: usize, source: &Registry) -> Result<Turn> {
    let tool = if side == 0 { executable()? } else { program("skopeo").get_program().into() }.canonicalize()?;
    let (target, folder) = (Registry::start(Kind::Distribution2)?, tempfile::tempdir()?);
    let mut turn = Turn::default();
    for ((_, lines), registry) in STEPS.iter().zip([source, &target]) {
        let authority = registry.ca().context("the registry has no authority")?.display().to_string();
        let line = lines[side].replace("PREFIX", &registry.prefix()).replace("AUTHORITY", &authority);
        let line = line.replace("FOLDER", &folder.path().display().to_string());
        let mut timed = program("time");
        timed.args(["--format=%M", "--output=peak"]).arg(&tool).args(line.split(' '));
        let begun = Instant::now();
        finish(timed.current_dir(&folder).envs(registry.environment()))?;
        turn.seconds.push(begun.elapsed().as_secs_f64());
        turn.mebibytes = turn.mebibytes.max(peak(folder.path())?);
    }
    Ok(turn)
}

fn peak(folder: &Path) -> Result<f64> {
    Ok(std::fs::read_to_string(folder.join("peak"))?.trim().parse::<f64>()? / 1024.0)
}

/// The layers are gzip streams, which skopeo does not compress again.
async fn publish(registry: &Registry, layer_size: u64) -> Result<()> {
    let (client, repository) = (registry.client(), Repository::under(&registry.prefix(), "large")?);
    let (mut layers, mut contents) = (Vec::new(), Vec::new());
    let mut bytes = vec![0; usize::try_from(layer_size)?];
    for seed in 0..LAYERS {
        fastrand::Rng::with_seed(seed).fill(&mut bytes);
        contents.push(Digest::of(&bytes));
        let mut gzip = GzEncoder::new(Vec::new(), Compression::none());
        gzip.write_all(&bytes)?;
        let compressed = gzip.finish()?;
        let layer = Descriptor::of("application/vnd.oci.image.layer.v1.tar+gzip", &compressed);
        client.put_blob(&repository, &layer, Blob::Bytes(compressed.into())).await?;
        layers.push(layer);
    }
    let architecture = bko_engine::image::native_arch().context("no images exist for this architecture")?;
    let content =
        json!({"architecture": architecture, "os": "linux", "rootfs": {"type": "layers", "diff_ids": contents}});
    let config = Descriptor::of("application/vnd.oci.image.config.v1+json", content.to_string().as_bytes());
    client.put_blob(&repository, &config, Blob::Bytes(content.to_string().into())).await?;
    let image =
        Manifest { media_type: Some(IMAGE_MANIFEST.into()), config: Some(config), layers, ..Manifest::default() };
    client.put_manifest(&repository, Some("1"), IMAGE_MANIFEST, image.to_bytes().into()).await?;
    Ok(())
}
