// SPDX-License-Identifier: Apache-2.0

package api

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/aws/awsid"
	"github.com/volley-batch/volley/internal/job/definition"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

func (c *cluster) registerDefinition(d *volleyv1.Definition) error {
	_, err := volleyv1.NewDefinitionServiceClient(c.Conn).RegisterDefinition(c.Ctx, &volleyv1.RegisterDefinitionRequest{Definition: d})
	return err
}

func (c *cluster) deregisterDefinition(id string) error {
	_, err := volleyv1.NewDefinitionServiceClient(c.Conn).DeregisterDefinition(c.Ctx, &volleyv1.DeregisterDefinitionRequest{Definition: id})
	return err
}

func TestDefinitionsAreValidated(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	for text, want := range map[string]string{
		`name: "d" spec {run: "echo $((Ref::n + 1))"} parameters {key: "n" value: "2"}`: "",
		`name: "d" spec {container {image {name: "python:3"}}}`:                         "",
		`name: "d" spec {run: "true" secrets {name: "KEY"}}`:                            "",
		`name: "d:1" spec {run: "true"}`:                                                `name "d:1"`,
		`name: "d"`:                                                                     "spec is missing",
		`name: "d" spec {}`:                                                             "exactly one of command and run",
		`name: "d" spec {run: "echo {nothing}"}`:                                        "{nothing}",
		`name: "d" spec {run: "echo $Ref::a"}`:                                          "after $",
		`name: "d" spec {container {}}`:                                                 "container.image.name",
		`name: "d" spec {run: "true" secrets {name: "KEY" value: "v"}}`:                 "only names",
		`name: "d" spec {run: "true" secrets {name: "KEY" sealed: "v"}}`:                "sealed",
		`name: "d" spec {run: "true"} pass_env: "A=b"`:                                  "pass_env[0]",
		`name: "d" spec {run: "true"} tags {}`:                                          "tags: the key",
		`name: "d" spec {run: "true"} parameters {key: "a"} parameters {key: "a"}`:      "twice",
		`name: "d" spec {run: "true"} parameters {key: "a" value: "\0"}`:                "NUL",
	} {
		d := &volleyv1.Definition{}
		if err := prototext.Unmarshal([]byte(text), d); err != nil {
			t.Fatal(err)
		}
		if want == "" {
			wantStatus(t, c.registerDefinition(d), codes.OK)
		} else {
			wantStatus(t, c.registerDefinition(d), codes.InvalidArgument, want)
		}
	}
	wantStatus(t, c.deregisterDefinition("d"), codes.InvalidArgument, "NAME:REVISION")
	wantStatus(t, c.deregisterDefinition("d:9"), codes.NotFound, "d:9")
}

func TestListDefinitions(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	for name := range strings.FieldsSeq("b a ab a a b") {
		wantStatus(t, c.registerDefinition(&volleyv1.Definition{Name: name, Spec: &volleyv1.JobSpec{Run: "true"}}), codes.OK)
	}
	wantStatus(t, c.deregisterDefinition("a:3"), codes.OK)
	wantStatus(t, c.deregisterDefinition("ab:1"), codes.OK)
	definitions := volleyv1.NewDefinitionServiceClient(c.Conn)
	for want, req := range map[string]*volleyv1.ListDefinitionsRequest{
		"a:1 a:2 a:3 ab:1 b:1 b:2": {},
		"a:3 a:2 a:1 ab:1 b:2 b:1": {NewestFirst: true},
		"a:2 a:1 b:2 b:1":          {NewestFirst: true, Active: new(true)},
		"a:3 ab:1":                 {Active: new(false)},
		"a:1 a:2 a:3":              {Name: "a"},
		"":                         {Name: "ab", NewestFirst: true, Active: new(true)},
	} {
		for _, req.PageSize = range []int32{1, 2, 0} {
			var ids []string
			for more := true; more; more = req.GetPageToken() != "" {
				r, err := definitions.ListDefinitions(c.Ctx, req)
				wantStatus(t, err, codes.OK)
				for _, d := range r.GetDefinitions() {
					ids = append(ids, definition.ID(d))
				}
				req.PageToken = r.GetNextPageToken()
			}
			if got := strings.Join(ids, " "); got != want {
				t.Errorf("%v: %s, want %s", req, got, want)
			}
		}
	}
	_, err := definitions.ListDefinitions(c.Ctx, &volleyv1.ListDefinitionsRequest{PageToken: "YTox"})
	wantStatus(t, err, codes.InvalidArgument, "page_token")
	for id, want := range map[string]string{"a": "a:2", "a:3": "a:3", "ab": "no active revision", "c": "there is no definition", "a:0": "a number from 1"} {
		r, err := definitions.GetDefinition(c.Ctx, &volleyv1.GetDefinitionRequest{Definition: id})
		if err == nil && definition.ID(r.GetDefinition()) != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, %v; want %s", id, r, err, want)
		}
	}
}

func TestActiveDefinitionsKeepTheirFiles(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	img, layer := imageOfLayer("app:1", "layer")
	_, file := imageOfLayer("", "file")
	d := &volleyv1.Definition{Name: "d", Spec: &volleyv1.JobSpec{Run: "true", Container: &volleyv1.Container{Image: img}, Inputs: []*volleyv1.Input{{Path: "f", Digest: file}}}}
	wantKept := func(want bool) {
		t.Helper()
		if named, err := c.api.Blobs.Referenced(c.Ctx); err != nil || named[string(layer)] != want || named[string(file)] != want {
			t.Errorf("%d blobs are kept (%v)", len(named), err)
		}
	}
	wantStatus(t, c.put(file, []byte("file")), codes.OK)
	wantStatus(t, c.registerDefinition(d), codes.FailedPrecondition, "was not stored")
	wantStatus(t, c.put(layer, []byte("layer")), codes.OK)
	wantStatus(t, c.registerDefinition(d), codes.OK)
	c.Restart()
	wantKept(true)

	// The coordinator looks up an image that a definition has left open.
	_, err := volleyv1.NewImageServiceClient(c.Conn).LoadImage(c.Ctx, &volleyv1.LoadImageRequest{Image: img})
	wantStatus(t, err, codes.OK)
	spec := &volleyv1.JobSpec{Name: "j", Run: "true", Origin: &volleyv1.Origin{Definition: "d:1"}, Container: &volleyv1.Container{Image: &volleyv1.Image{Name: "app:1"}}}
	_, err = volleyv1.NewJobServiceClient(c.Conn).PlanJob(c.Ctx, &volleyv1.PlanJobRequest{Spec: spec})
	wantStatus(t, err, codes.OK)
	_, err = volleyv1.NewImageServiceClient(c.Conn).RemoveImage(c.Ctx, &volleyv1.RemoveImageRequest{Image: "app:1"})
	wantStatus(t, err, codes.OK)

	wantKept(true)
	wantStatus(t, c.deregisterDefinition("d:1"), codes.OK)
	wantKept(false)
}

func TestTagsAndDefinitionOfJob(t *testing.T) {
	t.Parallel()
	c := newCluster(t, engine.Options{})
	spec := &volleyv1.JobSpec{Name: "j", Run: "true", Origin: &volleyv1.Origin{Definition: "d:2", Parameters: []*volleyv1.Label{{Key: "p"}}}, Tags: []*volleyv1.Tag{{Key: "b"}, {Key: "a"}}}
	if sharding.JobIdentity(spec) != sharding.JobIdentity(&volleyv1.JobSpec{Run: "true"}) {
		t.Error("they are part of the identity")
	}
	var uuid string
	id := c.submit(spec)
	c.View(func(st *state.State) { uuid = awsid.JobID(awsid.JobPrefix(st.ClusterID()), id) })
	if j := c.describe(uuid).GetJob(); j.GetDefinition() != "d:2" || len(j.GetTags()) != 2 || j.GetTags()[0].GetKey() != "a" {
		t.Errorf("the job is %v", j)
	}
	change := func(name string, remove ...string) (*volleyv1.ChangeTagsResponse, error) {
		return volleyv1.NewTagServiceClient(c.Conn).ChangeTags(c.Ctx, &volleyv1.ChangeTagsRequest{Kind: volleyv1.ResourceKind_RESOURCE_KIND_JOB, Name: name, RemoveKeys: remove})
	}
	for range 2 {
		if r, err := change(uuid, "a"); err != nil || len(r.GetTags()) != 1 {
			t.Errorf("after the change: %v, %v", r, err)
		}
	}
	c.Restart()
	if tags := c.describe(id).GetJob().GetTags(); len(tags) != 1 || tags[0].GetKey() != "b" {
		t.Errorf("after a restart: %v", tags)
	}
	_, err := change(uuid + ":0")
	wantStatus(t, err, codes.InvalidArgument, "names one task")
	_, err = change(awsid.JobID(awsid.JobPrefix("another cluster"), id))
	wantStatus(t, err, codes.NotFound)
	_, err = change(id, "")
	wantStatus(t, err, codes.InvalidArgument, "1 to 128")
	for want, bad := range map[string]*volleyv1.JobSpec{
		"NAME:REVISION": {Origin: &volleyv1.Origin{Definition: "d"}}, "tags: ": {Tags: []*volleyv1.Tag{{}}}, "parameters: ": {Origin: &volleyv1.Origin{Parameters: []*volleyv1.Label{{}}}},
	} {
		bad.Name, bad.Run = "j", "true"
		_, err := volleyv1.NewJobServiceClient(c.Conn).SubmitJob(c.Ctx, &volleyv1.SubmitJobRequest{Spec: bad})
		wantStatus(t, err, codes.InvalidArgument, want)
	}
}
