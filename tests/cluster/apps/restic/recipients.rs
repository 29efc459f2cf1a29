//! What a recipient can open after it was removed from `backup.recipients`.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_data_core::restic::{self, Kind};
use bko_testkit::s3::S3;
use bko_testkit::{ADDRESS, Cluster};

use super::job;
use super::{NAME, by_the_manual, fails};
use bko_testkit::apps::restic_job::shell;

pub(super) async fn the_password_of_a_removed_recipient_opens_no_later_backup(cluster: Arc<Cluster>) -> Result<()> {
    let s3 = S3::start(cluster.tools(), ADDRESS).await?;
    let mut job = job(&cluster, &s3, Kind::Volume, "recipients").await?;
    job.order.retention_hours = Some(0);
    let leaver =
        shell(&job.root, "echo before > data/file; age-keygen -o leaver.txt; age-keygen -y leaver.txt").await?;
    job.order.place.recipients.push(leaver.trim().into());
    let earlier = "20260228-020000";
    job.back_up(earlier).await?;

    job.order.place.recipients.pop();
    shell(&job.root, "echo after > data/file").await?;
    job.back_up(NAME).await?;
    let stock = by_the_manual(&job, &s3, "restic restore").await?;
    ensure!(shell(&stock, "cat restored/file").await? == "after\n");
    let open = async |backup: &str| {
        let password = format!("RESTIC_PASSWORD=$(age -d -i ../leaver.txt {earlier}.password.age)");
        let repository = format!("$(jq -r .about.repository {backup}.password.age.json)");
        shell(&stock, &format!("{password} restic -r {repository} dump --no-lock latest /data/file")).await
    };
    ensure!(open(earlier).await? == "before\n");
    fails(open(NAME).await, &["wrong password"])?;

    for (backup, wanted) in [(earlier, "before\n"), (NAME, "after\n")] {
        let mut copy = job.beside(backup, 0).await?;
        copy.order.name = Some(backup.into());
        copy.restore().await?;
        ensure!(shell(&copy.root, "cat data/file").await? == wanted, "{backup}");
    }

    job.back_up("20260302-020000").await?;
    let report = job.back_up("20260303-020000").await?;
    ensure!(report.expired == [earlier] && report.warning.is_none(), "{report:?}");
    let left = s3.list(&format!("one/{}{}/", job.order.folder, restic::repository(&job.key))).await?;
    ensure!(left.is_empty(), "the first repository outlives its backups: {:?}", left.keys());
    job.beside("last", 0).await?.restore().await.map(drop)
}
