// SPDX-License-Identifier: Apache-2.0

package coordinator

import (
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// TestDefinitionsOfColleagues checks who gets which revision and its files, and who may change it.
func TestDefinitionsOfColleagues(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	of := func(c *colleague) volleyv1.DefinitionServiceClient {
		return volleyv1.NewDefinitionServiceClient(c.conn)
	}
	idOf := func(d *volleyv1.Definition) string { return fmt.Sprint(d.GetName(), ":", d.GetRevision()) }
	register := func(c *colleague, spec *volleyv1.JobSpec) (string, error) {
		r, err := of(c).RegisterDefinition(limit(t), &volleyv1.RegisterDefinitionRequest{Definition: &volleyv1.Definition{Name: "tool", Spec: spec, User: "oli", ByOperator: true}})
		return idOf(r.GetDefinition()), err
	}
	content := []byte("the program of a definition")
	spec := stuck("tool")
	spec.Inputs = []*volleyv1.Input{{Path: "tool", Digest: digestOf(content), Size: int64(len(content))}}
	l.owner.upload(content)
	_, err := register(l.stranger, spec)
	wantRefusal(t, err, codes.FailedPrecondition, "was not stored")
	_, err = register(l.viewer, stuck("tool"))
	wantRefusal(t, err, codes.PermissionDenied, "submitter")
	for _, c := range []*colleague{l.owner, l.stranger} { // the first opens the file to the second
		if _, err := register(c, spec); err != nil {
			t.Fatal(err)
		}
	}
	for c, want := range map[*colleague]string{l.owner: "tool:1", l.leader: "tool:1", l.stranger: "tool:2", l.viewer: "tool:2"} {
		if r, err := of(c).GetDefinition(limit(t), &volleyv1.GetDefinitionRequest{Definition: "tool"}); idOf(r.GetDefinition()) != want {
			t.Errorf("to %s the name means %v, %v; want %s", c, r, err, want)
		}
	}
	for _, c := range l.everybody() {
		id, err := register(l.owner, stuck("tool"))
		if err != nil {
			t.Fatal(err)
		}
		changeTags := func(kind volleyv1.ResourceKind, name string) error {
			_, err := volleyv1.NewTagServiceClient(c.conn).ChangeTags(limit(t), &volleyv1.ChangeTagsRequest{Kind: kind, Name: name, Add: []*volleyv1.Tag{{Key: "k"}}})
			return err
		}
		_, err = of(c).DeregisterDefinition(limit(t), &volleyv1.DeregisterDefinitionRequest{Definition: id})
		tagError, queueError := changeTags(volleyv1.ResourceKind_RESOURCE_KIND_DEFINITION, id), changeTags(volleyv1.ResourceKind_RESOURCE_KIND_QUEUE, "default")
		if c.mayChange != (err == nil) || c.mayChange != (tagError == nil) || (c == l.operator) != (queueError == nil) {
			t.Errorf("%s: deregister: %v; tag it: %v; tag a queue: %v", c, err, tagError, queueError)
		}
	}

	// Another leader has the file, for a user who has never had it.
	old := l.guarded.leader()
	every(t, "another leader", func() bool {
		if l.guarded.leader() != old {
			return true
		}
		_, _ = volleyv1.NewCoordinatorServiceClient(l.operator.conn).TransferLeadership(limit(t), &volleyv1.TransferLeadershipRequest{}) // tried again
		return false
	})
	l.member.submit(spec)
}
