// SPDX-License-Identifier: Apache-2.0

package diskspace

import (
	"testing"
)

func TestStat(t *testing.T) {
	t.Parallel()
	if r, err := Stat(t.TempDir()); err != nil || r.Bytes <= 0 || r.Inodes == 0 {
		t.Errorf("%+v, %v", r, err)
	}
	if _, err := Stat("/nonexistent"); err == nil {
		t.Error("no error for a directory that does not exist")
	}
}
