// SPDX-License-Identifier: Apache-2.0

package sharding

import (
	"testing"

	"google.golang.org/protobuf/proto"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

func TestStartSubdir(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ start, input, want string }{
		{"", "../x", ""}, {"/p/jobs", "x", ""}, {"/p/jobs", "../x", "jobs"}, {"/p/jobs/a", "../../x/y", "jobs/a"}, {"/p", "../../x", "p"}, {"/", "../x", ""},
	} {
		spec := &volleyv1.JobSpec{Layout: &volleyv1.ProjectLayout{StartDir: c.start}, Inputs: []*volleyv1.Input{{Path: c.input}, {Path: "y"}}}
		if got := StartSubdir(spec); got != c.want {
			t.Errorf("%s in %s: %q, want %q", c.input, c.start, got, c.want)
		}
	}
}

func TestEscapedNamesSurviveEncoding(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{"M\xfcller": `M\xfcller`, "ü\\x41\xff": `ü\x5cx41\xff`, `a\xfc`: `a\xfc`} {
		in := &volleyv1.Input{Path: name, External: "/" + name}
		EscapeNames(in)
		if _, err := proto.Marshal(in); err != nil || in.GetPath() != want {
			t.Errorf("%q is sent as %q, want %q: %v", name, in.GetPath(), want, err)
		}
		if UnescapeNames(in); in.GetPath() != name || in.GetExternal() != "/"+name {
			t.Errorf("%q comes back as %q and %q", name, in.GetPath(), in.GetExternal())
		}
	}
	in := &volleyv1.Input{Path: `a\x2fb\x`, Escaped: true}
	if UnescapeNames(in); in.GetPath() != `a\x2fb\x` {
		t.Errorf("a checked name became %q", in.GetPath())
	}
}
