// SPDX-License-Identifier: Apache-2.0

package binding

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// ListName returns the STEP.KEY over whose items a parameter fans out, or "".
func ListName(p *volleyv1.Param) string {
	if c := p.GetChoices(); c.GetEach() && len(c.GetValues()) == 1 {
		return strings.Trim(c.GetValues()[0].GetStringValue(), "{}")
	}
	return ""
}

// expandLists gives each parameter with Choices.each the items of its list, which Bind has put in its place. stored
// is the spec before that.
func expandLists(spec, stored *volleyv1.JobSpec) error {
	for n, p := range spec.GetSpace().GetSweep().GetParams() {
		c := p.GetChoices()
		if len(c.GetValues()) != 1 {
			continue
		}
		field, value := "sweep.params."+sharding.WrittenName(p), sharding.ValueOf(c.GetValues()[0]).AppendJSON(nil)
		written := stored.GetSpace().GetSweep().GetParams()[n].GetChoices().GetValues()[0]
		var items []json.RawMessage
		err := json.Unmarshal(value, &items)
		switch {
		case c.GetEach() && err != nil:
			return fmt.Errorf("%s: `each` needs a list, and %s is %.60s", field, written.GetStringValue(), value)
		case c.GetEach():
			c.Each, c.Values = false, distinctValues(items)
		case len(items) > 0 && !written.GetJson():
			warning := finding.ListNotExpanded.New(sharding.WrittenName(p), field+": one task gets the whole list", "quoted_list", strconv.Quote(written.GetStringValue()))
			spec.Warnings = append(spec.Warnings, finding.Sentence(warning))
			finding.AddToSpec(spec, warning)
		}
	}
	return nil
}

// distinctValues leaves out repeated items, which a sweep refuses.
func distinctValues(items []json.RawMessage) (values []*volleyv1.Value) {
	seen := map[sharding.Value]bool{}
	for _, item := range items {
		if value := ParseValue(item); !seen[value.Canonical()] {
			seen[value.Canonical()], values = true, append(values, value.Proto())
		}
	}
	return values
}

// ParseValue returns what a step has reported as valid JSON.
func ParseValue(raw []byte) sharding.Value {
	switch raw[0] {
	case '"':
		var s string
		_ = json.Unmarshal(raw, &s)
		return sharding.StringValue(s)
	case 't', 'f':
		return sharding.BoolValue(raw[0] == 't')
	case '{', '[', 'n':
		var compact bytes.Buffer
		_ = json.Compact(&compact, raw)
		return sharding.JSONValue(compact.String())
	}
	return sharding.WrittenNumberValue(string(raw))
}
