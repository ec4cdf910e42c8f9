/* Kills the descendants of this process.
 *
 * A process can make itself the parent of every descendant whose own parent ends (Linux, prctl(2),
 * PR_SET_CHILD_SUBREAPER). Then no descendant escapes by forking twice or by starting its own session.
 */
#ifndef MR_CHILDREN_H
#define MR_CHILDREN_H

/* Makes this process adopt its orphaned descendants. Returns 0 or an errno. */
int mr_children_adopt(void);

/* Kills all children, then the orphans adopted from them, until none is left. Returns the number of processes reaped.
 * Async-signal-safe. Gives up after about two seconds, because the kernel cannot kill every process. */
int mr_children_end(void);

/* Arranges for this process to kill its children and itself as soon as `parent` is no longer its parent.
 *
 * The kernel notifies it with SIGCONT (PR_SET_PDEATHSIG), the only signal that can be handled and also wakes a stopped
 * process. A SIGCONT from another source has no effect. Returns 0 or an errno. The caller must check its parent once
 * more afterwards, because the parent may have exited before the call.
 */
int mr_children_end_with(int parent);

#endif
