//! `bko-install up`.
//!
//! In: the command's options. Out: a greeting and a live view. IO: the terminal, and the farm that
//! it runs on this host.

mod view;

use std::cmp::Reverse;
use std::io::IsTerminal as _;
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bko_base::shell;
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::log::LogArgs;
use bko_engine::cli::screen::{self, Screen, TerminalArgs};
use bko_engine::cli::{Examples as _, Global, block_on, report};
use bko_farm_core::provisioner::project::Summary;
use clap::Args;
use rustix::fs::FileType;

use super::ps::table;
use crate::client::Endpoint;
use crate::host::args::UpArgs;
use crate::host::control::Info;
use crate::host::farm::Farm;
use crate::host::fetch::FetchError;
use crate::host::incus::IncusError;
use crate::host::layout::Layout;
use crate::host::lock::LockError;
use crate::host::up::{self, UpError};

/// Run the farm on this host; needs no cluster.
#[derive(Debug, Args)]
#[command(
    after_long_help = "Every project gets its own buildkitd, as a process on this host, with a cache in the state folder. Ctrl-C \
         waits for running builds to finish; a second Ctrl-C cancels them. If the process is killed in any other \
         way, running builds fail, but daemons and caches remain, and the next `up` on the same folder takes them \
         over.\n\nOn a terminal, the last lines show every project with its builds. Otherwise, and with --plain, \
         one line is printed whenever something starts or finishes."
)]
#[command(examples = [
    "up  # For builds on this host",
    "up --listen 0.0.0.0 --domain builds.example.org  # For other hosts too",
])]
pub struct UpCommand {
    /// How it logs.
    #[command(flatten)]
    pub log: LogArgs,
    /// Print plain lines instead of a live view, even on a terminal
    #[arg(long)]
    plain: bool,
    /// The device and inode of the stream that systemd's journal reads.
    #[arg(long, env = "JOURNAL_STREAM", hide = true, hide_env = true)]
    journal_stream: Option<String>,
    /// What it is shown on.
    #[command(flatten)]
    terminal: TerminalArgs,
    /// Everything else.
    #[command(flatten)]
    pub up: UpArgs,
}

impl UpCommand {
    /// The terminal, if there is one that can be drawn on.
    fn screen(&self, global: &Global) -> Option<Screen> {
        self.terminal.screen(global).filter(|_| !self.plain)
    }
}

/// Whether an output is the journal, or a file that others may read. No link is printed there.
fn is_shared_log(output: impl AsFd, journal: Option<&str>) -> bool {
    rustix::fs::fstat(output).is_ok_and(|it| {
        let is_shared_file = FileType::from_raw_mode(it.st_mode) == FileType::RegularFile && it.st_mode & 0o044 != 0;
        is_shared_file || journal == Some(format!("{}:{}", it.st_dev, it.st_ino).as_str())
    })
}

/// Runs the command.
///
/// # Errors
/// The farm does not come up.
pub fn run(command: UpCommand, global: &Global) -> Result<(), Failure> {
    run_after(command, global, async |_| Ok(()))
}

/// Runs the command after `first`, which may log.
pub(super) fn run_after(
    command: UpCommand,
    global: &Global,
    first: impl AsyncFnOnce(&UpArgs) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let (screen, quiet) = (command.screen(global), global.quiet);
    let colour = command.terminal.colour(global);
    let is_logged = is_shared_log(std::io::stdout(), command.journal_stream.as_deref());
    match &screen {
        // Standard output and standard error share the terminal.
        Some(screen) if std::io::stderr().is_terminal() => {
            let screen = screen.clone();
            command.log.start_to(global, move || screen.clone());
        }
        _ => command.log.start(global),
    }
    block_on(async {
        first(&command.up).await?;
        let mut shown = None;
        let greet = |info: &Info, farm: Arc<Farm>| {
            let projects = view::projects(&farm);
            let known = view::Known::new(info, &projects);
            let greeting = greeting(info) + &builders(info, projects.clone()) + &dashboard(info, is_logged);
            shown = match &screen {
                Some(screen) => {
                    screen.show(vec![]);
                    screen.say(&greeting);
                    Some(tokio::spawn(view::draw(farm, known, screen.clone(), colour)))
                }
                None if quiet => None,
                None => {
                    // Ignore a closed output.
                    let _ = report::print(&greeting);
                    Some(tokio::spawn(view::tell(farm, known, projects)))
                }
            };
        };
        let said = AtomicU64::new(u64::MAX);
        let progress = |came: u64, total: u64| fetched(screen.as_ref(), quiet, &said, came, total);
        let ended = up::run(command.up, &progress, greet).await.map_err(failure);
        if let Some(shown) = shown {
            shown.abort();
            let _ = shown.await;
        }
        if let Some(screen) = &screen {
            screen.show(vec![]);
        }
        ended
    })
}

/// A bar on a terminal, a line for every tenth elsewhere.
fn fetched(screen: Option<&Screen>, quiet: bool, said: &AtomicU64, came: u64, total: u64) {
    let (total, came) = (total.max(1), came.min(total));
    // The bar moves in steps of half a percent.
    let step = came * if screen.is_some() { 200 } else { 10 } / total;
    if quiet || said.swap(step, Ordering::Relaxed) == step {
        return;
    }
    let text = format!("fetching BuildKit: {} of {} MiB", came >> 20, total.div_ceil(1 << 20));
    match screen {
        Some(screen) => {
            let room = usize::from(screen::size().columns).saturating_sub(text.len() + 4).min(40);
            let full = usize::try_from(came * room as u64 / total).unwrap_or(room);
            screen.show(vec![format!("{text}  {}{}", "█".repeat(full), "░".repeat(room - full))]);
        }
        None => report::complain(&text),
    }
}

fn failure(error: UpError) -> Failure {
    let code = match &error {
        UpError::Layout(_)
        | UpError::Route(_)
        | UpError::Domain(_)
        | UpError::NoDomain(_)
        | UpError::CertsWithoutDomain
        | UpError::PlainApi(_)
        | UpError::PlainDashboard(_)
        | UpError::SameAddress(_)
        | UpError::SamePort(_)
        | UpError::NoPort
        | UpError::DatasetWithoutZfs
        | UpError::Incus(IncusError::Flag(_) | IncusError::Fetch(FetchError::Mirror(_)))
        | UpError::OpenWithToken
        | UpError::Fetch(FetchError::Mirror(_))
        | UpError::NotBuildkitd { .. } => Code::Usage,
        UpError::Folder(error) if error.is_refusal() => Code::Usage,
        UpError::Lock(LockError::Held { .. }) => Code::Refused,
        _ => Code::Failed,
    };
    Failure { hint: error.hint(), ..Failure::new(code, error) }
}

fn greeting(info: &Info) -> String {
    let Info { socket, certificates, buildkit, storage, .. } = info;
    let address = info.api.as_ref().map(|api| format!(", {api}")).unwrap_or_default();
    let api = format!("{}{address}", socket.display());
    let call = match &info.api {
        Some(api) => format!("curl -fsS {api}"),
        None => format!("curl -fsS --unix-socket {} http://localhost", shell::quote(&socket.display().to_string())),
    };
    let token = info.token.as_ref().map(|path| format!("\n  token          {}", path.display())).unwrap_or_default();
    let bearer = info.token.as_ref().map(|path| {
        let path = shell::quote(&path.display().to_string());
        format!(" \\\n    -H \"Authorization: Bearer $(cat {path})\"")
    });
    let bearer = bearer.unwrap_or_default();
    let state = info.state_flag();
    let arch = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let options = shell::quote(&format!("cacert={}/ca.pem", certificates.display()));
    let elsewhere = info.domain.as_ref().map(|domain| {
        format!(
            "Other hosts can build here too, once *.{domain} resolves to this host. Give them the output of:\n  \
                 bko-install credentials{state}\n\n"
        )
    });
    let elsewhere = elsewhere.unwrap_or_default();
    format!(
        "The farm is up.\n  routing API    {api}{token}\n  certificates   {}\n  daemons        {buildkit}, \
             caches: {storage}\n\nBuild with it, in any checkout (docker buildx or buildctl does the work):\n  \
             bko-install build{state} .\n\nOr with any client: ask for the daemon of a repository,\n  {call}/route \
             -d '{{\"repo\":\"github.com/acme/shop\",\"arch\":\"{arch}\"}}'{bearer}\nsave the response's clientCert as \
             cert.pem and its clientKey as key.pem (if it has none, copy\nthose among the certificates) in a \
             folder $KEYS outside the checkout, and build:\n  docker buildx create --name shop --driver remote ENDPOINT \\\n    --driver-opt \
             {options},cert=\"$KEYS/cert.pem\",key=\"$KEYS/key.pem\"\n  docker buildx \
             build --builder shop .\nand report that the build has finished, with the values from the response (the \
             daemon stays up until then):\n  {call}/complete -d \
             '{{\"key\":\"KEY\",\"buildId\":\"BUILD_ID\"}}'{bearer}\n\n{elsewhere}`bko-install ps{state}` shows \
             what runs where. Ctrl-C stops the farm when its builds have finished.",
        certificates.display()
    )
}

/// The greeting's last lines, so that they stay in sight.
fn dashboard(info: &Info, is_logged: bool) -> String {
    let (Some(address), state) = (&info.dashboard, info.state_flag()) else { return String::new() };
    match info.link.as_ref().filter(|_| !is_logged) {
        Some(link) => format!(
            "\n\nOpen the dashboard with this link, once and within {} minutes; `bko-install dashboard{state}` \
                 prints a new one:\n  {}",
            link.expires_in_seconds / 60,
            link.url
        ),
        None => format!("\n\nThe dashboard is at {address}. Sign in with `bko-install dashboard{state}`."),
    }
}

/// The TLS options of buildx for a daemon. `name` is the server name when the daemon is dialled by address.
fn options(folder: &Path, name: Option<&str>) -> String {
    let certs = folder.display();
    let name = name.map(|name| format!(",servername={name}")).unwrap_or_default();
    format!("cacert={certs}/ca.pem,cert={certs}/cert.pem,key={certs}/key.pem{name}")
}

/// The command that registers a project's daemon as a `docker buildx` builder on this host. Its address never changes.
fn builder(info: &Info, project: &Summary) -> Option<String> {
    let mut endpoint = Endpoint::parse(&project.endpoint)?;
    // The name that other hosts use may not resolve on this host.
    endpoint.address = info.gateway;
    let folder = Layout::new(info.state.clone()).ok()?.daemon_client(&project.key);
    let options = options(&folder, endpoint.server_name());
    let url = endpoint.url();
    let words =
        ["docker", "buildx", "create", "--name", &project.key, "--driver", "remote", "--driver-opt", &options, &url];
    Some(format!("{} ({}): {}", table::name(project), project.arch, shell::command_line(&words)))
}

/// The most builder commands that the greeting prints.
const BUILDERS: usize = 10;

/// The builder commands of the most recently used projects, for the greeting.
fn builders(info: &Info, mut projects: Vec<Summary>) -> String {
    projects.retain(|project| !project.fork);
    projects.sort_by_key(|project| Reverse(project.last_used));
    let lines: Vec<_> = projects.iter().take(BUILDERS).filter_map(|project| builder(info, project)).collect();
    let more = projects.len().saturating_sub(BUILDERS);
    let more = if more > 0 { format!("\n  and {more} more: `bko-install ps --all`") } else { String::new() };
    match lines.is_empty() {
        true => String::new(),
        false => format!("\nBuilders of the existing projects:\n  {}{more}", lines.join("\n  ")),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A farm of root in the usual folder.
    pub(crate) fn info() -> Info {
        Info {
            pid: 1,
            state: "/var/lib/bko".into(),
            usual: true,
            socket: "/var/lib/bko/api.sock".into(),
            api: None,
            port: 1234,
            token: Some("/var/lib/bko/token".into()),
            certificates: "/var/lib/bko/certs/client".into(),
            domain: None,
            gateway: None,
            buildkit: "buildkitd v0.34.2".into(),
            storage: "reflink".into(),
            dashboard: None,
            link: None,
        }
    }

    #[test]
    fn the_journal_and_a_file_that_others_may_read_are_no_place_for_a_link() {
        let file = tempfile::tempfile().unwrap();
        for (mode, is_shared) in [(0o644, true), (0o640, true), (0o600, false)] {
            rustix::fs::fchmod(&file, rustix::fs::Mode::from_raw_mode(mode)).unwrap();
            assert_eq!(is_shared_log(&file, None), is_shared, "{mode:o}");
        }
        let (_, pipe) = std::io::pipe().unwrap();
        let journal = rustix::fs::fstat(&pipe).map(|it| format!("{}:{}", it.st_dev, it.st_ino)).unwrap();
        assert!(is_shared_log(&pipe, Some(&journal)) && !is_shared_log(&pipe, Some("0:0")));
    }

    #[test]
    fn the_greeting_says_what_to_type_next() {
        let info = info();
        assert_eq!(dashboard(&info, false), "");
        let link = Some(crate::host::control::Link { url: "http://here/link?secret".into(), expires_in_seconds: 600 });
        let served = Info { dashboard: Some("http://here".into()), link, ..info.clone() };
        assert!(dashboard(&served, false).ends_with("prints a new one:\n  http://here/link?secret"));
        assert!(dashboard(&served, true).contains("at http://here. ") && !dashboard(&served, true).contains("secret"));
        assert!(!format!("{served:?} {}", serde_json::json!(served)).contains("secret"));
        insta::assert_snapshot!(greeting(&info));
        let reached = greeting(&Info { api: Some("http://127.0.0.1:8080".into()), ..info.clone() });
        assert!(
            reached.contains("api.sock, http://127.0.0.1:8080\n")
                && reached.contains("curl -fsS http://127.0.0.1:8080/route")
        );
        let named = greeting(&Info { domain: Some("builds.example.org".into()), ..info.clone() });
        assert!(
            named.contains("once *.builds.example.org resolves to this host")
                && named.contains("\n  bko-install credentials\n")
        );
        let odd = |path: &str| std::path::PathBuf::from(format!("/it's here/{path}"));
        let info =
            Info { usual: false, state: odd("bko"), token: Some(odd("token")), certificates: odd("client"), ..info };
        let text = greeting(&info);
        for want in [
            r"bko-install build --state-dir '/it'\''s here/bko' .",
            r#""Authorization: Bearer $(cat '/it'\''s here/token')""#,
            r"--driver-opt 'cacert=/it'\''s here/client/ca.pem',cert=",
            r"`bko-install ps --state-dir '/it'\''s here/bko'`",
        ] {
            assert!(text.contains(want), "{want} is not in\n{text}");
        }
    }
}
