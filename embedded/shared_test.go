// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/sys/dirlock"
	"github.com/volley-batch/volley/internal/sys/dirlock/dirlocktest"
	"github.com/volley-batch/volley/worker"
)

func TestDirectoryInUseOnAnotherMachine(t *testing.T) {
	t.Parallel()
	d := directory(shortDir(t))
	dirlocktest.Hold(t, d.path("lock"))
	if _, err := Open(t.Context(), Config{Dir: string(d)}); err == nil || !strings.Contains(err.Error(), "in use by "+dirlocktest.Holder) {
		t.Errorf("got %v", err)
	}
	if _, err := os.Stat(d.path("coordinator")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the journal was touched: %v", err)
	}
}

func TestWorkerOrSupervisorOnAnotherMachineKeepsWorkersOut(t *testing.T) {
	t.Parallel()
	for i, name := range []string{"worker", "supervisor"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := directory(shortDir(t))
			dirlocktest.Hold(t, worker.LockPaths(d.path("worker"))[i])
			if _, err := Open(t.Context(), Config{Dir: string(d), Worker: true}); !errors.Is(err, worker.ErrInUse) || !strings.Contains(err.Error(), dirlocktest.Holder) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestOwnerThatLosesTheDirectoryLeavesItAlone(t *testing.T) {
	t.Parallel()
	d := directory(shortDir(t))
	in := open(t, Config{Dir: string(d)})
	dirlocktest.Hold(t, d.path("lock"))
	if err := <-in.Err(); !errors.Is(err, dirlock.ErrLost) || !in.IsOwnerGone(err) {
		t.Errorf("got %v", err)
	}
	closeNow(t, in)
	closeNow(t, in) // as after a failure to open it again
	if _, err := d.readEndpoint(); err != nil {
		t.Errorf("the endpoint, which is the next owner's by now: %v", err)
	}
}
