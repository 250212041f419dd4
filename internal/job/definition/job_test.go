// SPDX-License-Identifier: Apache-2.0

package definition

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestNewJob(t *testing.T) {
	t.Parallel()
	// Only AWS Batch replaces parameters in the submitter's variables.
	for asOnAWS, wantValue := range map[bool]string{false: "Ref::who", true: "world"} {
		d := &volleyv1.Definition{Name: "hello", Revision: 2, Parameters: List(map[string]string{"who": "world"}), Spec: &volleyv1.JobSpec{
			Run:     "true",
			Env:     []*volleyv1.EnvVar{{Name: "KEPT", Value: "Ref::who"}, {Name: "TOKEN", Value: "public"}},
			Secrets: []*volleyv1.Secret{{Name: "MODE"}},
		}}
		before := proto.CloneOf(d)
		o := Overrides{
			Settings: d.GetSpec(), Command: []string{"echo", "Ref::who"}, AsOnAWS: asOnAWS,
			Env:     []*volleyv1.EnvVar{{Name: "MODE", Value: "first"}, {Name: "MODE", Value: "Ref::who"}},
			Secrets: []*volleyv1.Secret{{Name: "TOKEN", Value: "private"}},
		}
		got, err := NewJob(d, o)
		want := &volleyv1.JobSpec{
			Command: []string{"echo", "world"}, Origin: &volleyv1.Origin{Definition: "hello:2", Parameters: d.GetParameters()},
			Env:     []*volleyv1.EnvVar{{Name: "KEPT", Value: "world"}, {Name: "MODE", Value: wantValue}},
			Secrets: o.Secrets,
		}
		if diff := cmp.Diff(want, got, protocmp.Transform()); err != nil || diff != "" {
			t.Errorf("AsOnAWS %v: error %v, job (-want +got):\n%s", asOnAWS, err, diff)
		}
		if !proto.Equal(d, before) || o.Command[1] != "Ref::who" || o.Env[1].GetValue() != "Ref::who" {
			t.Errorf("AsOnAWS %v: the arguments have changed: %v, %v", asOnAWS, d, o)
		}
		o.Parameters = map[string]string{"unknown": "1"}
		if _, err := NewJob(d, o); (err == nil) != asOnAWS {
			t.Errorf("AsOnAWS %v: an unknown parameter gives the error %v", asOnAWS, err)
		}
	}
}
