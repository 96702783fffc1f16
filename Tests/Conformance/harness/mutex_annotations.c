// Linked into the ThreadSanitizer build only.
//
// Synchronization.Mutex locks and unlocks with an inlined atomic operation, which the sanitizer sees. Under contention it calls into
// libswiftSynchronization, which is not instrumented, so the sanitizer would report everything that a contended mutex protects. These
// functions take the place of the library's, call them, and report the same ordering that the inlined operations give: an unlock happens
// before the next lock of that mutex. Nothing is suppressed.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <sanitizer/tsan_interface.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#define LOCK_SLOW "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define TRY_LOCK_SLOW "$s15Synchronization12_MutexHandleV12_tryLockSlowSbyF"
#define UNLOCK_SLOW "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"

#define SWIFT_METHOD __attribute__((swiftcall))
// The address of the mutex's atomic word.
#define SELF __attribute__((swift_context)) void *

SWIFT_METHOD void lock_slow(uint32_t thread, SELF mutex) __asm__(LOCK_SLOW);
SWIFT_METHOD bool try_lock_slow(SELF mutex) __asm__(TRY_LOCK_SLOW);
SWIFT_METHOD void unlock_slow(SELF mutex) __asm__(UNLOCK_SLOW);

static __typeof__(lock_slow) *library_lock;
static __typeof__(try_lock_slow) *library_try_lock;
static __typeof__(unlock_slow) *library_unlock;

static void *library_function(const char *name) {
    void *function = dlsym(RTLD_NEXT, name);
    if (function == NULL) {
        fprintf(stderr, "%s: this Swift runtime has no %s\n", __FILE__, name);
        abort();
    }
    return function;
}

__attribute__((constructor)) static void find_library_functions(void) {
    library_lock = library_function(LOCK_SLOW);
    library_try_lock = library_function(TRY_LOCK_SLOW);
    library_unlock = library_function(UNLOCK_SLOW);
}

SWIFT_METHOD void lock_slow(uint32_t thread, SELF mutex) {
    library_lock(thread, mutex);
    __tsan_acquire(mutex);
}

SWIFT_METHOD bool try_lock_slow(SELF mutex) {
    bool is_locked = library_try_lock(mutex);
    if (is_locked) __tsan_acquire(mutex);
    return is_locked;
}

SWIFT_METHOD void unlock_slow(SELF mutex) {
    __tsan_release(mutex);
    library_unlock(mutex);
}
