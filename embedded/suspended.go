// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"bytes"
	"fmt"
	"os"
)

// UnresponsiveOwnerText explains why the owner of a state directory does not answer, and what to
// do. pid is 0 if unknown.
func UnresponsiveOwnerText(dir string, pid int) string {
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
