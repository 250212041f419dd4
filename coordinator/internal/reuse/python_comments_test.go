// SPDX-License-Identifier: Apache-2.0

package reuse

import (
	"github.com/volley-batch/volley/internal/job/reads"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// commenting returns two jobs between which train.py has got other bytes, and whose code has these digests.
func commenting(was, is string, role volleyv1.InputRole, gaps, used uint32) []*Job {
	list := changing("train.py", "1", "2", role, gaps, uses{"train.py": used})
	list[0].Spec.Inputs[1].CodeDigest = []byte(was)
	list[1].Spec.Inputs[1].CodeDigest = []byte(is)
	return list
}

func inImage(list []*Job, command ...string) []*Job {
	for _, j := range list {
		j.Spec.Container = &volleyv1.Container{}
		j.Spec.Command = command
	}
	return list
}

func commentRows() []row {
	const run = reads.Read | reads.Executed
	configured := commenting("a", "a", named, 0, reads.Read)
	for _, j := range configured {
		j.Spec.Space = &volleyv1.Space{Kind: &volleyv1.Space_Sweep{Sweep: &volleyv1.Sweep{ConfigFiles: []*volleyv1.ConfigFile{{Path: "train.py"}}}}}
	}
	return []row{
		{"configuration-of-sweep", "+", configured},
		{"only-comments", "+", commenting("a", "a", named, 0, run)},
		{"only-comments-in-extra-file", "+", commenting("a", "a", extra, 0, run)},
		{"input-always-counts", "-", commenting("a", "b", named, 0, run)},
		{"input-always-counts", "-", commenting("", "", named, 0, run)},
		{"executed-by-python", "+", commenting("a", "a", guessed, reads.OpensUnknown|reads.LookupsUnknown, run)},
		{"python-file-not-opened", "+", commenting("a", "a", guessed, reads.LookupsUnknown, 0)},
		{"python-in-image", "+", inImage(commenting("a", "a", named, reads.LookupsUnknown, reads.Read), "/opt/bin/python3.15", "train.py")},
		{"python-file-as-data", "-", inImage(commenting("a", "a", named, reads.LookupsUnknown, reads.Read), "wc", "train.py")},
		{"python-file-as-data", "-", inImage(commenting("a", "a", named, reads.LookupsUnknown, reads.Read), "python", "-m", "flake8", "train.py")},
		{"python-file-as-data", "-", commenting("a", "a", named, 0, reads.Read)},
		{"python-file-as-data", "-", commenting("a", "a", named, reads.OpensUnknown, 0)},
	}
}
