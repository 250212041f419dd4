// SPDX-License-Identifier: Apache-2.0

package gpu

import (
	"strings"
	"testing"
)

func TestOtherVendorAdvice(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ files, platform, variables, want string }{
		{"", "linux/amd64", "", ""},
		{"", "darwin/arm64", "", "Apple"},
		{"dev/kfd", "linux/amd64", "", "AMD"},
		{"", "linux/amd64", "0", "AMD"},
		{"dev/kfd dev/nvidia0", "linux/amd64", "", ""},
	} {
		root := t.TempDir()
		for file := range strings.FieldsSeq(c.files) {
			write(t, root, file, "")
		}
		got := OtherVendorAdvice(root, c.platform, func(string) string { return c.variables })
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
