//! `cluster backup-location`, from one prefix of the test's bucket to another.

use super::*;

pub(crate) async fn backups_move_only_to_a_location_that_passes_its_test(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let site = Site::new(cluster, "moving").await?;
    // From here on the installation has its own key, and so a recovery file.
    site.farm.init(&["--unset", "backup.recipients"]).await?.expect(0);
    site.bko("backup").await?.expect(0);
    site.sh("mkdir -p other/archives/0123abcd && echo x >other/archives/0123abcd/old.tar.zst.age").await?;
    site.s3.upload(site.farm.cluster.tools(), &site.home.path().join("other"), "taken").await?;
    let move_to = |url: &str| format!("backup-location s3://{url} {SHORT_LOCK}");
    let state = async || {
        let secrets = site.sh("kubectl -n bko-backup get secrets -o name").await?;
        anyhow::Ok((site.farm.record().await?, secrets, site.s3.list("").await?))
    };

    let (before, new) = (state().await?, move_to(&format!("{BUCKET}/new")));
    site.bko(&move_to("absent-bucket/new")).await?.expect(1).says("create the bucket");
    site.bko(&move_to(&format!("{BUCKET}/taken"))).await?.expect(5).says("another installation, 0123abcd");
    site.s3.set(Mode::Full);
    site.bko(&new).await?.expect(1).says("cannot write");
    site.s3.set(Mode::Plain);
    assert!(site.bko(&format!("{new} --dry-run")).await?.expect(0).out.contains("has passed the test"));
    assert_eq!(state().await?, before);

    // The second run finds the move done, and only backs up.
    for _ in 0..2 {
        assert!(site.bko(&new).await?.expect(0).out.contains("all data and an archive are verified"));
    }
    site.sh(&format!("grep -qx '# location=s3://{BUCKET}/new' bko-recovery.txt")).await?;
    site.bko(&format!("backups --from s3://{BUCKET}/new --identity bko-recovery.txt")).await?.expect(0);
    assert_eq!(site.good().await?.len(), 1, "the old location keeps its archive");
    site.farm.run("plan", &[]).await?.expect(0);
    site.kept_silent(&BTreeMap::new()).await?;
    end(site).await
}
