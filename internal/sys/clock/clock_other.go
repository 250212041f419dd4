// SPDX-License-Identifier: Apache-2.0

//go:build !linux && !darwin

package clock

func now() Moment { return fallback() }
