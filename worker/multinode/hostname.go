// SPDX-License-Identifier: Apache-2.0

package multinode

import (
	"fmt"
	"strconv"
	"strings"
)

// HostName returns the name of a job's node in its hosts file. It is never a real host name, because Open
// MPI bypasses the remote shell for a name that it takes for its own machine (open-mpi/ompi#13154). It has
// no dot, at which Open MPI would truncate it.
func HostName(job uint64, node int) string {
	return fmt.Sprintf("job%d-node%d", job, node)
}

// NodeOfHost is the inverse of HostName.
func NodeOfHost(job uint64, host string) (uint32, bool) {
	digits, ok := strings.CutPrefix(host, fmt.Sprintf("job%d-node", job))
	n, err := strconv.ParseUint(digits, 10, 32)
	return uint32(n), ok && err == nil && strconv.FormatUint(n, 10) == digits
}
