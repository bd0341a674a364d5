/* `counts` preloads this library into a server that runs under valgrind. */

#define _GNU_SOURCE
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define SLOWDOWN 100
#define AHEAD_SECONDS 1000000000LL
#define NANOS 1000000000LL
#define GET_AUXV 0x41555856

/* Slows the monotonic clock as much as valgrind slows the server. Otherwise no request would be short enough
   to run on its event loop. The clock is also set far ahead, because a thread would spin on a futex whose
   deadline the kernel takes for past. */
int clock_gettime(clockid_t clock, struct timespec *time) {
    int result = syscall(SYS_clock_gettime, clock, time);
    if (clock == CLOCK_MONOTONIC) {
        long long nanos = (time->tv_sec * NANOS + time->tv_nsec) / SLOWDOWN;
        time->tv_sec = nanos / NANOS + AHEAD_SECONDS;
        time->tv_nsec = nanos % NANOS;
    }
    return result;
}

/* Makes prctl(PR_GET_AUXV) fail. rustix would learn the address of the vDSO from it, which valgrind has
   unmapped. */
__attribute__((constructor)) static void hide_vdso(void) {
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_prctl, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[0])),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, GET_AUXV, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EINVAL),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof filter / sizeof *filter, filter};
    prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program);
}
