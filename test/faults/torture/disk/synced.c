/* Loaded by LD_PRELOAD before Redis and PostgreSQL. It records what was synced, so that a test can leave the least that a power loss can.
 *
 * Redis appends to its log, so after every sync the length of the log is noted beside the log's folder. A number of microseconds in the
 * file fsync-delay there makes every sync take so much longer.
 *
 * PostgreSQL overwrites WAL segments of a fixed size. So before every write, the bytes that it replaces are appended to SEGMENT.undo, and
 * a sync deletes that file. PostgreSQL holds one lock while it writes or syncs its WAL, so its processes do not race here. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

/* Writes the path of the folder above the log's folder, and a slash; 0 where it is no log. */
static int place(int fd, char *above, char *name) {
  char link[64], path[4096];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, path, sizeof path - 1);
  if (length < 4) return 0;
  path[length] = 0;
  if (strcmp(path + length - 4, ".aof") != 0) return 0;
  char *slash = strrchr(path, '/');
  if (slash == NULL) return 0;
  strcpy(name, slash + 1);
  *slash = 0;
  char *folder = strrchr(path, '/');
  if (folder == NULL) return 0;
  folder[1] = 0;
  strcpy(above, path);
  return 1;
}

static void delay(const char *above) {
  char file[4200], text[32] = {0};
  snprintf(file, sizeof file, "%sfsync-delay", above);
  int fd = open(file, O_RDONLY);
  if (fd < 0) return;
  if (read(fd, text, sizeof text - 1) > 0) usleep((useconds_t)atol(text));
  close(fd);
}

static void note(int fd, const char *above, const char *name) {
  char file[8300], text[32];
  struct stat about;
  if (fstat(fd, &about) != 0) return;
  snprintf(file, sizeof file, "%s%s.synced", above, name);
  /* As wide as any length: what is written over an older one leaves nothing of it. */
  int length = snprintf(text, sizeof text, "%020lld", (long long)about.st_size);
  int out = open(file, O_WRONLY | O_CREAT, 0600);
  if (out < 0) return;
  if (pwrite(out, text, (size_t)length, 0) != length) unlink(file);
  close(out);
}

/* Writes the path of the undo file of a WAL segment, whose name has 24 characters; 0 for any other file. */
static int undo_path(int fd, char *path) {
  char link[64];
  snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link, path, 4000);
  if (length < 32 || memcmp(path + length - 32, "/pg_wal/", 8) != 0) return 0;
  strcpy(path + length, ".undo");
  return 1;
}

/* A record has the offset and the length, of 8 bytes each, and the bytes. */
static void keep_replaced(int fd, size_t count, off_t offset) {
  char path[4096];
  if (!undo_path(fd, path)) return;
  char *old = calloc(1, count);
  int out = open(path, O_WRONLY | O_CREAT | O_APPEND, 0600);
  if (old == NULL || out < 0 || pread(fd, old, count, offset) < 0) abort();
  int64_t head[2] = {offset, (int64_t)count};
  struct iovec record[2] = {{head, sizeof head}, {old, count}};
  if (writev(out, record, 2) != (ssize_t)(sizeof head + count)) abort();
  close(out);
  free(old);
}

ssize_t pwrite(int fd, const void *bytes, size_t count, off_t offset) {
  static ssize_t (*real)(int, const void *, size_t, off_t);
  if (real == NULL) real = dlsym(RTLD_NEXT, "pwrite");
  keep_replaced(fd, count, offset);
  return real(fd, bytes, count, offset);
}

ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t offset) { return pwrite(fd, bytes, count, offset); }

static int synced(int fd, const char *call) {
  int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, call);
  char above[4096], name[4096];
  int is_log = place(fd, above, name);
  if (is_log) delay(above);
  int result = real(fd);
  if (is_log && result == 0) note(fd, above, name);
  if (!is_log && result == 0 && undo_path(fd, name)) unlink(name);
  return result;
}

int fdatasync(int fd) { return synced(fd, "fdatasync"); }
int fsync(int fd) { return synced(fd, "fsync"); }
