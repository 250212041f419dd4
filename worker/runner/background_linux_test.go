// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// backgroundMode runs the script in its first argument as a task, in a process that has kept its first thread free.
	backgroundMode = "background"
	serverMode     = "server"
)

func init() {
	if os.Getenv(helperVar) == backgroundMode {
		runtime.LockOSThread()
	}
	helpers[backgroundMode] = func() int {
		KeepFirstThread()
		said := make(chan string)
		go func() { said <- runWithBackground(os.Args[1]) }()
		fmt.Println(<-said)
		return 0
	}
	helpers["listening-work"] = func() int {
		listener, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // it ends with the process
		if err != nil {
			return 1
		}
		go func() { _, _ = listener.Accept() }()
		// Not time.Sleep, which waits in the same call as for clients.
		left := syscall.NsecToTimespec((workQuiet + time.Second).Nanoseconds())
		for errors.Is(syscall.Nanosleep(&left, &left), syscall.EINTR) {
			continue
		}
		fmt.Println("trained")
		return 0
	}
	helpers[serverMode] = func() int {
		listener, err := net.Listen("tcp", "127.0.0.1:0") //nolint:noctx // it is killed
		if err == nil {
			_, _ = listener.Accept()
		}
		return 1
	}
}

func runWithBackground(script string) string {
	r, err := New(Options{NoCgroups: true})
	if err != nil {
		return err.Error()
	}
	defer r.Close()
	spec := shell(script)
	spec.Env = append(spec.Env, "VOLLEY_JOB_ID=1", "VOLLEY_INDEX=0", "VOLLEY_LEASE=1")
	spec.Stdout = 1
	spec.AwaitBackground = true
	if strings.Contains(script, "# times out") {
		spec.Timeout = time.Second
	}
	res := r.Run(spec, func(task *Task) {
		if strings.Contains(script, "# is stopped") {
			time.AfterFunc(time.Second, func() { task.Stop("cancelled") })
		}
	})
	if res.Outcome == volleyv1.Outcome_OUTCOME_UNSPECIFIED {
		return "succeeded" + res.Reason
	}
	return fmt.Sprint(res.ExitCode, " ", res.Reason)
}

//test:system
func TestWorkInTheBackground(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for script, want := range map[string]string{
		"(sleep 0.5; echo trained) &":                          "trained succeeded",
		"setsid sh -c 'sleep 0.5; echo trained' &":             "trained succeeded",
		"sh launch.sh":                                         "3 sh has failed in the background",
		helperVar + `=burn "$SELF" 500 && echo trained & true`: "trained succeeded",
		"sleep 1000 & echo trained":                            "trained succeeded",
		"while sleep 1; do :; done & echo trained":             "trained succeeded",
		helperVar + `=server "$SELF" &`:                        "succeeded",
		"f() { sleep 1000 & }; trap 'exit 4' EXIT; f":          "4",
		"sleep 1000 & # is stopped":                            "143 cancelled",

		"while :; do ls -R /usr >/dev/null; sleep 0.02; done & echo trained":                     "trained succeeded",
		"tail -f launch.sh | while read -r a; do :; done & (sleep 0.5; echo trained) &":          "trained succeeded",
		"while :; do sleep 1; done & (for i in 1 2 3 4 5 6; do sleep 1; done; echo trained) & :": "trained succeeded",
		"sh -c 'while :; do sleep 1; done' & (sleep 0.5; echo trained) &":                        "trained succeeded",
		"(sleep 1000; kill $$) & echo trained":                                                   "trained succeeded",
		"(sleep 6; echo trained) & echo started":                                                 "started trained succeeded",
		"setsid -f sh -c 'sleep 1; echo trained'":                                                "trained succeeded",
		helperVar + `=listening-work "$SELF" &`:                                                  "trained succeeded",

		"sleep 1000 & # times out": "143 " + ReasonTimeout,
	} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), self, script)
			cmd.Dir = t.TempDir()
			cmd.Env = append(os.Environ(), helperVar+"="+backgroundMode, "SELF="+self)
			launch := "nohup sh -c 'sleep 0.5; exit 3' >log 2>&1 &\necho $! >pid\n"
			if err := os.WriteFile(filepath.Join(cmd.Dir, "launch.sh"), []byte(launch), 0o600); err != nil {
				t.Fatal(err)
			}
			out, err := cmd.Output()
			if got := strings.Join(strings.Fields(string(out)), " "); err != nil || got != want {
				t.Errorf("got %q, %v; want %q", got, err, want)
			}
		})
	}
}
