//! A backup and a restore of an installation with an own component.

use super::*;

const MANIFESTS: &str = "{apiVersion: v1, kind: Secret, metadata: {name: shop}, stringData: {password: from-the-file}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: shop}, data: {size: small}}
";

pub(crate) async fn an_own_component_is_restored_without_its_folder(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let site = Site::new(cluster, "own-backup").await?;
    let (farm, home, guest) = (&site.farm, site.home.path(), &site.guest);
    let component = format!("{{name: shop, path: shop.yaml, runlevel: rc2, namespace: {guest}}}");
    std::fs::write(home.join("mine.yaml"), format!("description: Ours\nextends: dev\ncomponents: [{component}]\n"))?;
    std::fs::write(home.join("shop.yaml"), MANIFESTS)?;
    let mut init = bko_install();
    init.args(["cluster", "init", "--image", IMAGE, "--profile", "mine.yaml"]).args(farm.sets()).current_dir(home);
    Run::of(init.env("KUBECONFIG", farm.cluster.kubeconfig()).kill_on_drop(true).output()).await?.expect(0);

    // An operator changes the Secret. The nightly Job has only its own rights.
    let prepare = r#"rm mine.yaml shop.yaml
        kubectl -n $GUEST patch secret shop -p '{"stringData": {"password": "rotated", "added": "later"}}' >/dev/null
        kubectl -n $OPERATOR create token bko-backup"#;
    kubeconfig_with_token(&farm.cluster, &site.sh(prepare).await?, &home.join("job"))?;
    site.bko("backup --nightly --kubeconfig job").await?.expect(0);

    site.lose().await?;
    let drill = format!("{} --drill", Site::restore());
    site.bko(&format!("{drill} --with-component other")).await?.expect(2).says("no own component \"other\"");
    let plan = site.bko(&format!("{drill} --with-component shop --dry-run")).await?.expect(0).out;
    assert!(plan.contains("with their real credentials: shop") && !plan.contains("leaves out"), "{plan}");
    let plan = site.bko(&drill).await?.expect(0).out;
    assert!(plan.contains("leaves out these own components: shop;"), "{plan}");
    assert_eq!(
        [site.get(guest, "secret/shop").await?, site.get(guest, "configmap/shop").await?],
        [Value::Null, Value::Null]
    );
    site.lose().await?;

    site.bko(&format!("{} --take-over", Site::restore())).await?.expect(0);
    let data = json!({"password": STANDARD.encode("rotated"), "added": STANDARD.encode("later")});
    assert_eq!(site.get(guest, "secret/shop").await?["data"], data);
    assert_eq!(site.get(guest, "configmap/shop").await?["data"]["size"], "small");
    site.bko("status").await?.expect(0);
    end(site).await
}
