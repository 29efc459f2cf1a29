//! The ids of a repository. They survive a rename, and change when somebody else takes its name.
//! Pure; no IO.

/// Ids as a provider's token has them; at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepositoryIds {
    repository: Option<String>,
    owner: Option<String>,
}

impl RepositoryIds {
    /// Takes the known ids of the repository and its owner; `None` if neither is known.
    pub fn new(repository: Option<String>, owner: Option<String>) -> Option<Self> {
        let known = |id: Option<String>| id.filter(|id| !id.is_empty());
        let (repository, owner) = (known(repository), known(owner));
        (repository.is_some() || owner.is_some()).then_some(Self { repository, owner })
    }

    /// The repository's id.
    pub fn repository(&self) -> Option<&str> {
        self.repository.as_deref()
    }

    /// The owner's id.
    pub fn owner(&self) -> Option<&str> {
        self.owner.as_deref()
    }

    /// Whether both can belong to one repository. An id that only one side has is ignored.
    pub fn agrees(&self, other: &Self) -> bool {
        let same = |a: &Option<String>, b: &Option<String>| a.is_none() || b.is_none() || a == b;
        same(&self.repository, &other.repository) && same(&self.owner, &other.owner)
    }

    /// These ids, with missing ones taken from `other`.
    #[must_use]
    pub fn or(&self, other: &Self) -> Self {
        let either = |a: &Option<String>, b: &Option<String>| a.clone().or_else(|| b.clone());
        Self { repository: either(&self.repository, &other.repository), owner: either(&self.owner, &other.owner) }
    }
}

impl std::fmt::Display for RepositoryIds {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (&self.repository, &self.owner) {
            (Some(repository), Some(owner)) => write!(f, "repository {repository} of owner {owner}"),
            (Some(repository), None) => write!(f, "repository {repository}"),
            (None, owner) => write!(f, "a repository of owner {}", owner.as_deref().unwrap_or_default()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_only_one_says_does_not_count() {
        let ids = |repository: &str, owner: &str| RepositoryIds::new(Some(repository.into()), Some(owner.into()));
        assert_eq!(ids("", ""), None);
        let (both, owner) = (ids("74", "65").unwrap(), ids("", "65").unwrap());
        assert!(both.agrees(&owner) && owner.agrees(&both) && both.agrees(&both));
        assert!(!both.agrees(&ids("99", "65").unwrap()) && !both.agrees(&ids("74", "12").unwrap()));
        assert_eq!(owner.or(&both), both);
        assert_eq!(ids("1", "").unwrap().or(&both), ids("1", "65").unwrap());
    }
}
