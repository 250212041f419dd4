// SPDX-License-Identifier: Apache-2.0

package awsstack

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/grpc"

	"github.com/volley-batch/volley/internal/aws/cloudformation"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Summary is a stack as its last apply has left it.
type Summary struct {
	Name, Source, Region string
	// Values has [cloudformation.Hidden] for a parameter with NoEcho.
	Values
	// Resources are in the order of their creation.
	Resources []Resource
	// Outputs has those with a value.
	Outputs map[string]string
}

// Resource is a resource that a stack owns.
type Resource struct {
	// ID is the logical id, and Name includes the revision of a job definition.
	ID, Type, Name string
}

// List returns the stacks of a cluster, sorted by name.
func List(ctx context.Context, conn grpc.ClientConnInterface) ([]Summary, error) {
	records, err := loadRecords(ctx, volleyv1.NewAwsServiceClient(conn))
	var list []Summary
	for _, name := range slices.Sorted(maps.Keys(records)) {
		r := records[name]
		s := Summary{Name: name, Source: r.Source, Region: r.Region, Outputs: r.Outputs, Values: Values{map[string]string{}, r.Values.Imports, r.Values.Attributes}}
		maps.Copy(s.Parameters, r.Values.Parameters)
		for _, secret := range r.Values.NoEcho {
			s.Parameters[secret] = cloudformation.Hidden
		}
		for _, o := range r.Resources {
			resource := Resource{o.ID, o.Type, o.Name}
			if n := len(o.Revisions); n > 0 {
				resource.Name = fmt.Sprintf("%s:%d", o.Name, o.Revisions[n-1])
			}
			s.Resources = append(s.Resources, resource)
		}
		list = append(list, s)
	}
	return list, err
}
