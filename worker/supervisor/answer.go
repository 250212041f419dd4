// SPDX-License-Identifier: Apache-2.0

package supervisor

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"
)

// helloPatience is how long each side waits for the other's first message. On a machine that swaps or is
// overloaded, a healthy process may not run for much longer than handshakeTimeout.
const helloPatience = 2 * time.Minute

var errStopped = errors.New("it is stopped: send it SIGCONT")

// awaitAnswer blocks until the supervisor begins to answer on conn, which in reads. It gives up when ctx
// ends, after helloPatience, or if isStopped says after a handshakeTimeout that the process cannot answer.
func awaitAnswer(ctx context.Context, conn net.Conn, in *bufio.Reader, isStopped func() bool) error {
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Now()) })()
	// Rounds are counted, since the time in which this process did not run says nothing about the other.
	for range helloPatience / handshakeTimeout {
		if err := conn.SetReadDeadline(time.Now().Add(handshakeTimeout)); err != nil {
			return err
		}
		if ctx.Err() == nil {
			if _, err := in.Peek(1); !errors.Is(err, os.ErrDeadlineExceeded) {
				return err
			}
		}
		if isStopped() {
			return errStopped
		}
		if ctx.Err() != nil {
			return fmt.Errorf("no answer yet: %w", context.Cause(ctx))
		}
	}
	return fmt.Errorf("no answer for %v: if the machine is overloaded, try again later; else kill that process, which ends its tasks", helloPatience)
}

// isStopped reports whether a signal or a debugger has stopped the process. Without /proc it is false.
func isStopped(pid int) bool {
	stat, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	// The state follows the name, which is in parentheses: proc_pid_stat(5).
	state := stat[bytes.LastIndexByte(stat, ')')+1:]
	return bytes.HasPrefix(state, []byte(" T")) || bytes.HasPrefix(state, []byte(" t"))
}
