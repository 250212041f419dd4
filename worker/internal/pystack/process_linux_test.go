// SPDX-License-Identifier: Apache-2.0

package pystack

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/volley-batch/volley/internal/testing/waittest"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/worker/proctree"
)

var pythons = flag.String("pythons", "python3", "the interpreters to read, separated by spaces")

// hangingProgram prints its own stack, and on the same line blocks in C with the GIL held. Its frames are of many kinds.
var hangingProgram = `import ctypes, sys, threading, traceback
def tell():
    print([f"{f.filename}:{f.lineno}:{f.name}" for f in traceback.extract_stack()[:-1]], flush=True)
def größe(n):
    for i in range(2):
        if n < 99:
            return
` + strings.Repeat("        n += i\n\n", 200) + strings.Repeat("\n", 300) + `
    tell(); sys.exit(ctypes.PyDLL(None).read(0, ctypes.create_string_buffer(1), 1))
def 読む(n):
    yield list(map(
        größe,
        [n],
    ))
class Model:
    def __init__(self, n):
        [x for x in 読む(n)]
threading.Thread(target=threading.Event().wait, daemon=True).start()
for n in range(100):
    Model(n)
`

func startProgram(t *testing.T, args ...string) (cmd *exec.Cmd, stdin io.Closer, firstLine string) {
	t.Helper()
	cmd = exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Env = append(cmd.Environ(), "LOCAL_RANK=1", "RANK=5")
	stdin, _ = cmd.StdinPipe()
	stdout, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	firstLine, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return cmd, stdin, strings.TrimSpace(firstLine)
}

func readProgram(cmd *exec.Cmd) *volleyv1.ProcessStacks {
	return ReadTask(proctree.ListTrees([]int{cmd.Process.Pid})[0]).GetProcesses()[0]
}

func TestStackEqualsPythonsOwn(t *testing.T) {
	t.Parallel()
	for python := range strings.FieldsSeq(*pythons) {
		t.Run(python, func(t *testing.T) {
			cmd, stdin, want := startProgram(t, python, "-I", "-Xutf8", "-c", hangingProgram)
			var p *volleyv1.ProcessStacks
			waittest.UntilContext(waittest.Context(t), t, "the stack "+want, func() bool {
				p = readProgram(cmd)
				if len(p.GetThreads()) == 0 {
					t.Fatalf("no stack: %v", p)
				}
				var frames []string
				for _, f := range p.GetThreads()[0].GetFrames() {
					frames = append(frames, fmt.Sprintf("'%s:%d:%s'", f.GetFile(), f.GetLine(), f.GetFunction()))
				}
				return "["+strings.Join(frames, ", ")+"]" == want
			})
			if p.GetRank() != 5 || len(p.GetThreads()) != 2 {
				t.Errorf("want rank 5 with two threads: %v", p)
			}
			stdin.Close()
			if err := cmd.Wait(); err != nil {
				t.Errorf("its system call was disturbed: %v", err)
			}
		})
	}
}

func TestDeepStackOfStoppedProcess(t *testing.T) {
	t.Parallel()
	cmd, _, _ := startProgram(t, "python3", "-uc", "def f(n): f(n - 1) if n else input('deep\\n')\nf(500)")
	if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	waittest.UntilContext(waittest.Context(t), t, "the stop", func() bool { return readProgram(cmd).GetState() == "stopped" })
	if stack := readProgram(cmd).GetThreads()[0]; !stack.GetTruncated() || len(stack.GetFrames()) != maxFrames {
		t.Errorf("want the innermost frames: %v", stack)
	}
}

func TestProcessWithoutPython(t *testing.T) {
	t.Parallel()
	cmd, _, _ := startProgram(t, "sh", "-c", "echo ready; read line")
	if p := readProgram(cmd); p.GetName() != "sh" || p.GetError() != "" || p.GetPythonVersion() != "" {
		t.Errorf("want only its name and state: %v", p)
	}
}
