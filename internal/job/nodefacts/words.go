// SPDX-License-Identifier: Apache-2.0

package nodefacts

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// Describe returns the object of "the node had …".
func Describe(f *volleyv1.NodeFact) string {
	switch f.GetKind() {
	case Setup:
		return "the setup `" + cmp.Or(f.GetText(), f.GetValue()) + "`"
	case Python:
		return fmt.Sprintf("Python %s (%s)", f.GetText(), cmp.Or(f.GetName(), "of the job"))
	case Module:
		return cmp.Or(f.GetText(), "no module "+f.GetName())
	case Path:
		return cmp.Or(f.GetText(), "no files") + " at " + f.GetName()
	default:
		return "more than a job can record"
	}
}

// NameNodes returns the subject of that sentence.
func NameNodes(f *volleyv1.NodeFact) string {
	return cmp.Or(strings.Join(f.GetNodes(), ", "), "a node")
}

// Warnings tells where the nodes of a job had other data or packages than its submitter: once for each kind.
// What only the nodes have is no surprise.
func Warnings(spec *volleyv1.JobSpec, facts []*volleyv1.NodeFact) (warnings []*volleyv1.Finding) {
	p := spec.GetProvenance()
	var paths, folders, packages []string
	shared := FindSharedFolders(spec)
	for _, f := range facts {
		if pin := findOtherPin(spec.GetEnvironment(), f); pin != "" {
			packages = append(packages, fmt.Sprintf("%s had %s, and %s has %s", NameNodes(f), Describe(f), spec.GetEnvironment().GetSource(), pin))
			continue
		}
		own := FindCounterpart(p.GetNodeCheck().GetSubmitter(), f)
		if !f.GetDiffers() || own.GetValue() == "" || HoldsOn(p.GetNodeCheck().GetSubmitter(), f, 0) {
			continue
		}
		text := fmt.Sprintf("%s had %s, the submitter %s", NameNodes(f), Describe(f), own.GetText())
		if own.GetText() == f.GetText() {
			text = fmt.Sprintf("%s had %s, which differ from the submitter's", NameNodes(f), Describe(f))
		}
		switch {
		case f.GetKind() != Path:
			packages = append(packages, text)
		case f.GetValue() == own.GetValue(): // only the times differ, as they do for a download on each machine
		case shared[f.GetName()] != nil:
			folders = append(folders, text)
		case f.GetValue() == "": // the program may make it or do without, and fails by itself if it needs it
		case f.GetChangedAt() <= p.GetWatchedAt(): // else a task may have written to a shared folder
			paths = append(paths, text)
		}
	}
	add := func(list []string, kind *finding.Kind) {
		const most = 3
		if len(list) > most {
			list = append(slices.Clip(list[:most]), fmt.Sprintf("and %d more", len(list)-most))
		}
		if len(list) > 0 {
			warnings = append(warnings, kind.New("", strings.Join(list, "; ")))
		}
	}
	add(paths, finding.NodeDataDiffers)
	add(folders, finding.SharedFolderDiffers)
	add(packages, finding.NodePackagesDiffer)
	return warnings
}

// findOtherPin returns the requirement in a job's file of packages that pins a module to another version, or "".
func findOtherPin(env *volleyv1.Environment, f *volleyv1.NodeFact) string {
	if f.GetKind() != Module || env.GetRecipe().GetPlatform() != "" {
		return ""
	}
	name, version, _ := strings.Cut(f.GetText(), " ")
	version, _, _ = strings.Cut(version, "+")
	for _, line := range env.GetRecipe().GetPackages().GetRequirements() {
		pinned, want, _ := strings.Cut(strings.ReplaceAll(line, "-", "_"), "==")
		isPlain := want != "" && strings.Trim(want, "0123456789.") == "" // no marker or wildcard
		if isPlain && strings.EqualFold(pinned, name) && !slices.Contains([]string{want, want + ".0", strings.TrimSuffix(want, ".0")}, version) {
			return line
		}
	}
	return ""
}
