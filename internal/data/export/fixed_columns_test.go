// SPDX-License-Identifier: Apache-2.0

package export

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestOnlyTableShortensExceptions(t *testing.T) {
	t.Parallel()
	rows := func(yield func(*volleyv1.Child, error) bool) {
		yield(&volleyv1.Child{StatusReason: "KeyError: 1\nTraceback\npickle: gAWV"}, nil)
	}
	for format, isWhole := range map[Format]bool{Table: false, JSONL: true} {
		var b strings.Builder
		_, err := Write(&b, format, rows, Options{Rows: Records})
		if err != nil || !strings.Contains(b.String(), "KeyError: 1") || strings.Contains(b.String(), "gAWV") != isWhole {
			t.Errorf("%s: %v\n%s", format, err, &b)
		}
	}
}
