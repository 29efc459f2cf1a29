//! The flags that name the state folder.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;

use super::layout::LayoutError;

/// Where the state folder is.
#[derive(Clone, Debug, Args)]
pub struct StateArgs {
    /// Folder for all of the farm's state [default: /var/lib/bko for root, else ~/.local/state/bko]
    // An empty variable counts as unset. clap's own path parser would refuse it.
    #[arg(long, env = "BKO_STATE_DIR", value_name = "DIR")]
    pub state_dir: Option<OsString>,
    /// Where an ordinary user's programs keep state.
    #[arg(long, env = "XDG_STATE_HOME", hide = true, hide_env = true)]
    pub xdg_state_home: Option<OsString>,
    /// An ordinary user's home.
    #[arg(long, env = "HOME", hide = true, hide_env = true)]
    pub home: Option<OsString>,
}

impl StateArgs {
    /// The folder that is named, if one is.
    pub fn named(&self) -> Option<PathBuf> {
        self.state_dir.as_ref().filter(|folder| !folder.is_empty()).map(PathBuf::from)
    }

    /// The user's home, if that is known.
    pub fn home(&self) -> Option<PathBuf> {
        self.home.as_ref().map(PathBuf::from).filter(|home| home.is_absolute())
    }

    /// The folder, for a user.
    ///
    /// # Errors
    /// None is named, and there is no home to keep it in.
    pub fn folder(&self, uid: u32) -> Result<PathBuf, LayoutError> {
        match self.named() {
            Some(folder) => return Ok(std::path::absolute(&folder).unwrap_or(folder)),
            None if uid == 0 => return Ok("/var/lib/bko".into()),
            None => {}
        }
        let xdg = self.xdg_state_home.as_ref().map(PathBuf::from).filter(|path| path.is_absolute());
        let home = xdg.or_else(|| Some(self.home()?.join(".local/state")));
        home.map(|state| state.join("bko")).ok_or(LayoutError::NoHome)
    }
}
