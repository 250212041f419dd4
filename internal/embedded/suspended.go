// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"bytes"
	"fmt"
	"os"

	"github.com/volley-batch/volley/client"
)

// Silence says, for people, why the process that has a state directory does not answer, and what
// to do about it. pid is 0 when it is not known.
func Silence(dir string, pid int) string {
	switch {
	case pid == 0:
		return fmt.Sprintf("the volley process that uses %s does not answer", dir)
	case suspended(pid):
		return fmt.Sprintf("the volley process %d that uses %s is suspended (Ctrl-Z): `fg` in its terminal, or `kill -CONT %[1]d`, continues it", pid, dir)
	}
	return fmt.Sprintf("the volley process %d that uses %s does not answer", pid, dir)
}

// suspended reports whether a process is stopped by a signal; false where there is no /proc.
func suspended(pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err == nil && bytes.Contains(status, []byte("\nState:\tT"))
}

// silentOwner is the error of an Open that could neither take the directory nor join its owner.
func (d directory) silentOwner(cause error) error {
	if ep, err := d.readEndpoint(); err == nil && suspended(ep.PID) {
		return &client.Error{Kind: client.Unreachable, Msg: Silence(string(d), ep.PID), Err: cause}
	}
	return fmt.Errorf("another process uses %s and does not answer: %w", d, cause)
}
