// SPDX-License-Identifier: Apache-2.0

// Package runner runs one task as one process and reports how it ended.
//
// # Use
//
//	r, err := runner.New(runner.Options{ID: nodeID, Logger: log})
//	slot := r.NewSlot()              // in the goroutine that will use it
//	defer slot.Close()
//	for spec := range work {
//		res := slot.Run(&spec, func(t *runner.Task) { live.Add(t) })
//	}
//
// A [Slot] belongs to one goroutine and pins it to its thread. The same
// thread forks and waits: no goroutine is started per task and the wait costs
// no thread switch beside the one that the kernel makes. The pin is also what
// makes the parent-death signal right, because Linux sends it when the
// *thread* that forked ends; a runtime thread that forked for an unpinned
// goroutine may end under a live task. [Runner.Run] is the same for callers
// without a slot; it keeps pinned goroutines of its own. Tasks that share a sandbox ([Sharing]) are forked
// by its thread instead, which outlives them.
//
// While its tasks take less than 2 ms, the thread of a slot also stays on one CPU. Tasks never inherit that;
// code that starts another process from the slot's goroutine calls [LeaveCPU] first.
//
// # What a task gets
//
// Descriptors 0, 1 and 2 and no other; default signal dispositions and an empty mask; a process group
// of its own; SIGKILL when the worker dies (Linux; it reaches the task's first process, not what that
// started, which the next worker kills with [KillStrays]); the limits of its [Spec]. No shell is
// involved.
//
// Its output goes into pipes that belong to its user, and the thread of the slot copies it: a task may
// open /dev/stdout again, truncate it or seek in it, and all that was written stays, as in a terminal.
// After the first process has exited, output of the task's other processes is collected while it keeps
// coming, for at most two seconds.
//
// A task with a [Container] is forked by the [Starter] that its Confinement returns, on a thread inside the
// image, where its program is looked up. That thread may be another process's: the runner then waits on a
// pidfd, and has the Starter reap.
//
// # Order and blocking
//
// Start blocks until the program has been executed or could not be (see startProcess), typically
// under a millisecond. Wait blocks until the first process of the task has
// ended, the rest of its group (and cgroup, where it has one) has been killed,
// and the process is reaped: after Wait nothing of the group runs, unless
// Result.Stragglers says so. A process that the kernel cannot kill (in an
// uninterruptible wait on a dead file server) keeps Wait blocked.
//
// Task.Stop and Task.Kill may be called by any goroutine at any time, never
// block and do nothing after the end: signals are sent only while the kernel
// still holds the process id (the wait looks first with WNOWAIT, and no signal is sent
// after), so a recycled id is never hit.
//
// With Spec.SpareLoaders a goroutine sends SIGTERM to single processes, also outside the group, in the order of
// proctree.StopPlan. Wait then also waits for the trainers and writers of that plan, until the grace ends. A task that
// is idle in the last third of its grace may be waiting for a spared process, so those get the signal then.
//
// A process that leaves its group, by setsid, is killed with the cgroup, where the task
// has one, and on Linux as an orphan: see [KeepFirstThread]. Without both it survives
// the task, and what it writes to the task's output is not kept.
//
// # Work in the background
//
// With Spec.AwaitBackground, a task whose first process has succeeded goes on while its orphans are at work: while they run, write,
// or pause in a script that has more to do. Monitors and endless loops never count (leftovers_linux.go). Idle ones are ended, soon
// if they are servers or the helpers of a program, and after five seconds if they may be work (mayBeWork). If a script's last command
// went into the background, those are waited for too. The task fails with a process that was started with `&`, unless its scripts wait
// for or kill processes themselves. The timeout and Task.Stop apply meanwhile. This needs Linux and [KeepFirstThread], and costs a
// task without orphans one system call.
//
// # Standbys
//
// A program that is slow to start can fork a copy of itself before it does anything that is particular to its task.
// That copy, the standby, becomes the next task of the slot (becomeTask in standby_linux.go), and leaves the next
// standby in its turn. It is a child of this process with a group of its own, so it is stopped, measured and reaped
// like any task. This needs Linux and [KeepFirstThread]. Trials in Python skip their imports in this way: see
// python/src/volley/_standby.py.
//
// A task with a Spec.StandbyKey gets a SOCK_SEQPACKET socket as descriptor 0. To leave a standby, it makes an orphan that
// leads a process group and has the socket as descriptor 0, and sends one byte. The standby exits when the socket is
// closed, or gets one message with its new descriptors 0, 1 and 2. The words of that message are separated by zero bytes:
// the directory, then NAME for each variable to remove, then NAME=VALUE for each to set. The runner never waits for an answer.
//
// A standby stays in the sandbox and the cgroup of its task, so its memory counts against the limit. It is killed after five
// idle seconds, with its cgroup, or if the next task differs in more than directory, output and the worker's own variables.
//
// # Limits
//
// CPU and memory limits use cgroup v2 or v1, whichever the worker may write
// below its own cgroup; found once by New. Tasks without limits use none. A
// task is born inside its cgroup: v2 by CLONE_INTO_CGROUP, v1 by moving the
// forking thread there and back, which v1 permits per thread; writing the id
// of the started process instead would let it allocate or fork outside first. A slot keeps the cgroup of a
// tiny task for its next one (slotCgroup). New removes the empty cgroups of workers that were killed (scopeLocks).
//
// A runner that was started from a login has no such cgroup, and does not limit CPU. For the first task with
// Limits.SampleMemory it asks the user's systemd for a scope ([systemd.LeaveLogin]), and limits memory there. In a terminal's
// scope it also asks once tasks have run for a second, so that the kernel's kill of one does not end all (leaveTerminal).
//
// All other memory limits are enforced by samples of the task's processes and their orphans (treeMemory), at least once a
// second. So a task can be above its limit for a moment, and files in /dev/shm count only while they are mapped for writing. With
// Limits.SampleMemory the task is killed for the sum. Without it, it is killed only for one process.
// No rlimit is used, since those count mapped weights and the stacks of threads.
//
// Device nodes are hidden by the devices controller of version 1, or by a program at the device hook of
// the task's cgroup of version 2. A mount namespace with its own /dev instead would need one more for
// each task, and would not stop root, who can recreate the node; the cgroup denies that too.
//
// # Accounting
//
// Peak memory and CPU time come from the wait (rusage): the task's first process and every descendant
// that was waited for. Linux counts the memory of the worker at the moment of the fork as the child's
// own peak, so a peak not above the worker's is taken from samples of the running task, the first after
// 10 ms and then at growing intervals, so a peak in the last third of a task may be missed. For shorter
// tasks the peak is reported as 0 (unknown), unless the task's cgroup has it. That of a reused cgroup
// may be an earlier task's, and is then 2 MiB at most.
package runner
