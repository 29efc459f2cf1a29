//! Which farm the verbs for a project act on. IO: the state folder, the saved sign-in and the kubeconfig.
//!
//! A project has the same key in every farm. So a farm on this host that is down never hands a command on to a cluster,
//! and a command that deletes goes to a cluster only if its command line says so.

use bko_base::names::dns_label;
use bko_engine::cli::connect::connect;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Global, report};
use bko_farm_core::names::BUILDS_NAMESPACE;
use clap::Args;
use kube::config::Kubeconfig;

use super::{cluster_instead, layout, refuse_state_folder};
use crate::host::args::StateArgs;
use crate::host::layout::Layout;
use crate::ops::host as ops;
use crate::ops::remote::Remote;

/// The end of the long help of `logs` and `stop`.
pub(super) const HELP: &str = "Acts on the farm on this host, even while that is down. With --cluster, or if this host \
    has no state folder, it acts on the farm of the console that you are signed in to, otherwise on that of the \
    kubeconfig. --namespace chooses the kubeconfig. So do --kubeconfig and --context, which need --cluster if this \
    host has a state folder.";

/// The end of the long help of `rm` and `prune`.
pub(super) const DELETING_HELP: &str = "Acts on the farm on this host, unless you name a cluster. --cluster chooses \
    the console that you are signed in to, otherwise the kubeconfig. --namespace chooses the kubeconfig. So do \
    --kubeconfig and --context, which need --cluster if this host has a state folder.\n\nThe cache's snapshots and its copy in the cold cache are deleted too, and in a cluster also \
    its clones and forks. On this host, prune without keys keeps the snapshots and the cold cache.";

/// The flags that choose a farm.
#[derive(Debug, Args)]
pub(super) struct TargetArgs {
    /// A farm on this host.
    #[command(flatten)]
    pub(super) state: StateArgs,
    /// Act on a farm in a cluster: through the console if you are signed in, otherwise with the kubeconfig
    #[arg(long)]
    cluster: bool,
    /// Namespace of the daemons in the cluster of the kubeconfig [default: buildkit-builds]
    #[arg(long, value_name = "NAMESPACE", value_parser = dns_label)]
    namespace: Option<String>,
}

/// The farm that a command acts on.
pub(super) enum Target {
    Host(Layout),
    Remote(Remote),
}

/// Whether a command deletes data, such as a cache or the ids that protect one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    Keeps,
    Deletes,
}

#[derive(Debug, PartialEq, Eq)]
enum Choice {
    Host,
    Kubeconfig,
    ConsoleOrKubeconfig,
}

impl TargetArgs {
    /// Finds the farm, and names it to the user unless the flags leave no doubt that it is the one on this host.
    pub(super) async fn find(&self, effect: Effect, global: &Global) -> Result<Target, Failure> {
        let names_kubeconfig = global.kubeconfig.is_some() || global.context.is_some();
        let has_state = layout(&self.state).is_ok_and(|layout| layout.root().try_exists().unwrap_or(true));
        let client = match self.choose(names_kubeconfig, has_state, effect)? {
            Choice::Host => {
                if names_kubeconfig && self.state.named().is_none() {
                    report::message(
                        global,
                        "using the farm on this host; for the one of the kubeconfig, add --cluster",
                    );
                }
                return layout(&self.state).map(Target::Host).map_err(or_cluster);
            }
            Choice::Kubeconfig => connect(global).await?,
            Choice::ConsoleOrKubeconfig => match bko_api_client::find()? {
                Some(console) => {
                    report::message(global, &format!("using the farm of the console at {}", console.address()));
                    return Ok(Target::Remote(Remote::Console(Box::new(console))));
                }
                None => {
                    let what = "no build farm found: no console is used, and no cluster is reachable";
                    cluster_instead(global, what, "sign in to a console with `bko-install login URL`; ").await?
                }
            },
        };
        let namespace = self.namespace.as_deref().unwrap_or(BUILDS_NAMESPACE);
        report::message(global, &format!("using the farm in the namespace {namespace:?} of {}", cluster_name(global)));
        Ok(Target::Remote(Remote::Cluster(client, namespace.to_owned())))
    }

    /// Like [`Self::find`], for a command that needs a farm on this host to be running.
    pub(super) async fn find_running(&self, effect: Effect, global: &Global) -> Result<Target, Failure> {
        let target = self.find(effect, global).await?;
        if let Target::Host(layout) = &target
            && self.state.named().is_none()
        {
            ops::info(layout).await.map_err(or_cluster)?;
        }
        Ok(target)
    }

    fn choose(&self, names_kubeconfig: bool, has_state: bool, effect: Effect) -> Result<Choice, Failure> {
        if self.cluster || self.namespace.is_some() {
            refuse_state_folder(&self.state)?;
        }
        if self.state.named().is_some() {
            return Ok(Choice::Host);
        }
        // A script for one host may pass the same global flags to every command.
        Ok(if (names_kubeconfig && (self.cluster || !has_state)) || self.namespace.is_some() {
            Choice::Kubeconfig
        } else if self.cluster || (effect == Effect::Keeps && !has_state) {
            Choice::ConsoleOrKubeconfig
        } else {
            Choice::Host
        })
    }
}

/// Adds the way to a cluster to the hint of a farm on this host.
pub(super) fn or_cluster(failure: Failure) -> Failure {
    let first = failure.hint.as_ref().map(|hint| format!("{hint}; ")).unwrap_or_default();
    failure.hint(format!("{first}for a farm in a cluster, add --cluster"))
}

/// The context that was connected to, as far as the kubeconfig names one.
fn cluster_name(global: &Global) -> String {
    let current = || {
        let kubeconfig = match &global.kubeconfig {
            // A pipe cannot be read a second time.
            Some(path) if !path.is_file() => return None,
            Some(path) => Kubeconfig::read_from(path),
            None => Kubeconfig::read(),
        };
        kubeconfig.ok()?.current_context
    };
    let context = global.context.clone().or_else(current);
    context.map_or_else(|| "the kubeconfig's cluster".to_owned(), |context| format!("the context {context:?}"))
}

#[cfg(test)]
mod tests {
    use bko_base::error::Code;

    use super::*;

    fn flags(state_dir: &str, cluster: bool, namespace: Option<&str>) -> TargetArgs {
        let state = StateArgs { state_dir: Some(state_dir.into()), xdg_state_home: None, home: None };
        TargetArgs { state, cluster, namespace: namespace.map(str::to_owned) }
    }

    #[test]
    fn only_the_command_line_sends_a_deletion_to_a_cluster() {
        for has_state in [true, false] {
            let choose = |flags: TargetArgs, names| flags.choose(names, has_state, Effect::Deletes).unwrap();
            assert_eq!(choose(flags("", false, None), false), Choice::Host);
            assert_eq!(choose(flags("", true, None), false), Choice::ConsoleOrKubeconfig);
            assert_eq!(choose(flags("", true, None), true), Choice::Kubeconfig);
            assert_eq!(choose(flags("", false, Some("builds")), false), Choice::Kubeconfig);
            assert_eq!(choose(flags("/farm", false, None), true), Choice::Host);
        }
    }

    #[test]
    fn other_commands_go_to_a_cluster_if_this_host_has_never_had_a_farm() {
        let choose = |has_state| flags("", false, None).choose(false, has_state, Effect::Keeps).unwrap();
        assert_eq!([choose(true), choose(false)], [Choice::Host, Choice::ConsoleOrKubeconfig]);
    }

    #[test]
    fn a_kubeconfig_alone_does_not_take_a_command_away_from_the_farm_on_this_host() {
        for effect in [Effect::Keeps, Effect::Deletes] {
            let choose = |has_state| flags("", false, None).choose(true, has_state, effect).unwrap();
            assert_eq!([choose(true), choose(false)], [Choice::Host, Choice::Kubeconfig]);
        }
    }

    #[test]
    fn two_farms_at_once_are_refused() {
        assert_eq!(flags("/farm", true, None).choose(false, true, Effect::Keeps).unwrap_err().code, Code::Usage);
    }
}
