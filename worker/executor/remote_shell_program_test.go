// SPDX-License-Identifier: Apache-2.0

package executor

import (
	"testing"

	"github.com/volley-batch/volley/internal/testing/foreigntest"
)

func TestProgramInstalledInTheDataDirectoryStays(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	foreigntest.Plant(t, data, "bin/volley")
	if err := linkOrCopyProgram(data+"/bin/volley", data+"/bin/volley"); err != nil {
		t.Error(err)
	}
}
