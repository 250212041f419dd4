// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/porttest"
)

// TestCrawler reads a catalogue whose API refuses the first request too many. How near to
// its limit the tasks come depends on the machine, and is printed; that they keep it does
// not, but for the moments in which the API itself is held up: what it then counts too
// late is sent again, and no task sees it.
func TestCrawler(t *testing.T) {
	t.Parallel()
	const file = "examples/crawler/crawl.yaml"
	items := sized(600, 5000)
	e := newExample(t, "crawler", "crawler")
	address := porttest.Addr(t)
	api := exec.CommandContext(t.Context(), filepath.Join(e.dir, "crawler"), "serve", "-listen", address)
	api.Stderr = os.Stderr
	pipe, err := api.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := api.Start(); err != nil {
		t.Fatal(err)
	}
	said := bufio.NewReader(pipe)
	if line, err := said.ReadString('\n'); err != nil {
		t.Fatalf("the API says %q: %v", line, err)
	}

	e.volley(0, "limit", "create", "catalogue", "--rate", "300/1s")
	out := strings.TrimSpace(e.volley(0, "run", path.Base(file), "--set", "env.VOLLEY_UPSTREAM_CATALOGUE=http://"+address,
		"--set", fmt.Sprint("map.grow.maxRecords=", items), "-o", "json"))
	var got counts
	if err := json.Unmarshal([]byte(out[strings.LastIndexByte(out, '\n')+1:]), &got); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	e.want(file, got, counts{State: "SUCCEEDED", Total: items, Succeeded: items})

	seen := make(map[string]bool)
	for line := range strings.Lines(e.volley(0, "results", "crawl", "--data-only", "-o", "jsonl")) {
		var item struct{ URL, Name string }
		if err := json.Unmarshal([]byte(line), &item); err != nil || item.Name != "Item "+path.Base(item.URL) || seen[item.URL] {
			t.Fatalf("%q: %v, or not one of the items, or again", line, err)
		}
		seen[item.URL] = true
	}
	if len(seen) != items {
		t.Errorf("%d items, want %d", len(seen), items)
	}

	if err := api.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	report, err := said.ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	if err := api.Wait(); err != nil {
		t.Error(err)
	}
	t.Log(strings.TrimSpace(report))
	var served, refused int
	var rate, share float64
	if _, err := fmt.Sscanf(report, "%d requests served, %d refused; %f a second, %f%%", &served, &refused, &rate, &share); err != nil {
		t.Fatalf("%q: %v", report, err)
	}
	// Tasks that keep no limit are refused nearly always; those that hardly run are not
	// refused, and take minutes.
	if served != items || refused > items/20 || *timing && share < 10 {
		t.Errorf("want %d requests served, at most a few refused, and a good share of the rate: %s", items, report)
	}
}
