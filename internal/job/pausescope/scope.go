// SPDX-License-Identifier: Apache-2.0

package pausescope

import (
	"slices"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// MaxNameBytes bounds the credential and the resource of a scope.
const MaxNameBytes = 64

// Covers reports whether a pause holds a request. A request without a scope is not one of HTTP, and is never held.
func Covers(pause, request *volleyv1.PauseScope) bool {
	switch {
	case request == nil || pause.GetCredential() != request.GetCredential():
		return false
	case pause.GetResource() == "":
		return true
	case request.GetResource() != "":
		return pause.GetResource() == request.GetResource()
	}
	return slices.ContainsFunc(request.GetAreas(), func(area uint32) bool { return slices.Contains(pause.GetAreas(), area) })
}

// KeyOf names the part of a limit that is paused, as Wait.key does: "example.com", "the search quota of credential
// 3fa9c2d1e07b", or "" for all of it.
func KeyOf(p *volleyv1.Pause) string {
	switch {
	case p.GetRate() != "":
		return p.GetRateKey()
	case p.GetScope() == nil:
		return p.GetKey()
	}
	owner := "anonymous requests"
	if digest := p.GetScope().GetCredential(); digest != "" {
		owner = "credential " + digest
	}
	if resource := p.GetScope().GetResource(); resource != "" {
		return "the " + resource + " quota of " + owner
	}
	return "the quota of " + owner
}
