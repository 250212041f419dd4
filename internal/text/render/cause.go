// SPDX-License-Identifier: Apache-2.0

package render

import (
	"fmt"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Cause describes the end of a chain of dependencies in one line, or returns "" for nil.
func Cause(c *volleyv1.RootCause) string {
	if c == nil {
		return ""
	}
	via := strings.Join(c.GetVia(), ", ")
	if c.GetViaOmitted() > 0 {
		via += " and " + Count(uint64(c.GetViaOmitted())) + " more"
	}
	if via != "" {
		via = " (through " + via + ")"
	}
	return Clean(fmt.Sprintf("%s%s: %s", c.GetName(), via, c.GetExplanation().GetReason()))
}
