#define _POSIX_C_SOURCE 200809L
#include "base/mr_fault.h"

#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdint.h>

typedef struct {
    uintptr_t base;
    size_t size;
    sigjmp_buf jump;
} guard;

/* A signal handler can get its context only from a global or thread-local variable. */
static _Thread_local guard *volatile active_guard;
static struct sigaction previous_action;
static _Thread_local volatile sig_atomic_t in_previous_handler; /* set while on_sigbus() forwards the signal */

/* Jumps back to mr_fault_call() if the fault is in this thread's guarded range. Otherwise forwards the signal to the
 * previous handler, or applies the default action. */
static void on_sigbus(int signal_number, siginfo_t *info, void *context)
{
    guard *current = active_guard;
    int sent_by_process = info->si_code <= 0; /* by kill() or raise(), so si_addr is not valid */
    if (current && !sent_by_process && (uintptr_t)info->si_addr - current->base < current->size)
        siglongjmp(current->jump, 1);
    int has_previous_handler = (previous_action.sa_flags & SA_SIGINFO) ||
                               (previous_action.sa_handler != SIG_DFL && previous_action.sa_handler != SIG_IGN);
    if (!has_previous_handler && sent_by_process && previous_action.sa_handler == SIG_IGN)
        return;
    /* If another chaining handler was installed after ours and ours was then reinstalled, each has the other as its
     * predecessor. in_previous_handler stops them from calling each other forever. */
    if (!has_previous_handler || in_previous_handler) {
        signal(signal_number, SIG_DFL);
        if (sent_by_process)
            raise(signal_number);
        return; /* the faulting access is retried, and now kills the process */
    }
    in_previous_handler = 1;
    if (previous_action.sa_flags & SA_SIGINFO)
        previous_action.sa_sigaction(signal_number, info, context);
    else
        previous_action.sa_handler(signal_number);
    in_previous_handler = 0;
}

int mr_fault_install(void)
{
    struct sigaction current, action = {0};
    if (sigaction(SIGBUS, 0, &current))
        return errno;
    if ((current.sa_flags & SA_SIGINFO) && current.sa_sigaction == on_sigbus)
        return 0;
    previous_action = current;
    action.sa_sigaction = on_sigbus;
    action.sa_flags = SA_SIGINFO | SA_NODEFER; /* SA_NODEFER leaves SIGBUS unblocked after the jump */
    sigemptyset(&action.sa_mask);
    return sigaction(SIGBUS, &action, 0) ? errno : 0;
}

mr_status mr_fault_call(mr_status (*kernel)(void *), void *context, const void *base, size_t size)
{
    guard current, *outer = active_guard;
    current.base = (uintptr_t)base;
    current.size = size;
    if (sigsetjmp(current.jump, 0)) {
        active_guard = outer;
        return MR_FAULT;
    }
    active_guard = &current;
    mr_status status = kernel(context);
    active_guard = outer;
    return status;
}
