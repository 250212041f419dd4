// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestFollowersHaveTheEnd: who follows a job from another process gets all of it,
// however soon the one that runs it leaves after a last attempt that takes no
// time.
func TestFollowersHaveTheEnd(t *testing.T) {
	t.Parallel()
	const rounds, followers = 12, 3
	for round := range rounds {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			t.Parallel()
			f := newFolder(t)
			f.write("job.yaml", `name: short
workdir: .
retry: {attempts: 2}
run: |
  if [ ! -e first ]; then
    touch first
    echo one
    until [ -e go ]; do sleep 0.2; done
    exit 1
  fi
  echo two
`)
			run := f.start("run", "job.yaml", "--watch=false")
			waittest.Until(t, "the first attempt", func() bool { return f.exists("first") })
			var logs [followers]*process
			for i := range logs {
				logs[i] = f.start("logs", "-f", "short")
			}
			wait := f.start("wait", "short")
			for _, p := range logs {
				waittest.Until(t, "the first line", func() bool { return strings.Contains(p.log.String(), "one") })
			}
			f.write("go", "")
			var all sync.WaitGroup
			all.Go(func() {
				if code := run.wait(t); code != 0 {
					t.Errorf("run: exit %d: %s", code, run.log)
				}
			})
			all.Go(func() {
				if code := wait.wait(t); code != 0 {
					t.Errorf("wait: exit %d: %s", code, wait.log)
				}
			})
			for _, p := range logs {
				all.Go(func() {
					if code := p.wait(t); code != 0 || p.log.String() != "one\ntwo\n" {
						t.Errorf("logs: exit %d: %s", code, p.log)
					}
				})
			}
			all.Wait()
		})
	}
}
