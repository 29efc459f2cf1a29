//! Images made of this machine's busybox and psql.

use anyhow::Result;
use bko_registry::{Blob, Descriptor, IMAGE_MANIFEST, Manifest, Repository};
use serde_json::json;

use crate::delivery::world::{HOME, World};

const LAYERS: &str = r#"
mkdir -p root/bin root/tmp; chmod 1777 root/tmp
psql=$(ls /usr/lib/postgresql/*/bin/psql | tail -1)
cp "$(command -v busybox)" "$psql" root/bin
for name in sh sleep touch httpd; do ln -sf busybox root/bin/$name; done
cp -L --parents $(ldd "$psql" | grep -o '/[^ ]*\.so[^ ]*') root
tar -cf base.tar --mode=a+rX -C root .
tar -cf example.tar --mode=a+rX -C "$CHECKOUT/examples/package" run.sh
sha256sum base.tar example.tar"#;

/// Pushes `base:1`, which runs as root, `tools:1`, which is like the image of `examples/package`, and `starter:1`, which
/// is like that of `pkg init`.
pub(crate) async fn push(world: &World) -> Result<()> {
    let (client, sums) = (world.registry.client(), world.sh(LAYERS).await?);
    let (example, starter) = ("exec sh /run.sh", "echo writing to a store of type $DK_STORE_TYPE_WAREHOUSE");
    for (name, user, count, script) in
        [("base", "", 1, example), ("tools", "65532", 2, example), ("starter", "65532", 1, starter)]
    {
        let repository: Repository = format!("{}/{name}", world.registry.prefix()).parse()?;
        let mut layers = Vec::new();
        for (hex, file) in sums.lines().filter_map(|line| line.split_once("  ")).take(count) {
            let file = std::path::Path::new(HOME).join(file);
            let layer = Descriptor::new(
                "application/vnd.oci.image.layer.v1.tar",
                format!("sha256:{hex}").parse()?,
                file.metadata()?.len(),
            );
            client.put_blob(&repository, &layer, Blob::File(file)).await?;
            layers.push(layer);
        }
        let config = serde_json::to_vec(&json!({
            "architecture": if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" }, "os": "linux",
            "config": {"User": user, "Env": ["PATH=/bin"], "Cmd": ["sh", "-c", script]},
            "rootfs": {"type": "layers", "diff_ids": layers.iter().map(|layer| &layer.digest).collect::<Vec<_>>()},
        }))?;
        let described = Descriptor::of("application/vnd.oci.image.config.v1+json", &config);
        client.put_blob(&repository, &described, Blob::Bytes(config.into())).await?;
        let manifest = Manifest {
            media_type: Some(IMAGE_MANIFEST.into()),
            config: Some(described),
            layers,
            ..Manifest::default()
        };
        client.put_manifest(&repository, Some("1"), IMAGE_MANIFEST, manifest.to_bytes().into()).await?;
    }
    Ok(())
}
