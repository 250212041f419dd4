// SPDX-License-Identifier: Apache-2.0

package guides

import (
	"encoding/csv"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/testing/envtest"
	"github.com/volley-batch/volley/internal/testing/porttest"
	"github.com/volley-batch/volley/internal/testing/waittest"
)

// workspace is a user's copy of an example, and their shell.
type workspace struct {
	t *testing.T
	// home holds the project and the coordinator's data. Nodes do not see it.
	home, project string
	env           []string
	coordinator   string // its address, if there is a cluster
}

func newWorkspace(t *testing.T, example string, env ...string) *workspace {
	home := t.TempDir()
	w := &workspace{t: t, home: home, project: filepath.Join(home, "project"), env: append(env, "HOME="+home, "XDG_CONFIG_HOME="+home)}
	w.must(os.CopyFS(w.project, os.DirFS(filepath.Join("../../examples", example))))
	return w
}

func (w *workspace) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *workspace) command(line string) *exec.Cmd {
	cmd := waittest.Command(w.t, "sh", "-c", "exec "+line)
	cmd.Dir, cmd.Env, cmd.Stderr = w.project, append(os.Environ(), w.env...), w.t.Output()
	return cmd
}

// run returns the standard output of a command line, which must succeed.
func (w *workspace) run(line string) string {
	w.t.Helper()
	out, err := w.command(line).Output()
	if err != nil {
		w.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return strings.TrimSpace(string(out))
}

// readRows returns the table that a command of volley prints.
func (w *workspace) readRows(line string) (rows []map[string]string) {
	w.t.Helper()
	table, err := csv.NewReader(strings.NewReader(w.run(line + " -o csv"))).ReadAll()
	w.must(err)
	for i := 1; i < len(table); i++ {
		row := map[string]string{}
		for column, name := range table[0] {
			row[name] = table[i][column]
		}
		rows = append(rows, row)
	}
	return rows
}

// start runs a command line in the background, at most until the end of the test.
func (w *workspace) start(line string) *exec.Cmd {
	cmd := w.command(line)
	cmd.Stdout = cmd.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	w.must(cmd.Start())
	w.t.Cleanup(func() { _, _ = cmd.Cancel(), cmd.Wait() }) // the test may have stopped it already
	return cmd
}

func (w *workspace) stop(cmd *exec.Cmd, signal os.Signal) {
	w.must(cmd.Process.Signal(signal))
	_ = cmd.Wait() // it reports the signal
}

func (w *workspace) startCoordinator() {
	if err := w.command("unshare --mount true").Run(); err != nil {
		envtest.Missing(w.t, "nodes with files of their own need root and unshare:", err)
	}
	w.coordinator = porttest.Addr(w.t)
	w.run(`volley coordinator init --data "$HOME/coordinator" --name c --advertise ` + w.coordinator)
	w.start(`volley coordinator --data "$HOME/coordinator" --gossip off --http off --listen ` + w.coordinator)
}

// startNode starts a worker with an empty home, which ends with it. Only installed software and models are shared.
func (w *workspace) startNode(name string) *exec.Cmd {
	token := w.run("volley token create --role worker -o name")
	return w.start(`unshare --mount sh -ec 'mount -t tmpfs none "$HOME"; cd; exec "$@"' sh volley worker --data "$HOME/worker" --store coordinator://` +
		" --notices none --gossip off --http off --peer off --task-user none --name " + name + " --join " + w.coordinator + " --token " + token)
}
