// SPDX-License-Identifier: Apache-2.0

package api

import (
	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// paramNumber is a number among the values of a parameter.
type paramNumber struct {
	param string
	value sharding.Value
}

// writtenNumbers maps the canonical values of a sweep's numbers to the values
// with their original spelling.
func writtenNumbers(spec *volleyv1.JobSpec) map[paramNumber]*volleyv1.Value {
	texts := map[paramNumber]*volleyv1.Value{}
	eachValue(spec.GetSpace().GetSweep(), func(param string, v **volleyv1.Value) {
		if (*v).GetText() != "" {
			texts[paramNumber{param, sharding.ValueOf(*v).Canonical()}] = *v
		}
	})
	return texts
}

// withWritten gives the numbers of an earlier sweep the spelling that the next
// sweep has for them, if its client did not record spellings. That client sent
// 1 for 1.0, and all such points would run again otherwise. It also read 3.10
// as 3.1, a different version, and that stays different.
func withWritten(spec *volleyv1.JobSpec, texts map[paramNumber]*volleyv1.Value) (*volleyv1.JobSpec, bool) {
	if spec.GetFindsOpened() || spec.GetSpace().GetSweep() == nil || len(texts) == 0 {
		return spec, false
	}
	spec = proto.CloneOf(spec)
	changed := false
	eachValue(spec.GetSpace().GetSweep(), func(param string, v **volleyv1.Value) {
		if text := texts[paramNumber{param, sharding.ValueOf(*v).Canonical()}]; text != nil {
			*v, changed = text, true
		}
	})
	return spec, changed
}

// eachValue calls f with all values that a sweep lists.
func eachValue(s *volleyv1.Sweep, f func(param string, v **volleyv1.Value)) {
	for _, p := range s.GetParams() {
		values := p.GetChoices().GetValues()
		for i := range values {
			f(p.GetName(), &values[i])
		}
	}
	columns, cells := s.GetTable().GetColumns(), s.GetTable().GetCells()
	for i := range cells {
		if len(columns) > 0 {
			f(columns[i%len(columns)], &cells[i])
		}
	}
}
