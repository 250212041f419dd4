// SPDX-License-Identifier: Apache-2.0

package providertest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/coordinator/internal/provider"
	"github.com/volley-batch/volley/coordinator/internal/provider/command"
	"github.com/volley-batch/volley/internal/testing/hoststest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The providers that run programs are tested here together, since they share a stand-in for the worker.

// fakeWorker counts as a machine only if token and arguments have arrived whole.
const fakeWorker = `#!/bin/bash
[ "$1" = version ] && { echo volley v1.2.3 go linux/amd64; exit; }
read -r token && [ ${#token} = 26 ] && [[ $* == *"a=it's \"\$b\" !"* ]] || exit 9
echo "my last words$VOLLEY_TOKEN" >&2
exec -a "fake-worker $3 $*" sleep 600
`

func writeProgram(t *testing.T, path, content string) string {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, []byte(content), 0o700))
	return path
}

func workersOf(launchID string) map[int]string { return hoststest.Processes("fake-worker " + launchID) }

func killProcesses(processes map[int]string) {
	for pid := range processes {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}

func newBackend(t *testing.T, open func(provider.Config) (provider.Provider, error), settings, refused *volleyv1.Provider) Backend {
	settings.Binary = writeProgram(t, filepath.Join(t.TempDir(), "my volley"), fakeWorker)
	settings.Setup = "cat; export GREETING='good day'"
	return Backend{
		New: open, Settings: settings, Refused: refused,
		Machines: func(id string) int { return len(workersOf(id)) },
		Crash:    func(id string) { killProcesses(workersOf(id)) },
		Public:   func() string { return fmt.Sprint(hoststest.Processes("")) },
	}
}

func wantError(t *testing.T, err, kind error, part string) {
	t.Helper()
	if err == nil || kind != nil && !errors.Is(err, kind) || !strings.Contains(err.Error(), part) {
		t.Errorf("got %v, want %v with %q", err, kind, part)
	}
}

func (b Backend) testLastLines(t *testing.T) {
	p := b.Open(t, "one", "pool")
	id := b.Start(t, p, NewRequest(t, p, 0)).LaunchID
	b.Crash(id)
	b.await(t, p, id, provider.Ended, 0)
	if reason := Find(t, p, id).Reason; !strings.HasSuffix(reason, "my last words") {
		t.Errorf("reason %q", reason)
	}
	b.End(t, p, id)
}

func commandSettings(start, list, end string) *volleyv1.Provider {
	return &volleyv1.Provider{Kind: &volleyv1.Provider_Command{Command: &volleyv1.CommandProvider{Start: start, List: list, End: end}}}
}

func TestCommand(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	const example = "../../../../examples/command-pool/machines.sh "
	Run(t, newBackend(t, command.New, commandSettings(example+"start", example+"list", example+"end"), commandSettings("true", "echo NAME ZONE", "true")))

	const list = `printf 'a ended vm1\r\na Started vm2\n\na ended\nb queued 7 no  quota\n'`
	for start, kind := range map[string]error{"echo sold-out >&2; exit 75": provider.ErrNoCapacity, "./sold-out": provider.ErrSettings} {
		p := Backend{New: command.New, Settings: commandSettings(start, list, "false")}.Open(t, "one", "pool")
		_, err := p.Start(t.Context(), NewRequest(t, p, 0))
		wantError(t, err, kind, "sold-out")
		wantError(t, p.End(t.Context(), "a"), nil, "--end")
		must(t, p.End(t.Context(), "gone"))
		if a, b := Find(t, p, "a"), Find(t, p, "b"); a.Phase != provider.Started || a.ProviderID != "vm2" || b.Phase != provider.Queued || b.Reason != "no  quota" {
			t.Errorf("listed %+v and %+v", a, b)
		}
	}
}
