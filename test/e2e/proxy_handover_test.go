// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestOwnerLetsRequestsOfOthersFinish ends the command whose proxy has the open requests of another command's job.
func TestOwnerLetsRequestsOfOthersFinish(t *testing.T) {
	t.Parallel()
	const tasks = 6
	const atOnce = 3
	for _, interrupt := range []bool{false, true} {
		t.Run(fmt.Sprintf("interrupt=%v", interrupt), func(t *testing.T) {
			t.Parallel()
			var requests atomic.Int64
			mayAnswer := make(chan struct{})
			server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				requests.Add(1)
				select {
				case <-mayAnswer:
				case <-r.Context().Done():
				}
			}))
			t.Cleanup(server.Close)
			f := newFolder(t)
			if out, errs, code := f.volley("limit", "create", "api", "--rate", "100/1s"); code != 0 {
				t.Fatalf("limit create: exit %d, %q, %q", code, out, errs)
			}
			f.write("short.yaml", "workdir: .\nresources: {cpu: 0.1}\nrun: touch short.ran; until test -e short.go; do sleep 0.2; done\n")
			f.write("calls.yaml", fmt.Sprintf("array: %d\nconcurrency: %d\nresources: {cpu: 0.1}\nproxy: {'%s': api}\nrun: curl -fsS %s/$VOLLEY_INDEX\n",
				tasks, atOnce, strings.TrimPrefix(server.URL, "http://"), server.URL))
			short := f.start("run", "short.yaml")
			waittest.Until(t, "the owner's task", func() bool { return f.exists("short.ran") })
			calls := f.start("run", "calls.yaml")
			waittest.Until(t, "open requests", func() bool { return requests.Load() == atOnce })

			if interrupt {
				short.signal(t, os.Interrupt)
			} else {
				f.write("short.go", "")
			}
			waittest.Until(t, "the owner's note", func() bool { return strings.Contains(short.log.String(), "waiting for the requests") })
			close(mayAnswer)
			short.wait(t)

			code := calls.wait(t)
			if code != 0 || requests.Load() != tasks {
				t.Errorf("exit %d after %d requests, want %d\n%s", code, requests.Load(), tasks, calls.log)
			}
			if out, _, _ := f.volley("show", "calls", "-o", "json"); !strings.Contains(out, fmt.Sprintf(`"requests": %d,`, tasks)) {
				t.Errorf("the bill lacks requests:\n%s", out)
			}
			f.left(t)
		})
	}
}
