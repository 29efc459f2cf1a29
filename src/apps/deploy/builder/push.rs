//! The build that pushes its image. IO: that build, repeated while the registry is away.

use std::ffi::OsString;

use bko_apps_core::api::{BuildFailure, Step};
use bko_apps_core::job::Report;

use crate::farm::{Farm, Outage, option, read};
use crate::progress::Progress;
use crate::verdict::PushFault;

/// The flag that runs every step again.
pub(crate) const NO_CACHE: &str = "--no-cache";

/// Builds and pushes, and returns the digest. The steps of a repeated push come from the cache and are not counted.
pub(crate) async fn push(
    farm: &mut Farm<'_>,
    name: &str,
    words: &[OsString],
    report: &mut Report,
) -> Result<String, BuildFailure> {
    let digest = farm.path("digest");
    let own = ["--push".into(), option("--tag", name), option("--digest-file", &digest)];
    let mut words = [&own, words].concat();
    let (mut outage, mut reasons) = (Outage::default(), Vec::new());
    loop {
        let ended = farm.build(&words).await?;
        if outage.failures == 0 {
            count(report, &ended.progress);
        }
        let Err(failure) = ended.result() else { return Ok(read(&digest)?.trim().to_owned()) };
        if reasons.last() != Some(&failure.reason) {
            reasons.clear();
        }
        reasons.push(failure.reason.clone());
        if !PushFault::of(&ended.progress).is_some_and(|fault| fault.should_retry(reasons.len())) {
            return Err(failure);
        }
        words.retain(|word| word != NO_CACHE);
        farm.wait_out(&mut outage, failure).await?;
    }
}

/// Adds the steps that an earlier build has not had. On the time axis they follow its last one.
pub(crate) fn count(report: &mut Report, progress: &Progress) {
    let [steps, counted] = [progress.steps(), progress.counted_steps()].map(|mut steps| {
        steps.retain(|step: &Step| report.steps.iter().all(|earlier| earlier.name != step.name));
        steps
    });
    for step in counted {
        report.total_steps += 1;
        report.cached_steps += u32::from(step.cached);
    }
    let end = report.steps.iter().filter_map(|step| Some(step.start?.saturating_add(step.millis))).max().unwrap_or(0);
    for mut step in steps {
        step.start = step.start.map(|start| start.saturating_add(end));
        report.steps.push(step);
    }
}
