// SPDX-License-Identifier: Apache-2.0

package awspolicy

import (
	"fmt"
	"strings"
	"testing"
)

// convert describes what a file becomes.
func convert(file, name string) (string, error) {
	f, err := Parse([]byte(file), name)
	if err != nil {
		return "", err
	}
	shares, policy, err := f.Convert()
	text := fmt.Sprintf("%ds %d%%", policy.GetHalfLifeMs()/1000, policy.GetComputeReservation())
	for _, s := range shares {
		text += fmt.Sprintf(" %s=%d", s.GetSubject().GetName(), s.GetWeightMicro())
	}
	return text, err
}

const two = `{"schedulingPolicies": [
	{"name": "day", "arn": "arn:aws:batch:us-east-1:123456789012:scheduling-policy/day", "tags": {}, "fairsharePolicy": {
		"shareDecaySeconds": 3600, "computeReservation": 50,
		"shareDistribution": [{"shareIdentifier": "A1*", "weightFactor": 0.125}, {"shareIdentifier": "B", "weightFactor": 2}]}},
	{"name": "night", "fairsharePolicy": {}}]}`

func TestConvert(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ file, name, want string }{
		{two, "day", "1800s 50% A1*=8000000 B=500000"},
		{two, "night", "300s 0%"},
		{`{"name": "p", "fairsharePolicy": {"shareDecaySeconds": 604800, "shareDistribution": [{"shareIdentifier": "a"}]}}`, "", "302400s 0% a=1000000"},
		{`{"shareDecaySeconds": 1, "shareDistribution": [{"shareIdentifier": "*", "weightFactor": 999.9999}]}`, "", "300s 0% *=1000"},
		{`{"shareDistribution": [{"shareIdentifier": "a", "weightFactor": 9.999999747378752e-05}]}`, "", "300s 0% a=10000000000"},
	} {
		if got, err := convert(tt.file, tt.name); err != nil || got != tt.want {
			t.Errorf("%s: %q, %v; want %q", tt.file, got, err, tt.want)
		}
	}
}

func TestBadPolicies(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ file, name, want string }{
		{two, "", `it has the policies ["day" "night"]: name one`},
		{two, "noon", `no policy "noon"`},
		{``, "", "no scheduling policy in JSON"},
		{`[]`, "", "a scheduling policy cannot be a JSON array"},
		{`null`, "", "has no fairsharePolicy"},
		{`{"schedulingPolicies": []}`, "", "is empty"},
		{`{"name": "q", "quotaSharePolicy": {}}`, "", `policy "q" has no fairsharePolicy`},
		{`{"jobQueues": []}`, "", `unknown field "jobQueues"`},
		{`{"shareDistribution": [{"shareIdentifier": "a", "weight": 2}]}`, "", `unknown field "weight"`},
		{`{"shareDecaySeconds": "1h"}`, "", "shareDecaySeconds cannot be a JSON string"},
		{`{"shareDecaySeconds": 604801}`, "", "shareDecaySeconds 604801: want 0 to 604800"},
		{`{"computeReservation": 100}`, "", "computeReservation 100: want 0 to 99"},
		{`{"computeReservation": -1}`, "", "computeReservation -1"},
		{`{"shareDistribution": [{"shareIdentifier": "a", "weightFactor": 0}]}`, "", "shareDistribution[0].weightFactor 0: want 0.0001 to 999.9999"},
		{`{"shareDistribution": [{"shareIdentifier": "a", "weightFactor": 1e300}]}`, "", "weightFactor 1e+300"},
		{`{"shareDistribution": [{"shareIdentifier": "a*b"}]}`, "", `shareDistribution[0].shareIdentifier: group "a*b"`},
		{`{"shareDistribution": [{}]}`, "", `group ""`},
		{`{"shareDistribution": [{"shareIdentifier": "a"}, {"shareIdentifier": "a"}]}`, "", `shareDistribution[1].shareIdentifier "a" is there twice`},
	} {
		if _, err := convert(tt.file, tt.name); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v; want %q", tt.file, err, tt.want)
		}
	}
}

// FuzzParse checks that whatever converts has weights that the coordinator accepts.
func FuzzParse(f *testing.F) {
	f.Add([]byte(two), "day")
	f.Fuzz(func(t *testing.T, data []byte, name string) {
		p, err := Parse(data, name)
		if err != nil {
			return
		}
		shares, _, _ := p.Convert()
		for _, s := range shares {
			if w := s.GetWeightMicro(); w < 1000 || w > 1e10 {
				t.Errorf("weight %d", w)
			}
		}
	})
}
