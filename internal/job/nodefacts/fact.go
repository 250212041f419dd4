// SPDX-License-Identifier: Apache-2.0

package nodefacts

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/job/ownfiles"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// The kinds of fact.
const (
	Setup  = volleyv1.NodeFactKind_NODE_FACT_KIND_SETUP
	Python = volleyv1.NodeFactKind_NODE_FACT_KIND_PYTHON
	Module = volleyv1.NodeFactKind_NODE_FACT_KIND_MODULE
	Path   = volleyv1.NodeFactKind_NODE_FACT_KIND_PATH
	// DroppedVariable is for a warning and for `loginEnv: auto`, and is compared with no other fact.
	DroppedVariable = volleyv1.NodeFactKind_NODE_FACT_KIND_DROPPED_VARIABLE
)

// The values of a DroppedVariable. Without one, the job's programs name it, and tasks lack it unasked.
const (
	// VariableOfLibrary is one that only a common library may read.
	VariableOfLibrary = "library"
	// VariableAsChosen is one that the programs name, and that tasks get or lack as the job says.
	VariableAsChosen = "chosen"
)

// SetupVariable tells a launched worker the SetupDigest of the setup that ran before it.
const SetupVariable = "VOLLEY_SETUP_DIGEST"

// SetupDigest returns the value of the fact for a pool's setup.
func SetupDigest(setup string) string {
	setup = strings.TrimSpace(strings.ReplaceAll(setup, "\r\n", "\n"))
	if setup == "" {
		return ""
	}
	return fmt.Sprintf("%.8x", sha256.Sum256([]byte(setup)))
}

// OwnSetup returns the setup of this process.
func OwnSetup() *volleyv1.NodeFact {
	return &volleyv1.NodeFact{Kind: Setup, Value: os.Getenv(SetupVariable)}
}

// Compare orders facts. It returns 0 for those that say the same, whichever nodes have them.
func Compare(a, b *volleyv1.NodeFact) int {
	return cmp.Or(cmp.Compare(a.GetKind(), b.GetKind()), cmp.Compare(a.GetName(), b.GetName()), cmp.Compare(a.GetValue(), b.GetValue()))
}

// haveSameSubject takes all interpreters for one, since their paths differ between machines.
func haveSameSubject(a, b *volleyv1.NodeFact) bool {
	return a.GetKind() == b.GetKind() && (a.GetName() == b.GetName() || a.GetKind() == Python)
}

// FindCounterpart returns what the facts of a machine say about the subject of f, or nil.
func FindCounterpart(machine []*volleyv1.NodeFact, f *volleyv1.NodeFact) *volleyv1.NodeFact {
	for _, other := range machine {
		if haveSameSubject(f, other) {
			return other
		}
	}
	return nil
}

// HoldsOn reports whether a machine has what f says. Large files, which are only sampled, must also be no newer there
// than those of f, or than the Unix second sinceS.
func HoldsOn(machine []*volleyv1.NodeFact, f *volleyv1.NodeFact, sinceS int64) bool {
	if f.GetKind() == Module && f.GetValue() == "" {
		return FindCounterpart(machine, f) == nil
	}
	return slices.ContainsFunc(machine, func(other *volleyv1.NodeFact) bool {
		return haveSameSubject(f, other) && valueWithoutVolley(other) == valueWithoutVolley(f) && other.GetModifiedS() <= max(f.GetModifiedS(), sinceS)
	})
}

// valueWithoutVolley leaves Volley's version out of a module that several packages share, such as hydra_plugins.
func valueWithoutVolley(f *volleyv1.NodeFact) string {
	if f.GetKind() != Module || !strings.Contains(f.GetText(), ownfiles.PackageName) {
		return f.GetValue()
	}
	versions := strings.Fields(f.GetValue()) // in the order of the text
	for i, text := range strings.Split(f.GetText(), " and ") {
		if strings.HasPrefix(text, ownfiles.PackageName+" ") && i < len(versions) {
			versions[i] = ownfiles.PackageName
		}
	}
	return strings.Join(versions, " ")
}

// ListInterpreters returns the Pythons of the nodes themselves, each once.
func ListInterpreters(facts []*volleyv1.NodeFact) (paths []string) {
	for _, f := range facts {
		if f.GetKind() == Python && f.GetName() != "" && len(paths) < maxInterpreters && !slices.Contains(paths, f.GetName()) {
			paths = append(paths, f.GetName())
		}
	}
	return paths
}
