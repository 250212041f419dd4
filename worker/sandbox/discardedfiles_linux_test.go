// SPDX-License-Identifier: Apache-2.0

package sandbox

import (
	"os"
	"strings"
	"testing"
)

// TestImageDiscardedFiles: a task that has succeeded is told of what it may miss, and of nothing else.
func TestImageDiscardedFiles(t *testing.T) {
	w := newWorker(t, User{None: true})
	c, s := w.image(t), w.slot(t, 0)
	c.Directory = "/usr/src/app"
	for _, dir := range []string{"/out/7", "/out/plots", "/bad\xff", "/env", "/home/app/.cache", "/opt/miniconda3", c.Directory + "/__pycache__"} {
		must(t, os.MkdirAll(c.Root+dir, 0o755))
	}
	for script, want := range map[string]string{
		`true`:             "",
		`: >/out/a; false`: "",
		`: >/tmp/a >/etc/a >/home/app/.cache/a >/opt/miniconda3/a >__pycache__/a >/env/pyvenv.cfg`: "",

		`: >/out/7/a`:                      "files that it wrote to /out in the image are gone: ",
		`: >/a >/out/a >/out/plots/a`:      "files that it wrote to /, /out in the image are gone: ",
		`for d in /bad*; do : >$d/a; done`: "files that it wrote to /bad? in the image are gone: ",
		`: >a >results.jsonl`:              "results.jsonl in /usr/src/app of the image was not read",
	} {
		if _, got := s.try(t, shell(c, script)); !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}
