//! A static site as the build of a generated Dockerfile. IO: reads the source; writes the files of that build.
//!
//! The first stage builds the site and collects what may be published. The second copies only that onto nginx, so
//! the image has neither the source nor its dependencies.

mod links;
#[cfg(test)]
#[cfg(unix)]
mod tests;

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::Read as _;

use bko_apps_core::api::BuildFailure;
use bko_apps_core::job::{Order, STATIC_START};
use bko_apps_core::static_site::{Files, Install, Output, Site};
use bko_apps_core::validate;

use crate::buildpacks::is_image;
use crate::farm::{Farm, option};
use crate::push::NO_CACHE;
use crate::report::{broken, failure, json};
use crate::tree::Tree;

const COLLECT: &str = include_str!("static_site/collect.sh");
const TYPES: &str = include_str!("static_site/mime.types");
/// Detection needs only the start of a file, and a lock file may be larger than the Job's memory.
const LONGEST_START: u64 = 1 << 20;
/// The build argument that differs in each Build.
const NONCE: &str = "BKO_BUILD_IMAGE";

/// Lets the detection read a source.
pub(crate) fn with_files<T>(tree: &Tree, read: impl FnOnce(&Files<'_>) -> T) -> T {
    let load = |name: &str| {
        let (file, mut bytes) = (std::fs::File::open(tree.file(name).ok()??).ok()?, Vec::new());
        file.take(LONGEST_START).read_to_end(&mut bytes).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    };
    let app = tree.own("");
    let entries = std::fs::read_dir(tree.context().join(&app)).into_iter().flatten().flatten();
    let names = Vec::from_iter(entries.map(|entry| entry.file_name().to_string_lossy().into_owned()));
    read(&Files { app: app.trim_end_matches('/'), names: &names, load: &load })
}

/// The words that build the image, without those that push it.
pub(crate) fn prepare(
    farm: &Farm<'_>,
    site: &Site,
    tree: &Tree,
    secrets: &[OsString],
) -> Result<Vec<OsString>, BuildFailure> {
    let order = farm.order;
    farm.log.say(&format!("as a static site{}", site.framework.map(|name| format!(" of {name}")).unwrap_or_default()));
    let file = farm.write("static/Dockerfile", &dockerfile(order, site, &tree.own(""))?)?;
    farm.write("static/Dockerfile.dockerignore", &ignored(farm, site, tree)?)?;
    farm.write("server/collect.sh", COLLECT)?;
    farm.write("server/start.sh", include_str!("static_site/start.sh"))?;
    farm.write("server/nginx.conf", &nginx_conf(site.fallback.as_deref()))?;

    let variables = order.variables().chain([(NONCE, order.image.as_str())]);
    let mut words = secrets.to_vec();
    words.extend(variables.map(|(name, value)| option("--build-arg", format!("{name}={value}"))));
    words.extend(farm.no_cache.then(|| OsString::from(NO_CACHE)));
    words.extend([option("--file", file), tree.context().into(), "--".into()]);
    words.extend([option("--local=server", farm.path("server")), "--opt=context:server=local:server".into()]);
    Ok(words)
}

/// The rules of the source's `.dockerignore`, followed by ours.
fn ignored(farm: &Farm<'_>, site: &Site, tree: &Tree) -> Result<String, BuildFailure> {
    let own = tree.bytes(".dockerignore")?.unwrap_or_default();
    let mut rules = format!("{}\n**/.git\n", String::from_utf8_lossy(&own));
    if site.install.is_some() {
        rules += "**/node_modules\n";
    }
    if site.command.is_some() {
        for link in links::to_private_files(&tree.context()).map_err(|error| broken("read the source", &error))? {
            let rule = links::pattern(&link);
            farm.log.say(&format!("warning: the link {rule} is left out: its target is private or not in the context"));
            rules.extend([rule.as_str(), "\n"]);
        }
    }
    Ok(rules)
}

/// `app` is the app's folder in the context.
fn dockerfile(order: &Order, site: &Site, app: &str) -> Result<String, BuildFailure> {
    let nginx = image(&order.static_images.nginx, "the installation's value apps.static.nginxImage")?;
    let mut lines = match &site.command {
        Some(command) => build_steps(order, site.install.as_ref(), command, app)?,
        None => vec![format!("FROM {nginx} AS build\nUSER 0:0\nCOPY . /src\nWORKDIR /src/{app}")],
    };
    lines.push(format!(
        "RUN --mount=from=server,target=/server sh /server/collect.sh /src /site {}
FROM {nginx} AS image
COPY --from=server --chmod=644 nginx.conf start.sh /etc/nginx/
COPY --from=build /site /site
USER 101:101
ENV PORT=8080
EXPOSE 8080
ENTRYPOINT []
CMD [\"sh\", \"{STATIC_START}\"]
",
        collected(site)
    ));
    Ok(lines.join("\n"))
}

/// The last arguments of `collect.sh`, as text for a shell.
fn collected(site: &Site) -> String {
    let fallback = site.fallback.as_deref().unwrap_or("''");
    match &site.output {
        Output::Named(folder) => format!("{fallback} named {folder}"),
        Output::FirstOf(folders) => format!("{fallback} first {}", folders.join(" ")),
    }
}

fn build_steps(
    order: &Order,
    install: Option<&Install>,
    command: &str,
    app: &str,
) -> Result<Vec<String>, BuildFailure> {
    let settings = &order.settings;
    let node = settings.builder.as_ref().unwrap_or(&order.static_images.node);
    let node = image(node, "build.builder, or the installation's value apps.static.nodeImage,")?;
    let secrets = BTreeSet::from_iter(&settings.secrets);
    let mounts =
        String::from_iter(secrets.iter().flat_map(|name| ["--mount=type=secret,id=", name, ",env=", name, " "]));
    // As JSON, no text of a command means anything to the Dockerfile.
    let run = |cache: &str, command: &str| format!("RUN {mounts}{cache}{}", json(&["sh", "-c", command]));

    let mut lines = vec![format!("FROM {node} AS build\nUSER 0:0\nENV COREPACK_ENABLE_AUTO_PIN=0")];
    for variable in &settings.env {
        validate::build_variable(&variable.name)
            .map_err(|fault| failure("InvalidVariable", format!("build.env: {fault}")))?;
        lines.push(format!("ARG {}", variable.name));
    }
    let copy_source = "COPY . /src".to_owned();
    if let Some(Install { folder, command, inputs, .. }) = install {
        lines.push(format!("WORKDIR /src/{folder}"));
        // With NODE_ENV=production in build.env, the tools of the build would be left out.
        let command = format!("export NODE_ENV=development; {command}");
        let step = run("--mount=type=cache,id=static-packages,target=/cache,sharing=locked ", &command);
        lines.extend(match inputs {
            Some(inputs) => {
                // A pattern may match nothing, as it does for a file in .dockerignore.
                let patterns =
                    Vec::from_iter(inputs.iter().map(|name| format!("./{folder}/{name}*").replace("//", "/")));
                [format!("COPY {} ./", patterns.join(" ")), step, copy_source]
            }
            None => [copy_source, step, String::new()],
        });
        lines.push(format!("ENV PATH=/src/{app}node_modules/.bin:/src/{folder}/node_modules/.bin:$PATH"));
    } else {
        lines.push(copy_source);
    }
    // These come after the dependencies, since they change with each commit.
    lines.extend(order.variables().skip(settings.env.len()).map(|(name, _)| format!("ARG {name}")));
    // The cache does not see the value of a secret, and a site may be made of one.
    lines.extend((!secrets.is_empty()).then(|| format!("ARG {NONCE}")));
    lines.extend([format!("WORKDIR /src/{app}"), run("", command)]);
    Ok(lines)
}

fn image<'a>(name: &'a str, setting: &str) -> Result<&'a str, BuildFailure> {
    let cause = || format!("a static site needs an image, and \"{name}\" is not a valid name; set {setting} to one");
    is_image(name).then_some(name).ok_or_else(|| failure("InvalidSpec", cause()))
}

fn nginx_conf(fallback: Option<&str>) -> String {
    let extensions = Vec::from_iter(TYPES.lines().flat_map(|line| line.trim_end_matches(';').split(' ').skip(1)));
    include_str!("static_site/nginx.conf")
        .replace("%TYPES%", TYPES.trim_end())
        .replace("%EXTENSIONS%", &extensions.join("|"))
        .replace("%FALLBACK%", &fallback.map_or_else(|| "$uri".to_owned(), |page| format!("/{page}")))
}
