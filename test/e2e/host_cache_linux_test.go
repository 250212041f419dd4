// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"crypto/rand"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/sys/dirsize"
	"github.com/volley-batch/volley/internal/testing/hoststest"
)

func TestCacheOfAHost(t *testing.T) {
	t.Parallel()
	const size = 24 << 20
	lab := hoststest.New(t)
	host := lab.AddHost("gpu1")
	host.Install(volley)
	host.Run("ln -s /usr/local/bin/volley own-volley")
	u := newHostsUser(t, "ssh", lab.Env)
	u.addr = ""
	weights := make([]byte, size)
	_, _ = rand.Read(weights)
	u.write("weights.bin", string(weights)+"whole")
	args := []string{
		"run", u.write("job.yaml", "run: tail -c 5 weights.bin"), "--fresh", "--logs",
		"--on", "ssh:gpu1 --binary " + hoststest.Home + "/own-volley --setup 'export VOLLEY_CACHE_DIR=~/scratch'" + u.workerFlags,
	}
	wantSent := func(when string, least, most int64) {
		t.Helper()
		before := host.BytesReceived()
		u.wantOutput("whole", args...)
		if sent := host.BytesReceived() - before; sent < least || sent > most {
			t.Errorf("%s: %d bytes were sent, want %d to %d", when, sent, least, most)
		}
	}
	host.CutAfter(size * 7 / 8)
	wantSent("with a cut", size, size*7/4)
	host.Reboot()
	wantSent("after a reboot", 0, 1e6)
	host.LimitDisk(hoststest.Home+"/scratch", 1<<20)
	wantSent("with a full cache", size, size*7/4)

	// Beside its copy of the program, the worker has enough to take tasks, but the files do not fit.
	awaitEndOfWorkers(t, host)
	host.LimitDisk("/var/tmp", dirsize.Bytes(t.Context(), volley)+90<<20)
	for _, name := range []string{"a", "b", "c", "d"} {
		u.write(name+".bin", name+string(weights))
	}
	u.write("job.yaml", "run: cat a.bin b.bin c.bin d.bin >/dev/null")
	_, errs, code := u.run(nil, args...)
	if code != 1 || !strings.Contains(errs, "/scratch/host-cache on gpu1") || !strings.Contains(errs, "set VOLLEY_CACHE_DIR") {
		t.Errorf("with both disks full: exit %d: %s", code, errs)
	}
}
