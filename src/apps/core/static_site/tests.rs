use serde_json::json;

use super::*;

const PAGE: (&str, &str) = ("index.html", "<h1>Hello</h1>");

fn with<T>(app: &str, files: &[(&str, &str)], read: impl FnOnce(&Files<'_>) -> T) -> T {
    let load = |path: &str| files.iter().find(|file| file.0 == path).map(|file| file.1.to_owned());
    let names = Vec::from_iter(files.iter().map(|file| file.0.to_owned()).filter(|name| !name.contains('/')));
    read(&Files { app, names: &names, load: &load })
}

fn settings(settings: &Value) -> BuildSettings {
    bko_base::json::from_value(settings).unwrap()
}

fn detected(files: &[(&str, &str)]) -> bool {
    with("", files, |files| is_detected(&BuildSettings::default(), files))
}

fn planned(given: &Value, files: &[(&str, &str)]) -> Result<Site, String> {
    with("", files, |files| plan(&settings(&json!({"static": given})), files))
}

/// A `package.json` with these dependencies for development, and with a `start` script unless that is empty.
fn package(dependencies: &str, start: &str) -> String {
    let dependencies = Value::from_iter(dependencies.split(' ').map(|name| (name, "1")));
    let mut package = json!({"devDependencies": dependencies, "scripts": {"build": "make", "dev": "vite --open"}});
    if !start.is_empty() {
        package["scripts"]["start"] = start.into();
    }
    package.to_string()
}

fn first_of(folders: &[&str]) -> Output {
    Output::FirstOf(folders.iter().map(|folder| (*folder).to_owned()).collect())
}

#[test]
fn a_folder_of_pages_is_served_without_a_build() {
    let script = [("index.html", "<script src=index.js></script>"), ("index.js", "alert(1)")];
    let tools = [PAGE, (MANIFEST, r#"{"devDependencies": {"prettier": "3"}}"#)];
    for files in [&[PAGE][..], &[("public/index.html", "")], &script, &tools] {
        assert!(detected(files), "{files:?}");
        let output = first_of(&["public", "."]);
        let want = Site { framework: None, install: None, command: None, output, fallback: None };
        assert_eq!(planned(&json!({}), files), Ok(want));
    }
    assert!(!detected(&[("README.md", "")]) && !detected(&[("docs/index.html", "")]));
}

#[test]
fn a_framework_has_its_folder_and_its_fallback() {
    let none = ("README.md", "");
    let kit = "import adapter from '@sveltejs/adapter-static';\nadapter({ fallback: '200.html' })";
    for (dependencies, start, config, folder, fallback) in [
        ("vite", "", none, "dist", Some(INDEX)),
        ("vite", "npm run dev", ("vite.config.ts", "// outDir: 'old'\nbuild: { outDir: \"www\" }"), "www", Some(INDEX)),
        ("vite", "vite preview", ("vite.config.js", "outDir: '$(reboot)'"), "dist", Some(INDEX)),
        ("astro vite", "astro dev", none, "dist", None),
        ("react-scripts", "cross-env BROWSER=none react-scripts start", none, "build", Some(INDEX)),
        ("@11ty/eleventy", "npx @11ty/eleventy --serve", none, "_site", None),
        ("@11ty/eleventy", "", (".eleventy.js", "return {dir: {input: 'src', output: 'web'}}"), "web", None),
        ("@docusaurus/core", "docusaurus start", none, "build", None),
        ("@angular/cli", "ng serve", none, "dist/*/browser", Some(INDEX)),
        ("next", "next start", ("next.config.mjs", "export default {output: 'export'}"), "out", None),
        ("@sveltejs/kit vite", "", ("svelte.config.js", kit), "build", Some("200.html")),
        ("@react-router/dev vite", "", ("react-router.config.ts", "{ssr: false}"), "build/client", Some(INDEX)),
        ("webpack react-router-dom", "webpack serve", ("public/index.html", ""), "dist", Some(INDEX)),
    ] {
        let package = package(dependencies, start);
        let files = [(MANIFEST, package.as_str()), config];
        assert!(detected(&files), "{package}");
        let site = planned(&json!({}), &files).unwrap();
        assert!(matches!(&site.output, Output::FirstOf(folders) if folders[0] == folder), "{site:?}");
        assert_eq!((site.command.as_deref(), site.fallback.as_deref()), (Some("npm run build"), fallback), "{package}");
    }
    let bare = planned(&json!({}), &[(MANIFEST, "\u{feff}{\"dependencies\": {\"@11ty/eleventy\": \"3\"}}")]).unwrap();
    assert_eq!(bare.command.as_deref(), Some("eleventy"));
}

#[test]
fn a_server_with_pages_is_left_to_buildpacks() {
    let vite = package("vite", "");
    let others = "Procfile project.toml server.js index.js composer.json contact.php public/index.php Gemfile go.mod \
                  requirements.txt pyproject.toml pom.xml Shop.csproj";
    for other in others.split(' ') {
        assert!(!detected(&[PAGE, (other, "")]), "{other}");
        assert!(!detected(&[PAGE, (MANIFEST, &vite), (other, "")]), "{other}");
    }
    for (dependencies, start) in [
        ("vite", "node api.mjs"),
        ("vite", "serve -s dist"),
        ("vite", "vite-node api.ts"),
        ("vite", "vite build && node api.mjs"),
        ("vite", "vite preview --host --port $PORT"),
        ("vite", "npm run start"),
        ("vite", "npm run missing"),
        ("astro @astrojs/node", "astro dev"),
        ("@sveltejs/kit vite", ""),
        ("@react-router/dev vite", ""),
        ("@remix-run/dev vite", ""),
        ("next", "next start"),
        ("nuxt", ""),
    ] {
        assert!(!detected(&[PAGE, (MANIFEST, &package(dependencies, start))]), "{dependencies}: {start}");
    }
    assert!(!detected(&[(MANIFEST, &package("astro", "")), ("astro.config.mjs", "{adapter: own()}")]));
    assert!(!detected(&[PAGE, (MANIFEST, r#"{"dependencies": {"express": "5"}}"#)]));
    assert!(!detected(&[PAGE, (MANIFEST, "{broken")]));
    assert!(!detected(&[("index.html", "see index.js"), ("index.js", "server.listen(8080)")]));
    for build in
        [json!({"builder": "b"}), json!({"buildpacks": ["nginx"]}), json!({"env": [{"name": "BP_WEB_SERVER"}]})]
    {
        assert!(!with("", &[PAGE], |files| is_detected(&settings(&build), files)), "{build}");
    }
}

#[test]
fn a_top_folder_that_holds_a_server_is_not_served() {
    let (listens, vite) = ("app.listen(8080)", package("vite", ""));
    for other in [
        ("backend/requirements.txt", ""),
        ("server/package.json", "{}"),
        ("api/Dockerfile", ""),
        ("app.js", listens),
        ("server.mjs", listens),
        ("src/main.ts", listens),
        ("server.ts", "Deno.serve(answer)"),
        ("wsgi.py", ""),
        ("deno.json", ""),
        ("compose.yaml", ""),
        ("docker-compose.yml", ""),
    ] {
        let is_site = |files: &Files<'_>| is_detected(&BuildSettings::default(), &Files { names: &[], ..*files });
        assert!(!detected(&[PAGE, other]) && !with("", &[PAGE, other], is_site), "{other:?}");
        assert!(detected(&[(PUBLIC_INDEX, ""), other]) && detected(&[PAGE, (MANIFEST, &vite), other]), "{other:?}");
    }
    assert!(detected(&[PAGE, ("app.js", "addEventListener('load', show)"), ("docs/requirements.txt", "")]));
}

#[test]
fn the_package_manager_follows_the_pin_and_then_the_lock_file() {
    let (pnpm, yarn, npm) =
        (("pnpm-lock.yaml", "lockfileVersion: '9.0'"), ("yarn.lock", ""), ("package-lock.json", ""));
    for (pin, locks, want) in [
        ("", &[][..], "npm install --include=dev"),
        ("", &[npm, ("bun.lockb", "")], "npm ci --include=dev"),
        ("", &[pnpm, npm], "pnpm@10 && pnpm install --store-dir /cache/pnpm --frozen-lockfile"),
        ("", &[("pnpm-lock.yaml", "lockfileVersion: '6.0'")], "pnpm@8 && "),
        ("", &[yarn], "yarn@1 && yarn install --cache-folder /cache/yarn --frozen-lockfile"),
        ("", &[("yarn.lock", "__metadata:")], "yarn@4 && yarn install --immutable"),
        ("yarn@4.5.0", &[pnpm, yarn], "corepack enable && yarn install --immutable"),
        ("npm@11.0.0", &[yarn], "npm install "),
        ("other; reboot@1", &[npm], "npm ci "),
    ] {
        let package = json!({"packageManager": pin, "scripts": {"build": "make"}}).to_string();
        let site = planned(&json!({}), &[&[(MANIFEST, package.as_str())][..], locks].concat()).unwrap();
        let install = site.install.unwrap();
        assert!(install.command.contains(want), "{}", install.command);
        assert_eq!(site.command, Some(format!("{} run build", install.manager)));
    }
}

#[test]
fn an_installation_gets_the_source_only_if_it_refers_to_it() {
    let inputs = |package: &str| {
        with("", &[(MANIFEST, package), ("yarn.lock", ""), (".npmrc", "")], |files| Install::of(files).inputs)
    };
    assert_eq!(inputs(&package("vite", "")), Some(vec![MANIFEST, ".npmrc", "yarn.lock"]));
    assert_eq!(inputs(r#"{"scripts": {"postinstall": "node setup.js"}}"#), None);
    assert_eq!(inputs(r#"{"dependencies": {"own": "file:own"}}"#), None);

    let workspace =
        [("pnpm-workspace.yaml", "packages: [apps/*]"), ("pnpm-lock.yaml", ""), ("apps/web/package.json", "{}")];
    let install = with("apps/web", &workspace, Install::of);
    assert_eq!((install.manager, install.folder.as_str(), install.inputs), ("pnpm", "", None));
    let install = with("apps/web", &[&workspace[..], &[("apps/web/yarn.lock", "")]].concat(), Install::of);
    assert_eq!((install.manager, install.folder.as_str()), ("yarn", "apps/web"));
}

#[test]
fn settings_win_and_are_checked() {
    let vite = package("vite", "");
    let files = [(MANIFEST, vite.as_str())];
    let own = planned(&json!({"command": "make site", "folder": "www", "fallback": "app.html"}), &files).unwrap();
    assert_eq!((own.command.as_deref(), own.fallback.as_deref()), (Some("make site"), Some("app.html")));
    assert_eq!((own.output, own.install.is_some()), (Output::Named("www".into()), true));
    let off = planned(&json!({"command": "none", "fallback": "none"}), &files).unwrap();
    assert_eq!((off.command, off.install, off.fallback), (None, None, None));

    for (key, value) in
        [("folder", "../up"), ("folder", "/etc"), ("folder", "a\nRUN b"), ("fallback", "a; }"), ("command", " ")]
    {
        let fault = planned(&json!({key: value}), &files).unwrap_err();
        assert!(fault.starts_with(&format!("build.static.{key}: expected")), "{fault}");
    }
    assert!(with("$HOME", &files, |files| plan(&BuildSettings::default(), files)).is_err());
}

#[test]
fn a_build_is_marked_while_the_last_image_is_of_buildpacks() {
    let ended = |phase, strategy| {
        let mut build = Build::default();
        let status = build.status.get_or_insert_default();
        (status.phase, status.strategy) = (Some(phase), Some(strategy));
        build
    };
    let packed = ended(BuildPhase::Succeeded, Strategy::Buildpacks);
    let (failed, site) = (ended(BuildPhase::Failed, Strategy::Static), ended(BuildPhase::Succeeded, Strategy::Static));
    assert!(used_buildpacks([&packed]) && used_buildpacks([&packed, &failed]) && used_buildpacks([&site, &packed]));
    assert!(!used_buildpacks([&failed]) && !used_buildpacks([&packed, &site]));
}
