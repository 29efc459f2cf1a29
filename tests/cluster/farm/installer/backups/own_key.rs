//! An installation that makes the key of its backups itself, and its recovery file.

use super::*;

const PUBLIC_KEY: &str =
    "kubectl -n bko-backup get secret bko-backup-recipient -o 'jsonpath={.data.recipient}' | base64 -d";

pub(crate) async fn the_recovery_file_alone_restores_an_installation_with_its_own_key(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let site = Site::new(cluster, "own-key").await?;
    let farm = &site.farm;
    site.bko("recovery-file").await?.expect(5).says("your own keys");
    assert!(farm.init(&["--unset=backup.recipients"]).await?.expect(0).out.contains("cluster recovery-file"));
    site.bko("recovery-file --to key.txt").await?.expect(5).says("is not a recovery file");
    site.bko("recovery-file").await?.expect(0);
    let recipient = site.sh("age-keygen -y bko-recovery.txt").await?;
    assert_eq!(site.sh(PUBLIC_KEY).await?, recipient);
    assert_eq!(site.sh("stat -c %a bko-recovery.txt").await?, "600");
    assert!(!site.sh("cat bko-recovery.txt").await?.contains(CREDENTIALS[1].1));

    // The public key follows the kept seed, and the note of the file is no drift.
    site.sh("kubectl -n bko-backup delete secret bko-backup-recipient").await?;
    assert!(!farm.init(&[]).await?.expect(0).out.contains("cluster recovery-file"));
    assert_eq!(site.sh(PUBLIC_KEY).await?, recipient);
    farm.run("plan", &[]).await?.expect(0);

    site.bko("backup").await?.expect(0);
    site.bko("backups --identity bko-recovery.txt").await?.expect(0);
    let keys = farm.secrets().await?;
    site.lose().await?;
    site.bko("restore --recovery-file key.txt --yes").await?.expect(2).says("--identity");
    site.sh(r"{ printf '\xef\xbb\xbf'; sed 's/$/\r/' bko-recovery.txt; } >pasted.txt").await?;
    let restore = format!("restore --recovery-file pasted.txt --map-storage-class standard={OTHER} --yes {SHORT_LOCK}");
    site.bko(&format!("{restore} --take-over")).await?.expect(0);
    site.is_restored(&keys).await?;
    assert_eq!(site.sh(PUBLIC_KEY).await?, recipient);

    let private = site.sh("tail -1 bko-recovery.txt").await?;
    assert!(!site.printed.lock().unwrap().contains(&private));
    site.kept_silent(&keys).await?;
    end(site).await
}
