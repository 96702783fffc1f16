// Preloaded, it refuses to rename a directory while the process has a file in it open, as an SMB share does.
#define _GNU_SOURCE
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int rename(const char *from, const char *to) {
  char directory[PATH_MAX], file[PATH_MAX];
  DIR *descriptors = realpath(from, directory) ? opendir("/proc/self/fd") : NULL;
  int is_in_use = 0;
  for (struct dirent *entry; descriptors && (entry = readdir(descriptors));) {
    ssize_t length = readlinkat(dirfd(descriptors), entry->d_name, file, sizeof file), prefix = strlen(directory);
    is_in_use |= length > prefix && file[prefix] == '/' && !memcmp(file, directory, prefix);
  }
  if (descriptors) closedir(descriptors);
  if (!is_in_use) return renameat(AT_FDCWD, from, AT_FDCWD, to);
  errno = EACCES;
  return -1;
}
