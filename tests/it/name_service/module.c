/* An NSS module of another glibc: it kills any process that loads it, except the host's own getent.
   It resolves every name to 127.0.0.7. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <nss.h>
#include <signal.h>
#include <string.h>

__attribute__((constructor)) static void crash_other_programs(void) {
    if (strcmp(program_invocation_short_name, "getent") != 0) raise(SIGFPE);
}

enum nss_status _nss_foreign_gethostbyname2_r(const char *name, int family, struct hostent *found, char *buffer,
                                              size_t size, int *error, int *host_error) {
    static char address[] = {127, 0, 0, 7}, *addresses[] = {address, NULL}, *aliases[] = {NULL};
    if (family != AF_INET) {
        *host_error = NO_DATA;
        return NSS_STATUS_NOTFOUND;
    }
    *found = (struct hostent){(char *)name, aliases, AF_INET, sizeof address, addresses};
    return NSS_STATUS_SUCCESS;
}
