// SPDX-License-Identifier: Apache-2.0

// Package secretvar has the one definition of a variable that looks like a secret although nobody has declared it as
// one: [IsSecret]. It decides what is masked, left out of notes, and advised to be sent under `secrets`.
//
// The definition may grow. Identities must not change with it, so they use the frozen rules in released.go.
//
// All functions are pure.
package secretvar
