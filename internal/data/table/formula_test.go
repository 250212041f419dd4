// SPDX-License-Identifier: Apache-2.0

package table

import "testing"

func TestIsFormula(t *testing.T) {
	t.Parallel()
	for want, texts := range map[bool][]string{
		true: {
			"=1+1", `=HYPERLINK("http://a.example","b")`, "=A1", "\t=A1", " =x", "@SUM(1)", "+SUM(A1:A2)", `-HYPERLINK ("a")`, "-2+3",
			"+1-555-0100", "-A1*2", "+B2", "-2+3+cmd|' /C calc'!A0", "+Sheet2!A1", "@A1&B1",
		},
		false: {
			"", "=", "-", "a=b(c)", "-1", "+1.5", "-1e-05", "-1,5", "-Infinity", "-x", "-O2", "--lr=0.1", "--dry-run", "@name", "@name thanks!",
			"- an item (the first)", "+49 30 1234", "-5%", "'=1",
		},
	} {
		for _, text := range texts {
			if IsFormula(text) != want {
				t.Errorf("IsFormula(%q) = %t", text, !want)
			}
		}
	}
}
