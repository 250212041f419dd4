// SPDX-License-Identifier: Apache-2.0

package worker

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestWaysOfAdopted: the URL that a task knows leads to the next agent.
func TestWaysOfAdopted(t *testing.T) {
	t.Parallel()
	x := supervisedSite(t, 1)
	lease := x.grant(&volleyv1.JobSpec{
		Run: `echo "$VOLLEY_LIMIT_URL_A" > ` + x.dir + `/url.new; mv ` + x.dir + `/url.new ` + x.dir + `/url0
while [ ! -e ` + x.dir + `/go ]; do sleep 0.01; done`,
		Env: []*volleyv1.EnvVar{{Name: "VOLLEY_UPSTREAM_A", Value: "http://127.0.0.1:1"}},
	}, 1, 1)
	url := readWay(t, x.dir, 0)
	for range 2 {
		// An answer of the worker for which no permit is needed.
		if status, text, err := tryGetFor(url, "many"); status != http.StatusBadRequest || !strings.Contains(text, "many") {
			t.Errorf("%d %s %v", status, text, err)
		}
		x.replace(1)
		poll(t, "the way", func() bool { status, _, _ := tryGetFor(url, "many"); return status == http.StatusBadRequest })
	}
	touchFile(t, filepath.Join(x.dir, "go"))
	x.s.collect(x.led, true, "the result", func() bool { return x.led.finished(lease) == 1 })
	if left, err := filepath.Glob(filepath.Join(x.dir, "sock", "*.ways")); err != nil || len(left) > 0 {
		t.Errorf("files are left: %v %v", left, err)
	}
}
