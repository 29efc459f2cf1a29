//! What the installation itself says: the server's configuration. The reference and
//! our earlier versions have none, so the arguments of their Deployment count.

use anyhow::Context as _;
use bko_base::error::failed;
use bko_base::names::domain_or_nothing;
use bko_engine::cli::exit::Failure;
use bko_engine::cluster::client::plain;
use bko_farm_core::config::{FILE, FarmConfig, SERVER_CONFIG_MAP};
use bko_farm_core::names::DAEMON_PORT;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Container, PodSpec, Volume};
use kube::Api;

/// The facts, or their defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Installed {
    /// Namespace of the daemons.
    pub(super) namespace: String,
    /// Secret with the token; none where everybody may call.
    pub(super) token_secret: Option<String>,
    /// First domain of the gateway.
    pub(super) gateway_host: Option<String>,
    /// Its port.
    pub(super) gateway_port: u16,
    /// Whether the gateway relays `api.<domain>` to the routing API.
    pub(super) api_tls: bool,
    /// The objects that could not be read for want of permission.
    pub(super) unread: Option<String>,
}

#[expect(clippy::derivable_impls, reason = "the other fields have the configuration's defaults, not their types'")]
impl Default for Installed {
    fn default() -> Self {
        Self { api_tls: false, ..FarmConfig::defaults().into() }
    }
}

impl From<&FarmConfig> for Installed {
    fn from(FarmConfig { namespaces, auth, gateway, .. }: &FarmConfig) -> Self {
        Self {
            namespace: namespaces.builds.clone(),
            token_secret: (!auth.open).then(|| auth.token_secret.clone()),
            gateway_host: gateway.domains.first().cloned(),
            gateway_port: gateway.external_port,
            api_tls: !auth.open,
            unread: None,
        }
    }
}

const SERVER: &str = "buildkit-operator-buildd";
const TOKEN_VARIABLE: &str = "BUILDKIT_OPERATOR_AUTH_TOKEN";

/// Reads the settings in the namespace of the control plane. A caller that may only read Secrets gets the defaults.
pub(super) async fn read(client: &kube::Client, namespace: &str) -> Result<Installed, Failure> {
    let deployment = Api::<Deployment>::namespaced(client.clone(), namespace).get_opt(SERVER).await;
    let deployment = Lookup::of(deployment, format!("Deployment \"{namespace}/{SERVER}\""))?;
    let map = Api::<ConfigMap>::namespaced(client.clone(), namespace).get_opt(SERVER_CONFIG_MAP).await;
    let name = format!("ConfigMap \"{namespace}/{SERVER_CONFIG_MAP}\"");
    decide(deployment, Lookup::of(map, name.clone())?, &name)
}

/// The answer to a request for one object.
enum Lookup<K> {
    Found(K),
    Absent,
    /// The user may not read the object of this name.
    Forbidden(String),
}

impl<K> Lookup<K> {
    fn of(answer: kube::Result<Option<K>>, name: String) -> Result<Self, Failure> {
        match answer {
            Ok(found) => Ok(found.map_or(Self::Absent, Self::Found)),
            Err(kube::Error::Api(status)) if status.code == 403 => Ok(Self::Forbidden(name)),
            Err(error) => Err(plain(&error).context(format!("cannot read {name}")).into()),
        }
    }
}

/// `name` is the ConfigMap's, for messages.
fn decide(deployment: Lookup<Deployment>, map: Lookup<ConfigMap>, name: &str) -> Result<Installed, Failure> {
    use Lookup::{Absent, Forbidden, Found};
    let unread = |objects| Installed { unread: Some(objects), ..Installed::default() };
    match (deployment, map) {
        // A ConfigMap that the server does not mount is left over, or an upgrade has just written it.
        (Found(deployment), _) if !mounts_config(&deployment) => Ok(facts(&deployment)),
        (_, Found(map)) => {
            let text = map.data.as_ref().and_then(|data| data.get(FILE));
            let text = text.with_context(|| format!("{name} has no key \"{FILE}\""))?;
            let config = FarmConfig::installed(text)
                .with_context(|| format!("{name} does not contain a valid configuration"))?;
            Ok(Installed::from(&config))
        }
        (Found(_), Absent) => {
            Err(failed(format!("{name} does not exist")).hint("`bko-install cluster init` creates it"))
        }
        (Found(deployment), Forbidden(map)) => {
            let token = volumes(&deployment).find(|volume| volume.name == "token");
            let token_secret = token.and_then(|volume| volume.secret.as_ref()?.secret_name.clone());
            Ok(Installed { token_secret, ..unread(map) })
        }
        (Forbidden(deployment), Forbidden(map)) => Ok(unread(format!("{deployment} or {map}"))),
        (Forbidden(deployment), Absent) => Ok(unread(deployment)),
        (Absent, _) => Ok(Installed::default()),
    }
}

fn volumes(deployment: &Deployment) -> impl Iterator<Item = &Volume> {
    deployment.spec.iter().filter_map(|spec| spec.template.spec.as_ref()?.volumes.as_ref()).flatten()
}

fn mounts_config(deployment: &Deployment) -> bool {
    volumes(deployment).filter_map(|volume| volume.config_map.as_ref()).any(|map| map.name == SERVER_CONFIG_MAP)
}

/// The facts of a server without a configuration.
fn facts(deployment: &Deployment) -> Installed {
    let mut facts = Installed::default();
    let pod = deployment.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    let Some(server) =
        pod.and_then(|pod| pod.containers.iter().find(|container| flag(container, "--namespace").is_some()))
    else {
        return facts;
    };
    if let Some(namespace) = flag(server, "--namespace") {
        facts.namespace = namespace;
    }
    let host = flag(server, "--gateway-host").and_then(|host| domain_or_nothing(&host).ok());
    facts.gateway_host = host.filter(|host| !host.is_empty());
    let port = flag(server, "--gateway-port").and_then(|port| port.parse().ok()).filter(|port| *port > 0);
    facts.gateway_port = port.or_else(|| flag(server, "--port")?.parse().ok()).unwrap_or(DAEMON_PORT);
    facts.api_tls = flag(server, "--api-tls-listen").is_some();
    facts.token_secret = mounted_token(server, pod).or_else(|| token_variable(server));
    facts
}

/// The Secret that is mounted as the folder of tokens.
fn mounted_token(server: &Container, pod: Option<&PodSpec>) -> Option<String> {
    let folder = flag(server, "--auth-token-dir")?;
    let mount = server.volume_mounts.iter().flatten().find(|mount| mount.mount_path == folder)?;
    let volume = pod?.volumes.iter().flatten().find(|volume| volume.name == mount.name)?;
    volume.secret.as_ref()?.secret_name.clone()
}

/// The Secret that the token's variable comes from, as the reference has it.
fn token_variable(server: &Container) -> Option<String> {
    let variable = server.env.iter().flatten().find(|variable| variable.name == TOKEN_VARIABLE)?;
    let key = variable.value_from.as_ref().and_then(|from| from.secret_key_ref.as_ref());
    Some(key.map_or_else(|| FarmConfig::defaults().auth.token_secret.clone(), |key| key.name.clone()))
}

/// The value of `--flag=value`.
fn flag(container: &Container, name: &str) -> Option<String> {
    let mut args = container.args.iter().flatten().chain(container.command.iter().flatten());
    args.find_map(|arg| arg.strip_prefix(name)?.strip_prefix('=').map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deployment(args: &str, env: &str) -> Deployment {
        let yaml = format!(
            "spec: {{selector: {{}}, template: {{spec: {{containers: [{{name: other}}, {{name: buildd, args: {args}, env: {env}}}]}}}}}}"
        );
        bko_base::yaml::from_str(&yaml).unwrap()
    }

    #[test]
    fn the_server_s_arguments_are_the_facts() {
        let args = "[server, --namespace=builds, --port=1234, --gateway-host=b.example.org, --gateway-port=443, '--api-tls-listen=:8443']";
        let env = "[{name: BUILDKIT_OPERATOR_AUTH_TOKEN, valueFrom: {secretKeyRef: {name: mine, key: token}}}]";
        let want = Installed {
            namespace: "builds".into(),
            token_secret: Some("mine".into()),
            gateway_host: Some("b.example.org".into()),
            gateway_port: 443,
            api_tls: true,
            unread: None,
        };
        assert_eq!(facts(&deployment(args, env)), want);
    }

    #[test]
    fn the_configuration_counts_unless_the_server_has_none() {
        use Lookup::{Absent, Forbidden, Found};
        let ours = "spec: {selector: {}, template: {spec: {containers: [], volumes: [\
            {name: config, configMap: {name: buildkit-operator-buildd}}, {name: token, secret: {secretName: mine}}]}}}";
        let ours = || Found(bko_base::yaml::from_str(ours).unwrap());
        let earlier = || Found(deployment("[--namespace=old]", "[]"));
        let map = "data: {config.json: '{namespaces: {builds: new}, auth: {tokenSecret: mine}, later: 1}'}";
        let map = || Found(bko_base::yaml::from_str(map).unwrap());
        for (deployment, map, want) in [
            (ours(), map(), Some(("new", Some("mine"), None))),
            (Forbidden("d".into()), map(), Some(("new", Some("mine"), None))),
            (earlier(), map(), Some(("old", None, None))),
            (earlier(), Absent, Some(("old", None, None))),
            (ours(), Forbidden("m".into()), Some(("buildkit-builds", Some("mine"), Some("m")))),
            (ours(), Absent, None),
        ] {
            let found = decide(deployment, map, "m").ok();
            let found = found.as_ref().map(|f| (f.namespace.as_str(), f.token_secret.as_deref(), f.unread.as_deref()));
            assert_eq!(found, want);
        }
    }

    #[test]
    fn the_token_may_be_mounted_as_a_folder() {
        let yaml = "spec: {selector: {}, template: {spec: {containers: [{name: buildd, \
            args: [--namespace=builds, --auth-token-dir=/tokens], \
            volumeMounts: [{name: tls, mountPath: /tls}, {name: token, mountPath: /tokens}]}], \
            volumes: [{name: tls, secret: {secretName: tls}}, {name: token, secret: {secretName: mine}}]}}}";
        assert_eq!(facts(&bko_base::yaml::from_str(yaml).unwrap()).token_secret, Some("mine".to_owned()));
    }

    #[test]
    fn an_open_farm_without_a_gateway_has_neither() {
        let found = facts(&deployment("[--namespace=builds, --gateway-port=0, --port=4321]", "[]"));
        assert_eq!(
            (found.token_secret, found.gateway_host, found.gateway_port, found.api_tls),
            (None, None, 4321, false)
        );
    }
}
