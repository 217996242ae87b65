// This library is preloaded into User-mode Linux. Debian's version assumes a fixed size for the floating-point state of
// a process. On a processor with AMX the state is larger, and the host refuses to set only a part of it. The library
// completes the state with the process's current values.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <elf.h>
#include <linux/ptrace.h>
#include <string.h>
#include <sys/types.h>
#include <sys/uio.h>

static long (*libc_ptrace)(int, pid_t, void *, void *);

__attribute__((constructor)) static void find_ptrace(void) { libc_ptrace = dlsym(RTLD_NEXT, "ptrace"); }

long ptrace(int request, pid_t pid, void *address, void *data) {
	if (request != PTRACE_SETREGSET || address != (void *)NT_X86_XSTATE) {
		return libc_ptrace(request, pid, address, data);
	}
	static char state[64 << 10]; // too large for a kernel stack; the guest has only one processor
	struct iovec whole = {state, sizeof state};
	if (libc_ptrace(PTRACE_GETREGSET, pid, address, &whole) != 0) { // this also sets iov_len to the host's size
		return -1;
	}
	const struct iovec *part = data;
	memcpy(state, part->iov_base, part->iov_len < whole.iov_len ? part->iov_len : whole.iov_len);
	return libc_ptrace(request, pid, address, &whole);
}
