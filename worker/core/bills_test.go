// SPDX-License-Identifier: Apache-2.0

package core

import (
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestBillsWithoutResultsOutliveTheProcess(t *testing.T) {
	t.Parallel()
	reports := New(Config[int]{}).CutWithBills(&volleyv1.BillReport{Source: 7, Serial: 3})
	if len(reports) != 1 {
		t.Fatalf("%d reports, want 1", len(reports))
	}
	reports[0].Seal()
	restored, err := New(Config[int]{}).Restore(reports[0].Message())
	if err != nil || restored == nil || restored.Message().GetBills().GetSerial() != 3 {
		t.Errorf("restored %v, %v", restored, err)
	}
}
