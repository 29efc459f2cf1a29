//! `cluster backup`: plan, write, read back, prune, and note how it went.
#![expect(clippy::disallowed_methods, reason = "a backup is named after its time")]

mod changes;
pub mod expiry;
mod fingerprint;
mod trim;
mod watch;
mod write;
mod written;

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use bko_backup::{Keep, Recipient, S3Flags, SUFFIX, name_at};
use bko_base::error::{Code, Failure, refused, usage};
use bko_base::object::Live;
use bko_engine::cli::{Global, OutputArgs, connect, report};
use jiff::Timestamp;
use kube::Client;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use self::write::{Kind, Target};
use self::written::Written;
use crate::contract::Contributor;
use crate::failpoint::Countdown;
use crate::flags::InstallationArgs;
use crate::installation::{self, Found, Installation};
use crate::layout::{Manifest, Planned};
use crate::note::{JOURNAL, OUTCOME, PLACE};
use crate::outcome::{Attempt, Noted};
use crate::shelf::{self, Shelved};
use crate::summary::Summary;
use crate::{api, keys, ownership};

/// Write an archive.
#[derive(Debug, clap::Args)]
pub struct BackupArgs {
    /// A file that ends with .age, or a location such as s3://BUCKET/PREFIX or FOLDER/ [default: the installation's backup location]
    #[arg(long, value_name = "FILE|LOCATION")]
    to: Option<String>,
    /// The age public key to encrypt to; may be repeated [default: the keys in backup.recipients, else the installation's own]
    // A parser of clap would quote a private key that was given by mistake.
    #[arg(long, value_name = "KEY")]
    recipient: Vec<String>,
    /// How many of this installation's archives to keep in the location, such as 14 or 7d,4w,6m [default: backup.keep
    /// in the installation's own location, all elsewhere]
    #[arg(long, value_name = "RULE")]
    keep: Option<Keep>,
    /// Back up this state folder of `up`, instead of a cluster
    #[arg(long, value_name = "DIR", requires_all = ["to", "recipient"], conflicts_with_all = ["namespace", "profile"])]
    state_dir: Option<PathBuf>,
    #[command(flatten)]
    installation: InstallationArgs,
    #[command(flatten)]
    s3: S3Flags,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    /// Run with the permissions of the nightly Job
    #[arg(long, hide = true)]
    nightly: bool,
    /// Keep running, and save each change to the installation
    #[arg(long, hide = true, requires = "namespace", conflicts_with_all = ["to", "keep", "recipient"])]
    watch: bool,
    /// Stop after the first check for changes
    #[arg(long, hide = true, requires = "watch")]
    once: bool,
    /// Kill the process at this point of its work
    #[arg(long, hide = true, value_name = "N")]
    stop_at: Option<usize>,
}

impl BackupArgs {
    /// The arguments of a plain `cluster backup`, for a verb that has one as a step.
    pub(crate) fn for_own_place(installation: InstallationArgs, output: OutputArgs) -> Self {
        Self {
            to: None,
            recipient: Vec::new(),
            keep: None,
            state_dir: None,
            installation,
            s3: S3Flags::default(),
            output,
            nightly: false,
            watch: false,
            once: false,
            stop_at: None,
        }
    }
}

/// One run.
struct Backup<'a> {
    args: &'a BackupArgs,
    contributors: &'a [Contributor],
    global: &'a Global,
    started: Timestamp,
    countdown: Countdown,
}

pub(crate) async fn run(args: &BackupArgs, contributors: &[Contributor], global: &Global) -> Result<(), Failure> {
    let countdown = Countdown::new(args.stop_at);
    let backup = Backup { args, contributors, global, started: Timestamp::now(), countdown };
    if args.watch {
        return backup.watch().await;
    }
    let written = match &args.state_dir {
        Some(folder) => {
            crate::flags::require_linux()?;
            backup.of_folder(folder).await?
        }
        // Exit code 4 ends the nightly Job, which should try again after an outage.
        None if args.nightly => backup.noted().await.map_err(api::explained).map_err(|failure| match failure.code {
            Code::NotReady => Failure { code: Code::Failed, ..failure },
            _ => failure,
        })?,
        None => backup.noted().await?,
    };
    written.print(args.output.output, global)?;
    let Some(error) = written.error() else { return Ok(()) };
    // Only on standard error, so that the output of --json stays one document.
    report::complain(&format!(
        "error: {error}\n\nhint: the archive contains everything else; fix the cause and back up again"
    ));
    // The nightly Job is not retried after this code, since each attempt would store another archive.
    Err(Failure::silent(if args.nightly { Code::NotReady } else { Code::Failed }))
}

impl Backup<'_> {
    /// Only a backup to the installation's place is noted, so that one to a file hides no failure of the nightly Job.
    async fn noted(&self) -> Result<Written, Failure> {
        let client = connect::connect(self.global).await?;
        let found = installation::expect(&client, self.global, self.args.installation.namespace.as_deref()).await?;
        if self.args.to.is_some() {
            return self.of_cluster(&client, &found).await;
        }
        let namespace = &found.namespace;
        let owner = api::get(&client, &PLACE.path(namespace)).await?.ok_or_else(|| shelf::no_place("--to"))?;
        let place = PLACE.read(&client, namespace).await?.ok_or_else(|| shelf::no_place("--to"))?;
        let mut note = Noted::read(&client, namespace, &place).await?;
        note.outcome.last = Some(Attempt { started: self.started, finished: None, error: None });
        OUTCOME.write(&client, namespace, &note, Some(&owner)).await?;
        self.countdown.tick();
        let result = self.of_cluster(&client, &found).await.map_err(api::explained);
        let error = match &result {
            Ok(written) => written.error(),
            Err(failure) => failure.error.as_ref().map(bko_base::error::one_line),
        };
        let error = error.map(|error| bko_base::printable::line(&error, 1000));
        let outcome = &mut note.outcome;
        outcome.last = Some(Attempt { started: self.started, finished: Some(Timestamp::now()), error });
        if let Ok(written) = &result {
            if written.failed.is_empty() {
                outcome.last_success = Some(self.started);
            }
            outcome.not_held.clone_from(&written.not_held);
            outcome.missed.clone_from(&written.missed);
            outcome.archives.clone_from(&written.archives);
            note.set_warning(written.warning.clone());
        }
        let noted = OUTCOME.write(&client, namespace, &note, Some(&owner)).await;
        let written = result?;
        noted.with_context(|| {
            format!("{} is a valid backup, but the result could not be recorded in the cluster", written.location)
        })?;
        Ok(written)
    }

    async fn of_cluster(&self, client: &Client, found: &Found) -> Result<Written, Failure> {
        if JOURNAL.read::<Value>(client, &found.namespace).await?.is_some() {
            return Err(refused(
                "a restore has not finished, so an archive would contain only a part of the installation",
            )
            .hint("run `bko-install cluster restore` again, or abandon the restore with --abandon"));
        }
        let installation = self.render(client, found)?;
        let recipients = self.recipients_of(&installation).await?;
        let Some(to) = &self.args.to else { return self.in_own_place(&installation, found, recipients).await };
        let target = self.target(to, &found.id, recipients)?;
        let own = installation.text("backup.url");
        if installation.rendered.families.contains("backup") && Path::new(to).starts_with(own) {
            ownership::require(client, &found.id, &self.args.s3.place(own)?).await?;
        }
        self.write_elsewhere(&target, self.plan(&installation, found, target.kind).await?).await
    }

    fn render(&self, client: &Client, found: &Found) -> Result<Installation, Failure> {
        let settings = &found.record.run.settings;
        let flags = self.args.installation.bundle();
        let mut installation = Installation::render(client, self.global, &flags, settings, found.stored.as_ref())?;
        installation.is_nightly = self.args.nightly;
        installation.is_saved_elsewhere = self.args.to.is_some();
        Ok(installation)
    }

    async fn in_own_place(
        &self,
        installation: &Installation,
        found: &Found,
        recipients: Vec<Recipient>,
    ) -> Result<Written, Failure> {
        let place = installation.place().await?.ok_or_else(|| shelf::no_place("--to"))?;
        let last = installation.values.get("backup.keep").and_then(Value::as_u64).unwrap_or(u64::MAX);
        let keep = self.args.keep.unwrap_or(Keep { last: usize::try_from(last)?, ..Keep::NEWEST });
        ownership::require(&installation.client, &found.id, &place).await?;
        if let Err(error) = trim::before_archive(&shelf::of(&place, &found.id)?).await {
            let cause = bko_base::error::one_line(&error);
            report::message(self.global, &format!("warning: cannot make space for the archive: {cause}"));
        }

        // An archive without a fingerprint only costs one more save.
        let state = fingerprint::read(installation, found, self.contributors, &recipients).await.ok();
        let planned = self.plan(installation, found, Kind::Archive).await?;
        let fingerprint = self.confirm(state, installation, found, &recipients).await;
        let (own, name) = (shelf::of(&place, &found.id)?, name_at(self.started, SUFFIX));
        let target = Target { place: own, name, created: self.started, recipients, kind: Kind::Archive };
        let mut written = self.write(&target, planned, Summary { fingerprint, ..Summary::default() }).await?;

        ownership::require(&installation.client, &found.id, &place).await?;
        self.prune(&target.place, Some(keep), &mut written).await;
        written.archives = shelf::list(&place).await?.iter().take(500).map(Shelved::listed).collect();
        written.warning = place.versions_warning().await;
        Ok(written)
    }

    async fn write_elsewhere(&self, target: &Target, planned: Planned<'_>) -> Result<Written, Failure> {
        let mut written = self.write(target, planned, Summary::default()).await?;
        self.prune(&target.place, self.args.keep, &mut written).await;
        Ok(written)
    }

    /// The fingerprint from before a plan, if it is still the same. Otherwise the plan may hold a mix of two states.
    async fn confirm(
        &self,
        before: Option<String>,
        installation: &Installation,
        found: &Found,
        recipients: &[Recipient],
    ) -> Option<String> {
        let after = fingerprint::read(installation, found, self.contributors, recipients).await.ok()?;
        before.filter(|before| *before == after)
    }

    async fn plan<'a>(
        &self,
        installation: &'a Installation,
        found: &Found,
        kind: Kind,
    ) -> Result<Planned<'a>, Failure> {
        let mut manifest = Manifest { is_save: kind == Kind::Save, ..Manifest::default() };
        let mut families = Vec::new();
        for contributor in self.contributors.iter().filter(|it| installation.rendered.families.contains(it.family)) {
            let save = contributor.save_changes.filter(|_| manifest.is_save).unwrap_or(contributor.save);
            let saved = save(installation).await;
            let mut saved = saved.with_context(|| format!("cannot save the family {}", contributor.family))?;
            saved.objects.retain(|saved| !Live(&saved.object).is_terminating());
            manifest.add_gaps(contributor.family, &saved);
            families.push((contributor.family, saved));
        }
        let objects: Vec<_> = families.iter().flat_map(|(_, saved)| &saved.objects).collect();
        let keys = keys::collect(installation, &found.record, &objects).await?;
        let missed = keys::missed_own(&installation.rendered, &keys);
        manifest.not_held.extend(missed.iter().cloned());
        manifest.missed.extend(missed);
        let mut record = found.record.clone();
        record.inventory.clear();
        let profile = match &found.stored {
            Some(stored) => Some(stored.text.clone()),
            None => bko_engine::cli::bundle::profile_text(&installation.rendered.profile)?,
        };
        let (namespaces, place) = (installation.namespaces(), installation.text("backup.url").to_owned());
        Ok(Planned {
            manifest: Manifest {
                record: Some(record),
                namespaces,
                place,
                installation: Some(found.id.clone()),
                ..manifest
            },
            profile: profile.map(String::into_bytes),
            keys,
            families,
        })
    }

    async fn of_folder(&self, folder: &Path) -> Result<Written, Failure> {
        let whole = folder.canonicalize().with_context(|| format!("cannot find the state folder {folder:?}"))?;
        let host = Sha256::digest(format!("{:?} {whole:?}", rustix::system::uname().nodename()));
        let to = self.args.to.as_deref().unwrap_or_default();
        let target = self.target(to, &hex::encode(&host[..4]), self.recipients(Vec::new())?)?;
        let mut families = Vec::new();
        for (family, state) in self.contributors.iter().filter_map(|it| Some((it.family, it.state_dir?))) {
            families.push((family, (state.save)(folder).await?));
        }
        let planned = Planned { manifest: Manifest::default(), profile: None, keys: Vec::new(), families };
        self.write_elsewhere(&target, planned).await
    }

    async fn recipients_of(&self, installation: &Installation) -> Result<Vec<Recipient>, Failure> {
        self.recipients(if self.args.recipient.is_empty() { installation.recipients().await? } else { Vec::new() })
    }

    /// The keys of `--recipient`, after the `configured` ones.
    fn recipients(&self, configured: Vec<Recipient>) -> Result<Vec<Recipient>, Failure> {
        let given = Recipient::parse_list(&self.args.recipient.join("\n"));
        let recipients = [configured, given.map_err(|error| Failure::new(Code::Usage, error))?].concat();
        if recipients.is_empty() {
            return Err(usage("there is no key to encrypt the archive to").hint(
                "create a key with `age-keygen -o key.txt`, and pass the public key that it prints as --recipient",
            ));
        }
        Ok(recipients)
    }

    /// What `--to` means.
    fn target(&self, to: &str, id: &str, recipients: Vec<Recipient>) -> Result<Target, Failure> {
        let BackupArgs { s3, keep, .. } = self.args;
        if to.ends_with(".age") {
            if keep.is_some() {
                return Err(usage(format!("--keep needs a backup location, but {to:?} is a single archive")));
            }
            let (place, name) = s3.object(to)?;
            return Ok(Target { place, name, created: self.started, recipients, kind: Kind::File });
        }
        if !to.contains("://") && !to.ends_with('/') && !Path::new(to).is_dir() {
            let error = format!("{to:?} is neither an archive nor a folder");
            return Err(usage(error).hint(format!("end an archive's name with {SUFFIX}, and a new folder's with /")));
        }
        Ok(Target {
            place: shelf::of(&s3.place(to)?, id)?,
            name: name_at(self.started, SUFFIX),
            created: self.started,
            recipients,
            kind: Kind::Archive,
        })
    }
}
