//! Who may write to the backup location. The test sends the heartbeats of the old server.

use std::time::Duration;

use bko_backup::owner::{self, NotOwner, Writer};
use bko_backup::{Addressing, Credentials, Place, S3Settings};

use super::*;

fn root(site: &Site) -> anyhow::Result<Place> {
    let settings = S3Settings {
        endpoint: Some(site.s3.endpoint()),
        region: None,
        ca_bundle: Vec::new(),
        addressing: Addressing::default(),
        credentials: Credentials::new(CREDENTIALS[0].1, CREDENTIALS[1].1),
    };
    Place::s3(&format!("s3://{BUCKET}/site"), settings)
}

pub(crate) async fn two_installations_never_write_to_one_backup(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let site = Site::new(cluster, "owner").await?;
    // The bucket does not take the key in this archive.
    site.sh(r#"kubectl -n bko-backup patch secret s3 -p '{"stringData": {"AWS_SECRET_ACCESS_KEY": "revoked"}}'"#)
        .await?;
    site.bko(&format!("backup --to s3://{BUCKET}/site")).await?.expect(0);
    site.bko(&format!("{} --drill", Site::restore())).await?.expect(5).says("needs an empty cluster");
    site.lose().await?;
    let root = root(&site)?;
    let old = Writer { installation: root.below("archives")?.places().await?.remove(0), drill: false };

    a_running_installation_is_not_replaced(&site, &root, &old).await?;
    a_drill_only_reads(&site).await?;
    site.lose().await?;

    old.send_heartbeat(&root, Duration::from_secs(2)).await?;
    site.bko(&Site::restore()).await?.expect(0).says("stored the key in AWS_ACCESS_KEY_ID");
    assert!(old.require_ownership(&root).await.is_err_and(|error| error.is::<NotOwner>()));
    site.bko("backup").await?.expect(0);

    // Another restore of the same archive replaces this installation in its turn.
    owner::replace(&root, &old.installation, "third").await?;
    let before = site.s3.list("").await?;
    for line in ["backup".to_owned(), format!("backup --to s3://{BUCKET}/site --keep 1")] {
        site.bko(&line).await?.expect(1).says("was replaced by a restore");
    }
    assert_eq!(site.s3.list("").await?, before);
    assert!(site.farm.run("check", &[]).await?.expect(1).out.contains("was replaced by a restore"));
    site.kept_silent(&BTreeMap::new()).await?;
    end(site).await
}

async fn a_running_installation_is_not_replaced(site: &Site, root: &Place, old: &Writer) -> anyhow::Result<()> {
    let (interval, line) = (Duration::from_secs(60), Site::restore());
    old.send_heartbeat(root, interval).await?;
    let running = async {
        while old.send_heartbeat(root, interval).await.is_ok() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    let run = tokio::select! {
        run = site.bko(&line) => run?,
        () = running => anyhow::bail!("the old installation can no longer write"),
    };
    run.expect(5).says("another installation is still writing");
    assert_eq!(site.sh("kubectl get namespace $OPERATOR bko-backup --ignore-not-found -o name").await?, "");
    Ok(())
}

async fn a_drill_only_reads(site: &Site) -> anyhow::Result<()> {
    site.s3.set(Mode::Full);
    site.bko(&Site::restore()).await?.expect(1).says("--drill only reads");
    let before = (site.s3.faults(), site.s3.list("").await?);
    site.bko(&format!("{} --drill", Site::restore())).await?.expect(0);
    let values = site.home.path().join("values.yaml").display().to_string();
    let class = format!("--set=cache.storageClass={OTHER}");
    site.farm.init(&["--reset-values", "--values", &values, &class]).await?.expect(0);

    let operator = &site.farm.names.operator;
    assert_eq!(site.get(operator, "deployment/bko-delivery").await?["spec"]["replicas"], 0);
    assert_eq!(site.get(operator, "cronjob/bko-backup").await?, Value::Null);
    assert!(site.bko("status").await?.expect(0).out.contains("is a restore drill"));
    assert!(site.farm.run("check", &[]).await?.out.contains("is a restore drill"));
    site.bko("backup").await?.expect(1).says("is a restore drill");
    site.bko(&Site::restore()).await?.expect(5).says("cannot become a real installation");
    assert_eq!((site.s3.faults(), site.s3.list("").await?), before);
    site.s3.set(Mode::Plain);
    Ok(())
}
