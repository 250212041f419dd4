// SPDX-License-Identifier: Apache-2.0

package nodefacts

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestVersionOfVolleyIsNoFact(t *testing.T) {
	t.Parallel()
	plugins := func(sweeper, volley string) *volleyv1.NodeFact {
		return &volleyv1.NodeFact{Kind: Module, Name: "hydra_plugins", Value: sweeper + " " + volley, Text: "hydra_sweeper " + sweeper + " and volley_batch " + volley}
	}
	if !HoldsOn([]*volleyv1.NodeFact{plugins("1.2", "0.5.0")}, plugins("1.2", "0.4.0"), 0) {
		t.Error("an upgrade of Volley has changed the module")
	}
	if HoldsOn([]*volleyv1.NodeFact{plugins("1.3", "0.5.0")}, plugins("1.2", "0.4.0"), 0) {
		t.Error("an upgrade of another package has not changed the module")
	}
}
