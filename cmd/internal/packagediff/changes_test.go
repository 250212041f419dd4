// SPDX-License-Identifier: Apache-2.0

package packagediff

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/volley-batch/volley/internal/data/litter"
	"github.com/volley-batch/volley/internal/job/ownfiles"
)

func TestDescribeChanges(t *testing.T) {
	t.Parallel()
	before := ownfiles.Packages{
		"":                   {Digest: []byte("a")},
		"dropped":            {Version: "1", Digest: []byte("a")},
		"edited":             {Version: "1", Digest: []byte("a")},
		"same":               {Version: "1", Digest: []byte("a")},
		"with_cache":         {Version: "1", Digest: []byte("a"), CodeDigest: []byte("c")},
		"xgboost":            {Version: "1.0", Digest: []byte("a")},
		ownfiles.PackageName: {Version: "0.4.0", Digest: []byte("a")},
	}
	now := ownfiles.Packages{
		"":                   {Digest: []byte("b")},
		litter.PackageName:   {Digest: []byte("b")},
		"added":              {Version: "3", Digest: []byte("b")},
		"edited":             {Version: "1", Digest: []byte("b")},
		"same":               {Version: "1", Digest: []byte("a")},
		"with_cache":         {Version: "1", Digest: []byte("b"), CodeDigest: []byte("c")},
		"xgboost":            {Version: "2.0", Digest: []byte("b")},
		ownfiles.PackageName: {Version: "0.5.0", Digest: []byte("b")},
	}
	want := []string{"xgboost 1.0 is now 2.0", "added 3 is new", "dropped was removed", "files of edited"}
	if diff := cmp.Diff(want, describeChanges(now, before)); diff != "" {
		t.Error(diff)
	}
}
