// SPDX-License-Identifier: Apache-2.0

package scaler

// Plan decides which machines start and end.
func Plan(in Input) Decisions { return Decisions{Memory: in.Memory} }
