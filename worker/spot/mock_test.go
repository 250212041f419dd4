// SPDX-License-Identifier: Apache-2.0

package spot

import (
	"bytes"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/porttest"
)

// TestMock watches AWS's own mock of the metadata service, as a process: our fake could
// share our mistakes.
//
//test:system
func TestMock(t *testing.T) {
	t.Parallel()
	mock := filepath.Join(t.TempDir(), "ec2-metadata-mock")
	// As in buildtest.Build, `go run` keeps the linked program in Go's cache.
	build := exec.CommandContext(t.Context(), "go", "run", "-exec=cp", "github.com/aws/amazon-ec2-metadata-mock/cmd/ec2-metadata-mock", mock)
	build.Dir = filepath.Join("..", "..", "internal", "tools", "metadatamock")
	build.Env = append(envtest.ShellEnviron(), "CGO_ENABLED=0") // also under the race detector, so that it is compiled once
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the mock: %v\n%s", err, out)
	}
	end := time.Now().Add(time.Hour).Truncate(time.Second)
	told := end.UTC().Format(time.RFC3339)
	tests := []struct {
		name string
		args []string
		want map[Kind]time.Time
	}{
		{"spot", []string{"spot", "--action", "stop", "--time", told}, map[Kind]time.Time{Preempt: end, Rebalance: {}}},
		{"events", []string{"events", "--code", "instance-retirement", "--not-before", told}, map[Kind]time.Time{Maintenance: end}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			w := watch(t, Config{Cloud: "ec2", Endpoint: "http://" + startMock(t, mock, tt.args...)})
			for len(tt.want) > 0 {
				n := w.next(patient)
				at, ok := tt.want[n.Kind]
				if !ok || !n.At.Equal(at) {
					t.Fatalf("told %+v, want one of %v", n, tt.want)
				}
				delete(tt.want, n.Kind)
			}
		})
	}
	t.Run("machine", func(t *testing.T) {
		t.Parallel()
		config := filepath.Join(t.TempDir(), "config.json")
		if err := os.WriteFile(config, []byte(`{"metadata": {"values": {"instance-life-cycle": "spot", "instance-type": "g5.xlarge"}}}`), 0o600); err != nil {
			t.Fatal(err)
		}
		m, ok := Describe(t.Context(), Config{Cloud: "ec2", Endpoint: "http://" + startMock(t, mock, "--config-file", config)})
		if want := (Machine{true, "g5.xlarge", "us-east-1a"}); !ok || m != want {
			t.Errorf("got %+v, %v; want %+v", m, ok, want)
		}
	})
}

// startMock runs the mock, which refuses requests without a token, until the test ends.
func startMock(t *testing.T, program string, args ...string) (addr string) {
	t.Helper()
	addr = porttest.Addr(t)
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	cmd := exec.Command(program, append(args, "--imdsv2", "--hostname", host, "--port", port)...)
	cmd.Env = append(cmd.Environ(), "HOME="+t.TempDir()) // where it looks for its configuration
	cmd.Stdout, cmd.Stderr = &log, &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("the mock said:\n%s", log.String())
		}
	})
	for deadline := time.After(patient); ; {
		if conn, err := net.Dial("tcp", addr); err == nil {
			conn.Close()
			return addr
		}
		select {
		case <-deadline:
			t.Fatal("the mock does not listen")
		case <-time.After(10 * time.Millisecond):
		}
	}
}
