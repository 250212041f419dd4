// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Weights of users and groups, in millionths.
const (
	MinWeight     = 1_000
	DefaultWeight = 1_000_000
	MaxWeight     = 10_000_000_000
)

// ShareSettings has the weights of users and groups, and the policy. The zero value gives everybody
// the same weight. Its messages are replaced, never written to.
type ShareSettings struct {
	weights map[Subject]uint64
	policy  *volleyv1.SharePolicy
}

// Clone returns a copy that later entries do not change.
func (t *ShareSettings) Clone() *ShareSettings {
	return &ShareSettings{weights: maps.Clone(t.weights), policy: t.policy}
}

// Policy is the cluster's policy; nil: the defaults.
func (t *ShareSettings) Policy() *volleyv1.SharePolicy { return t.policy }

// HalfLife is the time after which past use counts half, in milliseconds.
func (t *ShareSettings) HalfLife() int64 {
	return min(max(cmp.Or(t.policy.GetHalfLifeMs(), DefaultHalfLife), MinHalfLife), MaxHalfLife)
}

// Weight of a user or group, in millionths: its own, or that of the longest "PREFIX*" that it begins with.
func (t *ShareSettings) Weight(of Subject) uint64 {
	weight := t.weights[of]
	for n := len(of.Name); weight == 0 && n >= 0 && len(t.weights) > 0; n-- {
		weight = t.weights[Subject{of.Kind, of.Name[:n] + DefaultSubject}]
	}
	return cmp.Or(weight, DefaultWeight)
}

// Weights lists those that were set, by kind and name.
func (t *ShareSettings) Weights() (list []*volleyv1.Share) {
	for _, of := range slices.SortedFunc(maps.Keys(t.weights), Subject.Compare) {
		list = append(list, &volleyv1.Share{Subject: of.Proto(), WeightMicro: t.weights[of]})
	}
	return list
}

// putWeight sets a weight, or resets it if it is 0.
func (t *ShareSettings) putWeight(m *volleyv1.Share) (Result, error) {
	of, err := ParseSubject(m.GetSubject())
	switch weight := m.GetWeightMicro(); {
	case err != nil:
		return Result{}, err
	case of.Kind == volleyv1.SubjectKind_SUBJECT_KIND_QUEUE:
		return Result{}, fmt.Errorf("weight of %s: %w: queues have tiers, not weights", of, ErrInvalid)
	case weight == 0 && t.weights[of] == 0:
		return Result{}, fmt.Errorf("weight of %s: %w: none was set", of, ErrNotFound)
	case weight == 0:
		delete(t.weights, of)
	case weight < MinWeight || weight > MaxWeight:
		return Result{}, fmt.Errorf("weight of %s: %w: %g is not between 0.001 and 10000", of, ErrInvalid, float64(weight)/DefaultWeight)
	case weight == t.weights[of]:
		return Result{Existed: true}, nil
	case t.weights == nil:
		t.weights = map[Subject]uint64{of: weight}
	default:
		t.weights[of] = weight
	}
	return Result{}, nil
}

// putPolicy replaces the policy.
func (t *ShareSettings) putPolicy(m *volleyv1.SharePolicy) (Result, error) {
	if proto.Equal(cmp.Or(t.policy, &volleyv1.SharePolicy{}), m) {
		return Result{Existed: true}, nil
	}
	if t.policy = proto.CloneOf(m); proto.Size(m) == 0 {
		t.policy = nil // as after a snapshot
	}
	return Result{}, nil
}
