// SPDX-License-Identifier: Apache-2.0

package batchstep

import "testing"

func TestIsSameFolder(t *testing.T) {
	t.Parallel()
	const local = "inode 7 on device 1 of boot a"
	for _, tt := range []struct {
		name, a, b string
		want       bool
	}{
		{"one machine", local, local, true},
		{"a cloned disk", local, "inode 7 on device 1 of boot b", false},
		{"both mount it", "inode 7 on the network", "inode 7 on the network", true},
		{"one is the server", local, "inode 7 on the network", true},
		{"another folder", local, "inode 71 on the network", false},
		{"unknown", "", "", false},
	} {
		if got := isSameFolder(tt.a, tt.b); got != tt.want {
			t.Errorf("%s: %t, want %t", tt.name, got, tt.want)
		}
	}
}
