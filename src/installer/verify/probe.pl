# The scratch app of `cluster verify`. It needs only the package perl-base, which every image of Debian has.
# With an address and a port it says whether they can be reached. Without, it answers each request with its name.
use strict;
use IO::Socket::IP;

if (@ARGV) {
    print IO::Socket::IP->new(PeerHost => $ARGV[0], PeerPort => $ARGV[1], Timeout => 4) ? "open" : "closed";
    exit;
}

# The first process of a container ignores a signal unless it has a handler.
$SIG{TERM} = $SIG{INT} = sub { exit };
$SIG{CHLD} = "IGNORE";
my @port = (LocalPort => $ENV{PORT}, Listen => 16, ReuseAddr => 1);
my $server = IO::Socket::IP->new(LocalHost => "::", V6Only => 0, @port)
    || IO::Socket::IP->new(LocalHost => "0.0.0.0", @port)
    || die "cannot listen: $@";
my $body = "perl $ENV{SHPYRD_PROJECT}\n";
while (1) {
    my $client = $server->accept or next;
    next if fork // 1;
    alarm 10;
    while (<$client>) { last if /^\r?\n/ }
    print $client "HTTP/1.1 200 OK\r\nContent-Length: ", length $body, "\r\nConnection: close\r\n\r\n", $body;
    exit;
}
