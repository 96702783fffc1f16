#pragma once

// The `argv` of `main`.
char *const *carguments_vector(void);
