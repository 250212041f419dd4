// SPDX-License-Identifier: Apache-2.0

package api

import "context"

// LendMemory returns ctx and a function that does nothing.
//
// Deprecated: Every response has memory of its own.
func LendMemory(ctx context.Context) (_ context.Context, giveBack func()) { return ctx, func() {} }
