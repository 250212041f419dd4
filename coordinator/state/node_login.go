// SPDX-License-Identifier: Apache-2.0

package state

import (
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
)

// FormatLogins adds how users reach the node of a launched worker.
const FormatLogins = 9

// completeLogin changes the state's own copy of a Hello, whose login outlasts launch and pool. A worker has no say in
// where a user's ssh goes. l and provider may be nil.
func completeLogin(h *volleyv1.Hello, l *volleyv1.Launch, provider *volleyv1.Provider) {
	switch {
	case provider.GetSsh() != nil:
		h.Login.SshHost, h.Login.SshOptions = l.GetOffer().GetName(), provider.GetSsh().GetOptions()
	case provider.GetSlurm() != nil, provider.GetPbs() != nil:
		h.Login.SshHost, h.Login.SshOptions = "", nil
	default:
		h.Login = nil
	}
}
