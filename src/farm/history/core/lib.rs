//! What is kept of a build, and how it gets from its daemon to a viewer. Pure.
//!
//! A companion makes a [`report::Report`] and a log of each build, and offers both as a [`feed::Feed`]. The role
//! `insight` pulls them into its store, and answers the questions of the dashboard.

pub mod answer;
pub mod bounds;
pub mod feed;
pub mod harvest;
pub mod id;
pub mod mirror;
pub mod question;
pub mod report;
pub mod usage;
