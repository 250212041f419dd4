// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"bytes"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestPreparationIsShown(t *testing.T) {
	t.Parallel()
	s := state(100, 0, 0, 0, 0)
	wait := &volleyv1.Wait{Kind: volleyv1.WaitKind_WAIT_KIND_PREPARATION, Node: "gpu1", Detail: "fetching", TotalBytes: 60 << 20}
	s.Job.Waits = []*volleyv1.Wait{wait}
	var plain, live bytes.Buffer
	p := &Plain{W: &plain}
	for second := range 16 {
		wait.DoneBytes = int64(second) << 20
		s.Wait = explainTaskWaits(s.Job, at(float64(second)))
		p.Update(s, at(float64(second)))
	}
	if want := "job 3: node gpu1: fetching, 1 MiB of 60 MiB\njob 3: node gpu1: fetching, 11 MiB of 60 MiB\n"; plain.String() != want {
		t.Errorf("plain: %q, want %q", &plain, want)
	}
	(&Live{W: &live, ASCII: true, Width: func() int { return 100 }}).Update(s, at(16))
	if !strings.Contains(live.String(), "####............ node gpu1: fetching, 15 MiB of 60 MiB\n") {
		t.Errorf("live: %q", &live)
	}
}
