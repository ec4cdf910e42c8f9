/* Ends the processes that this process, or a program that it ran, has started.
 *
 * A process can make itself the parent of every descendant whose own parent ends (Linux, prctl(2),
 * PR_SET_CHILD_SUBREAPER). Then no descendant escapes by forking twice or by starting its own session. */
#ifndef MR_CHILDREN_H
#define MR_CHILDREN_H

/* Makes this process adopt such descendants. Returns 0 or an errno. */
int mr_children_adopt(void);

/* Kills all children, and the descendants that are adopted when these end, until none is left. Returns how many were
 * reaped. Async-signal-safe. Gives up after about two seconds, because the kernel cannot end every process. */
int mr_children_end(void);

/* From now on this process kills all its children and ends itself as soon as `parent` is no longer its parent.
 *
 * The kernel tells it with SIGCONT (PR_SET_PDEATHSIG), because this is the only signal that can be handled and also
 * wakes a stopped process. A SIGCONT from anyone else has no effect. Returns 0 or an errno. The caller must check its
 * parent once more afterwards, because the parent may have ended before the call. */
int mr_children_end_with(int parent);

#endif
