// SPDX-License-Identifier: Apache-2.0

package taskmetrics

import (
	"testing"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/volley-batch/volley/internal/data/metrichistory"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestUpdatesBringReceiverToCurveOfFiles(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var a trackedAttempt
		received := metrichistory.History{Main: "loss"}
		for range 8 {
			curve := metrichistory.History{Main: "loss"}
			for _, n := range rapid.SliceOfN(rapid.IntRange(0, 9), 1, 8).Draw(t, "values") {
				_ = curve.Add("loss", uint64(n/2), float64(n%2))
			}
			a.fileSeries = []*volleyv1.MetricSeries{curve.MainSeries()}
			u := a.takeUpdate(metrichistory.Leader, false)
			if u.GetWhole() {
				received = metrichistory.History{Main: "loss"}
			}
			if err := received.Merge(u.GetHistory()); err != nil || !proto.Equal(received.MainSeries(), curve.MainSeries()) {
				t.Fatalf("received %v (%v), want %v", received.MainSeries(), err, curve.MainSeries())
			}
			if again := a.takeUpdate(metrichistory.Leader, false); again != nil {
				t.Fatalf("an unchanged curve is sent again: %v", again)
			}
		}
	})
}
