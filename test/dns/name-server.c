/* Replaces getaddrinfo by LD_PRELOAD, so that no query leaves the process. The file $ZONE/NAME has the address of NAME. A lookup blocks
   while that file is empty, as if its name server did not respond. It appends the process's id to $ZONE/NAME.pids. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

typedef int (*Lookup)(const char *, const char *, const struct addrinfo *, struct addrinfo **);

static FILE *open_in_zone(const char *name, const char *suffix, const char *mode) {
  char path[4096];
  snprintf(path, sizeof path, "%s/%s%s", getenv("ZONE"), name, suffix);
  return fopen(path, mode);
}

int getaddrinfo(const char *name, const char *port, const struct addrinfo *hints, struct addrinfo **result) {
  FILE *file = open_in_zone(name, ".pids", "a");
  if (file == NULL) return EAI_FAIL;
  fprintf(file, "%d\n", getpid());
  fclose(file);
  for (char address[64]; (file = open_in_zone(name, "", "r")) != NULL; usleep(20000)) {
    int fields = fscanf(file, "%63s", address);
    fclose(file);
    struct addrinfo literal = *hints;
    literal.ai_flags = AI_NUMERICHOST;
    if (fields == 1) return ((Lookup)dlsym(RTLD_NEXT, "getaddrinfo"))(address, port, &literal, result);
  }
  return EAI_NONAME;
}
