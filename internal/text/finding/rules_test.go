// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestApplyRules(t *testing.T) {
	t.Parallel()
	list := []*volleyv1.Finding{{Kind: "lost", Severity: Critical}, {Kind: "odd", Severity: Warning}, {Kind: "slow", Severity: Info}}
	for _, tt := range []struct{ name, ignore, warn, fail, want string }{
		{"no rules", "", "", "", "warning lost, warning odd, hint slow"},
		{"named kinds", "odd", "", "slow", "warning lost, error slow"},
		{"all makes no hint an error", "", "", "all", "error lost, error odd, hint slow"},
		{"a name wins over all errors", "lost", "odd", "all", "warning odd, hint slow"},
		{"a name wins over ignoring all", "all", "odd", "lost", "error lost, warning odd"},
	} {
		rules := &volleyv1.WarningRules{Ignore: strings.Fields(tt.ignore), Warn: strings.Fields(tt.warn), Error: strings.Fields(tt.fail)}
		var shown []string
		for _, f := range ApplyRules(rules, list) {
			shown = append(shown, Label(f)+" "+f.GetKind())
		}
		if got := strings.Join(shown, ", "); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
