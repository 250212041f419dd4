// SPDX-License-Identifier: Apache-2.0

package source

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"github.com/volley-batch/volley/internal/job/provenance"
	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// maxDiffBytes is the size of the largest file whose lines are compared.
const maxDiffBytes = 1 << 20

// functionSource has the code of a Python function, and the variables that it uses, as text.
const functionSource = ".volley-function/volley_function_uses.py"

// Difference is a package or a file that two jobs have in different states. An empty value means that a job lacks it.
type Difference struct {
	// Name is such as "package numpy" or "file train.py".
	Name   string
	Values [2]string
	IsFile bool
	// Diff is a unified diff; empty: it is no text, or its content is not known.
	Diff string
}

// comparedFile is a file or folder of a job.
type comparedFile struct {
	identity string
	// summary describes it for users.
	summary string
	// text is nil unless its lines can be compared.
	text *content
	// counts is false for an extra file, which no task may have read.
	counts bool
}

// Compare returns how two jobs differ in packages, and then in files, those that count for results first. Only the first
// maxDiffs files are read. labels name the jobs in diffs.
func Compare(ctx context.Context, store Store, specs [2]*volleyv1.JobSpec, labels [2]string, maxDiffs int) ([]Difference, error) {
	list := comparePackages(specs)
	files := [2]map[string]comparedFile{listComparedFiles(specs[0]), listComparedFiles(specs[1])}
	names := slices.DeleteFunc(keysOfBoth(files), func(name string) bool { return files[0][name].identity == files[1][name].identity })
	rank := func(name string) int {
		if files[0][name].counts || files[1][name].counts {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(names, func(a, b string) int { return rank(a) - rank(b) })
	for i, name := range names {
		pair := [2]comparedFile{files[0][name], files[1][name]}
		d := Difference{Name: "file " + name, Values: [2]string{pair[0].summary, pair[1].summary}, IsFile: true}
		if name == functionSource {
			d.Name = "function"
			name = "function"
		}
		if i < maxDiffs {
			d.Diff = diffFiles(ctx, store, pair, [2]string{path.Join(labels[0], name), path.Join(labels[1], name)})
		}
		if d.Values[0] == d.Values[1] {
			d.Values[1] += ", other content"
		}
		list = append(list, d)
	}
	return list, ctx.Err()
}

func keysOfBoth[V any](pair [2]map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(pair[0])), maps.Keys(pair[1]))
	slices.Sort(keys)
	return slices.Compact(keys)
}

func comparePackages(specs [2]*volleyv1.JobSpec) (list []Difference) {
	versions := [2]map[string]string{packageVersions(specs[0]), packageVersions(specs[1])}
	if environmentOf(specs[0]) == nil || environmentOf(specs[1]) == nil { // one of them knows less, which is no difference
		for i, spec := range specs {
			versions[i] = packageVersions(&volleyv1.JobSpec{Provenance: spec.GetProvenance()})
		}
	}
	code := [2]map[string]string{packageCode(specs[0]), packageCode(specs[1])}
	for _, name := range keysOfBoth(versions) {
		d := Difference{Name: "package " + name, Values: [2]string{versions[0][name], versions[1][name]}}
		if name == pythonName {
			d.Name = name
		}
		hasOtherCode := code[0][name] != "" && code[1][name] != "" && code[0][name] != code[1][name]
		if d.Values[0] == d.Values[1] && hasOtherCode {
			d.Values[1] += ", installed anew or edited"
		}
		if d.Values[0] != d.Values[1] {
			list = append(list, d)
		}
	}
	return list
}

// packageCode returns the digests of the code of packages, where a job knows them.
func packageCode(spec *volleyv1.JobSpec) map[string]string {
	digests := map[string]string{}
	for _, p := range spec.GetProvenance().GetTracking().GetPackages() {
		digests[normalizeName(p.GetName())] = string(p.GetCodeDigest())
	}
	return digests
}

func listComparedFiles(spec *volleyv1.JobSpec) map[string]comparedFile {
	list := map[string]comparedFile{}
	p := spec.GetProvenance()
	for _, w := range p.GetWatched() {
		if len(w.GetDigest()) > 0 && !w.GetMayWrite() && !slices.Contains(p.GetOutputs(), w.GetPath()) {
			list[w.GetPath()] = comparedFile{identity: string(w.GetDigest()), summary: "changed " + render.Time(w.GetChangedAt()), counts: true}
		}
	}
	files := newJobFiles(spec)
	for _, in := range files.inputs {
		name := sharding.InputName(in.Input)
		delete(list, name)
		kind := files.kindOf(in)
		isPythonEnvironment := files.isEnvironment(in) && path.Base(name) != "node_modules" && len(files.environments) > 0
		if isPythonEnvironment || (name != functionSource && provenance.Ignores([]string{path.Dir(functionSource)}, name)) {
			continue // their packages, and the function's text, say more
		}
		file := comparedFile{identity: string(sharding.InputIdentity(in.Input)), summary: describeInput(in), counts: in.GetRole() != volleyv1.InputRole_INPUT_ROLE_EXTRA}
		isSmallFile := !in.GetDirectory() && !in.GetArchive() && in.GetSize() <= maxDiffBytes
		if isSmallFile && in.GetLink() == "" && kind != credentialInput {
			file.text = new(files.contentOf(in))
		}
		list[name] = file
	}
	return list
}

func describeInput(in input) string {
	switch {
	case in.GetLink() != "":
		return "link to " + in.GetLink()
	case in.GetDirectory() && in.GetSize() == 0:
		return "folder"
	}
	return render.Bytes(in.GetSize())
}

// diffFiles returns Difference.Diff.
func diffFiles(ctx context.Context, store Store, pair [2]comparedFile, labels [2]string) string {
	var texts [2]string
	for i, file := range pair {
		if file.identity == "" {
			labels[i] = "/dev/null"
			continue
		}
		if file.text == nil {
			return ""
		}
		text, err := file.text.readAll(ctx, store)
		if err != nil || bytes.IndexByte(text, 0) >= 0 {
			return ""
		}
		texts[i] = strings.ReplaceAll(strings.ToValidUTF8(string(text), "\uFFFD"), "\r\n", "\n")
	}
	diff := udiff.Unified(labels[0], labels[1], texts[0], texts[1])
	return cmp.Or(diff, fmt.Sprintf("--- %s\n+++ %s\nno line differs but in its ending or encoding\n", labels[0], labels[1]))
}
