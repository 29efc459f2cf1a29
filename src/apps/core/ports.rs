//! Well-known ports of protocols other than plain HTTP. Pure.

/// The ports of other protocols.
const NOT_HTTP: [&[u16]; 7] = [
    &ADMINISTRATIVE,
    // FTP, Telnet, DNS, DHCP, NTP, SMB, LDAP, syslog and NFS.
    &[20, 21, 23, 53, 67, 68, 123, 139, 389, 445, 514, 636, 853, 2049, 3890, 5353],
    // Mail.
    &[25, 110, 143, 465, 587, 993, 995, 1025, 1110, 2525, 4190],
    // Databases.
    &[1433, 1521, 3306, 5432, 6379, 6432, 7687, 9042, 9300, 11211, 26257, 27017],
    // Brokers and gRPC.
    &[1883, 2181, 4222, 4317, 5671, 5672, 8883, 50051, 61616],
    // Streams, calls, chat and remote desktops.
    &[554, 1935, 3389, 3478, 5060, 5061, 5222, 5269, 5900, 6667, 6697, 8554, 64738],
    // VPNs, file sharing and games.
    &[1194, 6881, 9418, 22000, 25565, 27015, 51413, 51820],
];
/// SSH, HTTPS and the debugger of Node.js.
pub const ADMINISTRATIVE: [u16; 6] = [22, 443, 2022, 2222, 9229, 9230];

/// Whether no other protocol is known for the port.
pub fn may_be_http(port: u16) -> bool {
    !NOT_HTTP.iter().any(|ports| ports.contains(&port))
}
