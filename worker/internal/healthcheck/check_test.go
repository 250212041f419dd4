// SPDX-License-Identifier: Apache-2.0

package healthcheck

import (
	"context"
	"io"
	"os/exec"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestVerdicts(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		"echo a warning": "",
		"echo no /data; echo '  see dmesg' >&2; exit 1": "its health check fails: no /data see dmesg",
		"sh -c 'exit 4'; true":                          "its health check fails: [volley] sh has failed with exit status 4, which ends the script",
		"exit 3":                                        "its health check fails: exit status 3",
		"kill -9 $$":                                    "its health check fails: signal: killed",
		`printf '\377'; false`:                          "its health check fails: \uFFFD",
		"printf %0100000d 7; false":                     "its health check fails: …" + strings.Repeat("0", maxOutputBytes-len("…7")) + "7",
		"sleep 1000 >/dev/null 2>&1 &":                  "",
	} {
		if got := runOnce(t.Context(), command); got != want {
			t.Errorf("%s: got %q, want %q", command, got, want)
		}
	}
}

func TestChildrenOfACheckEndWithTheWorker(t *testing.T) {
	t.Parallel()
	g, err := startGroup()
	if err != nil {
		t.Fatal(err)
	}
	defer g.killAndReap()
	check := exec.CommandContext(t.Context(), "/bin/sh", "-c", "sleep 1000 & echo; wait")
	check.SysProcAttr = g.membership()
	output, err := check.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := check.Start(); err != nil {
		t.Fatal(err)
	}
	_, _ = output.Read([]byte{0})
	_ = g.lifeline.Close()    // as the kernel does for a killed worker
	_, _ = io.ReadAll(output) // until sleep has ended too
	if err := check.Wait(); err == nil {
		t.Error("the check was not killed")
	}
}

func TestCheckThatCannotBeKilledRunsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		diskAnswers := make(chan struct{})
		faults := make(chan string)
		check := func(context.Context) string {
			<-diskAnswers
			return ""
		}
		c := New("")
		c.check = check
		go c.Run(t.Context(), func(fault string) { faults <- fault })
		if got := <-faults; got != "its health check has not ended within 30s" {
			t.Errorf("got %q", got)
		}
		if got := c.Recheck(nil); got != timedOut {
			t.Errorf("after a failed task: %q", got)
		}
		select {
		case got := <-faults:
			t.Errorf("a second check says %q", got)
		case <-time.After(time.Hour):
		}
		close(diskAnswers)
		if got := <-faults; got != "" {
			t.Errorf("afterwards: %q", got)
		}
	})
}

func TestRecheckWaitsForANewRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		verdicts := make(chan string)
		c := New("")
		c.check = func(context.Context) string { return <-verdicts }
		go c.Run(t.Context(), func(string) {})
		synctest.Wait()
		answers := make(chan string)
		for range 2 {
			go func() { answers <- c.Recheck(nil) }()
		}
		synctest.Wait()
		began := time.Now()
		verdicts <- "" // of the run that had begun before the tasks failed
		verdicts <- "no /data"
		for range 2 {
			if got := <-answers; got != "no /data" || time.Since(began) > 0 {
				t.Errorf("got %q after %s", got, time.Since(began))
			}
		}
	})
}
