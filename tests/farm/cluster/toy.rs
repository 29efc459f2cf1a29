//! A second family, added by the recipe of `docs/develop/architecture.md`: one kind, one
//! component, one role, one verb. With `BKO_TOY` set, this test binary is an
//! executable that has it beside the farm.

use std::process::ExitCode;

use bko_core::bundle::embedded::Folder;
use bko_core::family::{Family, Work};
use bko_core::preflight::Check;
use bko_core::value::Format;
use bko_engine::cli::connect::connect;
use bko_engine::cli::exit::{Failure, finish};
use bko_engine::cli::platform::{Extension, Platform, Roles, Run, Verbs};
use bko_engine::cli::{Global, block_on};
use futures::{StreamExt as _, TryStreamExt as _};
use include_dir::include_dir;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams};
use kube::runtime::{WatchStreamExt as _, watcher};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

static FOLDERS: [Folder; 1] = [("manifests/greeter", include_dir!("$CARGO_MANIFEST_DIR/cluster/toy"))];

const FAMILY: Family = Family {
    formats: &[Format::text("word", "one word", |text| Ok(text.chars().all(char::is_alphabetic)))],
    check: |_, _| vec![Check::new(500, "manners").ok("the toy was asked")],
    work: Some(Work { plural: "greetings", is_running: |greeting| greeting["answer"].is_null() }),
    ..Family::new("toy", "toy.example.org", &FOLDERS)
};

const TOY: Extension = Extension {
    verbs: Some(Verbs::of::<Verb>()),
    roles: Some(Roles::of::<Server>(&["greeter"])),
    ..Extension::new(FAMILY)
};

pub(crate) static PLATFORM: Platform = Platform::new("The farm and a toy", &[bko_farm::FARM, TOY], &[]);

fn kind() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk(FAMILY.group, "v1", "Greeting"))
}

pub(crate) fn greetings(client: Client, namespace: &str) -> Api<DynamicObject> {
    Api::namespaced_with(client, namespace, &kind())
}

#[derive(clap::Subcommand)]
enum Verb {
    /// Make a greeting
    Greet { namespace: String, name: String },
}

impl Run for Verb {
    fn run(self, global: &Global) -> ExitCode {
        let Self::Greet { namespace, name } = self;
        finish(block_on(async {
            let api = greetings(connect(global).await?, &namespace);
            api.create(&PostParams::default(), &DynamicObject::new(&name, &kind()).data(json!({}))).await?;
            Ok(())
        }))
    }
}

/// The farm's `server` has a `--namespace` too.
#[derive(clap::Args)]
struct Server {
    #[arg(long, value_parser = ["greeter"])]
    roles: String,
    #[arg(long)]
    namespace: String,
    #[arg(long)]
    answer: String,
}

impl Run for Server {
    fn run(self, global: &Global) -> ExitCode {
        finish(block_on(self.serve(global)))
    }
}

impl Server {
    async fn serve(self, global: &Global) -> Result<(), Failure> {
        let api = greetings(connect(global).await?, &self.namespace);
        let answer = Patch::Merge(json!({"answer": self.answer}));
        let mut greetings = watcher(api.clone(), watcher::Config::default()).applied_objects().boxed();
        while let Some(greeting) = greetings.try_next().await? {
            api.patch(&greeting.name_any(), &PatchParams::default(), &answer).await?;
        }
        Ok(())
    }
}
