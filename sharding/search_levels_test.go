// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/encoding/prototext"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestLevelsHaveEachValueOnce(t *testing.T) {
	t.Parallel()
	for param, want := range map[string][]string{
		`int_range {min: 2 max: 8 step: 3}`:                                  {"2", "5", "8"},
		`int_range {min: 1 max: 4 scale: SCALE_LOG}`:                         {"1", "2", "3", "4"},
		`float_range {min: 8 max: 24 multiple_of: 8}`:                        {"8", "16", "24"},
		`float_range {min: 0.5 max: 0.5}`:                                    {"0.5"},
		`choices {values: [{int_value: 7}, {int_value: 3}] weights: [1, 9]}`: {"7", "3"},
		`int_range {min: 1 max: 5}`:                                          nil,
		`float_range {min: 0 max: 1}`:                                        nil,
	} {
		t.Run(param, func(t *testing.T) {
			t.Parallel()
			sweep := &volleyv1.Sweep{}
			if err := prototext.Unmarshal([]byte(`sampler: SAMPLER_GP points: 1 startup_points: 1 params {name: "x" `+param+`}`), sweep); err != nil {
				t.Fatal(err)
			}
			space, err := NewSpace(sweep)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, at := range (SearchSpace{space}).Levels(0, 4) {
				point, _ := SearchSpace{space}.PointAt([]float64{(at.Low + at.High) / 2})
				got = append(got, point.values[0].String())
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}
