//! Every key of `shpyrd.yaml`: the fields of an App that the file covers, and what only the file has.

use bko_apps_core::api::AppSpec;
use bko_apps_core::settings_file::{COVERED, NAMES, OWN, parse};

use super::fields::{Field, Fields, schema_of};
use super::{Page, in_code};

/// The keys that no App has: path, type, meaning, and a file that uses the key.
const OF_THE_FILE: [[&str; 4]; 12] = [
    ["name", "string", "The app that commands in this folder mean.", "name: shop"],
    ["project", "string", "The same as `name`.", "project: shop"],
    ["app", "string", "The same as `name`.", "app: shop"],
    [
        "create",
        "boolean",
        "Whether `app deploy` creates the app of this `name` if it does not exist, unless a destroyed one left data.",
        "create: true",
    ],
    ["subPath", "string", "The folder to build.", "subPath: web"],
    ["catalog", "any", "A key of shpyrd. It has no effect, and gives a warning.", "catalog: {}"],
    [
        "build.context",
        "string",
        "The folder to build, such as `../..` in a monorepo. It excludes `subPath`.",
        "build: {context: ..}",
    ],
    ["build.stack", "any", "A key of shpyrd. It has no effect, and gives a warning.", "build: {stack: a}"],
    ["build.workspace", "any", "A key of shpyrd. It has no effect, and gives a warning.", "build: {workspace: a}"],
    ["processes.*.cpu", "string or number", "Short for `resources.limits.cpu`.", "processes: {web: {cpu: 500m}}"],
    [
        "processes.*.memory",
        "string or number",
        "Short for `resources.limits.memory`.",
        "processes: {web: {memory: 1Gi}}",
    ],
    [
        "processes.*.files[].source",
        "string",
        "A text file in the app's folder, which a deploy reads as `content`.",
        "processes: {web: {files: [{path: /etc/app.conf, source: app.conf}]}}",
    ],
];

/// What the file adds to a field of an App: path, a further type, more of its meaning, and a file that shows it.
const ADDED: [[&str; 4]; 24] = [
    ["env", "map of string", "A change makes a release.", "env: {A: a}"],
    ["build.env", "map of string", "", "build: {env: {A: a}}"],
    [
        "globals",
        "boolean",
        "`false` is short for `disabled: true`. Without the key it stays as it is.",
        "globals: false",
    ],
    [
        "rehearsal",
        "boolean",
        "`true` is short for `enabled: true`. A release that exceeds one of the limits below waits \
         until a person accepts it. All keys but `enabled` also count for `app deploy --rehearse` and `app rehearse`.",
        "rehearsal: true",
    ],
    [
        "rehearsal.command",
        "string",
        "A string is a line for the shell. Without the key it stays, and `[]` removes it.",
        "rehearsal: {command: bin/check}",
    ],
    [
        "processes.*.command",
        "string",
        "It can also add a process type. A string is a line for the shell; a list knows only `$PORT` and `$(NAME)`.",
        "processes: {worker: {command: bin/work}}",
    ],
    [
        "processes.*.healthCheck.command",
        "string",
        "A string is a line for the shell.",
        "processes: {web: {healthCheck: {command: bin/check}}}",
    ],
    [
        "processes.*.healthCheck.host",
        "",
        "Add a port if visitors type one. A check that is already live without a host keeps none.",
        "processes: {web: {healthCheck: {path: /, host: shop.test}}}",
    ],
    [
        "processes.*.timeout",
        "",
        "After that it gets SIGTERM. A schedule that is already live without a timeout keeps none.",
        "processes: {report: {schedule: '0 6 * * *', timeout: 5m}}",
    ],
    [
        "processes.*.stopTimeout",
        "",
        "With a `ReadWriteOnce` volume, keep it well below `rollout.deadline`.",
        "processes: {web: {stopTimeout: 1m}}",
    ],
    ["processes", "", "There may be 64.", "processes: {web: {}}"],
    [
        "processes.*.env",
        "",
        "There may be 1,000. A number or a boolean is read as text, and a key without a value as empty text.",
        "processes: {db: {env: {WORKERS: 2}}}",
    ],
    ["processes.*.user", "number", "", "processes: {db: {user: 999}}"],
    [
        "processes.*.files",
        "",
        "There may be 100, of 256 KiB each. The `env` and `files` of all processes may have 512 KiB together.",
        "processes: {web: {files: [{path: /etc/app.conf, content: a}]}}",
    ],
    ["processes.*.sharedMemory", "", "It may be `1Mi` to `64Gi`.", "processes: {db: {sharedMemory: 1Gi}}"],
    [
        "config.*.token.claims",
        "map",
        "They may have 1,000 characters.",
        "config: {JWT: {generate: true, token: {signedWith: KEY, claims: {role: anon}}}}",
    ],
    [
        "config",
        "",
        "There may be 1,000. Each counts only while no config var, `env`, add-on or variable of the installation gives \
         that name; for `generate` and `required`, an empty value counts as none.",
        "config: {KEY: {generate: true}}",
    ],
    [
        "config.*.from",
        "",
        "It may have 1,000 characters, cannot name another `from` or `PORT`, and does not reach a build.",
        "config: {URL: {from: 'https://${HOST}'}}",
    ],
    [
        "bindings",
        "",
        "A deploy creates those that do not exist. Without the key they stay, and an empty list only gives a warning, \
         so the last add-on goes only by `app detach`.",
        "bindings: []",
    ],
    ["exposure", "", "Without the key it stays as it is.", "exposure: external"],
    ["rehearsal.enabled", "", "Without the key it stays as it is.", "rehearsal: {enabled: false}"],
    ["edge.hsts", "", "Without the key it stays as it is.", "edge: {hsts: false}"],
    ["edge.hstsSubdomains", "", "Without the key it stays as long as `hsts` does.", "edge: {hstsSubdomains: false}"],
    ["access", "", "Without the key it stays as it is.", "access: public"],
];

/// Keys with a table of their own.
const SECTIONS: [&str; 6] = ["build", "processes", "config", "rollout", "rehearsal", "edge"];

fn top(path: &str) -> &str {
    path.split(['.', '[']).next().unwrap()
}

fn keys() -> Vec<Field> {
    let (mut schema, origin) = (schema_of::<AppSpec>(), "this file");
    schema["properties"].as_object_mut().unwrap().retain(|name, _| COVERED.contains(&name.as_str()));
    let mut fields = Fields::default().of(&schema, origin);
    for [path, kind, more, _] in ADDED {
        let field = fields.iter_mut().find(|field| field.path == path).expect(path);
        let before_choices = field.meaning.find("<br>").unwrap_or(field.meaning.len());
        field.meaning.insert_str(before_choices, format!(" {more}").trim_end());
        if !kind.is_empty() {
            field.kind = format!("{kind}, or {}", field.kind);
        }
    }
    let own = OF_THE_FILE.map(|[path, kind, meaning, _]| Field {
        path: path.into(),
        kind: kind.into(),
        default: if kind == "boolean" { "`false`".into() } else { String::new() },
        meaning: meaning.into(),
    });
    let (first, last): (Vec<_>, Vec<_>) = own.into_iter().partition(|field| OWN.contains(&field.path.as_str()));
    assert_eq!(first.len(), OWN.len(), "OF_THE_FILE lacks one of {OWN:?}");
    first.into_iter().chain(fields).chain(last).collect()
}

#[test]
fn the_page_has_every_key() {
    const HEAD: [&str; 4] = ["Key", "Type", "Default", "Meaning"];
    let mut page = Page::new("shpyrd-yaml", "shpyrd.yaml");
    page.paragraph(&format!(
        "This page lists every key of the file with [an app's settings](../apps/settings.md). The first of {} counts. \
         An unknown key is an error, but one at the top that begins with `x-` may hold YAML anchors. A time has the \
         units `s`, `m` and `h`, such as `1h30m`. In a path, `[]` is an item of a list and `*` a name that you choose. \
         A required key below an optional one is needed only if that is there.",
        in_code(NAMES)
    ));
    let mut rest = keys();
    let mut take = |is_wanted: &dyn Fn(&str) -> bool| {
        Vec::from_iter(rest.extract_if(.., |field| is_wanted(top(&field.path))).map(Field::row))
    };
    page.table(HEAD, take(&|key| !SECTIONS.contains(&key)));
    for section in SECTIONS {
        page.block(&format!("## `{section}`"));
        page.table(HEAD, take(&|key| key == section));
    }
    page.is_current();
}

#[test]
fn the_reader_takes_each_key_and_form_that_no_app_has() {
    for [path, _, meaning, file] in OF_THE_FILE.into_iter().chain(ADDED) {
        let read = parse("shpyrd.yaml", file).unwrap_or_else(|fault| panic!("{path}: {fault}"));
        assert_eq!(!read.warnings.is_empty(), meaning.contains("a warning"), "{path}");
    }
}
