// SPDX-License-Identifier: Apache-2.0

package sharding

import "testing"

func TestAsWritten(t *testing.T) {
	t.Parallel()
	for template, want := range map[string]string{
		"train {args!:hydra} out-{index!:03d}": "train {args:hydra} out-{index:03d}",
		"train {args!:argparse} {rate}":        "train {args} {rate}",
		`echo hi!:) {"a!:": 1}`:                `echo hi!:) {"a!:": 1}`,
	} {
		if got := AsWritten(template); got != want {
			t.Errorf("%s: got %s, want %s", template, got, want)
		}
	}
}
