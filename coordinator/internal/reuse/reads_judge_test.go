// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"strings"
	"testing"

	"github.com/volley-batch/volley/internal/job/reads"
	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	named      = volleyv1.InputRole_INPUT_ROLE_UNSPECIFIED
	guessed    = volleyv1.InputRole_INPUT_ROLE_GUESSED
	incidental = volleyv1.InputRole_INPUT_ROLE_INCIDENTAL
	extra      = volleyv1.InputRole_INPUT_ROLE_EXTRA
)

type uses = map[string]uint32

// tracked is a job with conf/used.yaml and, unless content is empty, one more input.
func tracked(name, content string, role volleyv1.InputRole, gaps uint32, used uses) *Job {
	j, record := ran(1, 100), &volleyv1.Reads{Gaps: gaps}
	for name, flags := range used {
		record.Paths = append(record.Paths, &volleyv1.PathUse{Path: name, Uses: flags})
	}
	j.Reads, j.Spec.Provenance.Tracking = []*volleyv1.Reads{nil, record}, &volleyv1.ReadTracking{}
	j.Spec.Inputs = []*volleyv1.Input{{Path: "conf/used.yaml", Digest: []byte("0")}}
	if content != "" {
		j.Spec.Inputs = append(j.Spec.Inputs, &volleyv1.Input{Path: name, Digest: []byte(content), Size: 1, Role: role})
	}
	return j
}

func TestInputsCountByTheirUse(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		file string
		role volleyv1.InputRole
		gaps uint32
		used uses
		// counts has e if an edit runs tasks again, a if adding the file does, and r if removing it does.
		counts string
	}{
		{"README.md", extra, reads.LookupsUnknown, nil, ""},
		{"README.md", extra, reads.OpensUnknown, nil, ""},
		{"prompt.md", extra, reads.OpensUnknown, nil, "er"},
		{"README.md", incidental, 0, nil, ""},
		{"README.md", incidental, reads.LookupsUnknown, uses{".": reads.Searched}, "ar"},
		{"README.md", named, 0, nil, "ear"},
		{"main.c", incidental, reads.LookupsUnknown, uses{".": reads.Listed}, "ear"},
		{"main.c", incidental, reads.LookupsUnknown, uses{".": reads.Searched}, "ear"},
		{"conf/b.yaml", guessed, 0, uses{"conf": reads.Read}, ""},
		{"conf/b.yaml", guessed, reads.LookupsUnknown, nil, "ear"},
		{"conf/b.yaml", guessed, reads.OpensUnknown, nil, "ear"},
		{"conf/b.yaml", extra, 0, uses{"conf/b.yaml": reads.Read}, "ear"},
		{"conf/b.yaml", extra, 0, uses{"conf": reads.Crowded}, "ear"},
		{"conf/local/b.yaml", extra, 0, uses{"conf": reads.Listed}, "ar"},
		{"conf/local/b.yaml", extra, 0, uses{"conf/local": reads.Missed}, "ar"},
		{"conf/2026/b.csv", extra, 0, uses{"conf/*.csv": reads.Listed}, "ar"},
		{"Fast/__init__.py", extra, 0, uses{"fast": reads.Module}, "ar"},
		{"mask.png", guessed, 0, nil, "ar"},
	} {
		for change, contents := range map[string][2]string{"e": {"1", "2"}, "a": {"", "1"}, "r": {"1", ""}} {
			was, now := tracked(tt.file, contents[0], tt.role, tt.gaps, tt.used), tracked(tt.file, contents[1], tt.role, 0, nil)
			v := Compare(now, []*Job{was})[0]
			if v.Same == strings.Contains(tt.counts, change) {
				t.Errorf("%+v, change %s: %+v", tt, change, v)
			}
		}
	}
}

func TestRunningJobMayYetReadAnExtraFile(t *testing.T) {
	t.Parallel()
	was := tracked("plugin.py", "1", extra, 0, nil)
	was.Stopped, was.IsLive = Never, true
	v := Compare(tracked("plugin.py", "2", extra, 0, nil), []*Job{was})[0]
	if !v.Same || !v.MayYetDiffer {
		t.Errorf("%+v", v)
	}
}

func TestResultsFromBeforeTracking(t *testing.T) {
	t.Parallel()
	old, next := tracked("", "", extra, 0, nil), tracked("README.md", "1", extra, 0, nil)
	old.Reads = nil
	verdicts := Compare(next, []*Job{old})
	inherited := InheritReads(next, []*Job{old}, verdicts)
	if !verdicts[0].Same || reads.FindUse(inherited, "conf/used.yaml") == nil || inherited.GetGaps() != reads.LookupsUnknown {
		t.Errorf("%+v, inherited %v", verdicts, inherited)
	}
}

func TestPathsUsedInPlace(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		uses            uint32
		stamp           uint64
		changedAt       int64
		isRemote, stays bool
	}{
		{reads.Read, 7, 1, false, true},
		{reads.Read, 8, 1, false, false},
		{reads.Read, reads.NoFile, 0, false, false},
		{reads.Read | reads.Written, 8, 150, false, true},
		{reads.Doubtful, 8, 150, false, true},
		{reads.Read, 8, 1, true, true},
		{reads.Read, reads.NoFile, 0, true, true},
		{reads.Read, 8, 150, true, false},
	} {
		was, now := tracked("", "", extra, 0, uses{"/data/a": tt.uses}), tracked("", "", extra, 0, nil)
		was.Reads[1].Paths[0].Stamp = 7
		now.Spec.Provenance.Tracking = &volleyv1.ReadTracking{Remote: tt.isRemote, States: []*volleyv1.PathState{{Path: "/data/a", Stamp: tt.stamp, ChangedAt: tt.changedAt * second}}}
		v := Compare(now, []*Job{was})[0]
		if v.Same != tt.stays || finding.InputInDoubt.IsIn(v.Warnings) != (tt.uses == reads.Doubtful) {
			t.Errorf("%+v: %+v", tt, v)
		}
	}
}
