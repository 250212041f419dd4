// SPDX-License-Identifier: Apache-2.0

package finding

import (
	"strconv"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestAddToAttempt(t *testing.T) {
	t.Parallel()
	list := make([]*volleyv1.Finding, 0, 100)
	for i := range 20 {
		list = AddToAttempt(list, nil, MetricNotNumber.New("", strconv.Itoa(i/2)))
	}
	changed := AddToAttempt(list, InputChanged.New("", "changed"))
	busy := AddToAttempt(list, GPUBusy.New("", "busy"))
	if got := JoinSentences(changed[maxPerKindInAttempt:]...); got != "changed" || !GPUBusy.IsIn(busy) {
		t.Errorf("two copies of a full list became %v and %v", changed, busy)
	}
	if list[1].GetText() != "1" {
		t.Errorf("a finding is there twice: %v", list)
	}
}
