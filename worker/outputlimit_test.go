// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"bytes"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/output"
)

// TestOutputLimit: a task that writes more than is kept runs on, and its log has the
// beginning, what was left out, and the end. One that writes less has all of it.
func TestOutputLimit(t *testing.T) {
	t.Parallel()
	x := &site{t: t, c: newCoordinator(t), dir: t.TempDir(), led: newLedger(t)}
	x.r = x.c.start(Config{DataDir: x.dir, Capacity: cpus(2), MaxOutputBytes: 4000})
	x.s = x.c.welcomed()
	rows := x.run(&volleyv1.JobSpec{
		Run: `case $VOLLEY_INDEX in
0) echo first; yes | head -c 1000000; echo last ;;
*) head -c 3999 /dev/zero; echo ;;
esac`,
	}, 2)
	for index, r := range rows {
		if r.outcome != 0 || r.reason != "" {
			t.Errorf("index %d: %+v, want a success", index, r)
		}
	}
	var logs [2]string
	for i := range logs {
		var b bytes.Buffer
		if _, err := x.r.agent.procs.Output.Read(output.Ref{Job: 1, Index: uint64(i), Attempt: 1}, output.Stdout, 0, &b); err != nil {
			t.Fatal(err)
		}
		logs[i] = b.String()
	}
	long := logs[0]
	if !strings.HasPrefix(long, "first\ny\n") || !strings.HasSuffix(long, "y\nlast\n") || !strings.Contains(long, "longer than 4000 bytes") ||
		!strings.Contains(long, "\n[volley: 996011 bytes are left out here]\n") || len(long) > 4300 {
		t.Errorf("%d bytes: %.40q … %q", len(long), long, long[max(0, len(long)-40):])
	}
	if len(logs[1]) != 4000 {
		t.Errorf("%d bytes of 4000", len(logs[1]))
	}
}
