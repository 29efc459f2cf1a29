//! Everything before an upgrade's first change: choosing the release, downloading it, its plan, and the question.
//!
//! IO: the list of releases, the API server, the private folder and the terminal.

use std::ffi::OsString;
use std::io::{IsTerminal as _, stdin};
use std::time::Duration;

use bko_backup_cluster::{Installation, InstallationArgs};
use bko_base::VERSION;
use bko_base::error::{Problem, failed, refused, usage};
use bko_base::names::OPERATOR_NAMESPACE;
use bko_base::printable::printable;
use bko_core::profile::{Source, Values};
use bko_core::upgrade::{Automatic, Event, Installed, Journal, KEYS, Kind, Settings, State};
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::{Output, report};
use bko_engine::commands::cluster::{WhereArgs, current};
use semver::Version;

use super::folder::{Folder, InitFlags};
use super::outcome::{Idle, Outcome, event};
use super::release::{self, Choice, ErrorKind, Release, Releases, Wanted};
use super::summary::summary;
use super::{Run, drive, nothing_installed, now, working};

/// A release that this run may install.
struct Candidate<'a> {
    installation: &'a Installation,
    settings: &'a Settings,
    releases: &'a Releases,
    release: &'a Release,
}

pub(super) async fn begin(run: &Run<'_>) -> Result<Outcome, Failure> {
    let (args, place) = (run.args, InstallationArgs::in_namespace(Some(run.namespace.clone())));
    let found = Installation::installed(&run.client, run.global, &place).await?;
    let (installation, _) = found.ok_or_else(nothing_installed)?;
    let settings = Settings::of(&installation.values).map_err(failed)?;
    if args.unattended && (settings.automatic == Automatic::Off || installation.is_drill()) {
        return Ok(Outcome::idle(Idle::Off, "unattended upgrades are off"));
    }
    // An unattended run reports a new release even if it cannot install it.
    if !args.unattended
        && let Err(obstacle) = upgradable(run, &installation.values).await?
    {
        return run.stop(blocked("", &obstacle)).await;
    }
    let (releases, named) = match find(run, &settings).await {
        Ok(found) => found,
        Err(error) => return refuse_release(run, "", error).await,
    };
    let (installed, state) = (VERSION.parse::<Version>()?, run.store.load().await?);
    let any = Wanted {
        installed: &installed,
        named: named.as_ref(),
        patches_only: false,
        min_age: Duration::ZERO,
        failed: &state.failed,
        now: now(),
    };
    let allowed = Wanted { patches_only: settings.automatic == Automatic::Patch, min_age: settings.min_age, ..any };
    if args.unattended {
        announce(run, &releases, &any).await?;
    }
    let Choice { release, goal } = match releases.choose(if args.unattended { &allowed } else { &any }) {
        Ok(Some(choice)) => choice,
        Ok(None) => return Ok(nothing_chosen(&releases, &any)),
        Err(problem) => return Ok(run.stop(blocked("", &problem)).await?.caused_by(&problem)),
    };
    if let Some(why) = reason_to_wait(&settings, &state, release).filter(|_| args.unattended) {
        return Ok(Outcome::waiting(&release.version.to_string(), why));
    }
    if let Some(goal) = goal {
        run.say(&format!("{goal} needs {} first, so upgrade once more afterwards", release.version));
    }
    let candidate = Candidate { installation: &installation, settings: &settings, releases: &releases, release };
    run.exclusively(async |folder| candidate.install(run, folder).await).await
}

/// The verified list, and the version that the command line names.
async fn find(run: &Run<'_>, settings: &Settings) -> Result<(Releases, Option<Version>), release::Error> {
    let (releases, version) = match (&run.args.from, &run.args.bundle) {
        (Some(archive), _) => Releases::beside_archive(archive, &settings.keys).await?,
        (None, Some(bundle)) => Releases::beside_bundle(bundle, &settings.keys).await?,
        (None, None) => {
            return Ok((Releases::fetch(&settings.releases, &settings.keys).await?, run.args.release.clone()));
        }
    };
    Ok((releases, Some(version)))
}

/// Records the newest release, whatever the owner's rules allow.
async fn announce(run: &Run<'_>, releases: &Releases, any: &Wanted<'_>) -> anyhow::Result<()> {
    let news = releases.choose(any).ok().flatten().map(|choice| {
        let version = choice.goal.unwrap_or(&choice.release.version).to_string();
        let message = format!("release {version} is available, and {VERSION} is installed");
        event(
            Kind::Available,
            &version,
            &message,
            Some("`bko-install cluster upgrade --check` shows its notes and plan"),
        )
    });
    let announced = run.store.update(|state| {
        state.unreachable_since = None;
        news.iter().for_each(|news| state.record(news.clone()));
    });
    announced.await
}

fn nothing_chosen(releases: &Releases, any: &Wanted<'_>) -> Outcome {
    let Ok(Some(Choice { release, .. })) = releases.choose(&Wanted { failed: &[], ..*any }) else {
        return Outcome::idle(Idle::UpToDate, &format!("{VERSION} is installed, and there is nothing to do"));
    };
    let version = release.version.to_string();
    let why = match any.failed.contains(&version) {
        true => format!("it has failed before; `bko-install cluster upgrade {version}` tries it again"),
        false => "upgrades.automatic or upgrades.minAge does not allow it".to_owned(),
    };
    Outcome::waiting(&version, &why)
}

fn reason_to_wait(settings: &Settings, state: &State, release: &Release) -> Option<&'static str> {
    if settings.automatic == Automatic::Notify {
        Some("upgrades.automatic is notify")
    } else if !settings.window.contains(now()) {
        Some("it is outside upgrades.window")
    } else {
        state.is_postponed(&release.version.to_string(), now()).then_some("its last attempt was only hours ago")
    }
}

/// The revision to return to, or why `cluster upgrade` cannot upgrade this installation.
async fn upgradable(run: &Run<'_>, values: &Values) -> Result<Result<Installed, Problem>, Failure> {
    let refusal = |message: &str, hint: &str| Ok(Err(refused(message).hint(hint).into_problem()));
    let place = WhereArgs { namespace: Some(run.namespace.clone()) };
    let found = Box::pin(current(&run.cluster(), run.global, &place)).await?.ok_or_else(nothing_installed)?;
    if found.is_export {
        let hint =
            "run `bko-install export` with the new executable, and commit the result; see docs/operate/gitops.md";
        return refusal("an export is installed, so its repository decides which version runs", hint);
    }
    let installed = Installed::of(&found.record);
    if installed.version != VERSION {
        let message = format!("this executable is {VERSION}, but {} is installed", installed.version);
        return refusal(
            &message,
            "use the executable of the installed version, or run `bko-install cluster init` with the later one",
        );
    }
    if !installed.is_complete {
        let hint = "finish it with `bko-install cluster init`, or undo it with `bko-install cluster rollback`";
        return refusal("the installer's last run has not succeeded, so there is no good state to return to", hint);
    }
    let names_image = |flag: &String| matches!(flag.split('=').next(), Some("--image" | "--push-image" | "--registry"));
    let is_own_image = values.image_source() == Some(&Source::Executable);
    if !is_own_image && !run.args.init_flags.iter().any(names_image) {
        let hint = if run.args.bundle.is_some() {
            "name the registry for the bundle's images at the end of the command: `-- --registry HOST`"
        } else {
            "run `bko-install cluster upgrade -- --push-image REPOSITORY`, which later upgrades remember, or name the \
             release's image with `-- --image REF`"
        };
        return refusal("the installation names its own image, which the release cannot supply", hint);
    }
    Ok(Ok(installed))
}

fn blocked(version: &str, problem: &Problem) -> Event {
    event(Kind::Blocked, version, &format!("cannot upgrade: {}", problem.error), problem.hint.as_deref())
}

/// `version` is empty if the list itself was refused.
async fn refuse_release(run: &Run<'_>, version: &str, error: release::Error) -> Result<Outcome, Failure> {
    let kind = match error.kind {
        ErrorKind::WrongSignature | ErrorKind::DamagedArchive => Kind::Untrusted,
        ErrorKind::DoesNotStart => Kind::Failed,
        ErrorKind::Unreachable if version.is_empty() => Kind::Unreachable,
        ErrorKind::Unreachable | ErrorKind::InvalidList | ErrorKind::Local => Kind::Blocked,
    };
    let message = match run.args.check {
        true => error.problem.error.clone(),
        false => format!("{VERSION} still runs, and was not upgraded: {}", error.problem.error),
    };
    Ok(run.stop(event(kind, version, &message, error.problem.hint.as_deref())).await?.caused_by(&error.problem))
}

/// Prints the notes or the plan. In JSON, standard output has only the result.
fn show(run: &Run<'_>, text: &str) {
    match run.args.output.output {
        Output::Text if !run.global.quiet => drop(report::print(&printable(text))),
        _ => run.say(text),
    }
}

impl Candidate<'_> {
    async fn install(&self, run: &Run<'_>, folder: &Folder) -> Result<Outcome, Failure> {
        let (args, version) = (run.args, self.release.version.to_string());
        // Another run may have begun, or ended, before this one got the locks.
        let state = run.store.load().await?;
        if state.running.is_some() {
            return Err(refused("another upgrade has not finished").hint("run this command again to end it"));
        }
        let installed = match upgradable(run, &self.installation.values).await? {
            Ok(installed) => installed,
            Err(obstacle) => return run.stop(blocked(&version, &obstacle)).await,
        };
        if !args.check && !args.skip_backup && !self.installation.rendered.families.contains("backup") {
            let hint = "choose one with `bko-install cluster backup-location`, or pass --skip-backup";
            let obstacle = refused("the installation has no backup location").hint(hint);
            return run.stop(blocked(&version, &obstacle.into_problem())).await;
        }
        run.say(&format!("fetching release {version}"));
        if let Err(error) = self.releases.stage(self.release, &folder.release()).await {
            return refuse_release(run, &version, error).await;
        }
        let flags = self.init_flags(run)?;
        let obstacle = review_plan(run, folder, &flags, &version).await;
        show(run, &self.releases.notes(&VERSION.parse::<Version>()?, self.release));
        if let Some(obstacle) = obstacle {
            return run.stop(obstacle).await;
        }
        let failure = earlier_failure(&state, &version);
        if args.check {
            let command = format!("`bko-install cluster upgrade{}`", named(run, &version));
            let message = match failure {
                Some(failure) => format!("{failure}; {command} tries it again"),
                None => format!("{command} upgrades from {VERSION} to {version}"),
            };
            return Ok(event(Kind::Available, &version, &message, None).into());
        }
        if let Some(failure) = failure {
            run.say(&failure);
        }
        if args.unattended {
            working::wait_for_pods(run).await;
        } else if !args.yes {
            confirm(&version).await?;
        }
        folder.save_flags(&flags)?;
        let mut journal = Journal::new(&installed, &version, &folder.release_sha256()?, now());
        (journal.skips_verify, journal.skips_backup) = (args.skip_verify, args.skip_backup);
        working::note(run, self.installation, &mut journal).await?;
        // Written before any decision, so that even an upgrade which ends at once has its event.
        run.store.update(|state| state.running = Some(journal.clone())).await?;
        drive::drive(run, folder, journal).await
    }

    fn init_flags(&self, run: &Run<'_>) -> Result<InitFlags, Failure> {
        let mut flags: Vec<OsString> = Vec::new();
        if run.args.namespace.is_some() && run.namespace != OPERATOR_NAMESPACE {
            flags.push(format!("--set=namespaces.operator={}", run.namespace).into());
        }
        // The signed list says which keys are pinned from now on. That is how a key is replaced.
        if self.releases.keys() != self.settings.keys.as_slice() {
            flags.push(format!("--set={KEYS}={}", serde_json::to_string(self.releases.keys())?).into());
        }
        if let Some(bundle) = &run.args.bundle {
            flags.extend([OsString::from("--bundle"), bundle.into()]);
        }
        flags.extend(run.args.init_flags.iter().map(OsString::from));
        Ok(InitFlags { flags, directory: std::env::current_dir().unwrap_or_default() })
    }
}

/// Says that this release has failed before, and why if its event is still kept.
fn earlier_failure(state: &State, version: &str) -> Option<String> {
    let last =
        state.events.iter().rfind(|it| it.version == version && matches!(it.kind, Kind::Failed | Kind::RollbackFailed));
    match last {
        Some(last) => Some(format!("release {version} has failed before ({})", last.message)),
        None => state.failed.iter().any(|it| it == version).then(|| format!("release {version} has failed before")),
    }
}

/// Shows the release's own plan. Returns what keeps it from being carried out.
async fn review_plan(run: &Run<'_>, folder: &Folder, flags: &InitFlags, version: &str) -> Option<Event> {
    if !run.args.unattended {
        let whole = run.install_verb(&folder.release(), &["plan"], flags).await.stdout;
        let text = if run.global.verbose > 0 { whole } else { summary(&whole) };
        show(run, &text);
    }
    let plan = run.install_verb(&folder.release(), &["plan", "--json"], flags).await;
    let (result, command) = (plan.result(), format!("bko-install cluster upgrade{}", named(run, version)));
    if plan.code == Some(0) || plan.has_code(Code::ChangesPending) {
        let losses = Vec::from_iter(result["needsConsent"].as_array()?.iter().filter_map(|loss| loss.as_str()));
        let message = format!("the upgrade to {version} needs consent: {}", losses.join("; "));
        let hint = format!("review the plan, and run `{command} -- --confirm-prune`");
        let has_consent = losses.is_empty() || run.args.init_flags.iter().any(|flag| flag == "--confirm-prune");
        return (!has_consent).then(|| event(Kind::NeedsConsent, version, &message, Some(&hint)));
    }
    let (kind, what) = match plan.code {
        None if !plan.is_interrupted => (Kind::Failed, "failed, because its `cluster plan` crashed"),
        _ if plan.has_code(Code::Refused) || plan.has_code(Code::Usage) => (Kind::NeedsConsent, "needs a decision"),
        _ => (Kind::Blocked, "cannot be planned"),
    };
    let advice = result["hint"].as_str().map(|hint| format!("{hint}; ")).unwrap_or_default();
    let hint = format!("{advice}flags of `cluster init` go at the end: `{command} -- FLAGS`");
    Some(event(kind, version, &format!("the upgrade to {version} {what}: {}", plan.error()), Some(&hint)))
}

/// The arguments that choose this release again, each after a space.
fn named(run: &Run<'_>, version: &str) -> String {
    let files = [("--from", &run.args.from), ("--bundle", &run.args.bundle)];
    let given = String::from_iter(files.into_iter().filter_map(|(flag, file)| {
        Some(format!(" {flag} {}", bko_base::shell::quote(&file.as_ref()?.to_string_lossy())))
    }));
    if given.is_empty() { format!(" {version}") } else { given }
}

async fn confirm(version: &str) -> Result<(), Failure> {
    if !stdin().is_terminal() {
        return Err(usage("there is no terminal to ask on").hint("pass --yes to upgrade, or --check to only look"));
    }
    report::complain(&format!("Upgrade from {VERSION} to {version}? Type yes or no:"));
    let answer = tokio::task::spawn_blocking(|| stdin().lines().next().transpose()).await??;
    match answer.unwrap_or_default().trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(refused("nothing was changed")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_failure_is_named_with_its_cause() {
        let mut state = State::default();
        state.mark_failed("0.3.4");
        assert_eq!(earlier_failure(&state, "0.3.4").unwrap(), "release 0.3.4 has failed before");
        state.record(event(Kind::Failed, "0.3.4", "no pod", None));
        assert_eq!(earlier_failure(&state, "0.3.4").unwrap(), "release 0.3.4 has failed before (no pod)");
        assert_eq!(earlier_failure(&state, "0.3.5"), None);
    }
}
