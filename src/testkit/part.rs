//! The parts of `make test-full`, as far as tests know of them.

/// A group of tests that their tier leaves out or shortens. `$BKO_PART` names the one that runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// With the static, optimised executable: bounds on memory, and the main job.
    Release,
    /// What lasts long or repeats often.
    Soak,
    /// Further cases of features that have one in their tier.
    Variants,
    /// A tier with its variants, on the newest Kubernetes.
    Kubernetes,
    /// With Helm 3.
    Helm3,
    /// With the controllers of Flux.
    Flux,
    /// With base images of Node, Python and nginx.
    OrdinaryApps,
    /// With images of WordPress, RabbitMQ, Flower and Mosquitto.
    Stacks,
    /// On the node that is made of the parts of k3s.
    K3s,
    /// On several nodes.
    Nodes,
    /// With the programs that we integrate with, such as cert-manager and Keycloak.
    Integrations,
}

impl Part {
    /// Whether this part runs now.
    pub fn runs(self) -> bool {
        Self::chosen() == Some(self)
    }

    /// The part that runs; none in an ordinary tier.
    pub fn chosen() -> Option<Self> {
        match std::env::var("BKO_PART").unwrap_or_default().as_str() {
            "" => None,
            "release" => Some(Self::Release),
            "soak" => Some(Self::Soak),
            "variants" => Some(Self::Variants),
            "kubernetes" => Some(Self::Kubernetes),
            "helm3" => Some(Self::Helm3),
            "flux" => Some(Self::Flux),
            "ordinary-apps" => Some(Self::OrdinaryApps),
            "stacks" => Some(Self::Stacks),
            "k3s" => Some(Self::K3s),
            "nodes" => Some(Self::Nodes),
            "integrations" => Some(Self::Integrations),
            other => panic!("BKO_PART is \"{other}\"; src/testkit/part.rs has the names"),
        }
    }
}

/// How often a long test repeats: in full when `BKO_REPEAT` is `full`, as in a soak; else a tenth, at least once.
pub fn repetitions(full: usize) -> usize {
    match std::env::var("BKO_REPEAT").as_deref() {
        Ok("full") => full,
        _ => full.div_ceil(10),
    }
}
