//! Pods, Jobs, CronJobs and Deployments as values, and what came of them.
