// Keeps the static program from loading the host's shared libraries, which were built for another C library.
// The linker's --wrap, in the script `link`, redirects calls to the functions named __wrap_.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <nss.h>
#include <openssl/crypto.h>

// glibc has the name services `files` and `dns` built in. It treats the others in nsswitch.conf as not installed.
void *__wrap___libc_dlopen_mode(const char *name, int mode) { return NULL; }

// Swift's runtime looks up its own file at startup. dladdr fails in a static program, and the runtime then aborts unless /proc is mounted.
int __wrap_dladdr(const void *address, Dl_info *result) {
    extern char __ehdr_start; // The linker's name for the start of the program.
    *result = (Dl_info){.dli_fname = program_invocation_name, .dli_fbase = &__ehdr_start};
    return 1;
}

__attribute__((constructor)) static void configure_libraries(void) {
    // Some hosts have only `compat` in these lines, a module that reads the same files.
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    // The host's openssl.cnf is for its own OpenSSL, and may name providers. Only the first call decides about cleanup at exit,
    // so this one repeats OpenSSLLibrary.disableCleanupAtExit().
    OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG | OPENSSL_INIT_NO_ATEXIT, NULL);
}
