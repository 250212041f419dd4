// SPDX-License-Identifier: Apache-2.0

package progress

import (
	"strings"
	"testing"
	"testing/synctest"
)

func TestTransfer(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		isTerminal bool
		total      int64
		want       string
	}{
		{true, 2 << 30, "\rsending data [########        ] 1 GiB of 2 GiB\x1b[K\r\x1b[K"},
		{false, 2 << 30, "sending data: 1 GiB of 2 GiB\n"},
		{true, 1000, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			bar := NewTransfer(&out, tt.isTerminal, "sending data")
			bar.Update(tt.total/2, tt.total)
			bar.Update(tt.total, tt.total)
			bar.Close()
			if out.String() != tt.want {
				t.Errorf("got %q, want %q", out.String(), tt.want)
			}
		})
	}
}
