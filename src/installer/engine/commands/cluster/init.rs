//! `bko-install cluster init`.

use std::time::Duration;

use bko_core::entry_point::Record;
use bko_core::plan::{Counts, ReleaseValues};
use bko_core::profile::Values;
use clap::Args;
use serde::Serialize;
use serde_json::{Map, Value};

use super::consents::Consents;
use super::dns::DnsArgs;
use super::image::ImageArgs;
use super::image::bundled::AirGap;
use super::options::{AllowArgs, ChoiceArgs, options};
use super::{LIVE, RunArgs, WaitArgs, bundle, told};
use crate::cli::bundle::{BundleArgs, Recorded};
use crate::cli::exit::{Code, Failure};
use crate::cli::platform::NextSteps;
use crate::cli::{Global, Output, block_on, report, session};
use crate::cluster::{Cluster, Event, Reporter};
use crate::install::phases::Wait;
use crate::install::{self, Failpoint, Installation, Options};

/// Install or upgrade.
#[derive(Clone, Debug, Args)]
#[command(after_long_help = LIVE)]
pub struct InitArgs {
    /// Which bundle.
    #[command(flatten)]
    pub bundle: BundleArgs,
    /// How the image gets to the nodes.
    #[command(flatten)]
    pub own_image: ImageArgs,
    /// Output and limits.
    #[command(flatten)]
    pub run: RunArgs,
    /// How long to wait.
    #[command(flatten)]
    pub wait: WaitArgs,
    /// Whether to wait for DNS.
    #[command(flatten)]
    pub dns: DnsArgs,
    /// What is allowed.
    #[command(flatten)]
    pub allow: AllowArgs,
    /// Which components.
    #[command(flatten)]
    pub choice: ChoiceArgs,
    /// What may be lost.
    #[command(flatten)]
    pub consents: Consents,
    /// Install even if checks of the cluster fail; their findings become warnings
    #[arg(long)]
    pub skip_checks: bool,
    /// If the run fails, keep its changes for debugging instead of returning to the last good revision
    #[arg(long)]
    pub keep_failed: bool,
    /// Whether the run is a step of a restore, which no return undoes.
    #[arg(skip)]
    pub is_restore: bool,
    /// Kill the process there: intent, apply:N, level:rcN or return
    #[arg(long, hide = true, value_name = "POINT")]
    pub stop_after: Option<Failpoint>,
}

impl InitArgs {
    /// The arguments of a run that only changes these values, and so waits for no DNS record.
    pub fn changing(bundle: BundleArgs, run: RunArgs) -> Self {
        Self {
            bundle,
            own_image: ImageArgs::default(),
            run,
            wait: WaitArgs { optional_timeout: Duration::from_secs(15) },
            dns: DnsArgs { wait_dns: Some(false), dns_server: Vec::new() },
            allow: AllowArgs::default(),
            choice: ChoiceArgs::default(),
            consents: Consents(install::Scope::default()),
            skip_checks: false,
            keep_failed: false,
            is_restore: false,
            stop_after: None,
        }
    }

    /// Checks what needs no cluster: the values, and that the bundle of images is intact and has what they use.
    /// `recorded` is what the installation remembers. While that is unknown, only the flags themselves are checked.
    ///
    /// # Errors
    /// The faults of the values or of the bundle.
    pub fn check_offline(&self, global: &Global, recorded: Option<Recorded>) -> Result<Values, Failure> {
        let mut asked = self.own_image.beside(&self.bundle);
        let air_gap = AirGap::open(&self.own_image, &mut asked)?;
        let Some(recorded) = recorded else { return asked.values_without_record(global) };
        let (profile, values) = asked.resolve_quietly(global, recorded, &asked.default_image()?)?;
        let rendered = asked.render(global, &profile, &values)?;
        if let Some(air_gap) = air_gap {
            air_gap.require_complete(global, &asked, (&values, &rendered))?;
        }
        Ok(values)
    }

    /// Runs `cluster init` as a step of another verb, which prints the result. It has a runtime of its own, and so a
    /// thread. The caller is blocked, so that only this run acts on Ctrl-C.
    ///
    /// # Errors
    /// Those of `cluster init`.
    pub fn install(self, global: &Global) -> Result<Installed, Failure> {
        let global = global.clone();
        let run = move || block_on(carry_out_live(&self, &global));
        let thread = std::thread::Builder::new().stack_size(16 << 20).spawn(run)?;
        thread.join().map_err(|_| anyhow::anyhow!("the installer crashed"))?
    }
}

/// The last event of a run that succeeded.
#[derive(Debug, Serialize)]
#[serde(tag = "event", rename = "installed", rename_all = "camelCase")]
pub struct Installed {
    profile: String,
    image: String,
    namespace: String,
    dns_records: Vec<Record>,
    /// What the families add.
    #[serde(flatten)]
    fields: Map<String, Value>,
    #[serde(flatten)]
    counts: Counts,
    /// The same for people.
    #[serde(skip)]
    lines: Vec<(&'static str, String)>,
}

impl std::fmt::Display for Installed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        writeln!(f, "\ninstalled profile {} in namespace {}", self.profile, self.namespace)?;
        self.lines.iter().try_for_each(|(label, text)| writeln!(f, "  {label:<8} {text}"))?;
        f.write_str("  status   bko-install cluster status")
    }
}

impl Installed {
    /// Drops the advice with this label, which the caller has followed.
    pub fn drop_advice(&mut self, label: &str) {
        self.lines.retain(|(own, _)| *own != label);
    }

    /// Prints how to use the installation.
    ///
    /// # Errors
    /// Standard output cannot be written.
    pub fn print(&self, output: Output, global: &Global) -> Result<(), Failure> {
        match output {
            Output::Json => report::print_json(self),
            Output::Text if global.quiet => Ok(()),
            Output::Text => report::print(&self.to_string()),
        }
    }
}

pub(super) async fn run(args: InitArgs, global: &Global) -> Result<(), Failure> {
    carry_out_live(&args, global).await?.print(args.run.output.output, global)
}

async fn carry_out_live(args: &InitArgs, global: &Global) -> Result<Installed, Failure> {
    let run = async |reporter| carry_out(args, global, reporter).await;
    told(&args.run, global, run).await
}

async fn carry_out(args: &InitArgs, global: &Global, reporter: Reporter) -> Result<Installed, Failure> {
    let mut asked = args.own_image.beside(&args.bundle);
    // Reading a large bundle must not use up the run's time limit.
    let air_gap = AirGap::open(&args.own_image, &mut asked)?;
    let cluster = args.run.open(global, reporter).await?.with_optional_timeout(args.wait.optional_timeout);
    let mut wanted = bundle::Source::new(&cluster, global, &asked)?.wanted(args.allow.adopt).await?;
    let image = args.own_image.complete(&cluster, &asked, &mut wanted).await?;
    for message in wanted.release.iter().flat_map(ReleaseValues::warnings) {
        cluster.report(Event::Warning { message });
    }
    for default in wanted.values.safe_defaults() {
        cluster.report(Event::Warning { message: format!("this upgrade applies the safe default {default}") });
    }
    for name in wanted.values.forgotten() {
        let message = format!("recorded value \"{name}\" is unknown to this version, and is ignored");
        cluster.report(Event::Warning { message });
    }
    let (stop_after, skip_checks) = (args.stop_after, args.skip_checks);
    let scope = args.consents.0.clone();
    let (executables, allowed) =
        (asked.executables.open()?.clone(), options(args.allow, &args.choice, &wanted.rendered)?);
    let (keep_failed, is_restore) = (args.keep_failed, args.is_restore);
    let mut options =
        Options { scope, stop_after, skip_checks, keep_failed, is_restore, image, executables, ..allowed };
    if let Some(air_gap) = air_gap {
        let checked = air_gap
            .check((&cluster, global), (&args.own_image, &asked), (&wanted.values, &wanted.rendered), skip_checks)
            .await?;
        options.bundle = Some(checked);
    }
    let entry_points = args.dns.entry_points(&wanted.rendered, &options);
    let awaited = entry_points.iter().filter(|(_, wait)| *wait != Wait::No);
    options.awaited_later = awaited.map(|(entry, _)| entry.service.clone()).collect();
    let installation = Installation { rendered: wanted.rendered, settings: wanted.settings, options };
    let mut checked = None;
    let check = async {
        checked = Some(next_steps(&cluster, global, &installation, &wanted.values).await?);
        Ok::<(), String>(())
    };
    let plan = install::init(&cluster, &installation, Box::pin(check)).await.map_err(session::failure)?;
    let (dns_records, instructions) = args.dns.wait(&cluster, &entry_points).await?;
    // An address that was waited for since the check belongs in the next steps.
    let next = match checked.filter(|_| installation.options.awaited_later.is_empty()) {
        Some(next) => Ok(next),
        None => next_steps(&cluster, global, &installation, &wanted.values).await,
    };
    let next = next.map_err(|why| Failure::new(Code::Failed, anyhow::anyhow!("everything is installed, but {why}")))?;
    let Installation { rendered, settings, .. } = installation;
    let (mut fields, mut lines) = (Map::new(), Vec::new());
    let derived = wanted.values.derived();
    if !derived.is_empty() {
        lines.extend(derived.iter().map(|(name, value)| ("derived", format!("{name}: {value}"))));
        fields.insert("derived".to_owned(), Value::Object(derived.into_iter().collect()));
    }
    fields.extend(next.fields.into_iter().map(|(name, value)| (name.to_owned(), value)));
    lines.extend(next.lines);
    lines.extend(global.platform.notices(&wanted.values).into_iter().map(|notice| ("note", notice)));
    lines.extend(instructions.into_iter().map(|line| ("dns", line)));
    let (namespace, counts) = (rendered.operator_namespace, plan.counts());
    Ok(Installed { profile: settings.profile, image: settings.image, namespace, dns_records, fields, counts, lines })
}

/// The next steps of all installed families, or why one of them cannot work.
async fn next_steps(
    cluster: &Cluster,
    global: &Global,
    installation: &Installation,
    values: &Values,
) -> Result<NextSteps, String> {
    let mut all = NextSteps::default();
    for extension in global.platform.of(&installation.rendered) {
        let next = (extension.next_steps)(cluster, &installation.rendered, values).await;
        let failed = next.lines.iter().find(|(label, _)| *label == NextSteps::FAILED);
        if let Some((_, why)) = failed.filter(|_| !installation.options.skip_checks) {
            return Err(why.clone());
        }
        all.fields.extend(next.fields);
        all.lines.extend(next.lines);
    }
    Ok(all)
}
