// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/aws/cloudformation"
	"github.com/volley-batch/volley/sharding"
)

// sageMakerTypes are the types of AWS Batch that are left out.
var sageMakerTypes = []string{typePrefix + "ServiceEnvironment", typePrefix + "QuotaShare"}

// maxTyposInType is less than the distance from a type of AWS Batch to that of any other service.
const maxTyposInType = 3

// checkSpelling refuses a template in which a resource may be left out by mistake, since the stack would delete it.
func checkSpelling(t *cloudformation.Template, stack *record) error {
	if err := t.CheckKeys(); err != nil {
		return err
	}
	if len(t.Resources) == 0 {
		return t.Errorf(0, "the template has no resources: to delete those of the stack, pass --delete")
	}
	var known []string
	for _, kind := range resourceTypes {
		known = append(known, typePrefix+kind.shape)
	}
	for _, r := range t.Resources {
		if typeRank(r.Type) >= 0 {
			continue
		}
		if !slices.Contains(sageMakerTypes, r.Type) {
			if meant := sharding.NearestWordWithin(r.Type, known, maxTyposInType); meant != "" {
				return t.Errorf(r.Line, "%.200s: there is no type %.80q; did you mean %s?", r.ID, r.Type, meant)
			}
			if strings.HasPrefix(strings.TrimPrefix(strings.ToLower(r.Type), "aws::"), "batch::") {
				return t.Errorf(r.Line, "%.200s: there is no type %.80q; the types are: %s", r.ID, r.Type, strings.Join(known, ", "))
			}
		}
		if i := slices.IndexFunc(stack.Resources, func(o *ownedResource) bool { return o.ID == r.ID && (!isRule(r) || typeRank(o.Type) >= 0) }); i >= 0 {
			return t.Errorf(r.Line, "%s: its type cannot change from %s to %.80q: if it is another resource, give it another logical id", r.ID, stack.Resources[i].Type, r.Type)
		}
	}
	return nil
}
