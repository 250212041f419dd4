// SPDX-License-Identifier: Apache-2.0

package state

import (
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text/finding"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

const (
	// maxWholeOfKind and maxWholeFindings bound the findings of which a job keeps more than a stub.
	maxWholeOfKind   = 32
	maxWholeFindings = 1024
	maxFindingBytes  = 16 << 10
	// No worker of ours reaches these.
	maxFindings  = 2048
	maxNameBytes = 64
)

// findingTable has the distinct findings of a job's attempts. Of those beyond its bounds it keeps a stub, which has only
// kind and severity, so a million different subjects cost one element. Elements are never written to.
type findingTable []*volleyv1.Finding

// findingRefs are positions in a findingTable, of two bytes each. It is a string, so that reasons can be compared.
type findingRefs string

func (refs findingRefs) positions() iter.Seq[int] {
	return func(yield func(int) bool) {
		for i := 0; i+1 < len(refs); i += 2 {
			if !yield(int(refs[i]) | int(refs[i+1])<<8) {
				return
			}
		}
	}
}

// with adds a position, unless it is there or is -1.
func (refs findingRefs) with(position int) findingRefs {
	if position < 0 || slices.Contains(slices.Collect(refs.positions()), position) {
		return refs
	}
	return refs + findingRefs([]byte{byte(position), byte(position >> 8)})
}

func stubOf(f *volleyv1.Finding) *volleyv1.Finding {
	return &volleyv1.Finding{Kind: f.GetKind(), Severity: f.GetSeverity()}
}

func isStub(f *volleyv1.Finding) bool { return f.GetText() == "" }

// withText gives a stub words for users.
func withText(f *volleyv1.Finding) *volleyv1.Finding {
	if isStub(f) {
		f = stubOf(f)
		f.Text = "the job has too many different warnings of this kind to keep the details of this one"
	}
	return f
}

func (t *findingTable) internAll(list []*volleyv1.Finding) (refs findingRefs) {
	for _, f := range list {
		refs = refs.with(t.intern(f))
	}
	return refs
}

// intern returns the position of f or its stub, or -1 for what is no finding.
func (t *findingTable) intern(f *volleyv1.Finding) int {
	if f.GetKind() == "" || max(len(f.GetKind()), len(f.GetSeverity())) > maxNameBytes {
		return -1
	}
	ofKind := 0
	for i, known := range *t {
		if known.GetKind() != f.GetKind() {
			continue
		}
		// Users are shown one of those that differ only in their values, see finding.Key.
		if known.GetText() == f.GetText() && known.GetSubject() == f.GetSubject() {
			return i
		}
		ofKind++
	}
	hasRoom := ofKind < maxWholeOfKind && len(*t) < maxWholeFindings
	if !hasRoom || proto.Size(f) > maxFindingBytes {
		return t.internStub(f)
	}
	*t = append(*t, f)
	return len(*t) - 1
}

func (t *findingTable) internStub(f *volleyv1.Finding) int {
	i := slices.IndexFunc(*t, func(known *volleyv1.Finding) bool { return isStub(known) && known.GetKind() == f.GetKind() })
	if i >= 0 || len(*t) >= maxFindings {
		return i
	}
	*t = append(*t, stubOf(f))
	return len(*t) - 1
}

// shorten replaces all findings but the job's first of each kind with stubs, so that few combinations are left.
func (t *findingTable) shorten(refs findingRefs) (short findingRefs) {
	for i := range refs.positions() {
		f := (*t)[i]
		if slices.ContainsFunc((*t)[:i], func(earlier *volleyv1.Finding) bool { return earlier.GetKind() == f.GetKind() }) {
			i = t.internStub(f)
		}
		short = short.with(i)
	}
	return short
}

func (t *findingTable) resolve(refs findingRefs) (list []*volleyv1.Finding) {
	for i := range refs.positions() {
		list = append(list, (*t)[i])
	}
	return list
}

func (t *findingTable) hasKind(refs findingRefs, kind *finding.Kind) bool {
	for i := range refs.positions() {
		if kind.Is((*t)[i]) {
			return true
		}
	}
	return false
}
