// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"cmp"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/aws/cloudformation"
)

// dependencyOrder returns the AWS::Batch resources, each after those that it refers to, also by way of a
// resource that is left out.
func dependencyOrder(t *cloudformation.Template, e *cloudformation.Evaluator) ([]*cloudformation.Resource, error) {
	var order, path []*cloudformation.Resource
	done := map[*cloudformation.Resource]bool{}
	var visit func(r *cloudformation.Resource) error
	visit = func(r *cloudformation.Resource) error {
		if done[r] {
			return nil
		}
		if i := slices.Index(path, r); i >= 0 {
			var cycle strings.Builder
			for _, step := range path[i:] {
				cycle.WriteString(step.ID + ", ")
			}
			return t.Errorf(r.Line, "resources depend on each other in a circle: %.1000s%s", cycle.String(), r.ID)
		}
		if !isSwitchedOff(e, r) {
			references, err := e.References(r)
			if err != nil {
				return err
			}
			path = append(path, r)
			for _, other := range references {
				if err := visit(other); err != nil {
					return err
				}
			}
			if path = path[:len(path)-1]; typeRank(r.Type) >= 0 {
				order = append(order, r)
			}
		}
		done[r] = true
		return nil
	}
	byType := func(a, b *cloudformation.Resource) int { return cmp.Compare(typeRank(a.Type), typeRank(b.Type)) }
	for _, r := range slices.SortedStableFunc(slices.Values(t.Resources), byType) {
		if typeRank(r.Type) >= 0 {
			if err := visit(r); err != nil {
				return nil, err
			}
		}
	}
	return order, nil
}

// isSwitchedOff reports whether the condition of r is known to be false.
func isSwitchedOff(e *cloudformation.Evaluator, r *cloudformation.Resource) bool {
	condition, err := e.Condition(r.Body)
	return err == nil && condition.Text == "false"
}

// leftOut returns the resources that AWS would create, beside those of AWS Batch.
func leftOut(t *cloudformation.Template, e *cloudformation.Evaluator) ([]*cloudformation.Resource, error) {
	var left []*cloudformation.Resource
	seen := map[*cloudformation.Value]bool{}
	for _, r := range t.Resources {
		if r.Type == "Fn::ForEach" && mentionsBatch(r.Body, seen) {
			return nil, t.Errorf(r.Line, "Fn::ForEach is not supported for AWS::Batch resources: write each of them out")
		}
		if typeRank(r.Type) < 0 && !isSwitchedOff(e, r) {
			left = append(left, r)
		}
	}
	return left, nil
}

// mentionsBatch skips the values that it has seen, which aliases share.
func mentionsBatch(v *cloudformation.Value, seen map[*cloudformation.Value]bool) bool {
	if seen[v] {
		return false
	}
	seen[v] = true
	return typeRank(v.Text) >= 0 ||
		slices.ContainsFunc(v.Items, func(item *cloudformation.Value) bool { return mentionsBatch(item, seen) }) ||
		slices.ContainsFunc(v.Members, func(m cloudformation.Member) bool { return mentionsBatch(m.Value, seen) })
}
