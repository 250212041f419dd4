// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"context"
	"sync"

	"github.com/volley-batch/volley/internal/data/environment"
)

// environmentFacts are worked out from the listing of an environment while the other inputs are read. Each function
// waits for its fact.
type environmentFacts struct {
	packages func() []*environment.Package
	// summary is nil for an environment that is too large to travel.
	summary func() (*environment.Summary, error)
}

// startEnvironmentFacts is for a listed environment. Jobs that are loaded together share the work.
func startEnvironmentFacts(ctx context.Context, project *projectDir, dir string, listing *environment.Listing) environmentFacts {
	root := project.dir
	o := project.o
	return rememberFact(o.Cache, "facts of an environment for "+root, dir, func() (facts environmentFacts) {
		facts.packages = sync.OnceValue(func() []*environment.Package { return environment.ListPackages(dir, listing) })
		go facts.packages()
		if listing.Bytes <= o.ArchiveBytes {
			facts.summary = sync.OnceValues(func() (*environment.Summary, error) {
				return environment.Sum(ctx, root, dir, environmentCache(o), listing)
			})
			go facts.summary() //nolint:errcheck // the next call returns it
		}
		return facts
	})
}

func environmentCache(o Options) environment.Cache {
	return environment.Cache{Dir: o.CacheDir, Reread: o.Reread}
}

func splitEnvironments(items []*inputItem) (environments, others []*inputItem) {
	for _, it := range items {
		if it.kind == packageEnvironment {
			environments = append(environments, it)
		} else {
			others = append(others, it)
		}
	}
	return environments, others
}
