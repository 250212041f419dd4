// SPDX-License-Identifier: Apache-2.0

package warm

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/text/jsonscan"
	"github.com/volley-batch/volley/sharding"
)

func TestErrorColumnIsPassedOn(t *testing.T) {
	t.Parallel()
	s, f := NewSession(), &fakeRecords{padding: `,"error":"é"`}
	q := NewQueue(f, []sharding.Run{{Count: 3}}, 0, false)
	s.Begin(q)
	for _, line := range []string{`{"error":"é"}`, `{"error": "\u00e9"}`, `{"error":"its own"}`} {
		s.awaitRecord(nil)
		var a answer
		a.parseRow(&scanner{jsonscan.Scanner{Text: []byte(line)}})
		s.serveRow(&a)
	}
	s.Finish()
	if diff := cmp.Diff([]string{`0 {"error":"é"}`, `1 {"error": "\u00e9"}`, "2 failed: its own"}, f.flushed); diff != "" {
		t.Errorf("rows (-want +got):\n%s", diff)
	}
	if len(q.errorColumn.values) > 0 {
		t.Errorf("kept after the answers: %v", q.errorColumn.values)
	}
}
