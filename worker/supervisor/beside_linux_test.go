// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"bufio"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/volley-batch/volley/worker/runner"
)

// beside starts a program beside a task; in and out are the ends of its pipes.
func (h *harness) beside(slot int, seq uint64, b *runner.Beside) (x *BesideProgram, in *os.File, out *bufio.Reader) {
	h.t.Helper()
	ir, iw, err := os.Pipe()
	if err != nil {
		h.t.Fatal(err)
	}
	or, ow, err := os.Pipe()
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() {
		_ = iw.Close()
		_ = or.Close()
	})
	x, err = h.c.RunBeside(h.t.Context(), slot, seq, b, [3]*os.File{ir, ow, ow})
	if err != nil {
		h.t.Fatal(err)
	}
	_ = ir.Close()
	_ = ow.Close()
	return x, iw, bufio.NewReader(or)
}

func (h *harness) read(x *BesideProgram, r *bufio.Reader) string {
	h.t.Helper()
	s, err := r.ReadString('\n')
	if err != nil {
		res, werr := x.Wait()
		h.t.Fatalf("read a line: %v; the program ended as %+v %v", err, res, werr)
	}
	return strings.TrimSpace(s)
}

func (h *harness) ended(x *BesideProgram) runner.Result {
	h.t.Helper()
	res, err := x.Wait()
	if err != nil {
		h.t.Fatal(err)
	}
	return res
}

func TestBeside(t *testing.T) {
	t.Parallel()
	h := newHarness(t, time.Minute)
	l := h.openSlot(0, 0)
	s := h.spawn("trap '' TERM; while :; do sleep 1000; done")
	s.Spec.Host, s.Spec.Env = true, append(s.Spec.Env, "RANK=3")
	// At once: the task may not run yet.
	h.start(l, s)
	x, in, out := h.beside(0, s.Seq, &runner.Beside{Line: `echo "$RANK $MORE"; read -r l; echo "$l" >&2; exit 4`, Env: []string{"MORE=1"}})
	if got := h.read(x, out); got != "3 1" {
		t.Errorf("environment %q", got)
	}
	if _, err := in.WriteString("hello\n"); err != nil {
		t.Fatal(err)
	}
	if got := h.read(x, out); got != "hello" {
		t.Errorf("it has said %q", got)
	}
	if res := h.ended(x); res.ExitCode != 4 {
		t.Errorf("%+v", res)
	}
	// Signals.
	x, _, out = h.beside(0, s.Seq, &runner.Beside{Line: `exec 2>/dev/null; trap 'echo usr; exit 9' USR1; echo up; while :; do sleep 1000 & wait $!; done`})
	h.read(x, out)
	x.Signal(syscall.SIGUSR1)
	if got := h.read(x, out); got != "usr" {
		t.Errorf("it has said %q", got)
	}
	if res := h.ended(x); res.ExitCode != 9 {
		t.Errorf("%+v", res)
	}
	// The end of the connection is that of the program.
	x, _, out = h.beside(0, s.Seq, &runner.Beside{Line: `echo up; exec sleep 1000`})
	h.read(x, out)
	x.Stop()
	if res := h.ended(x); res.Signal != syscall.SIGTERM {
		t.Errorf("%+v", res)
	}
	// And so is that of the task.
	x, _, out = h.beside(0, s.Seq, &runner.Beside{Line: `trap '' TERM; echo up; while :; do sleep 1000; done`})
	h.read(x, out)
	if err := h.c.Stop(0, s.Seq, true, "enough"); err != nil {
		t.Fatal(err)
	}
	if e := h.wait(l); e.Reason != "enough" {
		t.Errorf("%+v", e)
	}
	if res := h.ended(x); res.Signal != syscall.SIGKILL {
		t.Errorf("%+v", res)
	}
	x, _, _ = h.beside(0, s.Seq, &runner.Beside{Line: `true`})
	if res := h.ended(x); !strings.Contains(res.Reason, "has ended") {
		t.Errorf("%+v", res)
	}
	x, _, _ = h.beside(0, s.Seq, &runner.Beside{})
	if res := h.ended(x); res.Reason == "" {
		t.Errorf("%+v", res)
	}
}
