//! A whole family, by the recipe of `docs/develop/adding-a-family.md`: one kind, two verbs and a controller.
//! With `BKO_TOY` set, this test binary is an executable that has it beside the farm.

use std::process::ExitCode;

use bko_base::value::Format;
use bko_base::{condition, table};
use bko_core::bundle::embedded::Folder;
use bko_core::family::{Controller, Family, Work};
use bko_core::preflight::Check;
use bko_engine::cli::platform::{Extension, Platform, Roles, Run, Verbs};
use bko_engine::cli::{Global, block_on, connect::connect, exit::finish, report::print, server::start};
use bko_runtime::queue::{Key, Next, Queue};
use bko_runtime::requests::{Error, Requests};
use bko_runtime::watches::{Cache, Source};
use bko_runtime::{flags::ControllerArgs, server::Server};
use futures::{FutureExt as _, StreamExt as _};
use include_dir::include_dir;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind, ListParams, PostParams};
use kube::{Api, Client, ResourceExt as _};
use serde_json::json;

static FOLDERS: [Folder; 1] = [("manifests/greeter", include_dir!("$CARGO_MANIFEST_DIR/cluster/farm/toy"))];

const FAMILY: Family = Family {
    formats: &[Format::text("word", "one word", |text| Ok(text.chars().all(char::is_alphabetic)))],
    check: |_, _| vec![Check::new(500, "manners").ok("the toy was asked")],
    work: Some(Work { plural: "greetings", is_running: |greeting| greeting["answer"].is_null() }),
    controller: Some(Controller { manager: "greeter", finalizer: "" }),
    data_finalizer: Some("toy.example.org/data"),
    ..Family::new("toy", "toy.example.org", &FOLDERS)
};

const TOY: Extension = Extension {
    verbs: Some(Verbs::of::<Verb>()),
    roles: Some(Roles::of::<Greeter>(&["greeter"])),
    ..Extension::new(FAMILY)
};

pub(crate) static PLATFORM: Platform = Platform::new("The farm and a toy", &[bko_farm::FARM, TOY], &[]);

fn kind() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk(FAMILY.group, "v1", "Greeting"))
}

pub(crate) fn greetings(client: Client, namespace: &str) -> Api<DynamicObject> {
    Api::namespaced_with(client, namespace, &kind())
}

fn conditions(greeting: &DynamicObject) -> Vec<Condition> {
    serde_json::from_value(greeting.data["status"]["conditions"].clone()).unwrap_or_default()
}

#[derive(clap::Subcommand)]
enum Verb {
    /// Make a greeting
    Greet { namespace: String, name: String },
    /// List the greetings
    Greetings { namespace: String },
}

impl Run for Verb {
    fn run(self, global: &Global) -> ExitCode {
        finish(block_on(async {
            let client = connect(global).await?;
            match self {
                Self::Greet { namespace, name } => {
                    let greeting = DynamicObject::new(&name, &kind()).data(json!({}));
                    greetings(client, &namespace).create(&PostParams::default(), &greeting).await?;
                    Ok(())
                }
                Self::Greetings { namespace } => {
                    let all = greetings(client, &namespace).list(&ListParams::default()).await?;
                    print(&table::plain(["NAME", "READY"], all.iter().map(row)))
                }
            }
        }))
    }
}

fn row(greeting: &DynamicObject) -> [String; 2] {
    [greeting.name_any(), condition::is_true(&conditions(greeting), "Ready").to_string()]
}

/// The farm's `server` has a `--namespace` too.
#[derive(clap::Args)]
struct Greeter {
    #[arg(long, value_parser = ["greeter"])]
    roles: String,
    #[arg(long)]
    namespace: String,
    #[arg(long)]
    answer: String,
    #[command(flatten)]
    controller: ControllerArgs,
}

impl Run for Greeter {
    fn run(self, global: &Global) -> ExitCode {
        finish(block_on(async {
            let (server, listener) = start(&self.controller, "greeter", global).await?;
            let work = server.lead(&self.namespace, "greeter", &server.shutdown.leaving, || self.term(&server));
            Ok(server.serve(listener, Default::default(), work).await?)
        }))
    }
}

impl Greeter {
    /// Runs while this process holds the Lease.
    async fn term(&self, server: &Server) {
        let (cache, queue) = (Cache::<DynamicObject>::new(Source::new(kind())), Queue::default());
        let changed = queue.clone();
        cache.on_change(move |_, new| new.iter().for_each(|new| changed.add(Key::of(&new.metadata))));
        let work = |key: Key| {
            let pass = pass(server.clone(), cache.clone(), key, self.answer.clone());
            pass.map(|outcome| outcome.map_or(Next::Retry, |()| Next::Done)).boxed()
        };
        futures::join!(cache.watch(&server.client, Some(&self.namespace)).count(), queue.run(4, &work));
    }
}

/// Makes at most one write, which causes the next pass.
async fn pass(server: Server, cache: Cache<DynamicObject>, key: Key, answer: String) -> Result<(), Error> {
    let Some(greeting) = cache.get(&key.namespace, &key.name) else { return Ok(()) };
    let path = format!("/apis/{}/v1/namespaces/{}/greetings", FAMILY.group, key.namespace);
    let (api, metadata) = (Requests::new(server.client, "greeter").at(path), &greeting.metadata);
    let ready = condition::new("Ready", true, "Answered", &answer, metadata.generation, server.clock.now());
    let mut wanted = conditions(&greeting);
    condition::set(&mut wanted, ready);
    if greeting.data["answer"] != answer {
        api.patch(metadata, None, json!({"answer": answer})).await?;
    } else if wanted != conditions(&greeting) {
        api.patch(metadata, Some("status"), json!({"status": {"conditions": wanted}})).await?;
    }
    Ok(())
}
