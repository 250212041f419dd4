// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"github.com/volley-batch/volley/cmd/internal/companion"
	"github.com/volley-batch/volley/cmd/internal/submit"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// companionPrograms has what each kind of companion task does.
var companionPrograms = map[volleyv1.CompanionKind]companion.Program{
	volleyv1.CompanionKind_COMPANION_KIND_TABLE: companion.WriteTable,
	volleyv1.CompanionKind_COMPANION_KIND_RECORDS: func(ctx context.Context, t companion.Task) error {
		return submit.Complete(ctx, t.Client, t.Job)
	},
}
