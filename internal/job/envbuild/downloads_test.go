// SPDX-License-Identifier: Apache-2.0

package envbuild

import (
	"math"
	"testing"
)

func TestDownloadsAreEvicted(t *testing.T) {
	m := newMachines(t)
	m.giveNodeUv()
	m.write(m.project, files{"requirements.txt": "scorer"})
	env := m.provide(m.request("run: python3 t.py"))
	countCopies := "find ~ " + m.cache.Dir() + " -name scorer.py | wc -l"
	m.wantOutput(env, countCopies, "2")
	m.cache.EvictOldest(t.Context(), math.MaxInt)
	m.wantOutput(env, countCopies+"; python3 t.py", "1 2")
}
