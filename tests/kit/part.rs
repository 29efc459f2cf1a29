//! The parts of `make test-full`, as far as tests know of them.

/// A group of tests that CI leaves out or shortens. `$BKO_PART` names the one that runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// Further cases of features that have one in CI.
    Variants,
    /// What lasts long or repeats often.
    Soak,
    /// The soak of backups and restores.
    Backups,
    /// Ordinary apps on the base images of Node, Python and nginx, and Compose stacks.
    Apps,
    /// With the programs that we integrate with, such as Flux, Helm 3, cert-manager and Keycloak.
    Integrations,
    /// The second step of `integrations`: the cases of CI and their variants, on the newest Kubernetes.
    Kubernetes,
    /// On the node that is made of the parts of k3s, and on several nodes.
    Machines,
    /// With the static, optimised executable: bounds on memory, and the main job.
    Release,
    /// The second step of `release`: from an earlier release, and back.
    Upgrade,
}

impl Part {
    /// Whether this part runs now.
    pub fn runs(self) -> bool {
        Self::chosen() == Some(self)
    }

    /// Whether tests take their long form.
    pub fn is_soak() -> bool {
        matches!(Self::chosen(), Some(Self::Soak | Self::Backups))
    }

    /// The part that runs; none in CI.
    pub fn chosen() -> Option<Self> {
        match std::env::var("BKO_PART").unwrap_or_default().as_str() {
            "" => None,
            "variants" => Some(Self::Variants),
            "soak" => Some(Self::Soak),
            "backups" => Some(Self::Backups),
            "apps" => Some(Self::Apps),
            "integrations" => Some(Self::Integrations),
            "kubernetes" => Some(Self::Kubernetes),
            "machines" => Some(Self::Machines),
            "release" => Some(Self::Release),
            "upgrade" => Some(Self::Upgrade),
            other => panic!("BKO_PART is \"{other}\"; tests/kit/part.rs has the names"),
        }
    }
}

/// How often a long test repeats: in full in a soak, else a tenth, at least once.
pub fn repetitions(full: usize) -> usize {
    if Part::is_soak() { full } else { full.div_ceil(10) }
}
