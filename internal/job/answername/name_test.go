// SPDX-License-Identifier: Apache-2.0

package answername

import (
	"bytes"
	"strings"
	"testing"
)

func TestNameLeadsToItsRequestAndDependsOnItsContent(t *testing.T) {
	t.Parallel()
	request := bytes.Repeat([]byte{0xab}, 32)
	name := Of(request, []byte("first"))
	if start, err := Parse(name); err != nil || len(start) == 0 || !bytes.HasPrefix(request, start) {
		t.Errorf("Parse(%s) = %x, %v", name, start, err)
	}
	if Of(request, []byte("second")) == name {
		t.Error("two answers have one name")
	}
	for _, bad := range []string{"", name[:12], name + "00", strings.ToUpper(name), "../" + name[3:]} {
		if _, err := Parse(bad); err == nil {
			t.Errorf("%q is taken for a name", bad)
		}
	}
}
