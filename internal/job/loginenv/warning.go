// SPDX-License-Identifier: Apache-2.0

package loginenv

import (
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MaxNamed is how many variables a warning names.
const MaxNamed = 20

// WarnOfDropped returns the warning about variables that tasks lack, or nil for none. Names may repeat.
func WarnOfDropped(names []string) *volleyv1.Finding {
	if len(names) == 0 {
		return nil
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	named := names[:min(len(names), MaxNamed)]
	message := "set in your login on the host, but not given to tasks: " + strings.Join(named, ", ")
	if len(names) > MaxNamed {
		message += " and more"
	}
	return finding.LoginVariablesDropped.New("loginEnv", message, "names", strings.Join(named, ","))
}

// NamesInWarning undoes WarnOfDropped, so that the warnings of several hosts can be merged. It returns nil for another kind.
func NamesInWarning(f *volleyv1.Finding) []string {
	if !finding.LoginVariablesDropped.Is(f) {
		return nil
	}
	return strings.Split(finding.Value(f, "names"), ",")
}
