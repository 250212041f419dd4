// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Slot is where the tasks of one slot run, one after the other. It belongs to
// the goroutine that made it.
type Slot struct {
	box    *Sandbox
	number int
	id     identity
	cred   *syscall.Credential // nil: the worker's own
	ns     *namespace          // nil: the machine's files
	tmp    *scratch            // without a namespace
	tmpDir string
	// vars are the variables of the user, as s.vars; empty: as they are.
	vars [numVars]string
	env  []string
	// lastJob is the job of the last task.
	lastJob string
	// broken is set when the thread could not return to the worker's mount namespace.
	broken error
}

// variables that the sandbox looks at.
const (
	jobVariable    = "VOLLEY_JOB_ID="
	socketVariable = "VOLLEY_SOCKET="
	// checkpointVariable has the directory that an earlier attempt has left, restored by the
	// worker: the files in it are the task's.
	checkpointVariable = "VOLLEY_CHECKPOINT_DIR="
	// ranksVariable names the checkpoint directory of all ranks of a multi-node job, which contains the
	// one above.
	ranksVariable = "VOLLEY_CHECKPOINT_RANKS="
)

// adaptEnv returns the environment with the slot's TMPDIR, HOME, USER and LOGNAME in place of
// the worker's; values that the job has set stay. It also returns the task's job, socket and
// checkpoint directory, which it reads there.
func (t *Slot) adaptEnv(env []string) (_ []string, job, socket, saved string) {
	t.env = t.env[:0]
	ranks := ""
	var have [numVars]bool
	for _, item := range env {
		for i := range t.vars {
			name := t.box.vars[i].name
			if len(item) < len(name) || item[:len(name)] != name {
				continue
			}
			have[i] = true
			if item == t.box.vars[i].inherited && t.vars[i] != "" {
				item = t.vars[i]
			}
			break
		}
		switch {
		case strings.HasPrefix(item, jobVariable):
			job = item[len(jobVariable):]
		case strings.HasPrefix(item, socketVariable):
			socket = item[len(socketVariable):]
		case strings.HasPrefix(item, checkpointVariable):
			saved = item[len(checkpointVariable):]
		case strings.HasPrefix(item, ranksVariable):
			ranks = item[len(ranksVariable):]
		}
		t.env = append(t.env, item)
	}
	for i, ok := range have {
		if !ok && t.vars[i] != "" {
			t.env = append(t.env, t.vars[i])
		}
	}
	return t.env, job, socket, cmp.Or(ranks, saved)
}

// chownSocket gives the socket of the slot to its user; the worker may have made it
// anew.
func (t *Slot) chownSocket(path string) error {
	if path == "" || !t.box.isVisible(path) {
		return nil
	}
	var st unix.Stat_t
	if err := unix.Lstat(path, &st); err != nil {
		return &os.PathError{Op: "lstat", Path: path, Err: err}
	}
	if st.Uid == t.id.uid || st.Mode&unix.S_IFMT != unix.S_IFSOCK {
		return nil
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return err
	}
	return os.Lchown(path, int(t.id.uid), int(t.id.gid))
}

// switchJob kills all processes left by the previous job's tasks, which would otherwise share a user
// with the next job.
func (t *Slot) switchJob(job string) error {
	if job == t.lastJob {
		return nil
	}
	if t.lastJob != "" {
		if err := t.box.killTasks(t.id.uid); err != nil {
			return err
		}
	}
	t.lastJob = job
	return nil
}

// Enter implements runner.Confinement.
func (t *Slot) Enter(attr *syscall.ProcAttr, shown []string) error {
	if t.broken != nil {
		return t.broken
	}
	if t.box.opts.User.None {
		return nil
	}
	env, job, socket, saved := t.adaptEnv(attr.Env)
	if t.cred != nil {
		if err := t.switchJob(job); err != nil {
			return err
		}
		if err := t.chownSocket(socket); err != nil {
			return err
		}
	}
	if err := t.Clean(); err != nil {
		return err
	}
	if t.cred != nil && t.box.opts.Work != "" && attr.Dir != t.box.opts.Work && within(attr.Dir, t.box.opts.Work) {
		if saved != "" && within(saved, attr.Dir) {
			if err := errors.Join(chownTree(saved, t.id), chownParents(attr.Dir, saved, t.id)); err != nil {
				return err
			}
		}
		if err := makePrivate(attr.Dir, t.id); err != nil {
			return err
		}
	}
	if t.ns != nil {
		if p := privateDirOf(attr.Dir); p != "" && !t.box.isVisible(attr.Dir) {
			return fmt.Errorf("working directory %q lies in %s, of which every task has its own: use another, or a worker with --task-user none", attr.Dir, p)
		}
		if err := unix.Setns(int(t.ns.file.Fd()), unix.CLONE_NEWNS); err != nil {
			return os.NewSyscallError("setns", err)
		}
		if len(shown)+len(t.ns.shown) > 0 {
			t.bindShown(shown)
		}
	}
	attr.Env, attr.Sys.Credential = env, t.cred
	return nil
}

// Leave implements runner.Confinement.
func (t *Slot) Leave(attr *syscall.ProcAttr) {
	attr.Sys.Credential = nil
	if t.ns == nil {
		return
	}
	if err := unix.Setns(int(t.box.host.Fd()), unix.CLONE_NEWNS); err != nil {
		// What the worker does next on this thread would be done to the wrong
		// files; nothing starts any more.
		t.broken = fmt.Errorf("slot %d: the worker's thread cannot leave the task's files: %w", t.number, err)
		t.box.log.Error("a slot is out of use", "slot", t.number, "error", t.broken)
	}
}

// Clean removes what the last task has left in its private directories. Enter does
// it, too; a slot that goes idle need not keep it until then.
func (t *Slot) Clean() error {
	if t.ns == nil {
		if t.tmp != nil {
			return t.tmp.wipe()
		}
		return nil
	}
	if err := t.ns.tmp.wipe(); err != nil {
		return err
	}
	return t.ns.shm.wipe()
}

// Close kills what the tasks have left, and removes their private directories. The
// thread stays pinned.
func (t *Slot) Close() error {
	if t.box.opts.User.None {
		return nil
	}
	var err error
	if t.cred != nil {
		err = t.box.killTasks(t.id.uid)
	}
	if t.ns != nil {
		t.ns.close()
	}
	t.tmp.close()
	return errors.Join(err, os.RemoveAll(t.tmpDir))
}

// bindShown mounts the given host paths read-only at the same paths in the slot, replacing those of the
// last task. The thread must be in the slot's mount namespace. Paths that cannot be mounted are
// skipped: see Unreadable.
func (t *Slot) bindShown(paths []string) {
	w := t.ns
	for _, path := range w.shown {
		_ = unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) // it may have gone with its mount point,
		_ = os.Remove(path)                                          // which Clean has removed
	}
	w.shown = append(w.shown[:0], paths...)
	for _, path := range paths {
		if err := w.bindReadOnly(path, t.id, t.box.opts.Home); err != nil {
			t.box.log.Debug("a task does not see a file of the machine", "path", path, "error", err)
		}
	}
}

// Beside prepares the calling goroutine's thread for one program beside the slot's
// task, and pins it for good: the goroutine must end soon after. Any goroutine may
// call it, while the slot runs a task.
func (t *Slot) Beside() (*Beside, error) {
	b := &Beside{slot: t}
	if t.box.opts.User.None {
		return b, nil
	}
	if err := t.box.pinThread(); err != nil {
		return nil, err
	}
	if t.ns != nil {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return nil, os.NewSyscallError("unshare", err)
		}
	}
	return b, nil
}
