//! The signs that a source with pages is a server all the same. Pure.

use serde_json::Value;

use super::{Files, INDEX, MANIFEST, PUBLIC_INDEX, depends_on, frameworks, join};

/// Files by which buildpacks are chosen, or recognise something that they can run.
const SERVER_FILES: &str = "Procfile project.toml server.js nginx.conf httpd.conf composer.json index.php \
    public/index.php Gemfile config.ru go.mod requirements.txt pyproject.toml Pipfile setup.py manage.py app.py \
    main.py server.py pom.xml build.gradle build.gradle.kts gradlew build.sbt project.clj Cargo.toml mix.exs";
const SERVER_EXTENSIONS: [&str; 7] = ["php", "sln", "slnx", "csproj", "fsproj", "vbproj", "cs"];
/// These count only where the top folder would be served. A site with a folder of its own may have a server beside it.
const PROJECT_FILES: &str = "wsgi.py asgi.py deno.json deno.jsonc compose.yaml compose.yml docker-compose.yaml \
    docker-compose.yml";
const SERVER_FOLDERS: [&str; 7] = ["backend", "back-end", "server", "api", "service", "app", "src"];
const SCRIPT_STEMS: [&str; 4] = ["app", "server", "main", "index"];
const SCRIPT_EXTENSIONS: [&str; 5] = ["js", "mjs", "cjs", "ts", "mts"];
const LISTENING_CALLS: [&str; 4] = [".listen(", "createServer(", "Deno.serve(", "Bun.serve("];
/// Adapters and frameworks that render in a server.
const RENDERERS: &str = "@astrojs/node @astrojs/vercel @astrojs/netlify @astrojs/cloudflare @angular/ssr \
    @remix-run/dev @tanstack/react-start @tanstack/solid-start @solidjs/start @builder.io/qwik-city @analogjs/platform \
    @cloudflare/vite-plugin vike vinxi nitro nitropack waku";
/// These count only in `dependencies`, since a site may use one for its development.
const SERVER_LIBRARIES: &str = "express fastify koa hono @hapi/hapi @nestjs/core @adonisjs/core vite-express";
/// The first words of commands that serve a site only for its developer. `next start` refuses an exported site.
const DEVELOPMENT_SERVERS: &str = "vite, vitepress, astro dev, astro preview, react-scripts start, craco start, \
    react-app-rewired start, docusaurus start, eleventy, @11ty/eleventy, gatsby develop, hexo server, next dev, \
    next start, nuxt dev, ng serve, vue-cli-service serve, parcel, webpack serve, webpack-dev-server, live-server";
/// How many scripts may call each other before `start` counts as unknown.
const DEEPEST_SCRIPT: usize = 3;
const LONGEST_SCRIPT: usize = 256;

pub(super) fn is_server(files: &Files<'_>, package: &Value) -> bool {
    let is_code = |name: &String| name.rsplit_once('.').is_some_and(|(_, end)| SERVER_EXTENSIONS.contains(&end));
    let start = package["scripts"]["start"].as_str();
    SERVER_FILES.split(' ').any(|name| files.has(name))
        || files.names.iter().any(is_code)
        || (files.has(MANIFEST) && !package.is_object())
        || RENDERERS.split(' ').any(|name| depends_on(package, name))
        || SERVER_LIBRARIES.split(' ').any(|name| package["dependencies"].get(name).is_some())
        || frameworks::find(package).is_some_and(|framework| framework.needs_server(files, package))
        || start.map_or_else(|| runs_index(files), |script| !is_for_development(script, package, DEEPEST_SCRIPT))
        || (frameworks::find(package).is_none() && !files.has(PUBLIC_INDEX) && holds_server(files))
}

/// Whether a server lies in the top folder or in a usual one below. It asks for each file, as `names` may be empty.
fn holds_server(files: &Files<'_>) -> bool {
    let listens = |folder: &str| {
        let names = SCRIPT_STEMS.iter().flat_map(|stem| SCRIPT_EXTENSIONS.map(|end| format!("{stem}.{end}")));
        let mut scripts = names.filter_map(|name| files.own(&join(folder, &name)));
        scripts.any(|code| LISTENING_CALLS.iter().any(|call| code.contains(call)))
    };
    let is_project = |folder: &str| {
        let mut names = SERVER_FILES.split(' ').chain(PROJECT_FILES.split(' ')).chain([MANIFEST, "Dockerfile"]);
        names.any(|name| files.has(&join(folder, name)))
    };
    PROJECT_FILES.split(' ').any(|name| files.has(name))
        || listens("")
        || SERVER_FOLDERS.into_iter().any(|folder| is_project(folder) || listens(folder))
}

/// Without a `start` script, buildpacks run `index.js`. But that is also a usual name for the script of a page.
fn runs_index(files: &Files<'_>) -> bool {
    let is_in_page = || files.own(INDEX).is_some_and(|page| page.contains("index.js"));
    files.own("index.js").is_some_and(|code| code.contains(".listen(") || !is_in_page())
}

/// Whether a script only starts development servers. One that was given the platform's port is meant to be deployed.
fn is_for_development(script: &str, package: &Value, depth: usize) -> bool {
    let is_known = |command: &str| {
        let is_prefix = |word: &&str| word.contains('=') || ["npx", "cross-env"].contains(word);
        let words = Vec::from_iter(command.split_whitespace().skip_while(is_prefix));
        match words[..] {
            [] => true,
            ["npm" | "pnpm" | "yarn" | "bun", "run", name, ..] | ["pnpm" | "yarn", name, ..] => {
                let called = package["scripts"][name].as_str();
                depth > 0 && called.is_some_and(|called| is_for_development(called, package, depth - 1))
            }
            _ => DEVELOPMENT_SERVERS.split(", ").any(|server| words.starts_with(&Vec::from_iter(server.split(' ')))),
        }
    };
    script.len() <= LONGEST_SCRIPT
        && !script.contains("$PORT")
        && !script.contains("${PORT")
        && script.split(['&', '|', ';', '\n']).all(is_known)
}
