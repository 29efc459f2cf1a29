//! Who may do what, and what the API and its clients say to each other. Pure.
//!
//! | | |
//! |---|---|
//! | [`rights`] | the one table of rights, and a caller |
//! | [`problem`] | an error with a reason that programs read |
//! | [`people`] | the workspace, its people and teams, and their grants |
//! | [`about`] | what a console reports about itself |
//! | [`account`] | a person's groups and sessions, and sign-in links |
//! | [`tokens`] | a person's tokens |
//! | `two_factor` | a person's second factor |
//! | [`device`] | the command line's sign-in by a code |
//! | [`audit`] | the audit trail and its chain of hashes |
//! | [`page`] | a part of a list |
//! | [`valid`] | what an email address, a name and a password may be |
//! | [`version`] | whether a command line and a console can work together |

pub mod about;
pub mod account;
pub mod audit;
pub mod device;
pub mod lifetime;
pub mod page;
pub mod people;
pub mod problem;
pub mod rights;
pub mod tokens;
pub mod two_factor;
pub mod valid;
pub mod version;
