// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/creack/pty"

	"github.com/volley-batch/volley/internal/testing/waittest"
)

// TestTypedLine leaves out a job without the edition, at a prompt and in a script that has the same terminal.
//
//test:quick
func TestTypedLine(t *testing.T) {
	t.Parallel()
	project := &example{t: t, dir: t.TempDir()}
	project.volley(0, "run", "--set", "array=2", "--", "echo", "task-{index}")
	shell := waittest.Command(t, "bash", "--norc", "--noediting", "-i")
	shell.Dir = project.dir
	shell.Env = append(os.Environ(), "PROGRAM="+volley, "HISTFILE=")
	terminal, err := pty.Start(shell)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	fmt.Fprintln(terminal, `"$PROGRAM" logs | cat; bash -c '"$PROGRAM" logs; exec "$PROGRAM" logs'; echo script=$?; exit`)
	screen, _ := io.ReadAll(terminal) // a terminal ends with an error
	err = shell.Wait()
	if strings.Count(string(screen), "task-1") != 1 || !strings.Contains(string(screen), "script=2") {
		t.Errorf("want the logs at the prompt, and status 2 in the script; got %v:\n%s", err, screen)
	}
}
