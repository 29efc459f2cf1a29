//! Finds a release in the signed list, and fetches its executable. `docs/develop/releasing.md` has the list's format.
//!
//! In: an address or a local file, and the pinned keys. Out: a verified list, and a verified executable.
//! IO: HTTP and files, and it runs the new executable's `--version`.

mod choice;
mod error;
mod executable;
mod list;
mod location;
mod signature;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bko_base::error::Problem;
use bko_base::quantity::size;
use bko_engine::{airgap, image};
use semver::Version;

pub(crate) use self::choice::{Choice, Wanted};
pub(crate) use self::error::{Error, ErrorKind};
pub(crate) use self::list::Release;
use self::list::{Archive, List};
use self::location::Location;

const LIST_FILE: &str = "releases.json";
const SIGNATURE_FILE: &str = "releases.json.sig";

const MAX_LIST_BYTES: u64 = 8 << 20;
const MAX_SIGNATURE_BYTES: u64 = 16 << 10;

const LIST_TIMEOUT: Duration = Duration::from_secs(120);
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(3600);

/// A list of releases that a pinned key has signed.
#[derive(Debug)]
pub(crate) struct Releases {
    list: List,
    /// Where the list was read.
    location: Location,
    /// The archive that the user has named, which may have another name than the list gives it.
    given_archive: Option<PathBuf>,
}

impl Releases {
    /// Reads the list in the folder at `address`, which is a URL or an absolute path.
    pub(crate) async fn fetch(address: &str, keys: &[String]) -> Result<Self, Error> {
        Self::read(Location::in_folder(address, LIST_FILE)?, keys).await
    }

    /// Reads the list beside a release's archive, and finds the archive's version by its digest.
    pub(crate) async fn beside_archive(file: &Path, keys: &[String]) -> Result<(Self, Version), Error> {
        let path = file.to_owned();
        let digest = blocking(move || File::open(&path).and_then(executable::sha256)).await?.map_err(|error| {
            let failure =
                ErrorKind::Local.error(format!("cannot read {file:?}: {error}"), "name the .tar.gz file of a release");
            if error.kind() == std::io::ErrorKind::NotFound { failure.not_found() } else { failure }
        })?;
        let releases = Self::read(Location::File(file.with_file_name(LIST_FILE)), keys).await?;
        let has_digest = |release: &&Release| release.archives.values().any(|archive| archive.sha256 == digest);
        let Some(version) = releases.list.releases.iter().find(has_digest).map(|found| found.version.clone()) else {
            return Err(ErrorKind::DamagedArchive.error(
                format!("{file:?} is damaged, or is no archive of the list beside it: its SHA-256 is {digest}"),
                format!("copy the archive, {LIST_FILE} and {SIGNATURE_FILE} again, all from the same release"),
            ));
        };
        Ok((Self { given_archive: Some(file.to_owned()), ..releases }, version))
    }

    /// Reads the list beside a bundle, and finds the version of the bundle's own image. A bundle is not signed, so the
    /// executable comes from that version's archive, which must be in the same folder.
    pub(crate) async fn beside_bundle(file: &Path, keys: &[String]) -> Result<(Self, Version), Error> {
        let releases = Self::read(Location::File(file.with_file_name(LIST_FILE)), keys).await?;
        let path = file.to_owned();
        let bundle = blocking(move || airgap::Archive::open(&path)).await?;
        let bundle = bundle.map_err(|failure| Error { kind: ErrorKind::Local, problem: failure.into_problem() })?;
        let version = bundle.images().iter().find_map(|image| version_of_own_image(&image.name.to_string()));
        let version = version.ok_or_else(|| {
            ErrorKind::Local.error(
                format!("bundle {file:?} has no image of bko-install, so its release is unknown"),
                "also name the release's archive with --from",
            )
        })?;
        Ok((releases, version))
    }

    async fn read(location: Location, keys: &[String]) -> Result<Self, Error> {
        let trust = signature::pinned(keys)?;
        let (mut bytes, mut signatures) = (Vec::new(), Vec::new());
        if !location.copy_to(&mut bytes, MAX_LIST_BYTES, LIST_TIMEOUT).await? {
            return Err(location.missing());
        }
        if bytes.len() as u64 > MAX_LIST_BYTES {
            let message = format!("{location} is larger than the limit of {}", size(MAX_LIST_BYTES));
            return Err(ErrorKind::InvalidList.error(message, "check the value upgrades.releases"));
        }
        // A list without this file has no signature, and is refused like one with a wrong signature.
        location.sibling(SIGNATURE_FILE).copy_to(&mut signatures, MAX_SIGNATURE_BYTES, LIST_TIMEOUT).await?;
        signature::verify(&trust, &bytes, &signatures, &location)?;
        Ok(Self { list: List::parse(&bytes)?, location, given_archive: None })
    }

    /// The release to upgrade this machine to. `None` if there is nothing to do.
    pub(crate) fn choose(&self, wanted: &Wanted<'_>) -> Result<Option<Choice<'_>>, Problem> {
        choice::choose(&self.list.releases, wanted, architecture())
    }

    /// The notes of `release` and of the releases that an upgrade to it skips, newest first and safe to print.
    pub(crate) fn notes(&self, installed: &Version, release: &Release) -> String {
        self.list.notes(installed, &release.version)
    }

    /// The keys that an installation pins when it upgrades from this list. That is how a key is replaced.
    pub(crate) fn keys(&self) -> &[String] {
        &self.list.keys
    }

    /// Writes the release's executable to `target`, whose folder must exist. The file appears only when its archive has
    /// the listed digest and it has answered `--version` with the listed version.
    pub(crate) async fn stage(&self, release: &Release, target: &Path) -> Result<(), Error> {
        let Some(archive) = release.archives.get(architecture()) else {
            return Err(Error { kind: ErrorKind::Local, problem: choice::no_archive(release, architecture()) });
        };
        let folder = target.parent().unwrap_or(target);
        let new_file = || tempfile::tempfile_in(folder).map_err(|error| error::cannot_write(folder, &error));
        let (beside_list, listed) = self.locations(archive);
        let mut file = new_file()?;
        match (download(&beside_list, archive, &mut file).await, listed) {
            (Err(error), Some(listed)) if error.kind == ErrorKind::Unreachable => {
                file = new_file()?;
                download(&listed, archive, &mut file).await?;
            }
            (result, _) => result?,
        }
        executable::install(file, archive, &release.version, target).await
    }

    /// Where to look for an archive first, and where next. The list's folder comes first, because a mirror cannot
    /// change the signed addresses. A local list never leads to the network.
    fn locations(&self, archive: &Archive) -> (Location, Option<Location>) {
        let beside_list = match &self.given_archive {
            Some(file) => Location::File(file.clone()),
            None => self.location.sibling(archive.file_name()),
        };
        let listed = self.location.resolve(&archive.url).filter(|listed| *listed != beside_list);
        (beside_list, listed)
    }
}

async fn download(from: &Location, archive: &Archive, file: &mut File) -> Result<(), Error> {
    if from.copy_to(file, archive.size, ARCHIVE_TIMEOUT).await? { Ok(()) } else { Err(from.missing()) }
}

/// This machine's architecture, as the list names it.
fn architecture() -> &'static str {
    image::native_arch().map_or(std::env::consts::ARCH, |arch| arch.as_str())
}

/// The tag of the platform's own image is the version, a hyphen and the start of the executable's digest.
fn version_of_own_image(name: &str) -> Option<Version> {
    let tag = name.strip_prefix(image::DEFAULT_REPOSITORY)?.strip_prefix(':')?;
    tag.rsplit_once('-')?.0.parse().ok()
}

/// Reads or writes a large file without holding up the caller's other tasks.
async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Error> {
    let finished = tokio::task::spawn_blocking(work).await;
    finished.map_err(|error| ErrorKind::Local.error(format!("cannot read the release: {error}"), "try again"))
}
