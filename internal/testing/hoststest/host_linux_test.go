// SPDX-License-Identifier: Apache-2.0

package hoststest

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestHosts checks what other tests rely on without noticing: a fault that did not happen would let them pass.
func TestHosts(t *testing.T) {
	lab := New(t)
	a, b := lab.AddHost("a"), lab.AddHost("b")
	ssh := func(wantSuccess bool, inputBytes int, script string) {
		t.Helper()
		cmd := waittest.Command(t, lab.Dir+"/bin/ssh", "a", script)
		cmd.Stdin = strings.NewReader(strings.Repeat("x", inputBytes))
		if out, err := cmd.CombinedOutput(); (err == nil) != wantSuccess {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
	}
	b.WriteFile(Home+"/of-b", "")
	ssh(true, 1<<20, "cat >kept && [ ! -e of-b -a ! -e "+lab.Dir+" -a $UID != 0 ] && ! python3 -m pip && ! python3 -c 'import numpy' && : </dev/tcp/b/22")
	if toA, toB := a.BytesReceived(), b.BytesReceived(); toA>>20 != 1 || toB>>20 != 0 {
		t.Errorf("the hosts have received %d and %d bytes", toA, toB)
	}
	a.Cut()
	ssh(false, 0, "true")
	a.Restore()
	a.CutAfter(1 << 18)
	ssh(false, 8<<20, "cat >/dev/null")

	a.LimitDisk(Home+"/small", 1<<19)
	a.Run("! cp kept small")
	a.LimitDisk(Home+"/small", 2<<20)
	a.Run("cp kept /tmp; cp kept small; sleep 600 &>/dev/null &")
	if len(a.Processes("sshd")) == 0 || len(b.Processes("sleep 600")) > 0 {
		t.Error("the hosts do not have their own processes")
	}
	a.Isolate()
	a.Reboot()
	ssh(true, 0, "cmp kept small/kept && [ ! -e /tmp/kept ] && ! pgrep sleep && ! (: </dev/tcp/b/22)")
}
