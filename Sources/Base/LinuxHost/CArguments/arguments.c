// This is C because Swift cannot declare a constructor before version 6.3.
#include "arguments.h"

static char **vector;

// glibc calls constructors with the arguments of `main`, before any thread of ours exists.
__attribute__((constructor)) static void record(int count, char **arguments) { vector = arguments; }

char *const *carguments_vector(void) { return vector; }
