// SPDX-License-Identifier: Apache-2.0

package delivery

import (
	"strings"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// placeholderRE matches what the loader of job files may spell otherwise than the user has.
var placeholderRE = lazyregexp.New(`\{[^{}]*\}|[{}]`)

// LedgerNameOf returns the name for ReadLedger. A map that places its files has a ledger for each command: it is mostly
// named after its program, and the second `ffmpeg` may well read what the first has delivered.
func LedgerNameOf(spec *volleyv1.JobSpec) string {
	if !spec.GetSpace().GetMap().GetPlacesFiles() {
		return spec.GetName()
	}
	command := spec.GetRun() + strings.Join(spec.GetCommand(), "\x00")
	return spec.GetName() + "\x00" + placeholderRE.ReplaceAllString(command, "")
}
