//! The digests in the report of a build → its images. The registry is believed, not the report.

use bko_base::printable;

use super::context::{Pass, Step};
use super::{Unavailable, images, stores};
use crate::api::{Build, BuildStatus, BuiltImage, Image, Strategy};
use crate::job::Report;
use crate::validate::Problem;
use crate::{image, project};

/// Why a build that has pushed its images has not succeeded.
pub(super) enum Fault {
    /// The registry cannot be asked now.
    Away(String),
    Failed(Problem),
}

impl Fault {
    fn of(unavailable: Unavailable) -> Self {
        match unavailable {
            Unavailable::Missing(why) => Self::Failed(Problem::new(
                "ImageNotFound",
                format!("cannot find the image that the build pushed: {why}"),
            )),
            Unavailable::Away(why) | Unavailable::RateLimited(why) => Self::Away(why),
        }
    }

    fn about(self, image: &str) -> Self {
        match self {
            Self::Failed(problem) => {
                Self::Failed(Problem::new(problem.reason, format!("{image}: {}", problem.message)))
            }
            away @ Self::Away(_) => away,
        }
    }
}

/// Whether a report has a digest for each image of the build.
pub(super) fn are_reported(build: &Build, report: &Report) -> bool {
    let processes = &build.spec.processes;
    report.images.len() == processes.images.len() && (report.digest.is_some() || processes.skips_app_image)
}

fn checked(pass: &Pass<'_>, answer: Result<Image, Unavailable>) -> Result<Image, Fault> {
    let found = answer.map_err(Fault::of)?;
    image::check(&found, &pass.observed.architectures).map(|()| found).map_err(Fault::Failed)
}

/// Puts all images of a report into the status, or none.
pub(super) fn record(
    pass: &mut Pass<'_>,
    build: &Build,
    report: Report,
    status: &mut BuildStatus,
) -> Step<Result<(), Fault>> {
    let repository = project::repository(pass.config, &pass.id);
    let reference = |digest: &str| format!("{repository}@{}", printable::line(digest, 80));
    let (mut of_app, mut of_processes, mut with_stores) = (None, Vec::new(), Vec::new());
    if let Some(reference) = report.digest.as_deref().map(reference) {
        match checked(pass, images::inspect(pass, &reference, None)?) {
            Ok(found) => of_app = Some(image::with_procfile(found, &report.procfile)),
            Err(fault) => return Ok(Err(fault)),
        }
        with_stores.extend((report.strategy == Some(Strategy::Buildpacks)).then_some(reference));
    }
    let queries = Vec::from_iter(report.images.iter().map(|one| images::query(pass, &reference(&one.digest), None)));
    let answers = images::look_up_all(pass, &queries)?;
    for ((asked, one), answer) in build.spec.processes.images.iter().zip(report.images).zip(answers) {
        let image = match checked(pass, answer) {
            Ok(found) => image::with_procfile(found, &one.procfile),
            Err(fault) => return Ok(Err(fault.about(asked.name()))),
        };
        // The stores in a reused image are those of an earlier build.
        with_stores.extend((one.strategy == Some(Strategy::Buildpacks) && !one.reused).then(|| reference(&one.digest)));
        let processes = asked.processes.clone();
        of_processes.push(BuiltImage {
            processes,
            image,
            strategy: one.strategy,
            inputs: one.inputs,
            reused: one.reused,
        });
    }
    if let Err(unavailable) = stores::keep(pass, &with_stores)? {
        return Ok(Err(Fault::of(unavailable)));
    }
    let image = of_app.or_else(|| of_processes.first().map(|first| first.image.clone()));
    (status.image, status.images) = (image.map(|image| Image { declared: report.declared, ..image }), of_processes);
    Ok(Ok(()))
}
