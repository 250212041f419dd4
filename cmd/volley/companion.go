// SPDX-License-Identifier: Apache-2.0

package main

import (
	"github.com/volley-batch/volley/cmd/internal/companion"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// companionPrograms has what each kind of companion task does.
var companionPrograms = map[volleyv1.CompanionKind]companion.Program{
	volleyv1.CompanionKind_COMPANION_KIND_TABLE: companion.WriteTable,
}
