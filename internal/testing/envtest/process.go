// SPDX-License-Identifier: Apache-2.0

package envtest

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
)

var shellEnviron = os.Environ()

// ShellEnviron returns the environment from before the isolation. It is only for commands that download
// or build a tool, which need the developer's proxies, certificates and caches.
func ShellEnviron() []string { return slices.Clone(shellEnviron) }

func init() {
	// `go test` always passes this flag, and a test that starts its own program does not.
	if !testing.Testing() || !slices.Contains(os.Args, "-test.paniconexit0") {
		return
	}
	if err := isolateProcess(); err != nil {
		fmt.Fprintln(os.Stderr, "isolate the tests:", err)
		os.Exit(1)
	}
	if os.Getenv(GroupVariable) == "quick" {
		heapBallast = make([]byte, 32<<20)
		runtime.KeepAlive(heapBallast)
	}
}

// heapBallast keeps unit tests from collecting garbage every few MiB. GOGC would also change the programs
// that they start, and multiply the heaps that are large already.
var heapBallast []byte

func isolateProcess() error {
	syscall.Umask(0o022)
	// After nohup or &, children would inherit that a signal is ignored, but not from a process that catches it.
	for _, s := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
	env, home, err := Isolated()
	if err != nil {
		return err
	}
	os.Clearenv()
	for _, variable := range env {
		name, value, _ := strings.Cut(variable, "=")
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	return removeAtExit(home)
}

// openUntilExit is the writing end of a pipe. The variable keeps the garbage collector from closing it.
var openUntilExit *os.File

// removeAtExit leaves a shell that removes dir when this process has ended. That shell is no child of
// this process, since some tests count their children, and it has its own session, so that Ctrl-C spares it.
func removeAtExit(dir string) error {
	reader, writer, err := os.Pipe()
	if err != nil {
		return err
	}
	defer reader.Close()
	openUntilExit = writer
	cmd := exec.Command("/bin/sh", "-c", `{ read -r _ <&3; rm -rf "$0"; } &`, dir)
	cmd.ExtraFiles = []*os.File{reader}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Run(); err != nil {
		_ = openUntilExit.Close() // nothing was written
		return fmt.Errorf("arrange to remove %s: %w", dir, err)
	}
	return nil
}
