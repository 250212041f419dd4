// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"math"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

type checkpoint = *volleyv1.Checkpoint

var checkpointFields = []field[checkpoint]{
	{
		key: "dir", typ: "directory", def: "checkpoint", doc: "The directory to save, below the task's working directory. Its path is in VOLLEY_CHECKPOINT_DIR.", example: "dir: out/state",
		read: func(d *decoder, n *node, path string, c checkpoint) {
			var ok bool
			if c.Dir, ok = d.text(n, path); ok && (!filepath.IsLocal(c.Dir) || filepath.Clean(c.Dir) == ".") {
				d.errorf(n, path, "write a name such as `state`", "%s must be a directory below the task's working directory, not %s", path, n.describe())
			}
		},
	},
	{
		key: "every", typ: "duration", def: "60s", doc: "Time between checkpoints, at least 1s. Not for multi-node jobs: their ranks commit checkpoints themselves.", example: "every: 5m",
		read: func(d *decoder, n *node, path string, c checkpoint) {
			var ok bool
			if c.EveryMs, ok = d.duration(n, path); ok && c.EveryMs < 1000 {
				d.errorf(n, path, "", "%s must be at least 1s, not %s", path, n.describe())
			}
		},
	},
	{
		key: "keep", typ: "integer | {last, best, every}", def: "1", doc: "How many of the newest to keep. `best` also keeps that many of the best by the job's `metric`, and `every: 10` those whose number is a multiple of 10.", example: "keep: {last: 2, every: 10}",
		read: readKeep,
	},
	{
		key: "from", typ: "job", doc: "Checkpoint of another job to begin with: `17:3` is task 3 of job 17, `17:3@4` its checkpoint number 4. With `17`, an array of the same size, each task begins with the checkpoint of its index.", example: "from: base:0",
		read: func(d *decoder, n *node, path string, c checkpoint) {
			var ok bool
			if c.From, ok = d.text(n, path); ok && c.From == "" {
				d.errorf(n, path, "name a job, as in `17:3`", "%s is empty", path)
			}
		},
	},
	{
		key: "mode", typ: "dir | signal | hook", def: "what `signal` or `hook` say, or dir", doc: "What makes the task write: nothing (dir), a signal, or a command that runs beside it (hook).", example: "mode: signal",
		read: func(d *decoder, n *node, path string, c checkpoint) {
			signal, _ := oneOf(d, n, path, true, []string{"dir", "signal", "hook"}, []string{"", defaultSignal, ""})
			c.Signal = cmp.Or(c.Signal, signal)
		},
	},
	{
		key: "signal", typ: "signal", def: defaultSignal, doc: "Signal to send when a checkpoint is due, and before the task is stopped. Only processes that catch it get it.", example: "signal: SIGUSR2",
		read: func(d *decoder, n *node, path string, c checkpoint) {
			name, ok := d.text(n, path)
			if !ok {
				return
			}
			c.Signal = "SIG" + strings.TrimPrefix(strings.ToUpper(name), "SIG")
			switch unix.SignalNum(c.Signal) {
			case 0:
				d.errorf(n, path, "write a name such as SIGUSR1", "%s: unknown signal %s", path, n.describe())
			case unix.SIGKILL, unix.SIGSTOP:
				d.errorf(n, path, "use SIGUSR1 or SIGUSR2", "%s: %s cannot be caught", path, c.Signal)
			}
		},
	},
	{
		key: "hook", typ: "text", doc: "Shell command to run beside the task when a checkpoint is due, and before the task is stopped. It has the task's directory and environment, and the task's process id in VOLLEY_PID. When it exits with 0 the directory is saved.", example: "hook: ./save --pid $VOLLEY_PID",
		read: func(d *decoder, n *node, path string, c checkpoint) {
			var ok bool
			if c.Hook, ok = d.text(n, path); ok && strings.TrimSpace(c.Hook) == "" {
				d.errorf(n, path, "write a command such as `./save`", "%s is empty", path)
			}
		},
	},
	{
		key: "ranks", typ: "all | own", def: "all", doc: "What each rank of a multi-node job finds at its start: the files of all ranks, or only its own. own suits many ranks with large files; it needs a fixed number of nodes.", example: "ranks: own",
		read: func(d *decoder, n *node, path string, c checkpoint) {
			c.OwnRanks, _ = oneOf(d, n, path, true, []string{"all", "own"}, []bool{false, true})
		},
	},
}

const defaultSignal = "SIGUSR1"

var keepFields = []field[checkpoint]{
	{key: "last", typ: "integer", read: func(d *decoder, n *node, path string, c checkpoint) {
		v, _ := d.integer(n, path, 1, maxKept)
		c.KeepLast = uint32(v)
	}},
	{key: "best", typ: "integer", read: func(d *decoder, n *node, path string, c checkpoint) {
		v, _ := d.integer(n, path, 1, maxKept)
		c.KeepBest = uint32(v)
	}},
	{key: "every", typ: "integer", read: func(d *decoder, n *node, path string, c checkpoint) {
		v, _ := d.integer(n, path, 1, math.MaxInt32)
		c.KeepEvery = uint64(v)
	}},
}

// maxKept bounds the number of checkpoints kept, which are all listed in one
// small object.
const maxKept = 1000

func readCheckpoint(d *decoder, n *node, path string, s jobSpec) {
	s.Checkpoint = &volleyv1.Checkpoint{}
	readFields(d, n, path, checkpointFields, s.Checkpoint)
}

func readKeep(d *decoder, n *node, path string, c checkpoint) {
	if n.kind == kindMap {
		readFields(d, n, path, keepFields, c)
		return
	}
	v, _ := d.integer(n, path, 1, maxKept)
	c.KeepLast = uint32(v)
}
