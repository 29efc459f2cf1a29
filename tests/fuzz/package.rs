//! The fuzz target: gives the same bytes to each reader of a package.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Component, Path};

use bko_delivery_core::manifest::{self, Contents, Files, Linted};
use bko_delivery_core::package::layer::{self, Entry, Writer};
use bko_delivery_core::package::{self, Config, Envelope, Package, Stamp, Unpacker};

const ROOT: &str = "{apiVersion: datakit.infoblox.dev/v1alpha1, kind: Transform, spec: {runtime: dbt, image: a},
  metadata: {name: a, version: 1.0.0, annotations: {datakit.infoblox.dev/cell-stores: warehouse}}}";

/// Panics if a reader panics or breaks a promise. Returns the readers that accepted the bytes.
pub(crate) fn check(data: &[u8]) -> Vec<&'static str> {
    // Mutations rarely survive gzip's checksum, so the bytes also count as a plain archive.
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none());
    gzip.write_all(data).unwrap();
    let readers = [
        ("envelope", Envelope::parse(data).is_ok()),
        ("config", Config::parse(data).is_ok()),
        ("layer", unpack(data)),
        ("tar", unpack(&gzip.finish().unwrap())),
        ("manifest", lint(data)),
    ];
    readers.into_iter().filter_map(|(name, accepted)| accepted.then_some(name)).collect()
}

/// Whatever is handed out stays inside the folder, and comes once.
fn unpack(mut data: &[u8]) -> bool {
    let (mut unpacker, mut seen) = (Unpacker::new(Config::default()), BTreeSet::new());
    let read = unpacker.layer(&layer::MANIFESTS, &mut data, &mut |entry, _| {
        let path = Path::new(&entry.path);
        assert!(path.components().all(|step| matches!(step, Component::Normal(_))), "{path:?}");
        assert!(seen.insert(path.to_owned()) && entry.size <= 16 << 20, "{entry:?}");
        Ok(())
    });
    read.is_ok() && unpacker.finish("").is_ok()
}

fn lint(data: &[u8]) -> bool {
    let text = String::from_utf8_lossy(data);
    let kind = ["DataSet", "Connector", "Store"].into_iter().find(|kind| text.contains(kind));
    let mut files = Files::from([("dk.yaml".to_owned(), ROOT.into())]);
    files.insert(kind.map_or("dk.yaml".to_owned(), |kind| format!("{}/a.yaml", kind.to_lowercase())), data.into());
    let _ = Contents::read(&files);
    let report = manifest::lint(&files, &|_| true);
    if report.faults.is_empty() {
        files.remove("store/a.yaml");
        round_trip(&files, report.linted);
    }
    report.faults.is_empty()
}

/// The controller reads exactly what lint accepted.
fn round_trip(files: &Files, Linted { contents, .. }: Linted) {
    let (stamp, mut bytes) = (Stamp::default(), Vec::new());
    let mut writer = Writer::new(&layer::MANIFESTS, &stamp, &mut bytes);
    for (path, content) in files {
        let entry = Entry { path: path.clone(), size: content.len() as u64, executable: false };
        writer.add(&entry, &mut content.as_slice()).unwrap();
    }
    let layers = [writer.finish().unwrap(), Writer::new(&layer::CONTENT, &stamp, &mut Vec::new()).finish().unwrap()];
    let sealed = match package::seal(&contents, None, &stamp, &layers) {
        Err(package::Error::TooLarge { .. }) => return,
        sealed => sealed.unwrap(),
    };
    let Package { transform, datasets, connectors, migrations, .. } =
        Package::read("", Config::parse(&sealed.config).unwrap(), &bytes, None).unwrap();
    assert_eq!(Contents { transform, datasets, connectors, migrations }, contents);
}
