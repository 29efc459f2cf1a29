//! `cluster notify`. Shell.

mod health;
mod heartbeats;

use std::path::PathBuf;
use std::time::Duration;

use bko_apps_core::config::NAMESPACE;
use bko_apps_data_core::names;
use bko_apps_notify::{Form, Ledger, NAME, Receiver, Receivers, Stored, test_annotation};
use bko_base::error::{Reason, because, not_ready};
use bko_base::table;
use bko_engine::cli::{Examples as _, Global, Output, OutputArgs, block_on, connect, report};
use clap::{ArgGroup, Args, Subcommand};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};

pub(crate) use self::health::health;
use crate::ops::{Outcome, POLL_INTERVAL, ask, failed, instant, usage};
use crate::projects::ops::health::ControllerState;

/// A new leader may have to outwait an attempt of the one before it, and then makes its own.
const TIMEOUT: Duration = Duration::from_secs(75);

#[derive(Subcommand)]
pub(crate) enum Verb {
    /// Add or replace a receiver, and send it a test message; a URL or a password is read from standard input
    #[command(examples = [
        "cluster notify add team --slack  # Asks for the URL of an incoming webhook",
        "cluster notify add ops --mail ops@a.test --from bko@a.test --smtp smtp://a.test",
        "cluster notify add uptime --heartbeat  # Asks for the URL of an outside monitor",
    ])]
    Add(Box<AddArgs>),
    /// List the receivers, the heartbeats, and the unresolved problems
    List(ListArgs),
    /// Send a test message from the cluster
    Test(TestArgs),
    /// Remove a receiver and its queued messages
    Remove(RemoveArgs),
}

#[derive(Args)]
#[command(group = ArgGroup::new("form").required(true))]
pub(crate) struct AddArgs {
    /// A name for the receiver
    name: String,
    /// Not accepted, because the URL is read from standard input
    // The parser's own refusal would quote it.
    #[arg(hide = true)]
    url: Option<String>,
    /// Post each message as JSON to a URL
    #[arg(long, group = "form")]
    webhook: bool,
    /// Post each message to a Slack incoming webhook
    #[arg(long, group = "form")]
    slack: bool,
    /// Instead of sending messages, call a URL every minute while the platform and its backups are healthy
    #[arg(long, group = "form", conflicts_with_all = ["from", "smtp", "user"])]
    heartbeat: bool,
    /// Email each message to these addresses
    #[arg(long, group = "form", value_name = "ADDRESS", value_delimiter = ',', requires_all = ["from", "smtp"])]
    mail: Vec<String>,
    /// The sender address of the emails
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["webhook", "slack"])]
    from: Option<String>,
    /// The mail server: smtp://HOST[:587] with STARTTLS, smtps://HOST[:465] with TLS, or smtp+plain://HOST[:25]
    #[arg(long, value_name = "URL", conflicts_with_all = ["webhook", "slack"])]
    smtp: Option<String>,
    /// The username for the mail server
    #[arg(long, value_name = "NAME", conflicts_with_all = ["webhook", "slack"])]
    user: Option<String>,
    /// A PEM file with certificate authorities to trust for the receiver, in addition to the public ones
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Do not send a test message
    #[arg(long)]
    no_test: bool,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args)]
pub(crate) struct TestArgs {
    /// The receiver [default: all]
    name: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args)]
pub(crate) struct RemoveArgs {
    /// The receiver
    name: String,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(verb: &Verb, global: &Global) -> Outcome {
    let output = match verb {
        Verb::Add(args) => args.output.output,
        Verb::List(ListArgs { output }) | Verb::Test(TestArgs { output, .. }) => output.output,
        Verb::Remove(args) => args.output.output,
    };
    let outcome = block_on(async {
        match verb {
            Verb::Add(args) => add(args, global).await,
            Verb::List(_) => list(&Cluster::open(global).await?).await,
            Verb::Test(args) => {
                let cluster = Cluster::open(global).await?;
                test(&cluster, &cluster.named(args.name.as_deref())?).await
            }
            Verb::Remove(RemoveArgs { name, .. }) => {
                let cluster = Cluster::open(global).await?;
                cluster.named(Some(name))?;
                cluster.patch(json!({"data": {name: null}})).await?;
                Ok((format!("removed the receiver {name}"), json!({"removed": name})))
            }
        }
    });
    let (text, json) = outcome?;
    if output == Output::Json { report::print_json(&json) } else { report::print(&text) }
}

/// What a verb has done, for people and for programs.
type Done = Outcome<(String, Value)>;

struct Cluster {
    client: kube::Client,
    receivers: Receivers,
}

impl Cluster {
    async fn open(global: &Global) -> Outcome<Self> {
        let client = connect::connect(global).await?;
        let secrets = Api::<Secret>::namespaced(client.clone(), NAMESPACE);
        let secret = ask("read the receivers", secrets.get_opt(NAME)).await?;
        let hint = "notifications are part of the app platform: run `bko-install cluster init`, or choose another cluster \
             with --context";
        let secret = secret.ok_or_else(|| failed("notifications are not installed in this cluster").hint(hint))?;
        Ok(Self { client, receivers: secret.into() })
    }

    /// The receiver of this name, or all.
    fn named(&self, name: Option<&str>) -> Outcome<Vec<String>> {
        let all = self.receivers.names();
        match name {
            _ if all.is_empty() => Err(failed("no receiver is configured").hint(health::ADD)),
            None => Ok(all),
            Some(name) if all.iter().any(|known| known == name) => Ok(vec![name.to_owned()]),
            Some(name) => Err(because(Reason::NotFound, format!("receiver {name:?} does not exist"))
                .hint(format!("name {}", all.join(" or ")))),
        }
    }

    async fn patch(&self, fields: Value) -> Outcome {
        let secrets = Api::<Secret>::namespaced(self.client.clone(), NAMESPACE);
        let params = PatchParams { field_manager: Some(NAME.into()), ..PatchParams::default() };
        ask("change the receivers", secrets.patch(NAME, &params, &Patch::Merge(fields))).await.map(drop)
    }

    async fn ledger(&self) -> Outcome<Ledger> {
        let maps = Api::<ConfigMap>::namespaced(self.client.clone(), NAMESPACE);
        Ok(Stored::from(ask("read the notification history", maps.get(NAME)).await?).ledger)
    }
}

#[expect(clippy::disallowed_methods, reason = "shell: reads the file that the user names")]
async fn add(args: &AddArgs, global: &Global) -> Done {
    if args.url.is_some() {
        return Err(usage("the only argument is the receiver's name: pass a URL or a password on standard input")
            .hint("omit it to get a prompt, or pipe it in"));
    }
    let name = &args.name;
    // A URL that was typed in its place must not be quoted.
    let rule = "expected at most 40 lowercase letters, digits and inner hyphens, starting with a letter";
    names::check(name).map_err(|_| usage(format!("the receiver's name is not valid: {rule}")))?;
    let read = |file: &PathBuf| {
        let text = bko_runtime::file::read(file).and_then(bko_base::text::of_file);
        text.map_err(|error| usage(format!("--ca-file {}: {error}", file.display())))
    };
    let mut receiver = Receiver {
        form: match args {
            AddArgs { slack: true, .. } => Form::Slack,
            AddArgs { webhook: true, .. } => Form::Webhook,
            AddArgs { heartbeat: true, .. } => Form::Heartbeat,
            _ => Form::Mail,
        },
        url: args.smtp.clone().unwrap_or_default(),
        ca_bundle: args.ca_file.as_ref().map(read).transpose()?.unwrap_or_default(),
        from: args.from.clone().unwrap_or_default(),
        to: args.mail.iter().map(|address| address.trim().to_owned()).collect(),
        user: args.user.clone().unwrap_or_default(),
        password: String::new(),
    };
    if receiver.form != Form::Mail {
        let what = if args.heartbeat { "heartbeat's URL" } else { "webhook's URL" };
        bko_api_client::read_secret(what).await?.trim().clone_into(&mut receiver.url);
    }
    receiver.check().map_err(usage)?;
    if !receiver.user.is_empty() {
        receiver.password = bko_api_client::read_secret("mail password").await?;
    }
    let cluster = Cluster::open(global).await?;
    let entry = serde_json::to_vec(&receiver)?;
    cluster.patch(json!({"data": {name: ByteString(entry)}})).await?;
    let saved = format!("saved the receiver {name}");
    if args.no_test {
        return Ok((saved, json!({"saved": name, "tested": []})));
    }
    report::message(global, &saved);
    let (text, mut json) = test(&cluster, std::slice::from_ref(name)).await?;
    json["saved"] = name.as_str().into();
    Ok((text, json))
}

/// The controller sends it, so it takes the way that every message takes.
async fn test(cluster: &Cluster, names: &[String]) -> Done {
    let annotated = |value: Value| {
        let annotations = Value::from_iter(names.iter().map(|name| (test_annotation(name), value.clone())));
        json!({"metadata": {"annotations": annotations}})
    };
    let (request, start) = (uuid::Uuid::new_v4().to_string(), instant());
    cluster.patch(annotated(request.as_str().into())).await?;
    let answers = loop {
        let ledger = cluster.ledger().await?;
        let answer = |name: &String| {
            let of_heartbeat = ledger.heartbeats.get(name).map(|state| &state.tested);
            let tested = ledger.receivers.get(name).map(|progress| &progress.tested).or(of_heartbeat)?;
            tested.clone().filter(|it| it.request == request)
        };
        let answers: Option<Vec<_>> = names.iter().map(answer).collect();
        if answers.is_some() || start.elapsed() > TIMEOUT {
            break answers;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    cluster.patch(annotated(Value::Null)).await?;
    let hint = "`bko-install cluster status` shows whether the controller is running";
    let answers = answers.ok_or_else(|| not_ready("the controller has not sent the test message").hint(hint))?;
    let failure = |(name, answer): (&String, bko_apps_notify::Tested)| Some(format!("{name}: {}", answer.error?));
    let failures = Vec::from_iter(names.iter().zip(answers).filter_map(failure));
    if !failures.is_empty() {
        let hint = "to replace a receiver, run `bko-install cluster notify add` with the same name; its messages are \
                 queued until then";
        return Err(failed(format!("the test message was not delivered to {}", failures.join("; "))).hint(hint));
    }
    Ok((format!("the test message was delivered to {}", names.join(", ")), json!({"tested": names})))
}

async fn list(cluster: &Cluster) -> Done {
    let ledger = cluster.ledger().await?;
    let receivers = Vec::from_iter(cluster.receivers.all.iter().map(|(name, receiver)| {
        let progress = ledger.receivers.get(name).cloned().unwrap_or_default();
        let readable = receiver.as_ref().ok();
        json!({
            "name": name,
            "form": readable.map(|receiver| receiver.form),
            "to": readable.map(Receiver::shown),
            "waiting": ledger.waiting(name),
            "deliveredAt": progress.delivered_at.map(|time| format!("{time:.0}")),
            "error": receiver.as_ref().err().or(progress.error.as_ref()),
            "refused": progress.refused,
        })
    }));
    let row = |receiver: &Value| {
        ["name", "form", "to", "waiting", "deliveredAt", "error"].map(|field| match &receiver[field] {
            Value::String(text) => text.clone(),
            Value::Null => "-".to_owned(),
            other => other.to_string(),
        })
    };
    let mut text = if receivers.is_empty() {
        format!("no receiver is configured: {}", health::ADD)
    } else {
        table::plain(["NAME", "FORM", "TO", "WAITING", "DELIVERED", "ERROR"], receivers.iter().map(row))
    };
    for (name, progress) in &ledger.receivers {
        if let Some(message) = &progress.refused {
            text = format!(
                "{text}\n\n{name} refused this message of {}: {}: {}",
                message.time, message.title, message.detail
            );
        }
    }
    let is_stale = !cluster.receivers.heartbeats.is_empty()
        && ControllerState::read(&cluster.client).await.is_ok_and(|state| state.stale_since.is_some());
    let heartbeats = heartbeats::rows(&cluster.receivers, &ledger, is_stale);
    if !heartbeats.is_empty() {
        text = format!("{text}\n\n{}", heartbeats::render(&heartbeats));
    }
    if !ledger.open.is_empty() {
        let rows =
            ledger.open.values().map(|it| [it.since.to_string(), it.message.title.clone(), it.message.command.clone()]);
        text = format!("{text}\n\n{}", table::plain(["SINCE", "FAULT", "RUN"], rows));
    }
    let faults = Vec::from_iter(ledger.open.values().map(|open| &open.message));
    Ok((text, json!({"receivers": receivers, "heartbeats": heartbeats, "faults": faults})))
}
