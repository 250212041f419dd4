// SPDX-License-Identifier: Apache-2.0

package provenance

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/job/inputtree"
	"github.com/volley-batch/volley/internal/job/shellenv"
	"github.com/volley-batch/volley/internal/text/render"
	"github.com/volley-batch/volley/internal/text/shellscript"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// WithDefaultsOf returns a copy of an earlier job that has the defaults of a new one which can change a result, and says
// for users which of them it lacked. What still differs between the two, somebody has edited.
func WithDefaultsOf(earlier, now *volleyv1.JobSpec) (_ *volleyv1.JobSpec, changes []string) {
	out := inputtree.ShallowCopy(earlier)
	out.MultiNode = proto.CloneOf(earlier.GetMultiNode())
	if change := adoptErrexit(out, now); change != "" {
		changes = append(changes, change)
	}
	if names := adoptShell(out, now); len(names) > 0 {
		changes = append(changes, "tasks get "+render.FirstNames(names)+" of your shell")
	}
	if adoptSharedFiles(out, now) {
		changes = append(changes, "the ranks share their files")
	}
	return out, changes
}

// adoptErrexit returns "" if the scripts differ otherwise, or not at all.
func adoptErrexit(earlier, now *volleyv1.JobSpec) (change string) {
	adopt := func(was *string, is string) {
		switch unmarked := shellscript.WithoutChecksMark(is); *was {
		case is:
			return
		case unmarked:
			change = "the script stops at a failed command before a pipe or &&, or in the background"
		case strings.Replace(unmarked, shellscript.Errexit, "", 1):
			change = "the script stops at a failed command"
		default:
			return
		}
		*was = is
	}
	adopt(&earlier.Run, now.GetRun())
	if groups := now.GetMultiNode().GetGroups(); len(groups) == len(earlier.GetMultiNode().GetGroups()) {
		for i, group := range earlier.GetMultiNode().GetGroups() {
			adopt(&group.Run, groups[i].GetRun())
		}
	}
	return change
}

func adoptShell(earlier, now *volleyv1.JobSpec) (names []string) {
	isDigest := func(v *volleyv1.EnvVar) bool { return shellenv.IsDigest(v.GetName()) }
	hadShell := shellenv.IsGivenTo(earlier) || slices.ContainsFunc(earlier.GetEnv(), isDigest)
	gainsFunctions := countsFunctions(now) && !countsFunctions(earlier) // stored jobs of 0.6.0 count none
	if hadShell && !gainsFunctions {
		return nil
	}
	counted := shellenv.ListCounted(earlier)
	earlier.Env = slices.Clone(earlier.GetEnv())
	for _, v := range now.GetEnv() {
		if isDigest(v) && !slices.Contains(counted, shellenv.NameForUsers(v.GetName())) {
			earlier.Env = append(earlier.Env, v)
			names = append(names, shellenv.NameForUsers(v.GetName()))
		}
	}
	return names
}

func countsFunctions(spec *volleyv1.JobSpec) bool {
	return slices.ContainsFunc(shellenv.ListCounted(spec), func(name string) bool { return shellenv.FunctionName(name) != "" })
}

func adoptSharedFiles(earlier, now *volleyv1.JobSpec) (isChanged bool) {
	ranks := earlier.GetMultiNode()
	if ranks == nil || ranks.GetShareFiles() || !now.GetMultiNode().GetAutoShareFiles() {
		return false
	}
	isChanged = !sharding.RanksForReuse(earlier, now).GetShareFiles() // else they have no files to share
	ranks.ShareFiles = true
	return isChanged
}
