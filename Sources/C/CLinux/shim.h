// Linux calls that Swift's Glibc module leaves out. What GNU's headers show only to _GNU_SOURCE is declared here by hand: with that
// defined, types such as fd_set would differ from those of the Glibc module, and whoever imports both could not be compiled.
#pragma once
#include <asm/unistd.h>
#include <fcntl.h>
#include <link.h>
#include <malloc.h>
#include <poll.h>
#include <pthread.h>
#include <sys/auxv.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/fsuid.h>
#include <sys/statfs.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <sys/xattr.h>
#include <time.h>

static inline int clinux_eventfd(void) { return eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK); }

// Its value depends on the architecture.
static inline int clinux_direct_flag(void) { return __O_DIRECT; }

static inline int clinux_timerfd(void) { return timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK); }

// Once, at so many nanoseconds of the monotonic clock.
static inline void clinux_set_timerfd(int descriptor, unsigned long long at) {
  struct itimerspec once = {.it_value = {.tv_sec = at / 1000000000, .tv_nsec = at % 1000000000}};
  timerfd_settime(descriptor, TFD_TIMER_ABSTIME, &once, 0);
}

int ppoll(struct pollfd *fds, nfds_t nfds, const struct timespec *timeout, const __sigset_t *mask);

int clinux_sync_file_range(int descriptor, long offset, long count, unsigned flags) __asm__("sync_file_range");

// Starts to write a part of a file to the disk (SYNC_FILE_RANGE_WRITE), and with `waits` waits until it is there
// (SYNC_FILE_RANGE_WAIT_BEFORE and _AFTER).
static inline int clinux_write_back(int descriptor, long offset, long count, int waits) {
  return clinux_sync_file_range(descriptor, offset, count, waits ? 1 | 2 | 4 : 2);
}

long clinux_preadv2(int descriptor, const struct iovec *parts, int count, long offset, int flags) __asm__("preadv2");

// Reads up to 32 KiB from the page cache alone (RWF_NOWAIT), and discards them. Fails with EAGAIN if the first byte is not cached.
static inline long clinux_cached_bytes(int descriptor, long offset, long count) {
  char buffer[32 << 10];
  struct iovec part = {buffer, count < (long)sizeof buffer ? (size_t)count : sizeof buffer};
  return clinux_preadv2(descriptor, &part, 1, offset, 8);
}

static inline int clinux_is_on_overlay(int descriptor) {
  struct statfs status;
  return fstatfs(descriptor, &status) == 0 && status.f_type == 0x794c7630;
}

int clinux_fallocate(int descriptor, int mode, long offset, long count) __asm__("fallocate");

static inline int clinux_wait_readable(int descriptor, const struct timespec *timeout) {
  struct pollfd watched = {.fd = descriptor, .events = POLLIN};
  return ppoll(&watched, 1, timeout, 0);
}

// <sys/socket.h> here would take its constants away from Swift's Glibc.
int clinux_accept4(int descriptor, void *address, unsigned int *length, int flags) __asm__("accept4");

int clinux_get_affinity(int thread, unsigned long size, void *mask) __asm__("sched_getaffinity");

int pthread_setname_np(pthread_t thread, const char *name);
static inline void clinux_name_thread(const char *name) { pthread_setname_np(pthread_self(), name); }

// Bytes that the program's allocator took from the system, and those of them that are in use.
static inline void clinux_heap(unsigned long *taken, unsigned long *used) {
  struct mallinfo2 heap = mallinfo2();
  *taken = heap.arena + heap.hblkhd;
  *used = heap.uordblks + heap.hblkhd;
}

// The path that the program was executed by. Unlike /proc/self/exe it needs no /proc and keeps the process's name.
static inline const char *clinux_program_path(void) { return (const char *)getauxval(AT_EXECFN); }

// Gives the system back what the allocator holds and nobody uses.
static inline void clinux_trim_heap(void) { malloc_trim(0); }

static inline void clinux_disable_fast_bins(void) { mallopt(M_MXFAST, 0); }

// What a report of a crash is made of. All of it may be called in a signal handler.

// The program and its libraries as the dynamic linker lists them, the program first.
static inline const struct link_map *clinux_modules(void) { return _r_debug.r_map; }

long clinux_system_call(long number, ...) __asm__("syscall");

// `name` has room for 16 bytes.
static inline void clinux_thread_name(char *name) { clinux_system_call(__NR_prctl, 16L /* PR_GET_NAME */, name, 0L, 0L, 0L); }

// Sends the calling thread a signal with the facts that came with it before: a core dump then tells of the first one.
static inline int clinux_repeat_signal(int signal, const void *facts) {
  long process = clinux_system_call(__NR_getpid), thread = clinux_system_call(__NR_gettid);
  return (int)clinux_system_call(__NR_rt_tgsigqueueinfo, process, thread, (long)signal, facts);
}

int clinux_backtrace(void **addresses, int limit) __asm__("backtrace");
