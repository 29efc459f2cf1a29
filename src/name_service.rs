//! Keeps the static executable from loading the host's name service (NSS) modules. IO: `nsswitch.conf` and `getent`.
//!
//! Even a statically linked glibc loads the modules that `/etc/nsswitch.conf` names, and with them the host's C library.
//! If that is another version, the process crashes. So lookups use only the sources that are built into glibc. A host
//! name that these do not know, such as one of multicast DNS, is passed to the host's own `getent`.
#![expect(unsafe_code, reason = "glibc offers these functions only to C")]

use std::ffi::{CStr, c_char, c_int};

/// The databases that we use, with their built-in sources. `passwd` has the home folder when `HOME` is not set.
const SOURCES: [(&CStr, &CStr); 4] =
    [(c"hosts", c"files dns"), (c"passwd", c"files"), (c"group", c"files"), (c"services", c"files")];

unsafe extern "C" {
    fn __nss_configure_lookup(database: *const c_char, sources: *const c_char) -> c_int;
}

/// Overrides `/etc/nsswitch.conf` for this process. Call it before any thread starts.
pub(crate) fn use_built_in_sources() {
    for (database, sources) in SOURCES {
        // SAFETY: both strings are static and end with NUL. The call fails only for a database that glibc lacks.
        unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
    }
}

/// `build.rs` has the linker send every call of `getaddrinfo` here, which covers the clients of all libraries.
#[cfg(any(wraps_getaddrinfo, clippy))]
#[expect(clippy::disallowed_methods, reason = "it reads the host's configuration")]
mod fallback {
    use std::ffi::{CStr, CString, c_char, c_int, c_void};
    use std::net::IpAddr;
    use std::process::Command;

    unsafe extern "C" {
        fn __real_getaddrinfo(
            name: *const c_char,
            service: *const c_char,
            hints: *const c_void,
            found: *mut *mut c_void,
        ) -> c_int;
    }

    /// # Safety
    /// The arguments must be valid for `getaddrinfo`.
    #[unsafe(no_mangle)]
    unsafe extern "C" fn __wrap_getaddrinfo(
        name: *const c_char,
        service: *const c_char,
        hints: *const c_void,
        found: *mut *mut c_void,
    ) -> c_int {
        // SAFETY: these are the caller's arguments, and the name is the caller's or a string that outlives the call.
        let look_up = |name: *const c_char| unsafe { __real_getaddrinfo(name, service, hints, found) };
        let status = look_up(name);
        if status == 0 || name.is_null() || !host_has_other_sources() {
            return status;
        }
        // SAFETY: a name that is not null is a C string.
        let address = ask_getent(unsafe { CStr::from_ptr(name) });
        address.map_or(status, |address| look_up(address.as_ptr()))
    }

    /// Without other sources, `getent` would only repeat the lookup that has just failed.
    fn host_has_other_sources() -> bool {
        let config = std::fs::read_to_string("/etc/nsswitch.conf").unwrap_or_default();
        let lines = config.lines().filter_map(|line| line.split('#').next()?.trim().strip_prefix("hosts:"));
        lines.flat_map(str::split_whitespace).any(|source| !matches!(source, "files" | "dns"))
    }

    /// Returns one address as text. IPv4 is preferred, since a local server often listens only there.
    fn ask_getent(name: &CStr) -> Option<CString> {
        let output = Command::new("getent").args(["--", "ahosts", name.to_str().ok()?]).output().ok()?;
        let answer = String::from_utf8(output.stdout).ok()?;
        let addresses = answer.lines().filter_map(|line| line.split_whitespace().next()?.parse::<IpAddr>().ok());
        CString::new(addresses.min_by_key(IpAddr::is_ipv6)?.to_string()).ok()
    }
}
