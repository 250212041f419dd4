// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"slices"
	"strings"
	"testing"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// versionChanges have the parts of two versions as words NAME=DIGEST.
var versionChanges = []struct{ rule, before, now, want string }{
	{"version-without-parts", "", "", "reuse.version changed"},
	{"parts-not-comparable", "", "f=1", "the function or something that it uses changed"},
	{"parts-not-comparable", "f=1", "", "the function or something that it uses changed"},
	{"changed-parts", "f=1 g=1 old=1", "f=1 g=2 new=1", "g changed"},
	{"changed-parts", "f=1 g=1 h=1", "f=2 g=2 h=2", "f, g and h changed"},
	{"changed-parts", "a=1 b=1 c=1 d=1 e=1", "a=2 b=2 c=2 d=2 e=2", "a, b, c and 2 more changed"},
	{"added-parts", "f=1 old=1", "f=1 rate=1", "rate is new"},
	{"added-parts", "f=1", "f=1 rate=1 size=1", "rate and size are new"},
	{"removed-parts", "f=1 rate=1", "f=1", "rate was removed"},
	{"same-parts", "f=1", "f=1", "the function or something that it uses changed"},
}

func withVersion(j *Job, version, parts string) *Job {
	return withProvenance(j, func(p *volleyv1.Provenance) {
		p.Version = version
		for part := range strings.FieldsSeq(parts) {
			name, digest, _ := strings.Cut(part, "=")
			p.VersionParts = append(p.VersionParts, &volleyv1.VersionPart{Name: name, Digest: digest})
		}
	})
}

func versionRows() (rows []row) {
	for _, c := range versionChanges {
		rows = append(rows, row{c.rule, "-", jobs(withVersion(first(), "1", c.before), withVersion(last(), "2", c.now))})
	}
	return rows
}

func TestReasonNamesTheChangedParts(t *testing.T) {
	t.Parallel()
	for _, c := range versionChanges {
		got := Compare(withVersion(last(), "2", c.now), jobs(withVersion(first(), "1", c.before)))[0].Changes
		if want := []string{c.want + " since job 1"}; !slices.Equal(got, want) {
			t.Errorf("from %q to %q: got %q, want %q", c.before, c.now, got, want)
		}
	}
}

func TestPartsAloneRunNothingAgain(t *testing.T) {
	t.Parallel()
	if v := Compare(withVersion(last(), "1", "f=2"), jobs(withVersion(first(), "1", "f=1")))[0]; !v.Same {
		t.Errorf("got %+v", v)
	}
}
