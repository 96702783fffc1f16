// The calls that Quorate makes to libsystemd, of which Debian has no static library. systemd guarantees that the protocols behind
// them are stable: sd_notify(3), sd_listen_fds(3) and the journal's native protocol. Errors are returned as negative errno values.
#define _GNU_SOURCE
#define SD_JOURNAL_SUPPRESS_LOCATION
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <systemd/sd-daemon.h>
#include <systemd/sd-journal.h>
#include <unistd.h>

// The number in an environment variable: 0 if it is not set, and negative if it is invalid.
static long long number_in(const char *variable) {
    const char *text = getenv(variable);
    if (!text) return 0;
    char *end;
    errno = 0;
    long long number = strtoll(text, &end, 10);
    return errno || end == text || *end ? -1 : number;
}

// A path that starts with @ is in the abstract namespace.
static int send_to(int sender, const char *path, struct msghdr message) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t length = strlen(path);
    if (length >= sizeof address.sun_path) return -ENAMETOOLONG;
    memcpy(address.sun_path, path, length);
    if (path[0] == '@') address.sun_path[0] = 0;
    message.msg_name = &address;
    message.msg_namelen = offsetof(struct sockaddr_un, sun_path) + length;
    return TEMP_FAILURE_RETRY(sendmsg(sender, &message, MSG_NOSIGNAL)) < 0 ? -errno : 0;
}

int sd_notify(int unset_environment, const char *state) {
    if (unset_environment) return -EOPNOTSUPP;
    const char *path = getenv("NOTIFY_SOCKET");
    if (!path) return 0;
    int sender = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (sender < 0) return -errno;
    struct iovec text = {(void *)state, strlen(state)};
    int result = send_to(sender, path, (struct msghdr){.msg_iov = &text, .msg_iovlen = 1});
    close(sender);
    return result < 0 ? result : 1;
}

int sd_watchdog_enabled(int unset_environment, uint64_t *microseconds) {
    if (unset_environment) return -EOPNOTSUPP;
    long long interval = number_in("WATCHDOG_USEC"), process = number_in("WATCHDOG_PID");
    if (interval < 0 || process < 0) return -EINVAL;
    if (interval == 0 || (process != 0 && process != getpid())) return 0;
    *microseconds = interval;
    return 1;
}

static int take_descriptors(char ***names) {
    long long process = number_in("LISTEN_PID"), count = number_in("LISTEN_FDS");
    if (process != getpid()) return process < 0 ? -EINVAL : 0;
    if (count < 0 || count > INT_MAX - SD_LISTEN_FDS_START) return -EINVAL;
    if (count == 0) return 0;
    for (int index = 0; index < count; index++) {
        if (fcntl(SD_LISTEN_FDS_START + index, F_SETFD, FD_CLOEXEC) < 0) return -errno;
    }
    const char *given = getenv("LISTEN_FDNAMES");
    long long separators = 0;
    for (const char *next = given; next && *next; next++) separators += *next == ':';
    if (given && separators != count - 1) return -EINVAL;
    // The caller frees these. It takes a name that could not be allocated for an invalid one.
    if (!(*names = calloc(count + 1, sizeof **names))) return -ENOMEM;
    for (int index = 0; index < count; index++) {
        (*names)[index] = given ? strndup(given, strcspn(given, ":")) : strdup("unknown");
        if (given) given += strcspn(given, ":") + 1;
    }
    return count;
}

int sd_listen_fds_with_names(int unset_environment, char ***names) {
    int result = take_descriptors(names);
    if (unset_environment) {
        unsetenv("LISTEN_PID");
        unsetenv("LISTEN_FDS");
        unsetenv("LISTEN_FDNAMES");
    }
    return result;
}

static int has_option(int descriptor, int option, int expected) {
    int value;
    socklen_t size = sizeof value;
    return getsockopt(descriptor, SOL_SOCKET, option, &value, &size) == 0 && value == expected;
}

int sd_is_socket(int descriptor, int family, int type, int listening) {
    if (family != AF_UNSPEC || type == 0 || listening < 0) return -EOPNOTSUPP;
    return has_option(descriptor, SO_TYPE, type) && has_option(descriptor, SO_ACCEPTCONN, listening != 0);
}

static const char journal_path[] = "/run/systemd/journal/socket";

// It stays open, so that a process that has run out of descriptors can log that.
static int journal_socket(void) {
    static atomic_int shared = -1;
    int current = shared;
    if (current >= 0) return current;
    int opened = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (opened < 0) return -errno;
    if (atomic_compare_exchange_strong(&shared, &current, opened)) return opened;
    close(opened);
    return current;
}

// An entry that does not fit in a datagram is passed as a sealed file.
static int send_as_file(int sender, struct iovec entry) {
    int file = memfd_create("journal-entry", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (file < 0) return -errno;
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof file)] = {0};
    struct msghdr message = {.msg_control = control, .msg_controllen = sizeof control};
    struct cmsghdr *header = CMSG_FIRSTHDR(&message);
    *header = (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof file), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(header), &file, sizeof file);
    int is_ready = write(file, entry.iov_base, entry.iov_len) == (ssize_t)entry.iov_len &&
                   fcntl(file, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE | F_SEAL_SEAL) == 0;
    int result = is_ready ? send_to(sender, journal_path, message) : -EIO;
    close(file);
    return result;
}

int sd_journal_sendv(const struct iovec *fields, int count) {
    int sender = journal_socket();
    if (sender < 0) return sender;
    size_t size = 0;
    for (int index = 0; index < count; index++) {
        if (!memchr(fields[index].iov_base, '=', fields[index].iov_len)) return -EINVAL;
        size += fields[index].iov_len + sizeof(uint64_t) + 1;
    }
    struct iovec entry = {malloc(size), size};
    if (!entry.iov_base) return -ENOMEM;
    // Every field takes the binary form, which allows any value: the name, a newline, the length, the value, a newline.
    char *next = entry.iov_base;
    for (int index = 0; index < count; index++) {
        const char *field = fields[index].iov_base, *equals = memchr(field, '=', fields[index].iov_len);
        size_t length = fields[index].iov_len - (equals + 1 - field);
        uint64_t encoded = htole64(length);
        next = mempcpy(next, field, equals - field);
        *next++ = '\n';
        next = mempcpy(mempcpy(next, &encoded, sizeof encoded), equals + 1, length);
        *next++ = '\n';
    }
    int result = send_to(sender, journal_path, (struct msghdr){.msg_iov = &entry, .msg_iovlen = 1});
    if (result == -EMSGSIZE || result == -ENOBUFS) result = send_as_file(sender, entry);
    free(entry.iov_base);
    return result;
}
