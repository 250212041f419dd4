// SPDX-License-Identifier: Apache-2.0

package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/volley-batch/volley/internal/sys/dirlock"
	"github.com/volley-batch/volley/internal/text/finding"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/worker/output"
	"github.com/volley-batch/volley/worker/spool"
)

// checkWorkerDir checks the directory of a worker.
func checkWorkerDir(ctx context.Context, r *Report, dir string) {
	holder, used, err := dirlock.FindHolder(ctx, filepath.Join(dir, "lock"))
	switch {
	case err != nil:
		r.fail("lock", dir, "run this as the user of the worker", "%v", err)
	case used:
		r.ok("lock", dir, "%s has it open", holder)
	default:
		r.ok("lock", dir, "no process has it open")
	}
	checkNodeIdentity(r, dir)
	checkSpool(r, filepath.Join(dir, "spool"), used)
	checkOutput(r, filepath.Join(dir, "output"), used)
	checkBlobs(ctx, r, filepath.Join(dir, "blobs"), "stop the worker and remove it: it is fetched again")
}

func checkNodeIdentity(r *Report, dir string) {
	for _, name := range []string{"node-id", "epoch"} {
		if _, err := os.ReadFile(filepath.Join(dir, name)); errors.Is(err, fs.ErrPermission) {
			r.fail("identity", dir, deniedRemedy, "%v", err)
			return
		}
	}
	id, epoch := readTrimmed(filepath.Join(dir, "node-id")), readTrimmed(filepath.Join(dir, "epoch"))
	if id == "" {
		r.warn("identity", finding.DataDirectoryDamaged.NewWithRemedy(filepath.Join(dir, "node-id"), "the file is missing or empty: the next start makes a new node",
			"no action needed if the node may join as a new one; otherwise write the id that `volley nodes -o wide` shows into the file"))
		return
	}
	if _, err := strconv.ParseUint(epoch, 10, 64); err != nil {
		r.fail("identity", filepath.Join(dir, "epoch"), "remove the file", "it holds %.40q, which is not a number: the worker will not start", epoch)
		return
	}
	r.ok("identity", dir, "node %s, epoch %s", id, epoch)
}

func checkSpool(r *Report, dir string, used bool) {
	v, err := spool.Verify(dir)
	switch {
	case errors.Is(err, spool.ErrCorrupt):
		r.fail("spool", dir, "move the named file away to continue without the reports in it: their tasks run again", "%v", err)
	case err != nil:
		r.fail("spool", dir, "run this as the user of the worker; check dmesg for disk errors", "%v", err)
	case v.Torn > 0 && !used:
		r.warn("spool", finding.DataDirectoryDamaged.NewWithRemedy(dir, fmt.Sprintf("the last %s are torn, as by a power cut", render.Plural(v.Torn, "byte")),
			"no action needed: the next start truncates them, and the tasks that they reported run again"))
	case v.Pending > 0:
		r.ok("spool", dir, "%s waiting for the coordinator, %s, all checksums match", render.Plural(v.Pending, "report"), render.Bytes(v.Bytes))
	default:
		r.ok("spool", dir, "no report is waiting, all checksums match")
	}
}

func checkOutput(r *Report, dir string, used bool) {
	v, err := output.Verify(dir)
	switch {
	case errors.Is(err, output.ErrIndex):
		r.fail("output", dir, "the output of those tasks is lost; move the directory away to start with an empty one, if the worker does not", "%v", err)
	case err != nil:
		r.fail("output", dir, "run this as the user of the worker", "%v", err)
	case v.Torn > 0 && !used:
		r.warn("output", finding.DataDirectoryDamaged.NewWithRemedy(dir, fmt.Sprintf("the last %s of the index are torn, as by a power cut", render.Plural(v.Torn, "byte")),
			"no action needed: the next start truncates them, and the output that they point to is lost"))
	default:
		r.ok("output", dir, "output of %s, %s, the index is intact", render.Plural(v.Attempts, "attempt"), render.Bytes(v.Bytes))
	}
}
