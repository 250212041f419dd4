// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// stepStates sums up `volley show -o json`: "load=failed repair=kept".
func stepStates(t *testing.T, shown string) string {
	t.Helper()
	var flow struct {
		Steps []struct {
			Name, State string
			Kept        bool
		}
	}
	if err := json.Unmarshal([]byte(shown), &flow); err != nil {
		t.Fatalf("%v: %s", err, shown)
	}
	var states []string
	for _, s := range flow.Steps {
		if s.Kept && s.State == "SUCCEEDED" {
			s.State = "kept"
		}
		states = append(states, s.Name+"="+strings.ToLower(s.State))
	}
	return strings.Join(states, " ")
}

func wantSteps(e *example, flow, want string) {
	e.t.Helper()
	if got := stepStates(e.t, e.volley(0, "show", flow, "-o", "json")); got != want {
		e.t.Fatalf("got  %s\nwant %s\n%s", got, want, e.volley(0, "show", flow))
	}
}

//test:quick
func TestNightlyFlow(t *testing.T) {
	t.Parallel()
	const file = "examples/flows/nightly.yaml"
	e, messages := newExample(t, "flows", ""), &logBuffer{}
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(messages, r.Body) }))
	defer receiver.Close()
	e.volley(0, "notify", "create", "ops", "--url", receiver.URL)

	e.run(0, file, "--day", "2025-10-30")
	wantSteps(e, "nightly", "arrived=succeeded load=succeeded repair=skipped report=succeeded close=skipped call=succeeded")
	e.run(1, file, "--day", "2025-10-31", "--notify", "ops", "--set", "steps.repair.run=false")
	wantSteps(e, "nightly", "arrived=succeeded load=failed repair=failed report=skipped close=skipped call=succeeded")
	if got := messages.String(); !strings.Contains(got, "step.late") || !strings.Contains(got, "job.failed") {
		t.Errorf("the receiver has not heard of the late step and the failure:\n%s", got)
	}
	e.run(0, file) // on the same day
	wantSteps(e, "nightly", "arrived=kept load=failed repair=succeeded report=succeeded close=succeeded call=succeeded")
	if got := e.volley(0, "logs", "nightly.close"); !strings.Contains(got, "2400 yen") {
		t.Errorf("close has printed %q", got)
	}
}

func TestModelFlow(t *testing.T) {
	t.Parallel()
	const file = "examples/flows/model.yaml"
	e, size := newExample(t, "flows", ""), "--set=steps.search.sweep.params.rate.steps="+sized("3", "16")
	e.run(0, file, size, "--set=steps.final.after=search.best < 0")
	wantSteps(e, "model", "search=succeeded final=skipped wider=succeeded")
	e.run(0, file, size, "--set=steps.final.resources.gpu=0")
	wantSteps(e, "model", "search=kept final=succeeded wider=skipped")
	if got := e.volley(0, "logs", "model.final"); got != "rate 0.1: y = 3.00x + 1.00\n" {
		t.Errorf("final has printed %q", got)
	}
}

// TestReleaseFlow runs on a cluster, where no client follows it.
func TestReleaseFlow(t *testing.T) {
	t.Parallel()
	e, c := newExample(t, "flows", ""), newCluster(t)
	c.startCoordinator()
	run := func(args ...string) string {
		stdout, stderr, code := c.run(nil, args...)
		if code != 0 {
			t.Fatalf("%v: exit %d:\n%s%s", args, code, stdout, stderr)
		}
		return stdout
	}
	await := func(want string) {
		waittest.Until(t, want, func() bool { return stepStates(t, run("show", "release", "-o", "json")) == want })
	}
	run("submit", filepath.Join(e.dir, filepath.Base("examples/flows/release.yaml")), "--day", "2025-10-31", "--env", "DOWN=east,shop")
	c.startWorker("w1")
	await("east=failed west=succeeded check=succeeded ship=waiting undo=waiting tidy=waiting")
	c.killCoordinator()
	c.startCoordinator()
	run("event", "send", "release", "approved")
	await("east=failed west=succeeded check=succeeded ship=failed undo=succeeded tidy=succeeded")
	if _, err := os.Stat(filepath.Join(e.dir, "out/shipped")); err == nil {
		t.Error("the release was not undone")
	}
	if _, stderr, code := c.run(nil, "wait", "release"); code != 1 || !strings.Contains(stderr, "the shop does not answer") {
		t.Errorf("wait: exit %d:\n%s", code, stderr)
	}
	run("rerun", "release", "--skip", "ship")
	run("wait", "release")
}
