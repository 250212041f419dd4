// SPDX-License-Identifier: Apache-2.0

package wire_test

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"

	"github.com/volley-batch/volley/internal/cluster/wire"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const bad = "M\xfcller"

func broken() *volleyv1.JobSpec {
	return &volleyv1.JobSpec{
		Name: "sweep", Command: []string{"a", bad, "b"}, Workdir: bad,
		Labels: []*volleyv1.Label{{Key: bad, Value: "1"}}, Inputs: []*volleyv1.Input{{Path: "x"}, {Path: bad}},
	}
}

func TestGuard(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	g := wire.NewGuard(slog.New(slog.NewTextHandler(&log, nil)))
	want := []string{"command", "inputs.path", "labels.key", "workdir"}
	spec := broken()
	got := wire.InvalidFields(spec)
	slices.Sort(got)
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("fields (-want +got):\n%s", d)
	}
	mended := strings.ToValidUTF8(bad, "\uFFFD")
	for kind, encode := range map[string]func() ([]byte, error){
		"append": func() ([]byte, error) { return g.Append(nil, spec) },
		"codec": func() ([]byte, error) {
			b, err := g.Codec().Marshal(spec)
			return b.Materialize(), err
		},
	} {
		b, err := encode()
		if err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
		var back volleyv1.JobSpec
		if err := proto.Unmarshal(b, &back); err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
		if back.Workdir != mended || back.Command[1] != mended || back.Labels[0].Key != mended || back.Inputs[1].Path != mended || back.Name != "sweep" || back.Command[2] != "b" {
			t.Errorf("%s: %v", kind, &back)
		}
	}
	if spec.Workdir != bad {
		t.Error("the message of the caller was changed")
	}
	if n := strings.Count(log.String(), "\n"); n != len(want) {
		t.Errorf("%d lines for %d fields:\n%s", n, len(want), &log)
	}
	well := &volleyv1.JobSpec{Name: "Müller"}
	b, err := g.Append(nil, well)
	if err != nil {
		t.Fatal(err)
	}
	var back volleyv1.JobSpec
	if err := proto.Unmarshal(b, &back); err != nil || cmp.Diff(well, &back, protocmp.Transform()) != "" {
		t.Errorf("%v became %v (%v)", well, &back, err)
	}
}
