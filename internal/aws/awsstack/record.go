// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const stackKind = volleyv1.ResourceKind_RESOURCE_KIND_STACK

// record is the JSON of a stack's AwsRecord.
type record struct {
	// Source is that of the last apply.
	Source    string            `json:"source"`
	Resources []*ownedResource  `json:"resources"`
	Exports   map[string]string `json:"exports,omitempty"`
	// Imports names the exports of other stacks that its resources and outputs use.
	Imports []string `json:"imports,omitempty"`
	// These are those of the last apply, without secrets.
	Region  string            `json:"region"`
	Values  rememberedValues  `json:"values,omitzero"`
	Outputs map[string]string `json:"outputs,omitempty"`
}

// ownedResource is a resource that a stack has created, or is about to create.
type ownedResource struct {
	ID   string `json:"id"`
	Type string `json:"type"`
	Name string `json:"name"`
	// Hash is that of the last request that is known to have been carried out, without its tags.
	// It is empty while the resource is being changed.
	Hash string `json:"hash,omitempty"`
	// TagKeys are the tags that came from the template. Others are left alone.
	TagKeys []string `json:"tagKeys,omitempty"`
	Retain  bool     `json:"retain,omitempty"`
	// Revisions are the active ones of a job definition. All but the last are yet to be deregistered.
	Revisions []int64 `json:"revisions,omitempty"`
	// RegistersAfter is set during a registration, to the newest revision before it. If the answer is
	// lost, the revision after that is taken for the stack's.
	RegistersAfter *int64 `json:"registersAfter,omitempty"`
}

// findResource returns nil if the stack has no such resource.
func (r *record) findResource(kind, name string) *ownedResource {
	if i := slices.IndexFunc(r.Resources, func(o *ownedResource) bool { return o.Type == kind && o.Name == name }); i >= 0 {
		return r.Resources[i]
	}
	return nil
}

func (r *record) forgetResource(o *ownedResource) {
	r.Resources = slices.DeleteFunc(r.Resources, func(other *ownedResource) bool { return other == o })
}

// loadRecords returns all stacks by name.
func loadRecords(ctx context.Context, api volleyv1.AwsServiceClient) (map[string]*record, error) {
	list, err := api.ListAwsRecords(ctx, &volleyv1.ListAwsRecordsRequest{Kind: stackKind})
	if err != nil {
		return nil, fmt.Errorf("read the stacks: %w", err)
	}
	records := map[string]*record{}
	for _, stored := range list.GetRecords() {
		if strings.HasPrefix(stored.GetName(), lockPrefix) {
			continue
		}
		r := &record{}
		if err := json.Unmarshal([]byte(stored.GetJson()), r); err != nil {
			return nil, fmt.Errorf("read the stack %s: %w", stored.GetName(), err)
		}
		if slices.ContainsFunc(r.Resources, func(o *ownedResource) bool { return o == nil || ownedRank(o.Type) < 0 }) {
			return nil, fmt.Errorf("the stack %s has a type of resource that this version of Volley does not know", stored.GetName())
		}
		records[stored.GetName()] = r
	}
	return records, nil
}
