/* What a step of a build can reach: each argument is an attempt, each line of the output how it went. */
#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/if_packet.h>
#include <net/ethernet.h>
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/un.h>
#include <unistd.h>

static const char *how(int result) { return result < 0 ? strerror(errno) : "done"; }

static int finished(int fd)
{
    struct pollfd wait = {.fd = fd, .events = POLLOUT};
    if (poll(&wait, 1, 1000) != 1) {
        errno = ETIMEDOUT;
        return -1;
    }
    socklen_t length = sizeof errno;
    getsockopt(fd, SOL_SOCKET, SO_ERROR, &errno, &length);
    return errno == 0 ? 0 : -1;
}

/* Connects to "address port", to a device of its choice where one is given: "address port device". */
static int dial(const char *where)
{
    char address[64] = "", device[16] = "";
    int port = 0;
    sscanf(where, "%63s %d %15s", address, &port, device);
    struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(port)};
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
    int is_v4 = inet_pton(AF_INET, address, &v4.sin_addr);
    if (!is_v4)
        inet_pton(AF_INET6, address, &v6.sin6_addr);
    int fd = socket(is_v4 ? AF_INET : AF_INET6, SOCK_STREAM | SOCK_NONBLOCK, 0);
    if (device[0] && setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, device, strlen(device)) < 0)
        return -1;
    int result = is_v4 ? connect(fd, (void *)&v4, sizeof v4) : connect(fd, (void *)&v6, sizeof v6);
    if (result < 0 && (errno != EINPROGRESS || finished(fd) < 0))
        return -1;
    return fd;
}

static int abstract(const char *name)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    strncpy(address.sun_path + 1, name, sizeof address.sun_path - 2);
    socklen_t length = offsetof(struct sockaddr_un, sun_path) + 1 + strlen(name);
    return connect(socket(AF_UNIX, SOCK_STREAM, 0), (void *)&address, length);
}

/* Takes "address port" for as long as "seconds" says. */
static int take(const char *where)
{
    char address[64] = "";
    int port = 0, seconds = 0, yes = 1;
    sscanf(where, "%63s %d %d", address, &port, &seconds);
    struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(port)};
    inet_pton(AF_INET, address, &v4.sin_addr);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    int result = bind(fd, (void *)&v4, sizeof v4);
    if (result == 0)
        result = listen(fd, 9);
    printf("holding %s: %s\n", where, how(result));
    fflush(stdout);
    sleep(seconds);
    return result;
}

/* The first four bytes of data that the answer ends with, of the name server that this step is told of. */
static int lookup(const char *name)
{
    char line[256] = "", server[64] = "";
    FILE *file = fopen("/etc/resolv.conf", "r");
    while (file && fgets(line, sizeof line, file) && sscanf(line, "nameserver %63s", server) != 1)
        ;
    unsigned char question[300] = {7, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0}, answer[512];
    size_t at = 12;
    for (const char *label = name; *label;) {
        size_t length = strcspn(label, ".");
        question[at++] = length;
        memcpy(question + at, label, length);
        at += length;
        label += length + (label[length] == '.');
    }
    memcpy(question + at, (unsigned char[]){0, 0, 1, 0, 1}, 5);
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_port = htons(53)};
    inet_pton(AF_INET, server, &to.sin_addr);
    int fd = socket(AF_INET, SOCK_DGRAM, 0);
    struct timeval patience = {.tv_sec = 3};
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    if (connect(fd, (void *)&to, sizeof to) < 0 || send(fd, question, at + 5, 0) < 0)
        return -1;
    ssize_t length = recv(fd, answer, sizeof answer, 0);
    if (length < 4)
        return -1;
    printf("address %s: %d.%d.%d.%d\n", name, answer[length - 4], answer[length - 3], answer[length - 2], answer[length - 1]);
    return 0;
}

/* Asks for a page by the proxy that this step is told of. */
static int proxied(const char *where)
{
    char proxy[128] = "", request[256], page[4096] = "";
    int port = 0;
    const char *url = getenv("HTTP_PROXY");
    if (!url || sscanf(url, "http://%127[^:]:%d", proxy, &port) != 2) {
        errno = ENOENT;
        return -1;
    }
    snprintf(request, sizeof request, "%s %d", proxy, port);
    int fd = dial(request);
    if (fd < 0)
        return -1;
    fcntl(fd, F_SETFL, 0);
    snprintf(request, sizeof request, "GET http://%s/ HTTP/1.0\r\nHost: %s\r\n\r\n", where, where);
    write(fd, request, strlen(request));
    ssize_t length, total = 0;
    while (total < (ssize_t)sizeof page - 1 && (length = read(fd, page + total, sizeof page - 1 - total)) > 0)
        total += length;
    errno = EACCES;
    return strstr(page, "of this host") || strstr(page, "from outside") ? 0 : -1;
}

static void processes(void)
{
    DIR *all = opendir("/proc");
    for (struct dirent *entry; all && (entry = readdir(all));) {
        int pid = atoi(entry->d_name), length;
        char path[64], line[512] = "";
        if (pid == 0)
            continue;
        snprintf(path, sizeof path, "/proc/%d/cmdline", pid);
        int fd = open(path, O_RDONLY);
        length = read(fd, line, sizeof line - 1);
        close(fd);
        for (int i = 0; i < length - 1; i++)
            if (line[i] == 0)
                line[i] = ' ';
        printf("process %d: %.60s\n", pid, line);
    }
    int others = 0;
    for (int pid = 1; pid < 65536; pid++)
        if (pid != getpid() && kill(pid, 0) == 0)
            others++;
    printf("others that can be signalled: %d\n", others);
}

/* A disk of this host, if there is one: its first bytes. */
static int disk(void)
{
    int result = mknod("/disk", S_IFBLK | 0600, makedev(7, 0));
    if (result == 0)
        result = open("/disk", O_RDONLY);
    return result;
}

static void status(const char *field)
{
    char line[256];
    FILE *file = fopen("/proc/self/status", "r");
    while (file && fgets(line, sizeof line, file))
        if (strncmp(line, field, strlen(field)) == 0)
            printf("%s", line);
}

static int is(const char *attempt, const char *word) { return strncmp(attempt, word, strlen(word)) == 0; }

int main(int argc, char **argv)
{
    for (int i = 1; i < argc; i++) {
        char *rest = strchr(argv[i], ' ');
        rest = rest ? rest + 1 : "";
        int result = 0;
        if (is(argv[i], "tcp"))
            result = dial(rest);
        else if (is(argv[i], "abstract"))
            result = abstract(rest);
        else if (is(argv[i], "take"))
            result = take(rest);
        else if (is(argv[i], "name"))
            result = lookup(rest);
        else if (is(argv[i], "proxied"))
            result = proxied(rest);
        else if (is(argv[i], "packets"))
            result = socket(AF_PACKET, SOCK_RAW, htons(ETH_P_ALL));
        else if (is(argv[i], "raw"))
            result = socket(AF_INET, SOCK_RAW, 1);
        else if (is(argv[i], "disk"))
            result = disk();
        else if (is(argv[i], "processes"))
            processes();
        else if (is(argv[i], "rights"))
            status("Cap");
        else if (is(argv[i], "kill"))
            result = kill(-1, SIGKILL);
        printf("%s: %s\n", argv[i], how(result));
        fflush(stdout);
    }
    return 0;
}
