// SPDX-License-Identifier: Apache-2.0

package api

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/coordinator/engine"
	"github.com/volley-batch/volley/coordinator/state"
	"github.com/volley-batch/volley/internal/cluster/secret"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func newAwsCluster(t *testing.T) (*cluster, *awsService, *secret.Keeper) {
	t.Helper()
	c, keeper := newCluster(t, engine.Options{}), secret.WithKey(bytes.Repeat([]byte{1}, secret.KeySize))
	return c, newAwsService(Config{Engine: c.engine, Secrets: keeper}, c.api.Aws), keeper
}

func TestAwsSettingsKeepWhatIsNotChanged(t *testing.T) {
	t.Parallel()
	c, s, keeper := newAwsCluster(t)
	put := func(settings *volleyv1.AwsSettings, fields ...string) error {
		_, err := s.PutAwsSettings(t.Context(), &volleyv1.PutAwsSettingsRequest{Settings: settings, UpdateFields: fields})
		return err
	}
	for _, err := range []error{
		put(&volleyv1.AwsSettings{MaxAttempts: 20, TaskSecrets: []*volleyv1.Secret{{Name: "A", Value: "a"}}}),
		put(&volleyv1.AwsSettings{TaskSecrets: []*volleyv1.Secret{{Name: "A"}, {Name: "B", Value: "b"}}}, "task_secrets"),
		put(&volleyv1.AwsSettings{HostImage: "bare", MaxAttempts: 1}, "host_image"),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	env := func(names ...string) (list []*volleyv1.EnvVar) {
		for _, name := range names {
			list = append(list, &volleyv1.EnvVar{Name: name, Value: strings.Repeat("x", maxAwsSettingsBytes/2)})
		}
		return list
	}
	for text, settings := range map[string]*volleyv1.AwsSettings{
		"want 12 digits":            {Account: "1"},
		"host_image":                {HostImage: "a b"},
		"max_ids_per_call 1001":     {MaxIdsPerCall: 1001},
		"task_env[0] VOLLEY_INDEX":  {TaskEnv: env("VOLLEY_INDEX")},
		"is there twice":            {TaskEnv: env("C", "C")},
		"bytes, at most":            {TaskEnv: env("C", "D")},
		"C is in secrets already":   {TaskSecrets: []*volleyv1.Secret{{Name: "C", Value: "c"}, {Name: "/C", Value: "c"}}},
		"had none before":           {TaskSecrets: []*volleyv1.Secret{{Name: "C"}}},
		"sealed is set by the coor": {TaskSecrets: []*volleyv1.Secret{{Name: "C", Sealed: []byte{1}}}},
	} {
		wantStatus(t, put(settings), codes.InvalidArgument, text)
	}
	wantStatus(t, put(&volleyv1.AwsSettings{TaskEnv: env("A")}, "task_env"), codes.InvalidArgument, "A is in task_env and in task_secrets")
	wantStatus(t, put(nil, "colour"), codes.InvalidArgument, "update_fields")

	want := &volleyv1.AwsSettings{
		Account: "123456789012", HostImage: "bare", MaxArraySize: 10_000, MaxIdsPerCall: 100, MaxAttempts: 20, MaxDependencies: 20,
		TaskSecrets: []*volleyv1.Secret{{Name: "A"}, {Name: "B"}},
	}
	if r, err := s.GetAwsSettings(t.Context(), nil); err != nil || !proto.Equal(r.GetSettings(), want) {
		t.Errorf("got %v, %v; want %v", r, err, want)
	}
	var stored []*volleyv1.Secret
	if err := c.engine.View(t.Context(), func(st *state.State) { stored = st.Aws().Settings().GetTaskSecrets() }); err != nil {
		t.Fatal(err)
	}
	for _, v := range stored {
		if value, err := keeper.Open(v.GetName(), v.GetSealed()); err != nil || value != strings.ToLower(v.GetName()) {
			t.Errorf("the secret %s is %q, %v", v.GetName(), value, err)
		}
	}
}

func TestAwsKeysAndSettingsCostOneViewForEachChange(t *testing.T) {
	t.Parallel()
	c, s, _ := newAwsCluster(t)
	for range 3 {
		made, err := s.CreateAwsKey(t.Context(), &volleyv1.CreateAwsKeyRequest{Key: &volleyv1.AwsKey{User: "ann", Role: "viewer"}})
		if err != nil {
			t.Fatal(err)
		}
		before := c.engine.views.Load()
		for range 100 {
			if k, err := c.api.Aws.Key(t.Context(), made.GetKey().GetId()); err != nil || k == nil {
				t.Fatalf("the new key is %v, %v", k, err)
			}
			if k, err := c.api.Aws.Key(t.Context(), "unknown"); err != nil || k != nil {
				t.Fatalf("an unknown key is %v, %v", k, err)
			}
			if _, err := s.GetAwsSettings(t.Context(), nil); err != nil {
				t.Fatal(err)
			}
		}
		if n := c.engine.views.Load() - before; n != 1 {
			t.Errorf("%d views, want 1", n)
		}
	}
}

func TestAwsRecords(t *testing.T) {
	t.Parallel()
	_, s, _ := newAwsCluster(t)
	const kind = volleyv1.ResourceKind_RESOURCE_KIND_STACK
	put := func(mode volleyv1.PutMode, name, json string, tags ...*volleyv1.Tag) error {
		_, err := s.PutAwsRecord(t.Context(), &volleyv1.PutAwsRecordRequest{Mode: mode, Record: &volleyv1.AwsRecord{Kind: kind, Name: name, Json: json, Tags: tags}})
		return err
	}
	remove := func(name string) error {
		_, err := s.DeleteAwsRecord(t.Context(), &volleyv1.DeleteAwsRecordRequest{Kind: kind, Name: name})
		return err
	}
	create, update, tag := volleyv1.PutMode_PUT_MODE_CREATE, volleyv1.PutMode_PUT_MODE_UPDATE, &volleyv1.Tag{Key: "k"}
	for _, err := range []error{put(create, "b", "1", tag), put(0, "a", "1"), put(0, "c", "1"), put(update, "b", "2"), remove("c")} {
		if err != nil {
			t.Fatal(err)
		}
	}
	wantStatus(t, put(create, "b", "3"), codes.AlreadyExists, `stack "b"`)
	wantStatus(t, put(update, "c", "3"), codes.NotFound, `stack "c"`)
	wantStatus(t, remove("c"), codes.NotFound, `stack "c"`)
	wantStatus(t, put(0, "a b", "3"), codes.InvalidArgument, "record.name")
	wantStatus(t, put(0, "a", "{"), codes.InvalidArgument, "not JSON")
	wantStatus(t, put(0, "a", strings.Repeat("1", maxAwsRecordBytes+1)), codes.InvalidArgument, "at most")
	wantStatus(t, put(0, "a", "3", tag, tag), codes.InvalidArgument, "record.tags")
	_, err := s.ListAwsRecords(t.Context(), &volleyv1.ListAwsRecordsRequest{})
	wantStatus(t, err, codes.InvalidArgument, "kind")

	a, b := &volleyv1.AwsRecord{Kind: kind, Name: "a", Json: "1"}, &volleyv1.AwsRecord{Kind: kind, Name: "b", Json: "2", Tags: []*volleyv1.Tag{tag}}
	for name, want := range map[string][]*volleyv1.AwsRecord{"": {a, b}, "b": {b}, "c": nil} {
		got, err := s.ListAwsRecords(t.Context(), &volleyv1.ListAwsRecordsRequest{Kind: kind, Name: name})
		if err != nil || !proto.Equal(got, &volleyv1.ListAwsRecordsResponse{Records: want}) {
			t.Errorf("name %q: got %v, %v", name, got, err)
		}
	}
}
