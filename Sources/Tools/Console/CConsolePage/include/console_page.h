#pragma once
#include <stddef.h>

/// A file of the folder web, in read-only memory that lasts as long as the process. `bytes` is null if there is no such file.
typedef struct {
    const unsigned char *bytes;
    size_t count;
} console_file;

console_file console_page_file(const char *name);
