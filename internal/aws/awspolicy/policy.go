// SPDX-License-Identifier: Apache-2.0

package awspolicy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/cluster/pki"
	"github.com/volley-batch/volley/internal/text/syntaxerror"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Fairshare is the fairsharePolicy of a scheduling policy, with AWS's names in JSON.
type Fairshare struct {
	ShareDecaySeconds  int64   `json:"shareDecaySeconds"`
	ComputeReservation int64   `json:"computeReservation"`
	ShareDistribution  []Share `json:"shareDistribution"`
}

// Share is an entry of shareDistribution.
type Share struct {
	ShareIdentifier string `json:"shareIdentifier"`
	// WeightFactor is nil for the default, 1. A lower one gets more.
	WeightFactor *float64 `json:"weightFactor,omitempty"`
}

// AWS's bounds. A shorter decay than minDecaySeconds, or none, counts as that.
const (
	minDecaySeconds = 600
	maxDecaySeconds = 604_800
	maxReservation  = 99
	minWeightFactor = 0.0001
	maxWeightFactor = 999.9999
)

// Convert returns the weights of groups, and a policy with the half-life and the compute reservation;
// its other fields have no counterpart at AWS. Errors name AWS's field.
func (f *Fairshare) Convert() ([]*volleyv1.Share, *volleyv1.SharePolicy, error) {
	halfLife, err := HalfLife(f.ShareDecaySeconds)
	if err != nil {
		return nil, nil, fmt.Errorf("shareDecaySeconds %d: %w", f.ShareDecaySeconds, err)
	}
	if f.ComputeReservation < 0 || f.ComputeReservation > maxReservation {
		return nil, nil, fmt.Errorf("computeReservation %d: want 0 to %d", f.ComputeReservation, maxReservation)
	}
	var shares []*volleyv1.Share
	seen := map[string]bool{}
	for i, s := range f.ShareDistribution {
		name, factor := s.ShareIdentifier, 1.0
		if err := pki.CheckGroup(strings.TrimSuffix(name, "*")); err != nil && name != "*" {
			return nil, nil, fmt.Errorf("shareDistribution[%d].shareIdentifier: %w", i, err)
		}
		if seen[name] {
			return nil, nil, fmt.Errorf("shareDistribution[%d].shareIdentifier %q is there twice", i, name)
		}
		seen[name] = true
		if s.WeightFactor != nil {
			factor = *s.WeightFactor
		}
		weight, err := Weight(factor)
		if err != nil {
			return nil, nil, fmt.Errorf("shareDistribution[%d].weightFactor %v: %w", i, factor, err)
		}
		shares = append(shares, &volleyv1.Share{Subject: &volleyv1.Subject{Kind: volleyv1.SubjectKind_SUBJECT_KIND_GROUP, Name: name}, WeightMicro: weight})
	}
	return shares, &volleyv1.SharePolicy{HalfLifeMs: halfLife, ComputeReservation: uint32(f.ComputeReservation)}, nil
}

// Weight returns the weight, in millionths, for a weightFactor.
func Weight(factor float64) (uint64, error) {
	// AWS stores 32 bits, so that some clients print 0.0001 as 0.00009999999747378752.
	factor, err := strconv.ParseFloat(strconv.FormatFloat(float64(float32(factor)), 'g', -1, 32), 64)
	if err != nil || !(factor >= minWeightFactor && factor <= maxWeightFactor) {
		return 0, fmt.Errorf("want %v to %v", minWeightFactor, maxWeightFactor)
	}
	return uint64(math.Round(1e6 / factor)), nil
}

// HalfLife returns the half-life, in milliseconds, for shareDecaySeconds. AWS forgets use within that
// time; here half of it is forgotten in the middle of that time.
func HalfLife(decaySeconds int64) (int64, error) {
	if decaySeconds < 0 || decaySeconds > maxDecaySeconds {
		return 0, fmt.Errorf("want 0 to %d", maxDecaySeconds)
	}
	return max(decaySeconds, minDecaySeconds) * 1000 / 2, nil
}

// schedulingPolicy is the input of create-scheduling-policy, and an entry in the output of
// describe-scheduling-policies.
type schedulingPolicy struct {
	Name            string          `json:"name"`
	FairsharePolicy json.RawMessage `json:"fairsharePolicy"`
}

// Parse reads the output of `aws batch describe-scheduling-policies`, the input of
// `create-scheduling-policy`, or the value of its --fairshare-policy. name picks one of several
// policies; it may be empty if there is one.
func Parse(data []byte, name string) (*Fairshare, error) {
	var file struct {
		schedulingPolicy

		SchedulingPolicies []schedulingPolicy `json:"schedulingPolicies"`
	}
	if err := json.Unmarshal(data, &file); err != nil {
		return nil, explainJSON(data, err)
	}
	policies := file.SchedulingPolicies
	if policies == nil {
		if file.Name == "" && file.FairsharePolicy == nil {
			file.FairsharePolicy = data
		}
		policies = []schedulingPolicy{file.schedulingPolicy}
	}
	var names []string
	for _, p := range policies {
		names = append(names, p.Name)
	}
	at := slices.Index(names, name)
	switch {
	case len(policies) == 0:
		return nil, errors.New("schedulingPolicies is empty")
	case name == "" && len(policies) == 1:
		at = 0
	case name == "":
		return nil, fmt.Errorf("it has the policies %q: name one", names)
	case at < 0:
		return nil, fmt.Errorf("it has no policy %q, only %q", name, names)
	}
	return parseFairshare(policies[at])
}

// parseFairshare refuses unknown fields: a misspelt one would silently become its default.
func parseFairshare(p schedulingPolicy) (f *Fairshare, err error) {
	if p.FairsharePolicy != nil {
		dec := json.NewDecoder(bytes.NewReader(p.FairsharePolicy))
		dec.DisallowUnknownFields()
		if err := dec.Decode(&f); err != nil {
			return nil, explainJSON(p.FairsharePolicy, err)
		}
	}
	if f == nil {
		return nil, fmt.Errorf("policy %q has no fairsharePolicy", p.Name)
	}
	return f, nil
}

// explainJSON rewords an error of the decoder, which speaks of Go's types.
func explainJSON(data []byte, err error) error {
	if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Errorf("%s cannot be a JSON %s", cmp.Or(e.Field, "a scheduling policy"), e.Value)
	}
	return fmt.Errorf("it is no scheduling policy in JSON: %w", syntaxerror.ExplainJSON(string(data), err))
}
