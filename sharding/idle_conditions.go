// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"fmt"
	"maps"
	"slices"
)

// maxSearchedPoints bounds the spaces in which IdleConditions looks at every point.
const maxSearchedPoints = 1 << 16

// equalityTest is a comparison of a parameter with a string, by ==, != or in.
type equalityTest struct {
	param int
	text  string
	// path is the key of the expression src, and offset the position of the string in it.
	path, src string
	offset    int
}

// IdleConditions returns a warning for each part of `when` and `exclude` that is probably a slip:
// a comparison with a string that is no value of its parameter, or else a parameter that no point
// has. They are not errors, since a user may narrow a sweep and leave its conditions as they are.
func IdleConditions(s *Space) (warnings []*Error) {
	for _, e := range slices.Concat(s.whens, s.excludes) {
		if e == nil {
			continue
		}
		for _, test := range e.tests {
			if w := checkEqualityTest(s, test); w != nil {
				warnings = append(warnings, w)
			}
		}
	}
	warnings = append(warnings, warnOfExcludedStarts(s)...)
	if len(warnings) > 0 || len(s.conditional) == 0 || s.Len() > maxSearchedPoints {
		return warnings
	}
	// `when: "false"` is no slip.
	missing := slices.DeleteFunc(slices.Clone(s.conditional), func(p int) bool { return s.whens[p] != nil && len(s.whens[p].vars) == 0 })
	for _, point := range s.Points(0) {
		if missing = slices.DeleteFunc(missing, func(p int) bool { return point.values[p].Present() }); len(missing) == 0 {
			break
		}
	}
	for _, p := range missing {
		name := s.names.written(p)
		warnings = append(warnings, errAt("sweep.params."+name+".when", "", "holds for no point, so no task gets %s", name))
	}
	return warnings
}

// checkEqualityTest returns nil if the parameter can have the value that test asks for.
func checkEqualityTest(s *Space, test equalityTest) *Error {
	values, step := s.axes[test.param].values, 1
	if test.param < s.columns {
		values = s.table[test.param:]
		step = s.columns
	}
	if s.startValues != nil {
		values = slices.AppendSeq(slices.Clip(values), maps.Values(s.startValues[test.param]))
	}
	const maxSuggestions = 1000
	var texts []string
	for i := 0; i < len(values); i += step {
		if v := values[i]; v.isText() && v.String() == test.text {
			return nil
		} else if v.isText() && len(texts) < maxSuggestions {
			texts = append(texts, v.String())
		}
	}
	w := errAt(test.path, test.src, "%q is not among the values of %s", clipText(test.text), s.names.written(test.param))
	if near := NearestWord(test.text, texts); near != "" {
		w.Msg += fmt.Sprintf(" (did you mean %q?)", near)
	}
	w.Offset = test.offset
	return w
}
