// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAwaitAnswer(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name            string
		answer, timeout time.Duration
		stopped         bool
		took            time.Duration
		want            string
	}{
		{name: "slow", answer: 95 * time.Second, timeout: time.Hour, took: 95 * time.Second, want: "<nil>"},
		{name: "stopped", answer: time.Hour, timeout: time.Hour, stopped: true, took: handshakeTimeout, want: "send it SIGCONT"},
		{name: "hangs", answer: time.Hour, timeout: time.Hour, took: helloPatience, want: "no answer for 2m0s: if the machine is overloaded"},
		{name: "the caller gives up", answer: time.Hour, timeout: time.Second, took: time.Second, want: "no answer yet"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				agent, supervisor := net.Pipe()
				defer agent.Close()
				defer time.AfterFunc(c.answer, func() { _, _ = supervisor.Write([]byte{1}) }).Stop()
				ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
				defer cancel()
				begin := time.Now()
				err := awaitAnswer(ctx, agent, bufio.NewReader(agent), func() bool { return c.stopped })
				if took := time.Since(begin); took != c.took || !strings.Contains(fmt.Sprint(err), c.want) {
					t.Errorf("after %v: %v; want %q after %v", took, err, c.want, c.took)
				}
			})
		})
	}
}
