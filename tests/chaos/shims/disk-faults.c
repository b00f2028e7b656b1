/* Preloaded into a node: its syncs take longer, or its file system takes no writes. CHAOS_DISK names a file with both, in
 * six bytes: so many milliseconds for each sync, and 1 for read-only ("0200 1") or 2 for syncs that hang.
 * CHAOS_DISK_DIRECTORY is the affected directory. gcc -O2 -shared -fPIC -o disk-faults.so disk-faults.c -ldl
 *
 * Read-only is as after `mount -o remount,ro`: every new write fails with EROFS and changes nothing. The kernel itself
 * allows that only while no file is open for writing. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

/* The file is mapped, because every write of the process reads it, also a write to a socket. */
static const volatile char *control = "0000 0";
static dev_t device;

__attribute__((constructor)) static void map_control_file(void)
{
	const char *path = getenv("CHAOS_DISK"), *directory = getenv("CHAOS_DISK_DIRECTORY");
	int file = path ? open(path, O_RDONLY | O_CLOEXEC) : -1;
	struct stat status;
	void *mapped;

	if (file < 0 || !directory || stat(directory, &status) != 0)
		abort();
	device = status.st_dev;
	mapped = mmap(NULL, 6, PROT_READ, MAP_SHARED, file, 0);
	if (mapped == MAP_FAILED)
		abort();
	control = mapped;
	close(file);
}

static int is_read_only(void)
{
	return control[5] == '1';
}

/* Whether a descriptor is a file of the directory's file system. */
static int is_fd_read_only(int fd)
{
	struct stat status;

	return is_read_only() && fd > 2 && fstat(fd, &status) == 0 && S_ISREG(status.st_mode) && status.st_dev == device;
}

/* Whether a path, or what it would be in, is on the directory's file system. */
static int is_path_read_only(const char *path)
{
	const char *directory = getenv("CHAOS_DISK_DIRECTORY");

	return is_read_only() && directory && strncmp(path, directory, strlen(directory)) == 0;
}

static int refuse(void)
{
	errno = EROFS;
	return -1;
}

static void delay_sync(void)
{
	long ms = 0;
	struct timespec pause;
	int at;

	while (control[5] == '2')
		usleep(10000);
	for (at = 0; at < 4; at++)
		ms = 10 * ms + (control[at] - '0');
	pause.tv_sec = ms / 1000;
	pause.tv_nsec = ms % 1000 * 1000000;
	if (ms > 0)
		nanosleep(&pause, NULL);
}

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

int fsync(int fd)
{
	delay_sync();
	return REAL(fsync)(fd);
}

int fdatasync(int fd)
{
	delay_sync();
	return REAL(fdatasync)(fd);
}

int sync_file_range(int fd, off64_t offset, off64_t len, unsigned int flags)
{
	delay_sync();
	return REAL(sync_file_range)(fd, offset, len, flags);
}

ssize_t write(int fd, const void *bytes, size_t len)
{
	static ssize_t (*real)(int, const void *, size_t);

	if (is_fd_read_only(fd))
		return refuse();
	if (!real)
		real = REAL(write);
	return real(fd, bytes, len);
}

ssize_t writev(int fd, const struct iovec *pieces, int count)
{
	static ssize_t (*real)(int, const struct iovec *, int);

	if (is_fd_read_only(fd))
		return refuse();
	if (!real)
		real = REAL(writev);
	return real(fd, pieces, count);
}

ssize_t pwrite64(int fd, const void *bytes, size_t len, off64_t offset)
{
	return is_fd_read_only(fd) ? refuse() : REAL(pwrite64)(fd, bytes, len, offset);
}

int ftruncate64(int fd, off64_t len)
{
	return is_fd_read_only(fd) ? refuse() : REAL(ftruncate64)(fd, len);
}

int rename(const char *from, const char *to)
{
	return is_path_read_only(from) ? refuse() : REAL(rename)(from, to);
}

int unlink(const char *path)
{
	return is_path_read_only(path) ? refuse() : REAL(unlink)(path);
}

int open64(const char *path, int flags, ...)
{
	va_list more;
	mode_t mode;

	va_start(more, flags);
	mode = va_arg(more, mode_t);
	va_end(more);
	if ((flags & (O_WRONLY | O_RDWR | O_CREAT)) && is_path_read_only(path))
		return refuse();
	return REAL(open64)(path, flags, mode);
}
