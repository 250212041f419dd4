// SPDX-License-Identifier: Apache-2.0

package coordinator

// This file has the names of the first release that Volley itself no longer uses.

import "context"

// Settle blocks until clients that follow ended jobs have received the end, or ctx ends.
//
// Deprecated: Use [Server.AwaitFollowers].
func (s *Server) Settle(ctx context.Context) { s.AwaitFollowers(ctx) }
