// SPDX-License-Identifier: Apache-2.0

//go:build race

package checkpoint

import "github.com/volley-batch/volley/internal/testing/longtest"

// The race detector looks at the goroutines of each commit, of which a few do.
func init() { *flagSeeds = longtest.Size[uint64](20, 40) }
