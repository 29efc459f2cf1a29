//! A GitOps tree in a temporary folder, with a Git identity of its own.

use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

use bko_testkit::executable::executable;
use bko_testkit::registries::{Kind, Registry};
use bko_testkit::service::{Service, program};
use tempfile::TempDir;

use bko_testkit::desk::{HEAD, Outcome, Source, bko, run};

pub(super) const DEV: &str = "gitops/envs/dev/cells/c0/apps/totals/values.yaml";
pub(super) const PROD: &str = "gitops/envs/prod/cells/c0/apps/totals/values.yaml";
pub(super) const CANARY: &str = "canary-token";

/// The digests of `sales/totals` 1.0.0, 2.0.0 and 3.0.0.
pub(super) static DIGESTS: LazyLock<[String; 3]> =
    LazyLock::new(|| ["1.0.0", "2.0.0", "3.0.0"].map(|version| push("totals", version)));

/// `server.py`: Git over HTTP, and the stand-ins for GitHub and GitLab.
static SERVER: LazyLock<Service> = LazyLock::new(|| {
    let mut service = Service::reserve([127, 0, 0, 1]).unwrap();
    let mut python = Command::new("/usr/bin/python3");
    python.arg(service.write("server.py", include_str!("server.py")).unwrap());
    python.arg(service.address().port().to_string()).arg(program("github-openapi-24.0.0.json").get_program());
    service.start(&python).unwrap();
    service
});

pub(super) fn server() -> String {
    format!("http://{}", SERVER.address())
}

pub(super) fn registry() -> String {
    Registry::shared(Kind::Referrers).host() + "/promotion"
}

pub(super) fn push(name: &str, version: &str) -> String {
    Source::new(name, version).push(bko(), &registry(), &[]).digest
}

pub(super) struct Tree {
    home: TempDir,
    pub(super) root: PathBuf,
}

impl Tree {
    pub(super) fn empty(user: &str) -> Self {
        let home = tempfile::tempdir().unwrap();
        let tree = Self { root: home.path().join("tree"), home };
        std::fs::create_dir(&tree.root).unwrap();
        tree.write(
            "../.gitconfig",
            &format!("[user]\nname={user}\nemail={user}@example.com\n[init]\ndefaultBranch=main\n"),
        );
        tree
    }

    /// With `dev` and `prod`, each with its store. `prod` gets these further fields.
    pub(super) fn new(prod: &str) -> Self {
        LazyLock::force(&DIGESTS);
        let tree = Self::empty("ada");
        tree.policy(&registry(), prod);
        for name in ["dev", "prod"] {
            let store = format!("{HEAD}kind: Store\nmetadata: {{name: warehouse}}\nspec: {{connector: postgres}}\n");
            tree.write(&format!("gitops/envs/{name}/cells/c0/stores/warehouse.yaml"), &store);
        }
        tree.sh("git init -q; git add .; git commit -qm begin");
        tree
    }

    pub(super) fn policy(&self, registry: &str, prod: &str) {
        let text = format!(
            "environments:\n- {{name: dev, registry: '{registry}'}}\n- {{name: prod, registry: '{registry}', {prod}}}\n"
        );
        self.write("gitops/environments.yaml", &text);
    }

    /// Pushes it to a new bare repository behind `git http-backend`.
    pub(super) fn serve(&self, name: &str) {
        let bare = format!("{}/team/{name}.git", SERVER.folder().display());
        self.sh(&format!("git init -q --bare {bare}"));
        self.publish(&format!("http://{CANARY}@{}/team/{name}.git", SERVER.address()));
    }

    pub(super) fn publish(&self, url: &str) {
        self.sh(&format!("git remote add origin '{url}'; git push -q -u origin main"));
    }

    pub(super) fn cloned_by(&self, user: &str) -> Self {
        let clone = Self::empty(user);
        clone.sh(&format!("cp -a {}/. .", self.root.display()));
        clone
    }

    pub(super) fn write(&self, path: &str, text: &str) {
        std::fs::create_dir_all(self.root.join(path).parent().unwrap()).unwrap();
        std::fs::write(self.root.join(path), text).unwrap();
    }

    pub(super) fn read(&self, path: &str) -> String {
        std::fs::read_to_string(self.root.join(path)).unwrap()
    }

    /// Installs a hook that runs once. A shell writes it: a file that this process has open could not be executed.
    pub(super) fn hook(&self, name: &str, script: &str) {
        self.write("../hook", &format!("#!/bin/sh -e\nrm \"$0\"\nunset $(env | grep -o '^GIT_[A-Z_]*')\n{script}\n"));
        self.sh(&format!("install -D ../hook .git/hooks/{name}"));
    }

    /// Lets another clone run `pkg` between this one's fetch and its push.
    pub(super) fn overtaken_by(&self, other: &Self, hook: &str, line: &str) {
        self.hook(hook, &format!("cd {}; HOME=$PWD/.. bko-install pkg {line} >&2", other.root.display()));
    }

    /// Runs a script with the executable in its path, and nothing of the user's.
    pub(super) fn script(&self, script: &str) -> Outcome {
        let folder = std::path::absolute(executable().unwrap()).unwrap().with_file_name("");
        let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("bash");
        command.env_clear().env("PATH", path).env("HOME", self.home.path());
        command.env("GIT_CONFIG_NOSYSTEM", "1").env("GIT_TERMINAL_PROMPT", "0");
        let outcome = run(command.current_dir(&self.root).args(["-eo", "pipefail", "-c", script]));
        assert!(!outcome.stdout.contains(CANARY) && !outcome.stderr.contains(CANARY), "{outcome:?}");
        outcome
    }

    #[track_caller]
    pub(super) fn sh(&self, script: &str) -> String {
        self.script(script).ok().stdout.trim().to_owned()
    }

    pub(super) fn pkg(&self, line: &str) -> Outcome {
        self.script(&format!("bko-install pkg {line}"))
    }

    /// Promotes so many packages at once, each from its own clone, and expects a commit of each.
    pub(super) fn race(&self, prefix: &str, count: usize) {
        let names: Vec<String> = (0..count).map(|index| format!("{prefix}-{index}")).collect();
        let runs: Vec<_> = names.iter().map(|name| (name, push(name, "1.0.0"), self.cloned_by(name))).collect();
        std::thread::scope(|scope| {
            for (name, _, clone) in &runs {
                scope.spawn(move || clone.pkg(&format!("promote sales/{name} 1.0.0 --to dev --git")).ok());
            }
        });
        assert_eq!(self.sh("git pull -q; git rev-list --count HEAD"), (count + 1).to_string());
        for (name, digest, _) in &runs {
            assert!(self.read(&DEV.replace("totals", name)).contains(digest));
        }
    }
}
