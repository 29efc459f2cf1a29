//! Turns options into a build, for `build`, `bake` and `exec`. All local checks run before the first
//! network call.
#![expect(clippy::disallowed_methods, reason = "whether a certificate has ended depends on the time")]

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use bko_base::error::usage;
use bko_base::printable::printable;
use bko_base::shell;
use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::linux::IS_LINUX;
use bko_engine::cli::{Global, report};
use bko_farm_core::key::{Project, Repo};
use bko_farm_core::names::{BUILDS_NAMESPACE, DAEMON_PORT};
use jiff::Timestamp;

use super::args::{AccessArgs, RouteArgs, RunArgs};
use super::origin::repository;
use super::{fail, revision, secrets};
use crate::cli::access::{self, value};
use crate::cli::{host, key};
use crate::client::builder::{Builder, Command, Commands, Job, Node, platform};
use crate::client::{
    self, Api, Build, Certificates, Endpoint, ExecuteError, Given, Paths, Private, ProgressPrinter, RouteRequest,
    Tunnel,
};
use crate::environment::Surroundings;
use crate::host::control::Info;

/// Writes a secret's value to a file with the given name.
pub(crate) type Keep<'k> = dyn FnMut(&str, &str) -> Result<PathBuf, Failure> + 'k;

/// What routing and running a build need, besides its job.
pub(crate) struct Trip<'a> {
    pub(crate) route: &'a RouteArgs,
    pub(crate) access: &'a AccessArgs,
    pub(crate) run: &'a RunArgs,
    pub(crate) global: &'a Global,
    /// The farm on this host, if the build goes there.
    pub(crate) local: Option<Info>,
    /// The build context. It determines the repository unless one is named.
    pub(crate) context: &'a str,
    /// Where to write the image's digest.
    pub(crate) digest_file: Option<PathBuf>,
    pub(crate) narrator: &'a ProgressPrinter,
}

/// Without an address, the farm on this host is used if one runs.
pub(crate) async fn host(access: &mut AccessArgs) -> Result<Option<Info>, Failure> {
    if access.api.base()?.is_some() {
        return Ok(None);
    }
    let Some((_, info)) = host::running(&access.state).await? else { return Ok(None) };
    let given = access.cert.is_some();
    access.api.use_host(&info, given)?;
    Ok(Some(info))
}

impl Trip<'_> {
    /// Routes, builds and releases. A dry run only prints the commands.
    pub(crate) async fn go(
        &self,
        job: impl FnOnce(&mut Keep<'_>) -> Result<Job, Failure>,
        builder: impl AsyncFnOnce() -> Result<Builder, Failure>,
    ) -> Result<u8, Failure> {
        if self.run.dry_run {
            report::print(&self.dry_run(job, builder).await?)?;
            return Ok(0);
        }
        let build = self.plan(job, builder).await?;
        let shown = build.api.token.shown();
        client::run(build, self.narrator).await.map_err(|error| fail::failure(error, shown, self.local.as_ref()))
    }

    /// What `client::run` needs.
    pub(crate) async fn plan(
        &self,
        job: impl FnOnce(&mut Keep<'_>) -> Result<Job, Failure>,
        builder: impl AsyncFnOnce() -> Result<Builder, Failure>,
    ) -> Result<Build, Failure> {
        let private = Private::new()?;
        let (api, certificates) = self.open(&private)?;
        let mut job = job(&mut |name, value| private.write(name, value.as_bytes()).map_err(access::certificates))?;
        let (requests, builder) = self.daemons(&job, api.token.vouches(), builder).await?;
        let nodes = stand_ins(&requests);
        commands(&builder, &mut job, &nodes, &certificates.paths, self.global).await?;
        let tunnel = self.route.tunnel.then(|| Tunnel::new(value(self.route.tunnel_proxy.as_ref())));
        Ok(Build {
            api,
            requests,
            lookout: secrets::lookout(&job),
            job,
            certificates,
            private,
            builder,
            gateway: self.access.api.gateway(self.access.gateway_port.flatten()),
            route_wait: self.route.route_wait,
            api_timeout: self.route.api_timeout.flatten().or(self.route.tunnel.then_some(Tunnel::API_TIMEOUT)),
            wait_warm: self.route.wait_warm || self.route.tunnel,
            tunnel: tunnel.transpose().map_err(|error| Failure::new(Code::Usage, error))?,
            retries: self.run.retries,
            digest_file: self.digest_file.clone(),
            surroundings: surroundings(self.global),
            builders: self.run.builders(),
        })
    }

    /// The daemons to ask for, and the builder. `--arch` chooses them, or else the platforms do.
    async fn daemons(
        &self,
        job: &Job,
        vouched: bool,
        builder: impl AsyncFnOnce() -> Result<Builder, Failure>,
    ) -> Result<(Vec<RouteRequest>, Builder), Failure> {
        let route = self.route;
        let native = native_arches(route, job.platforms());
        let given = if native.is_empty() { &route.arches } else { &native };
        let mut requests = requests(route, given, self.context, vouched).await?;
        let builder = builder().await?;
        // What several daemons cannot do together, one can, as it does for Docker.
        if !native.is_empty()
            && requests.len() > 1
            && let Err(why) = builder.commands(job, &stand_ins(&requests), &placeholders(), "")
        {
            let usual = arches(&route.arches).unwrap_or_default();
            let at = requests.iter().position(|request| usual.contains(&request.arch)).unwrap_or_default();
            let one = requests.swap_remove(at);
            self.narrator
                .warn(&format!("the daemon of {} builds all platforms, if it can emulate them: {why}", one.arch));
            requests = vec![one];
        }
        Ok((requests, builder))
    }

    /// Opens the routing API client and the client certificate for the daemons.
    fn open(&self, private: &Private) -> Result<(Api, Certificates), Failure> {
        let base = self.access.api.base()?.ok_or_else(|| {
            let here = if IS_LINUX { "start one here with `bko-install up`; " } else { "" };
            usage("no build farm found: none is running on this host, and no routing API address is set").hint(format!(
                "{here}for a remote farm, `bko-install credentials` prints BUILDKIT_OPERATOR_BUILDD_URL and all \
                     the other variables that a client needs"
            ))
        })?;
        let certificates = certificates(self.access, private)?.ok_or_else(|| {
            usage("no client certificate").hint(format!(
                "set BUILDKIT_OPERATOR_CLIENT_CERTS to a folder with ca.pem, cert.pem and key.pem, or \
                 BUILDKIT_OPERATOR_CA, _CERT and _KEY: `bko-install credentials` prints them. {FORK}"
            ))
        })?;
        Ok((self.access.api.api(base)?, certificates))
    }

    /// The commands that would run, quoted for a shell. Makes no network call. Unknown values
    /// appear in `<>`.
    async fn dry_run(
        &self,
        job: impl FnOnce(&mut Keep<'_>) -> Result<Job, Failure>,
        builder: impl AsyncFnOnce() -> Result<Builder, Failure>,
    ) -> Result<String, Failure> {
        let access = self.access;
        let certificates = certificates(access, &Private::new()?)?;
        let paths = certificates.filter(|certificates| certificates.lasting).map(|certificates| certificates.paths);
        let paths = paths.unwrap_or_else(placeholders);
        let mut job = job(&mut |name, _| Ok(Path::new("<private>").join(name)))?;
        let token = access.api.token()?;
        let (requests, builder) = self.daemons(&job, token.vouches(), builder).await?;
        let base = match access.api.base()? {
            Some(base) => access.api.api(base)?.base.to_string(),
            None => "<address of the routing API>".to_owned(),
        };
        let gateway = access.api.gateway(access.gateway_port.flatten());
        let mut text =
            "# Values in <> are not known yet. The daemon's address assumes a cluster; /route gives the real one.\n"
                .to_owned();
        let (mut nodes, mut ends) = (Vec::new(), String::new());
        for request in &requests {
            let repo = if request.repo.is_empty() { UNKNOWN } else { &request.repo };
            let key = project(request, repo)?.key();
            let node = node(request, &key.in_cluster_endpoint(BUILDS_NAMESPACE, DAEMON_PORT));
            nodes.push(Node { endpoint: gateway.place(node.endpoint), ..node });
            writeln!(text, "# POST {base}/route {}", serde_json::to_string(request)?)?;
            writeln!(ends, "# POST {base}/complete {{\"key\":\"{key}\",\"buildId\":\"<from the response>\"}}")?;
        }
        let commands = commands(&builder, &mut job, &nodes, &paths, self.global).await?;
        if matches!(&job, Job::Bake(bake) if bake.is_remote() && bake.takes_platforms_from(&nodes)) {
            writeln!(text, "# A daemon reads the remote file first. Targets that name platforms there keep them.")?;
        }
        for command in commands.create.iter().chain([&commands.build]).chain(&commands.remove) {
            writeln!(text, "{}", shell::command_line(command))?;
        }
        Ok(printable(&(text + &ends)))
    }
}

/// The hint for a pull request from a fork, which gets no secrets.
const FORK: &str = "A pull request from a fork gets no secrets: see docs/farm/ci.md for how to build those";

/// The builder's commands; a bake learns its targets here. Fails if the builder cannot do the job.
async fn commands(
    builder: &Builder,
    job: &mut Job,
    nodes: &[Node],
    paths: &Paths,
    global: &Global,
) -> Result<Commands, Failure> {
    if let (Builder::Buildctl(_), Job::Build(spec)) = (builder, &mut *job) {
        revision::add(spec).await;
    }
    builder.commands(job, nodes, paths, "").map_err(fail::unsupported)?;
    // Let bake check the definition first, so that a bad one wakes no daemon.
    if let (Builder::Buildx(program), Job::Bake(bake)) = (builder, &mut *job)
        && let Some(dry_run) = bake.dry_run(program)
    {
        let printed = definition(&dry_run, global).await?;
        bake.resolve(&printed);
        bake.keep_platforms(&printed, nodes);
    }
    builder.commands(job, nodes, paths, "").map_err(fail::unsupported)
}

/// Runs a command that prints the definition of a bake.
pub(crate) async fn definition(print: &Command, global: &Global) -> Result<Vec<u8>, Failure> {
    client::printed(print, &surroundings(global)).await.map_err(|error| match error {
        ExecuteError::Failed { said, .. } => usage(format!("cannot resolve the bake definition: {said}"))
            .hint("`docker buildx bake --print` with the same files and targets shows more details, and needs no farm"),
        error => error.into(),
    })
}

/// The architectures that the platforms choose. There are none if `--arch` is on the command line.
fn native_arches(route: &RouteArgs, platforms: &[String]) -> Vec<String> {
    let typed = route.arch_typed.0 && route.arches.iter().any(|arch| !arch.trim().is_empty());
    let native = platforms.iter().filter(|_| !typed).filter_map(|name| platform::native(name));
    native.map(|arch| arch.to_string()).collect()
}

/// Stand-ins for the daemons that `--arch` chooses, if it names several. Only those add to the platforms of a job.
pub(crate) async fn several_daemons(route: &RouteArgs, platforms: &[String]) -> Result<Vec<Node>, Failure> {
    if route.arches.len() < 2 || !native_arches(route, platforms).is_empty() {
        return Ok(Vec::new());
    }
    Ok(stand_ins(&requests(route, &route.arches, ".", true).await?))
}

/// The part of our environment that builders inherit.
pub(crate) fn surroundings(global: &Global) -> Surroundings {
    Surroundings::new(std::env::vars_os().map(|(name, _)| name), global.no_color)
}

impl RunArgs {
    /// The folder where buildx keeps its builders, found the way buildx finds it.
    fn builders(&self) -> Option<PathBuf> {
        let docker = || value(self.docker_config.as_ref()).map(PathBuf::from);
        let home = || std::env::home_dir().map(|home| home.join(".docker"));
        let own = value(self.buildx_config.as_ref()).map(PathBuf::from);
        Some(own.or_else(|| Some(docker().or_else(home)?.join("buildx")))?.join("instances"))
    }
}

/// Stand for the files of certificates that are not written yet.
fn placeholders() -> Paths {
    let folder = Path::new("<certificates>");
    Paths { ca: folder.join("ca.pem"), cert: folder.join("cert.pem"), key: folder.join("key.pem") }
}

/// Stand for daemons that are not routed yet.
fn stand_ins(requests: &[RouteRequest]) -> Vec<Node> {
    requests.iter().map(|request| node(request, "tcp://daemon:1234")).collect()
}

fn node(request: &RouteRequest, endpoint: &str) -> Node {
    let unknown = Endpoint { host: "daemon".to_owned(), port: DAEMON_PORT, address: None };
    Node { arch: request.arch.clone(), endpoint: Endpoint::parse(endpoint).unwrap_or(unknown), cache: None, own: None }
}

/// Loads the client certificate. A folder takes precedence over the three inline values.
fn certificates(access: &AccessArgs, private: &Private) -> Result<Option<Certificates>, Failure> {
    let given = match (access.api.folder(), access.api.ca(), value(access.cert.as_ref()), value(access.key.as_ref())) {
        (Some(folder), ..) => Given::Folder(folder.clone()),
        (None, Some(ca), Some(cert), Some(key)) => Given::Values { ca: ca.into(), cert: cert.into(), key: key.into() },
        (None, Some(ca), None, None) => {
            return Certificates::authority_only(ca, private).map(Some).map_err(access::certificates);
        }
        (None, None, None, None) => return Ok(None),
        (None, ca, cert, _) => {
            let missing = match (ca, cert) {
                (None, _) => "_CA",
                (_, None) => "_CERT",
                _ => "_KEY",
            };
            let error = format!("BUILDKIT_OPERATOR{missing} is not set, but the rest of the client certificate is");
            return Err(usage(error).hint(format!("`bko-install credentials` prints all three. {FORK}")));
        }
    };
    let certificates = Certificates::open(&given, private).map_err(access::certificates)?;
    client::check(&certificates, Timestamp::now()).map_err(access::tls)?;
    Ok(Some(certificates))
}

/// Stands for a repository that only the identity names.
const UNKNOWN: &str = "identity/of/the-job";

/// One route request per architecture.
async fn requests(
    route: &RouteArgs,
    given: &[String],
    context: &str,
    vouched: bool,
) -> Result<Vec<RouteRequest>, Failure> {
    let repo = match repository(value(route.repo.as_ref()), context).await {
        Err(_) if vouched && value(route.repo.as_ref()).is_none() => None,
        repo => Some(repo?),
    };
    let text = |text: &Option<String>| value(text.as_ref()).unwrap_or_default().to_owned();
    let request = |arch: String| {
        let (repo, untrusted) = (repo.clone().unwrap_or_default(), route.untrusted);
        let request = RouteRequest { repo, name: text(&route.name), target: text(&route.target), arch, untrusted };
        if request.repo.is_empty() {
            let arch = project(&request, UNKNOWN)?.arch.to_string();
            return Ok(RouteRequest { arch, ..request });
        }
        // Normalised here: the URL of a checkout in CI often holds a token.
        let Project { repo, arch, .. } = project(&request, &request.repo)?;
        Ok(RouteRequest { repo: repo.to_string(), arch: arch.to_string(), ..request })
    };
    arches(given)?.into_iter().map(request).collect()
}

/// The project, derived the way the server derives it.
fn project(request: &RouteRequest, repo: &str) -> Result<Project, Failure> {
    let RouteRequest { name, target, arch, untrusted, .. } = request;
    let repo = Repo::normalize(repo).map_err(key::refuse)?;
    Project::requested(repo.as_str(), name, target, arch, *untrusted).map_err(key::refuse)
}

fn arches(given: &[String]) -> Result<Vec<String>, Failure> {
    let mut arches: Vec<String> = Vec::new();
    for arch in given.iter().map(|arch| arch.trim()).filter(|arch| !arch.is_empty()) {
        let arch = arch.strip_prefix("linux/").unwrap_or(arch).to_owned();
        if !arches.contains(&arch) {
            arches.push(arch);
        }
    }
    if arches.is_empty() {
        arches.push(key::own_arch()?);
    }
    Ok(arches)
}
