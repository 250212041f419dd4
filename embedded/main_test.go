// SPDX-License-Identifier: Apache-2.0

package embedded

import (
	"fmt"
	"os"
	"testing"

	"github.com/volley-batch/volley/worker/executor"
)

// asSupervisor makes this program the supervisor of a worker.
const asSupervisor = "supervisor"

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == asSupervisor {
		if err := executor.Supervise(os.Args[2:], "test"); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}
