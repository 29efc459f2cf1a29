//! Git, and pull requests at GitHub, GitLab and Gitea.
