// SPDX-License-Identifier: Apache-2.0

package planner

import (
	"fmt"
	"strings"
	"testing"

	"github.com/volley-batch/volley/coordinator/internal/points"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// gridOfLetters returns the points of "a=12 b=3", in which each character is a value.
func gridOfLetters(t *testing.T, text string) *points.Points {
	t.Helper()
	sweep := &volleyv1.Sweep{Sampler: volleyv1.Sampler_SAMPLER_GRID}
	for axis := range strings.FieldsSeq(text) {
		choices := &volleyv1.Choices{}
		for _, c := range axis[2:] {
			choices.Values = append(choices.Values, sharding.IntValue(int64(c-'0')).Proto())
		}
		sweep.Params = append(sweep.Params, &volleyv1.Param{Name: axis[:1], Axis: &volleyv1.Param_Choices{Choices: choices}})
	}
	p, err := points.New(&volleyv1.JobSpec{Space: &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: sweep}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

func TestCheckpointsOfSamePoints(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ earlier, now, match, want string }{
		{"a=123", "a=243", "", "[0<1 2<2]"},
		{"a=123", "a=412", "", "[1<0 2<1]"},
		{"a=123", "a=3", "", "[0<2]"},
		{"a=12 e=1", "a=21 e=5", "", "[0<1 1<0]"},
		{"a=12", "a=2 b=78", "", "[0<1 1<1]"},
		{"a=12 e=1", "a=2 e=56", "a", "[0<1 1<1]"},
		{"a=12", "a=34", "index", "[0<0 1<1]"},
		{"a=12", "a=34", "", "none of these points, such as a=3"},
		{"a=12", "b=12", "", "could continue from 2 points"},
		{"a=12 s=12", "a=12", "", "could continue from 2 points"},
		{"a=12", "a=21", "x", `"x" is not a parameter`},
	} {
		earlier, now := gridOfLetters(t, tt.earlier), gridOfLetters(t, tt.now)
		now.Spec.Checkpoint = &volleyv1.Checkpoint{MatchIndex: tt.match == "index", MatchParams: strings.Fields(strings.TrimPrefix(tt.match, "index"))}
		from := &NamedCheckpoint{job: 1, size: earlier.Size(), spec: earlier.Spec, sources: []*volleyv1.CheckpointSource{{Count: earlier.Size()}}}
		sources, err := from.SourcesFor(now)
		var pairs []string
		for _, s := range sources {
			for n := range s.GetCount() {
				pairs = append(pairs, fmt.Sprintf("%d<%d", s.GetFirst()+n, s.GetFromFirst()+n))
			}
		}
		if got := fmt.Sprint(pairs, err); !strings.Contains(got, tt.want) {
			t.Errorf("%+v: %s", tt, got)
		}
	}
}
